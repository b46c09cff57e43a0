// Accepts messages over HTTP, and delivers them to subscribers.
import { once } from 'node:events'
import { Walrus } from 'walrus-log'
import { deliverAll, type Subscriber } from './delivery.ts'
import { createServer } from './server.ts'
import { openTopics } from './topics.ts'

const { HOST = '127.0.0.1', SUBSCRIBERS = '' } = process.env
const port = numberOf('PORT', 8080)
const pauseMs = numberOf('PAUSE_MS', 1000)
const subscribers = SUBSCRIBERS.split(/\s+/).filter(Boolean).map(subscriberOf)

const stop = new AbortController()
const stopped = once(stop.signal, 'abort')
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort())

const walrus = await Walrus.open()
const topics = await openTopics(walrus)
const server = await createServer(topics, stop.signal)
const deliveries = subscribers.map((subscriber) =>
  deliverAll(topics, subscriber, pauseMs, stop.signal).catch((error: unknown) => {
    if (error === stop.signal.reason) return
    console.error(error)
    process.exitCode = 1
    stop.abort()
  }),
)
console.log(`deliveries are shown at ${await server.listen({ host: HOST, port })}`)

await stopped
await server.close()
await Promise.all(deliveries)
await walrus.close()

function numberOf(name: string, standard: number): number {
  const text = process.env[name] ?? String(standard)
  if (!/^\d+$/.test(text)) throw new Error(`${name} must be an integer; got ${text}`)
  return Number(text)
}

/** Parses `name=url`. */
function subscriberOf(text: string): Subscriber {
  const [, name, url] = /^([^=]+)=(https?:\/\/.+)$/.exec(text) ?? []
  if (name === undefined || url === undefined) throw new Error(`SUBSCRIBERS must be name=https://…; got ${text}`)
  return { name, url }
}
