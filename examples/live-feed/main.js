import cluster from 'node:cluster'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { get } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Walrus } from 'walrus-log'

const KILLS = 3
const SCORES_PER_STEP = 50

const directory = mkdtempSync(join(tmpdir(), 'walrus-feed-'))
const walrus = await Walrus.open(directory, { shared: true })
const scores = await walrus.topic('scores', { codec: 'json', partitions: 4 })
await scores.append({ number: -1 })
let sent = 0
const append = () =>
  Promise.all(Array.from({ length: SCORES_PER_STEP }, () => scores.append({ number: sent }, { key: String(sent++) })))

/** @type {number[]} */
const received = []
let lastEventId = ''
let port = 0

async function start() {
  cluster.setupPrimary({ exec: fileURLToPath(new URL('./server.js', import.meta.url)) })
  const server = cluster.fork({ WALRUS_DATA_DIR: directory, PORT: port })
  ;[{ port }] = await once(server, 'listening')
  return server
}

/** Connects as a browser's `EventSource` does. */
function listen() {
  const headers = lastEventId === '' ? {} : { 'last-event-id': lastEventId }
  let unread = ''
  const request = get({ host: '127.0.0.1', port, path: '/feed', headers, agent: false }, (response) => {
    response.setEncoding('utf8').on('data', (text) => {
      const events = (unread + text).split('\n\n')
      unread = events.pop() ?? ''
      for (const [id, data] of events.map((event) => event.split('\n'))) {
        lastEventId = id.slice('id: '.length)
        for (const { number } of JSON.parse(data.slice('data: '.length))) received.push(number)
      }
    })
  })
  return new Promise((resolve) => request.on('error', () => {}).on('close', resolve))
}

for (let kill = 0; kill <= KILLS; kill++) {
  const server = await start()
  const closed = listen()
  while (lastEventId === '') await sleep(10)
  // The first server is killed before it has sent any record.
  if (kill > 0) await append()
  while (kill === KILLS && received.length < sent) await sleep(10)
  server.process.kill('SIGKILL')
  await Promise.all([once(server, 'exit'), closed])
  console.log(`killed the server after ${received.length} scores`)
  if (kill < KILLS) await append()
}
await walrus.close()
rmSync(directory, { recursive: true })

if (received.sort((one, other) => one - other).some((number, index) => number !== index))
  throw new Error(`the feed had ${received}`)
console.log(`${sent} scores were appended: the feed had each once`)
