// A pino transport. It runs on pino's worker thread, attaches to the application's log, and appends each line as a record.

import { once } from 'node:events'
import build from 'pino-abstract-transport'
import { Walrus } from 'walrus-log'

/**
 * @param {{ log: import('walrus-log').WalrusHandle, topic: string }} options
 * `log`: the result of `walrus.handle()`; `topic`: a topic with the codec 'json'
 */
export default async function walrusTransport({ log, topic: name }) {
  const walrus = await Walrus.attach(log)
  const topic = await walrus.topic(name)
  const producer = topic.producer()
  /** @param {{ name?: string, level: number, time?: number | string }} line */
  async function send(line) {
    // Key by logger and level, so that their lines stay in order regardless of the number of partitions.
    const key = `${line.name ?? ''}/${line.level}`
    // Depending on pino's `timestamp` option, the time is a number, a string or absent.
    const timestamp = line.time === undefined ? undefined : new Date(line.time)
    while (!producer.send(line, { key, timestamp })) {
      await producer.ready()
    }
  }
  let sending = Promise.resolve()
  return build(
    async (lines) => {
      for await (const line of lines) {
        sending = send(line)
        await sending
      }
    },
    {
      // Called when the application ends its logger. Waits until every line is acknowledged.
      async close() {
        // The last line may still be waiting for room.
        await sending
        await producer.flush()
        await walrus.close()
      },
    },
  )
}

/**
 * Resolves once every line that was logged is in the log. Call it before `walrus.close()`, which cannot know of the lines that pino still holds.
 *
 * @param {import('node:events').EventEmitter & { end(): void, ref?(): void }} transport the result of `pino.transport`
 */
export async function endTransport(transport) {
  // The transport's thread does not keep the process alive, so reference it until it has written everything.
  transport.ref?.()
  transport.end()
  await once(transport, 'close')
}
