import { defineActor } from 'walrus-log'

// A consumer whose receiver is down, in a thread that believes that the process may use 64 MiB.
process.constrainedMemory = () => 64 * 1024 * 1024

export default defineActor(({ walrus }) => {
  /** @type {import('walrus-log').Consumer<unknown>} */
  let consumer
  return {
    /** @param {string} group */
    async consume(group) {
      consumer = (await walrus.topic('t')).consumer(group)
      consumer.each(() => Promise.reject(new Error('down')), { parallel: 8, retryMs: [3_600_000] }).catch(() => {})
    },
    stats: () => consumer.stats(),
    exit: () => process.exit(1),
  }
})
