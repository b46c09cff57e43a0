import { randomUUID } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { Readable } from 'node:stream'
import { type FastifyInstance, fastify } from 'fastify'
import type { Attempt, Topics } from './topics.ts'

/** How many past attempts the page shows when it opens. */
const SHOWN = 50

const HEADERS = {
  'content-type': 'text/event-stream',
  // Otherwise Express's compression() and nginx hold the events back.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
}

const message = {
  type: 'object',
  required: ['type', 'data'],
  additionalProperties: false,
  properties: {
    id: { type: 'string', pattern: '^[A-Za-z0-9._-]{1,100}$' },
    type: { type: 'string', minLength: 1, maxLength: 100 },
    data: {},
  },
}

/** `signal` ends the event streams of open pages, which would otherwise block the server's shutdown. */
export async function createServer(topics: Topics, signal: AbortSignal): Promise<FastifyInstance> {
  const page = await readFile(new URL('./page.html', import.meta.url), 'utf8')
  // Reject invalid input instead of coercing it.
  const server = fastify({ ajv: { customOptions: { coerceTypes: false, removeAdditional: false } } })

  server.post<{ Body: { id?: string; type: string; data: unknown } }>(
    '/messages',
    { schema: { body: message } },
    async ({ body: { id = randomUUID(), type, data } }, reply) => {
      await topics.inbox.get(id).ask.accept({ id, type, data })
      return reply.code(202).send({ id })
    },
  )

  server.post('/dead-letters/put-back', async () => ({ count: (await topics.deadLetters.redrive()).redriven }))

  server.get('/', (_request, reply) => reply.type('text/html; charset=utf-8').send(page))

  server.get<{ Querystring: { after?: string } }>('/attempts', async ({ headers, query }, reply) => {
    const gone = new AbortController()
    reply.raw.once('close', () => gone.abort())
    const { partitions } = await topics.attempts.stats()
    const { first, next } = partitions[0]!
    const last = Number(headers['last-event-id'] ?? query.after ?? Number.NaN)
    // A page that reconnects resumes after its last event.
    const from = last >= first && last < next ? last + 1 : Math.max(first, next - SHOWN)
    const events = eventsOf(
      topics.attempts.read({ from, follow: true, signal: AbortSignal.any([signal, gone.signal]) }),
    )
    return reply.headers(HEADERS).send(Readable.from(events))
  })

  return server
}

/** Formats server-sent events. JSON contains no line breaks, so user input cannot end an event. */
async function* eventsOf(batches: ReturnType<Topics['attempts']['read']>): AsyncGenerator<string> {
  yield 'retry: 1000\n\n'
  const eventOf = ({ offset, value }: { offset: number; value: Attempt }) =>
    `id: ${offset}\ndata: ${JSON.stringify(value)}\n\n`
  try {
    for await (const batch of batches) yield [...batch].map(eventOf).join('')
  } catch (error) {
    if ((error as Error).name !== 'AbortError') throw error
  }
}
