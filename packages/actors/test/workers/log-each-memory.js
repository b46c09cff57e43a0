import { defineActor } from 'walrus-log'

// A consumer whose receiver is down, in a thread that believes that the process may use `limitBytes`.
export default defineActor(({ walrus, args }) => {
  const { group, limitBytes } = /** @type {{ group: string, limitBytes: number }} */ (args)
  process.constrainedMemory = () => limitBytes
  /** @type {import('walrus-log').Consumer<unknown>} */
  let consumer
  return {
    async onStart() {
      consumer = (await walrus.topic('t')).consumer(group)
      consumer.each(() => Promise.reject(new Error('down')), { parallel: 8, retryMs: [3_600_000] }).catch(() => {})
    },
    stats: () => consumer.stats(),
    exit: () => process.exit(1),
  }
})
