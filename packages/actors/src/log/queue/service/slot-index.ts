const BUCKETS_MIN = 16
const LOAD_MAX = 0.7

/** Finds the rows of a `JobTable` by a 32-bit hash. It is a hash table with linear probing, whose buckets hold a slot plus one. Pure. */
export class SlotIndex {
  readonly #hashOf: (slot: number) => number
  #buckets = new Uint32Array(BUCKETS_MIN)
  #size = 0

  /** A slot's hash must not change while it is in the index. */
  constructor(hashOf: (slot: number) => number) {
    this.#hashOf = hashOf
  }

  get size(): number {
    return this.#size
  }

  /** Returns the first slot that `matches` the key, or -1. */
  find<Key>(hash: number, key: Key, matches: (slot: number, key: Key) => boolean): number {
    const buckets = this.#buckets
    const mask = buckets.length - 1
    let at = hash & mask
    while (buckets[at] !== 0 && !matches(buckets[at] - 1, key)) at = (at + 1) & mask
    return buckets[at] - 1
  }

  add(slot: number): void {
    this.reserve(++this.#size)
    this.#put(slot)
  }

  reserve(count: number): void {
    const old = this.#buckets
    if (count <= LOAD_MAX * old.length) return
    this.#buckets = new Uint32Array(2 ** Math.ceil(Math.log2(count / LOAD_MAX)))
    for (const entry of old) if (entry !== 0) this.#put(entry - 1)
  }

  #put(slot: number): void {
    const buckets = this.#buckets
    const mask = buckets.length - 1
    let at = this.#hashOf(slot) & mask
    while (buckets[at] !== 0) at = (at + 1) & mask
    buckets[at] = slot + 1
  }

  /** The slot must be in the index. Moves back the entries that probing would no longer reach. */
  delete(slot: number): void {
    const buckets = this.#buckets
    const mask = buckets.length - 1
    let hole = this.#hashOf(slot) & mask
    while (buckets[hole] !== slot + 1) hole = (hole + 1) & mask
    for (let next = (hole + 1) & mask; buckets[next] !== 0; next = (next + 1) & mask) {
      if (((next - this.#hashOf(buckets[next] - 1)) & mask) < ((next - hole) & mask)) continue
      buckets[hole] = buckets[next]
      hole = next
    }
    buckets[hole] = 0
    this.#size--
  }
}
