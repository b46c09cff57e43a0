// The example's main.js without a log, with the same batch sizes. A crash loses the rows that are not in SQLite yet.
import cluster from 'node:cluster'
import { createServer } from 'node:http'
import { availableParallelism } from 'node:os'
import store from './sink.js'

const SINK_RECORDS_MAX = 5000
const SINK_WAIT_MS = 200

const counts = {}
const records = []
let previous = store.positions()[0] ?? null
let timer

function storeAll() {
  clearTimeout(timer)
  timer = undefined
  const position = String(Number(previous) + records.length)
  store(records.splice(0), { positions: new Map([[0, position]]), previous: new Map([[0, previous]]) })
  previous = position
}

cluster.on('message', (_worker, text) => {
  for (const value of JSON.parse(text)) {
    counts[value.browser] = (counts[value.browser] ?? 0) + 1
    if (records.push({ value }) === SINK_RECORDS_MAX) storeAll()
  }
  if (records.length > 0) timer ??= setTimeout(storeAll, SINK_WAIT_MS)
})
createServer((_, response) => response.end(JSON.stringify(counts))).listen(Number(process.env.TOTALS_PORT), '127.0.0.1')

cluster.setupPrimary({ exec: `${import.meta.dirname}/web.js` })
cluster.on('listening', ({ process }, { port }) => console.log(`process ${process.pid} listens on port ${port}`))
cluster.on('exit', () => process.exit(1))
for (let core = 0; core < availableParallelism(); core++) cluster.fork()
