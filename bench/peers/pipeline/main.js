// The example's main.js on Redis streams and piscina, with the same batch sizes, and also exactly once.
// It reads with XREAD and trims what it has handled, which costs Redis less than a consumer group with XACK.
import cluster from 'node:cluster'
import { createServer } from 'node:http'
import { availableParallelism } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Piscina } from 'piscina'
import { connect, ENTRIES_MAX, redis, STREAMS } from './log.js'

const STAGE_RECORDS_MAX = 10_000
const SINK_RECORDS_MAX = 5000
const SINK_WAIT_MS = 200
/** Like the example's stage, this one pauses after a small commit, so that it causes fewer syncs and tasks. */
const STAGE_PAUSE_MS = 20

const poolOf = (name, threads) =>
  new Piscina({ filename: new URL(name, import.meta.url).href, minThreads: threads, maxThreads: threads })
const stage = poolOf('./enrich-task.js', Math.min(availableParallelism(), STREAMS.length))
const sink = poolOf('./sink-task.js', 1)

// Stores the rows, adds them to the totals, and removes their visits, all at once.
redis.defineCommand('commitRows', {
  numberOfKeys: 3,
  lua: `
    if redis.call('XLEN', KEYS[2]) >= ${ENTRIES_MAX} then return 0 end
    for at = 3, #ARGV do redis.call('XADD', KEYS[2], '*', 'v', ARGV[at]) end
    for browser, count in pairs(cjson.decode(ARGV[2])) do redis.call('HINCRBY', KEYS[3], browser, count) end
    redis.call('XTRIM', KEYS[1], 'MINID', ARGV[1])
    return 1`,
})

const idAfter = (id) => id.replace(/\d+$/, (sequence) => Number(sequence) + 1)

/** With a `waitMs` of 0, it waits without limit. */
async function read(connection, stream, after, count, waitMs) {
  const entries = (await connection.xread('COUNT', count, 'BLOCK', waitMs, 'STREAMS', stream, after))?.[0][1] ?? []
  return { texts: entries.map(([, [, text]]) => text), last: entries.at(-1)?.[0] ?? after }
}

async function runStage(stream) {
  const connection = connect()
  for (;;) {
    const { texts, last } = await read(connection, stream, '0', STAGE_RECORDS_MAX, 0)
    const { rows, counts } = await stage.run(texts)
    const commit = () => redis.commitRows(stream, 'rows', 'totals', idAfter(last), JSON.stringify(counts), rows)
    while (!(await commit())) await sleep(STAGE_PAUSE_MS)
    if (texts.length < STAGE_RECORDS_MAX) await sleep(STAGE_PAUSE_MS)
  }
}

async function runSink() {
  const connection = connect()
  for (let previous = await sink.run(null, { name: 'load' }); ;) {
    let { texts, last } = await read(connection, 'rows', previous ?? '0', SINK_RECORDS_MAX, 0)
    for (const endMs = Date.now() + SINK_WAIT_MS; texts.length < SINK_RECORDS_MAX && Date.now() < endMs;) {
      const more = await read(
        connection,
        'rows',
        last,
        SINK_RECORDS_MAX - texts.length,
        Math.max(endMs - Date.now(), 1),
      )
      texts = texts.concat(more.texts)
      last = more.last
    }
    await sink.run({ texts, position: last, previous })
    void redis.xtrim('rows', 'MINID', idAfter(last))
    previous = last
  }
}

createServer(async (_, response) => {
  const counts = Object.entries(await redis.hgetall('totals')).map(([browser, count]) => [browser, Number(count)])
  response.end(JSON.stringify(Object.fromEntries(counts)))
}).listen(Number(process.env.TOTALS_PORT), '127.0.0.1')

cluster.setupPrimary({ exec: fileURLToPath(new URL('./web.js', import.meta.url)) })
cluster.on('listening', ({ process }, { port }) => console.log(`process ${process.pid} listens on port ${port}`))
cluster.on('exit', () => process.exit(1))
for (let core = 0; core < availableParallelism(); core++) cluster.fork()

await Promise.all([runSink(), ...STREAMS.map(runStage)])
