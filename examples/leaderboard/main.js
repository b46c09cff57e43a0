// A live leaderboard: scores are appended to a topic, an actor subscribes to it, and a web page shows the result.
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Walrus } from 'walrus-log'

const { values: options } = parseArgs({
  options: {
    port: { type: 'string', default: '0' }, // 0 picks a free port
    seconds: { type: 'string' }, // how long to run; by default, until Ctrl-C
  },
})
const PLAYERS = [
  'Ada',
  'Grace',
  'Edsger',
  'Barbara',
  'Tony',
  'Leslie',
  'Niklaus',
  'Frances',
  'Ken',
  'Radia',
  'Donald',
  'Sophie',
]
const SCORE_EVERY_MS = 20

const directory = join(tmpdir(), `walrus-leaderboard-${process.pid}`)
const walrus = await Walrus.open(directory, { durability: 'os' })
try {
  /** @type {import('walrus-log').Topic<import('./board.actor.js').Score>} */
  const scores = await walrus.topic('scores', { partitions: 2, codec: 'msgpack' })
  /** @type {import('walrus-log').ActorRef<import('./page.actor.js').Page>} */
  const page = await walrus.spawn(new URL('./page.actor.js', import.meta.url), {
    name: 'page',
    args: { port: Number(options.port) },
  })
  /** @type {import('walrus-log').ActorRef<import('./board.actor.js').Board>} */
  const board = await walrus.spawn(new URL('./board.actor.js', import.meta.url), {
    name: 'board',
    placement: 'shared',
    args: { page },
  })
  // The board is only in memory, so each run uses a new group, which starts at the first score.
  const subscription = await walrus.subscribe(scores, board, { group: `board-${process.pid}` })
  console.log(`the leaderboard is at ${await page.ask.address()}`)

  const producer = scores.producer()
  const end = new Promise((resolve) => {
    process.once('SIGINT', resolve).once('SIGTERM', resolve)
    if (options.seconds !== undefined) setTimeout(resolve, Number(options.seconds) * 1000)
  })
  const game = setInterval(async () => {
    const luck = Math.random()
    const player = PLAYERS[Math.floor(luck * luck * PLAYERS.length)]
    const score = { player, points: Math.ceil(Math.random() * 100) }
    while (!producer.send(score, { key: player })) await producer.ready()
  }, SCORE_EVERY_MS)
  await end
  clearInterval(game)

  await producer.flush()
  await scores.caughtUp(subscription.group)
  await subscription.stop()
  for (const [index, { player, points, games }] of (await board.ask.top()).slice(0, 3).entries()) {
    console.log(`${index + 1}. ${player.padEnd(8)} ${points.toLocaleString('en').padStart(8)} points in ${games} games`)
  }
} finally {
  await walrus.close()
  await rm(directory, { recursive: true, force: true })
}
