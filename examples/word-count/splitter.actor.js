// Splits lines into words.
import { defineActor } from 'walrus-log'

/**
 * @typedef {import('walrus-log').SubscribedRecord<string>} Line
 * @typedef {{ onRecords(lines: readonly Line[]): Promise<void> }} Splitter
 */

/** Words are hashed into this many buckets. Each bucket goes to one counter. */
const SHARES = 16

export default defineActor(
  /** @param {import('walrus-log').ActorContext<Splitter, { counters: import('walrus-log').ActorRef<import('./counter.actor.js').Counter> }>} context */
  ({ args: { counters } }) => ({
    async onRecords(lines) {
      /** @type {Map<string, number>[]} */
      const shares = Array.from({ length: SHARES }, () => new Map())
      for (const { value } of lines) {
        for (const [word] of value.toLowerCase().matchAll(/[a-z][a-z'-]*/g)) {
          const share = shares[shareOf(word)]
          share.set(word, (share.get(word) ?? 0) + 1)
        }
      }
      await Promise.all(
        shares.map((words, share) => (words.size > 0 ? counters.ask.add(share, [...words]) : undefined)),
      )
    },
  }),
)

function shareOf(/** @type {string} */ word) {
  let hash = 0
  for (let index = 0; index < word.length; index++) hash = (Math.imul(hash, 31) + word.charCodeAt(index)) | 0
  return (hash >>> 0) % SHARES
}
