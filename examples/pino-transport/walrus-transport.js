// A pino transport. It runs on pino's worker thread, attaches to the application's log, and appends each line as a record.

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
  return build(
    async (lines) => {
      for await (const line of lines) {
        // Key by logger and level, so that their lines stay in order regardless of the number of partitions.
        const key = `${line.name ?? ''}/${line.level}`
        // Depending on pino's `timestamp` option, the time is a number, a string or absent.
        const timestamp = line.time === undefined ? undefined : new Date(line.time)
        while (!producer.send(line, { key, timestamp })) {
          await producer.ready()
        }
      }
    },
    {
      // Called when the application ends its logger. Waits until every line is acknowledged.
      async close() {
        await producer.flush()
        await walrus.close()
      },
    },
  )
}
