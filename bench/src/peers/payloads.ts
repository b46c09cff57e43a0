/**
 * The values that all peers write. They are generated from a seed, and passed to the drivers in a file:
 *
 *   file = count: u32 LE, lengths: count * u32 LE, the concatenated values
 *
 * Record `index` of producer `producer` carries value `(index + producer * PRODUCER_STEP) mod count`. The count is prime and all values
 * differ, so a lost, duplicated or reordered record causes a mismatch.
 */

/** The number of values. It is prime, and small enough that the values stay in the core's cache, as freshly produced values would. */
export const VALUES = 251
export const PRODUCER_STEP = 17

export function makePayloads(seed: number, { least, most }: { least: number; most: number }): Uint8Array[] {
  const random = randomOf(seed)
  return Array.from({ length: VALUES }, () => {
    const value = new Uint8Array(least + Math.floor(random() * (most - least + 1)))
    for (let at = 0; at < value.length; at++) value[at] = random() * 256
    return value
  })
}

export function encodePayloads(values: readonly Uint8Array[]): Uint8Array {
  const head = new Uint32Array([values.length, ...values.map(({ length }) => length)])
  return Buffer.concat([Buffer.from(head.buffer), ...values])
}

export function decodePayloads(file: Uint8Array): Uint8Array[] {
  const view = new DataView(file.buffer, file.byteOffset, file.byteLength)
  const count = view.getUint32(0, true)
  let at = 4 + 4 * count
  return Array.from({ length: count }, (_, index) => {
    const length = view.getUint32(4 + 4 * index, true)
    const value = file.slice(at, at + length)
    at += length
    return value
  })
}

/** The index of the value in a producer's first record. */
export function firstValue(producer: number, count: number): number {
  return (producer * PRODUCER_STEP) % count
}

/** A seeded generator of numbers in [0, 1) (mulberry32). */
function randomOf(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let mixed = Math.imul(state ^ (state >>> 15), state | 1)
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61)
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
