// Counts the words that the router assigns to it. A given word always goes to the same counter.
import { defineActor } from 'walrus-log'

/**
 * @typedef {{
 *   add(share: number, words: [string, number][]): void
 *   top(count: number): [string, number][]
 *   total(): { words: number, different: number }
 * }} Counter
 */

export default defineActor(
  /** @param {import('walrus-log').ActorContext<Counter, undefined>} _context */
  (_context) => {
    /** @type {Map<string, number>} */
    const counts = new Map()
    let total = 0
    return {
      add(_share, words) {
        for (const [word, count] of words) {
          counts.set(word, (counts.get(word) ?? 0) + count)
          total += count
        }
      },
      top: (count) => [...counts].sort((left, right) => right[1] - left[1]).slice(0, count),
      total: () => ({ words: total, different: counts.size }),
    }
  },
)
