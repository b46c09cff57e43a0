// @ts-check
import { defineActor } from '#actors/index.js'

/**
 * Appends to the system's log.
 *
 * @typedef {{
 *   append(value: string): Promise<import('#actors/index.js').Ack>,
 *   sendAtEnd(value: string): void
 * }} Appender
 */
export default defineActor(
  /** @param {import('#actors/index.js').ActorContext<Appender, undefined>} context */
  ({ walrus }) => {
    /** @type {import('#actors/index.js').Producer<string> | undefined} */
    let producer
    /** @type {string | undefined} */
    let last
    return {
      async append(value) {
        producer ??= (await walrus.topic('t', { codec: 'utf8' })).producer()
        return producer.append(value)
      },
      sendAtEnd(value) {
        last = value
      },
      onStop() {
        // Do not wait for the record, because the thread flushes it before exiting.
        if (last !== undefined) producer?.send(last)
      },
    }
  },
)
