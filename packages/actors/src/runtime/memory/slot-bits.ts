import { PARTITIONS_OPEN_MAX } from './layout.js'

/** Slots that share their words share their bit. */
const INDEX_MASK = PARTITIONS_OPEN_MAX - 1

/**
 * A bit for each partition's slot that says "look at this one". So a thread that cares for thousands of partitions
 * looks only at those with news. Any thread sets a bit after it has stored the news. One thread takes the bit, and
 * then looks.
 *
 * If a bit is already set, it was not taken yet, and the thread that takes it looks after that. See
 * `docs/internals/memory-model.md`.
 */
export class SlotBits {
  readonly #words: Int32Array
  readonly #at: number
  /** Words that a partition of the taker's ever stood in. */
  #count = 0
  /** By bit: the slot that it stands for, if that is not its own number. */
  #reused: Map<number, number> | undefined

  /** `at`: the first word of the bits. */
  constructor(words: Int32Array, at: number) {
    this.#words = words
    this.#at = at
  }

  /** The taker looks after this partition from now on. Bits that were set before are still there. */
  include(slot: number): void {
    const index = slot & INDEX_MASK
    this.#count = Math.max(this.#count, (index >>> 5) + 1)
    if (slot !== index) this.#reused = (this.#reused ?? new Map<number, number>()).set(index, slot)
  }

  get hasAny(): boolean {
    for (let word = 0; word < this.#count; word++) if (Atomics.load(this.#words, this.#at + word) !== 0) return true
    return false
  }

  /** Takes all bits that are set, and says which slots they stand for. */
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

/** Sets one bit of those that begin at `at`. */
export function setBit(words: Int32Array, at: number, index: number): void {
  const word = at + ((index & INDEX_MASK) >>> 5)
  const bit = 1 << (index & 31)
  if ((Atomics.load(words, word) & bit) === 0) Atomics.or(words, word, bit)
}
