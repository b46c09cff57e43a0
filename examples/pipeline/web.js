import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { visits } from './log.js'

const BODY_BYTES_MAX = 64 * 1024

/** @param {Record<string, unknown> | null} visit */
const isVisit = (visit) =>
  Number.isSafeInteger(visit?.id) &&
  typeof visit?.agent === 'string' &&
  typeof visit.url === 'string' &&
  URL.canParse(visit.url)

createServer(async (request, response) => {
  if (request.method !== 'POST' || request.url !== '/visits') return response.writeHead(404).end()
  if (request.headers['content-length'] === undefined) return response.writeHead(411).end()
  if (Number(request.headers['content-length']) > BODY_BYTES_MAX) return response.writeHead(413).end()
  const body = await json(request).catch(() => undefined)
  if (!Array.isArray(body) || body.length === 0 || !body.every(isVisit)) return response.writeHead(400).end()
  await visits.appendBatch(body.map(({ id, url, agent }) => ({ id, url, agent }))).then(
    () => response.writeHead(202).end(), // The visits are on disk.
    (error) => {
      if (error.code !== 'TOPIC_FULL') console.error(error)
      response.writeHead(error.code === 'TOPIC_FULL' ? 429 : 503, { 'retry-after': '1' }).end()
    },
  )
}).listen(Number(process.env.PORT ?? 3000), process.env.HOST ?? '127.0.0.1')
