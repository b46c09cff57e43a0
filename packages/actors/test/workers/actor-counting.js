// @ts-check
import { getEnvironmentData } from 'node:worker_threads'
import { defineActor } from '#actors/index.js'

/**
 * Receives numbered messages from several senders. For each actor and sender, it records in shared memory how many it has
 * handled, the last number, and how many were out of order. It throws or exits its thread on request.
 *
 * @typedef {{ count(sender: number, number: number, end?: 'throw' | 'exit'): void }} Counting
 */
export const SENDERS = 4
export const COUNTERS = 3

export default defineActor(
  /** @param {import('#actors/index.js').ActorContext<Counting, { index: number }>} context */
  ({ args }) => {
    const counters = new Int32Array(/** @type {any} */ (getEnvironmentData('walrus-test-counters')))
    return {
      count(sender, number, end) {
        const at = (args.index * SENDERS + sender) * COUNTERS
        Atomics.add(counters, at, 1)
        if (Atomics.exchange(counters, at + 1, number) >= number) Atomics.add(counters, at + 2, 1)
        if (end === 'exit') process.exit(1)
        if (end === 'throw') throw new Error('told to die')
      },
    }
  },
)
