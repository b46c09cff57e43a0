/** The seed of all random tests. It is fixed, so a failure points to a code change. `npm run faults torture` and `npm run faults files` try others. */
export const SEED = Number(process.env['WALRUS_TEST_SEED'] ?? 1)

/** Returns a random number in [0, 1). */
export type Random = () => number

/** A deterministic generator (mulberry32). */
export function randomOf(seed: number): Random {
  let state = Math.imul(seed ^ 0x9e37_79b1, 0x85eb_ca6b) | 0
  return () => {
    state = (state + 0x6d2b_79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}

/** A random integer in [0, limit). */
export const below = (random: Random, limit: number): number => Math.floor(random() * limit)

export const randomBytes = (random: Random, count: number): Buffer =>
  Buffer.from(Array.from({ length: count }, () => below(random, 256)))
