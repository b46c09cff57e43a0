import { defineActor } from 'walrus-log'

/** @typedef {import('walrus-log').ActorRef<{ note(...args: unknown[]): unknown }>} Noter */

/** Runs in a thread without an SDK. */
export default defineActor(({ walrus }) => ({
  /** @param {Noter} to @param {unknown[]} args */
  async relay(to, ...args) {
    await new Promise((resolve) => setImmediate(resolve))
    return to.ask.note(...args)
  },
  /** @param {string} from @param {string} to */
  async copy(from, to) {
    const producer = (await walrus.topic(to, { codec: 'json' })).producer()
    await (await walrus.topic(from)).consumer('copier', { follow: false }).each(({ value }) => producer.append(value))
  },
  /** @param {string} from @param {string} to */
  async transform(from, to) {
    const target = await walrus.topic(to)
    await (await walrus.topic(from)).consumer('stage', { follow: false }).transform(
      async ({ value }, tx) => {
        await new Promise((resolve) => setImmediate(resolve))
        tx.append(target, value)
      },
      { parallel: 4 },
    )
  },
}))
