import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { parseArgs } from 'node:util'
import { Walrus } from 'walrus-log'

const { values: flags } = parseArgs({ options: { reindex: { type: 'boolean' }, redrive: { type: 'boolean' } } })

const walrus = await Walrus.open(`${process.env.DATA_DIR ?? './data'}/log`)
const docs = await walrus.topic('docs', { codec: 'json', cleanup: 'compact' })
const failed = await walrus.topic('docs.dead', { codec: 'json' })
const vectors = await walrus.topic('vectors', { codec: 'msgpack', bufferBytes: 64 * 2 ** 20 })

if (flags.reindex) await docs.resetGroup('embed', { to: 'start' })
if (flags.redrive) console.log(await failed.redrive())

const stage = docs.consumer('embed')
const embedding = stage.transformBatch(new URL('embed.js', import.meta.url), {
  isolation: 'process',
  parallel: 2,
  memoryBytesMax: 2e9,
  recordsMax: 32,
  timeoutMs: 60_000,
  deadLetters: 'docs.dead',
})
const sink = vectors.consumer('store')
const sinkOptions = { threads: 1, waitMs: 100, retryMs: [1000, 10_000, 60_000] }
const storing = sink.eachBatch(new URL('store.js', import.meta.url), sinkOptions)
await Promise.all([stage.ready(), sink.ready()])

/** @param {import('node:http').IncomingMessage} request @returns {Promise<[status: number, body?: unknown]>} */
async function answer(request) {
  const key = /^\/docs\/([\w.-]+)$/.exec(request.url ?? '')?.[1]
  if (key && (request.method === 'PUT' || request.method === 'DELETE')) {
    const { offset } = await docs.append(request.method === 'PUT' ? await json(request) : null, { key })
    return [202, { version: offset }]
  }
  if (request.url !== '/indexed') return [404]
  await docs.caughtUp('embed')
  await vectors.caughtUp('store')
  const { letters } = await failed.deadLetters()
  return [200, { failed: letters.map(({ record, cause }) => ({ id: record.keyText, error: cause.error })) }]
}

const port = Number(process.env.PORT ?? 3000)
const server = createServer(async (request, response) => {
  const [status, body] = await answer(request).catch((error) => [
    error instanceof SyntaxError ? 400 : 503,
    error.message,
  ])
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body))
}).listen(port, '127.0.0.1', () => console.log(`listening on port ${port}`))

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, async () => {
    server.close()
    await walrus.close({ drainMs: 10_000 })
  })
await Promise.all([embedding, storing])
