import { once } from 'node:events'
import { isWalrusError } from 'walrus-log'

/** A position that the log can no longer continue from, or that is malformed. */
const UNUSABLE = ['LOG_DIVERGED', 'OFFSET_OUT_OF_RANGE', 'INVALID_ARGUMENT']
const HEADERS = {
  'content-type': 'text/event-stream',
  // Otherwise Express's compression() and nginx hold the events back.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
}

/**
 * Sends the topic's new records as server-sent events.
 *
 * @param {import('walrus-log').Topic} topic
 * @param {import('node:http').IncomingMessage} request
 * @param {import('node:http').ServerResponse} response
 */
export async function sendFeed(topic, request, response) {
  if (response.destroyed) return
  const gone = new AbortController()
  const { signal } = gone
  response.on('close', () => gone.abort())
  response.writeHead(200, HEADERS).flushHeaders()
  const query = new URLSearchParams(request.url?.split('?')[1])
  const lastId = request.headers['last-event-id']?.toString() ?? query.get('after')
  const positions = lastId ? lastId.split(',') : []
  let id = ''
  try {
    for await (const batch of topic.read({ from: 'end', positions, follow: true, signal })) {
      const values = Array.from(batch, ({ value }) => value)
      if (values.length === 0 && id === batch.positions.join()) continue
      id = batch.positions.join()
      const event = `id: ${id}\ndata: ${JSON.stringify(values)}\n\n`
      if (!response.write(event)) await once(response, 'drain', { signal })
    }
  } catch (error) {
    if (isWalrusError(error) && UNUSABLE.includes(error.code)) response.write('event: reset\nid:\ndata:\n\n')
    else if (!signal.aborted) console.error(error)
  }
  response.end()
}
