// @ts-check
import { defineJournaledActor } from '#actors/index.js'

/**
 * Sums a topic's numbers exactly once, by storing the sum and the next offsets in one event.
 *
 * @typedef {{ sum: number, next: Record<number, number> }} Followed
 * @typedef {{
 *   onRecords(records: readonly import('#actors/index.js').SubscribedRecord<number>[]): Followed | Promise<Followed>
 *   look(): Followed
 * }} Follower
 */

/** @type {import('#actors/index.js').JournaledOptions<Follower, Followed, Followed, undefined>} */
const follower = {
  initial: { sum: 0, next: {} },
  // The event is the complete new state, which is small and easy to inspect in the log.
  apply: (_state, event) => event,
  snapshotEvery: 25,
  keepEvents: false,
  commands: (_context, { state, persist, whenDurable }) => ({
    onRecords(records) {
      let { sum, next } = state()
      for (const { partition, offset, value } of records) {
        if (offset < (next[partition] ?? 0)) continue
        sum += value
        next = { ...next, [partition]: offset + 1 }
      }
      if (next === state().next) return whenDurable((same) => same)
      return persist({ sum, next }, (after) => after)
    },
    look: () => state(),
  }),
}

export default defineJournaledActor(follower)
