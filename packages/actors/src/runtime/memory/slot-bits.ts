import { PARTITIONS_OPEN_MAX } from './layout.js'

/** Slots that use the same control words also use the same bit. */
const INDEX_MASK = PARTITIONS_OPEN_MAX - 1

/**
 * One dirty bit per partition slot, so that a thread with thousands of partitions checks only those that changed. Any thread may set a bit,
 * after it has stored the change. One consumer clears the bit, and then reads.
 *
 * If the bit is already set, the consumer has yet to clear it, and will see the change. See `docs/internals/memory-model.md`.
 */
export class SlotBits {
  readonly #words: Int32Array
  readonly #at: number
  /** The number of words to scan, which covers every slot ever included. */
  #count = 0
  /** Maps a bit to its slot, if their numbers differ. */
  #reused: Map<number, number> | undefined

  /** `at` is the first word of the bitmap. */
  constructor(words: Int32Array, at: number) {
    this.#words = words
    this.#at = at
  }

  /** Includes the slot in future scans. Bits that were set earlier are preserved. */
  include(slot: number): void {
    const index = slot & INDEX_MASK
    this.#count = Math.max(this.#count, (index >>> 5) + 1)
    if (slot !== index) this.#reused = (this.#reused ?? new Map<number, number>()).set(index, slot)
  }

  get hasAny(): boolean {
    for (let word = 0; word < this.#count; word++) if (Atomics.load(this.#words, this.#at + word) !== 0) return true
    return false
  }

  /** Clears all set bits and calls `onSlot` for each. Returns whether any was set. */
  take(onSlot: (slot: number) => void): boolean {
    let hasAny = false
    for (let word = 0; word < this.#count; word++) {
      if (Atomics.load(this.#words, this.#at + word) === 0) continue
      for (let bits = Atomics.exchange(this.#words, this.#at + word, 0); bits !== 0; bits &= bits - 1) {
        const index = word * 32 + 31 - Math.clz32(bits & -bits)
        onSlot(this.#reused?.get(index) ?? index)
        hasAny = true
      }
    }
    return hasAny
  }
}

export function setBit(words: Int32Array, at: number, index: number): void {
  const word = at + ((index & INDEX_MASK) >>> 5)
  const bit = 1 << (index & 31)
  if ((Atomics.load(words, word) & bit) === 0) Atomics.or(words, word, bit)
}
