import cluster from 'node:cluster'
import { createServer } from 'node:http'
import { availableParallelism } from 'node:os'
import { rows, visits, walrus } from './log.js'

/** @param {string} name */
const file = (name) => new URL(name, import.meta.url)

// A buffer keeps a row until all of its groups have read it.
for (const group of ['sink', 'totals']) await rows.createGroup(group)
const storing = rows.consumer('sink').eachBatch(file('sink.js'), { threads: 1, recordsMax: 5000, waitMs: 200 })
const totals = await walrus.spawn(file('totals.js'), { name: 'totals' })
createServer(async (_, response) => {
  const counts = await totals.ask.counts().catch(console.error)
  response.writeHead(counts ? 200 : 503).end(JSON.stringify(counts))
}).listen(Number(process.env.TOTALS_PORT ?? 3001), '127.0.0.1')

cluster.setupPrimary({ exec: `${import.meta.dirname}/web.js` })
cluster.on('listening', (worker, { port }) => console.log(`process ${worker.process.pid} listens on port ${port}`))
cluster.on('exit', (_worker, _code, signal) => (signal ? cluster.fork() : process.exit(1)))
for (let core = 0; core < availableParallelism(); core++) cluster.fork()

const options = { timeoutMs: 5000, deadLetters: 'visits.dead' }
await Promise.all([storing, visits.consumer('enrich').transform(file('enrich.js'), options)])
