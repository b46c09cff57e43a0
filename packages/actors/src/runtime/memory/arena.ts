import { ARENA_BITS_AT, ARENA_CHUNK_BYTES, ARENA_USED_AT } from './layout.js'

const WORD_BITS = 32

/** Buffers that V8 counts in place of the arenas, and that live as long. Their pages are never touched. */
const standIns = new WeakMap<Arena, ArrayBuffer>()

/**
 * A lock-free allocator of runs of chunks in the shared arena, for any thread. Each chunk has one bit, set by compare-and-exchange. A run
 * of up to 32 chunks stays within one word of bits, so one exchange claims it. Longer runs claim whole words. A thread that dies midway
 * leaks at most its own run.
 */
export class Arena {
  readonly #words: Int32Array
  readonly #bitsAt: number
  readonly #chunks: number

  /** `words` is the control memory, `bytes` the arena's size, and `bitsAt` the first word of its bitmap. */
  constructor(words: Int32Array, bytes: number, bitsAt = ARENA_BITS_AT) {
    this.#words = words
    this.#bitsAt = bitsAt
    // The bitmap is searched in whole words, so any chunks after the last whole word are unused.
    this.#chunks = Math.floor(bytes / (ARENA_CHUNK_BYTES * WORD_BITS)) * WORD_BITS
  }

  /** Allocates at least `bytes` and returns their position, or -1 if there is no space. The memory is not cleared. */
  take(bytes: number): number {
    const count = Math.ceil(bytes / ARENA_CHUNK_BYTES)
    const first = count <= WORD_BITS ? this.#takeWithinWord(count) : this.#takeWords(Math.ceil(count / WORD_BITS))
    if (first < 0) return -1
    const usedAt = this.#bitsAt + ARENA_USED_AT
    this.#words[usedAt] = Math.max(this.#words[usedAt], (first + count) * ARENA_CHUNK_BYTES)
    return first * ARENA_CHUNK_BYTES
  }

  /** Frees a run. `at` and `bytes` must match the allocation. */
  give(at: number, bytes: number): void {
    const count = Math.ceil(bytes / ARENA_CHUNK_BYTES)
    const first = at / ARENA_CHUNK_BYTES
    const word = this.#bitsAt + Math.floor(first / WORD_BITS)
    if (count <= WORD_BITS) {
      Atomics.and(this.#words, word, ~mask(first % WORD_BITS, count))
      return
    }
    for (let index = 0; index < Math.ceil(count / WORD_BITS); index++) Atomics.store(this.#words, word + index, 0)
  }

  /**
   * Tells V8 how much memory it would free by collecting this arena. Call it when the log or the actor system has closed. V8 does not count
   * shared memory, so a process that opens one log after another would otherwise keep the pages of all of them.
   */
  retire(): void {
    const bytes = this.#words[this.#bitsAt + ARENA_USED_AT]
    try {
      standIns.set(this, new ArrayBuffer(bytes, { maxByteLength: bytes }))
    } catch {
      // Address space is short, and V8 has already collected what it could.
    }
  }

  get bytes(): number {
    return this.#chunks * ARENA_CHUNK_BYTES
  }

  /** The number of unallocated bytes. Stops counting once they exceed `bytesEnough`, and begins at the end, which is allocated last. */
  free(bytesEnough = Number.POSITIVE_INFINITY): number {
    let bytes = 0
    for (let word = this.#chunks / WORD_BITS - 1; word >= 0 && bytes <= bytesEnough; word--) {
      let bits = ~Atomics.load(this.#words, this.#bitsAt + word)
      if (bits === -1) bytes += WORD_BITS * ARENA_CHUNK_BYTES
      else for (; bits !== 0; bits &= bits - 1) bytes += ARENA_CHUNK_BYTES
    }
    return bytes
  }

  #takeWithinWord(count: number): number {
    const words = Math.floor(this.#chunks / WORD_BITS)
    for (let word = 0; word < words; word++) {
      let bits = Atomics.load(this.#words, this.#bitsAt + word)
      for (let bit = 0; bits !== -1 && bit + count <= WORD_BITS;) {
        const run = mask(bit, count)
        if ((bits & run) !== 0) {
          bit++
          continue
        }
        const found = Atomics.compareExchange(this.#words, this.#bitsAt + word, bits, bits | run)
        if (found === bits) return word * WORD_BITS + bit
        bits = found
      }
    }
    return -1
  }

  #takeWords(count: number): number {
    const words = Math.floor(this.#chunks / WORD_BITS)
    for (let first = 0; first + count <= words;) {
      let taken = 0
      while (taken < count && Atomics.compareExchange(this.#words, this.#bitsAt + first + taken, 0, -1) === 0) taken++
      if (taken === count) return first * WORD_BITS
      for (let word = 0; word < taken; word++) Atomics.store(this.#words, this.#bitsAt + first + word, 0)
      first += taken + 1
    }
    return -1
  }
}

function mask(bit: number, count: number): number {
  return count === WORD_BITS ? -1 : ((1 << count) - 1) << bit
}
