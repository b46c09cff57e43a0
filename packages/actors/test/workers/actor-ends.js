// @ts-check
import { defineActor } from '#actors/index.js'
import { blockAtGate } from './gate.js'

/**
 * Has a method for each way in which an actor can end.
 *
 * @typedef {{
 *   finish(): void, throwIt(): void, abortIt(): void, rejectIt(): Promise<void>, exitThread(code: number): void, useUpMemory(): void,
 *   block(ms: number): void, blockAtGate(): void, ping(): number, uncaught(): void, hang(): Promise<void>
 * }} Ends
 */
export default defineActor(
  /** @param {import('#actors/index.js').ActorContext<Ends, undefined>} context */
  ({ stop }) => ({
    finish: () => stop(),
    throwIt() {
      throw new RangeError('thrown on purpose')
    },
    abortIt: () => AbortSignal.abort().throwIfAborted(),
    async rejectIt() {
      await null
      throw new RangeError('rejected on purpose')
    },
    exitThread: (code) => process.exit(code),
    useUpMemory() {
      const kept = []
      for (;;) kept.push(Array.from({ length: 1000 }, () => ({})))
    },
    block(ms) {
      const until = performance.now() + ms
      while (performance.now() < until);
    },
    blockAtGate,
    uncaught() {
      setTimeout(() => {
        throw new RangeError('uncaught on purpose')
      }, 1)
    },
    hang: () => new Promise(() => {}),
    ping: () => 1,
  }),
)
