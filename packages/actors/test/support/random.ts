import { SEED } from '../../../core/test/support/random.js'

export { SEED }

/** A sequence of numbers in [0, 1), determined by the seed and by `purpose` (mulberry32). */
export function randomOf(purpose: string): () => number {
  let state = SEED
  for (const character of purpose) state = Math.imul(state ^ character.charCodeAt(0), 0x9e37_79b1)
  console.log(`${purpose}: WALRUS_TEST_SEED=${SEED}`)
  return () => {
    state = (state + 0x6d2b_79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
