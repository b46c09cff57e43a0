/**
 * The framing of a lane's entries. A lane is a ring of bytes with one sending and one receiving thread. Positions are free-running 32-bit
 * counters of 8-byte units, so a full ring differs from an empty one.
 *
 * An entry never wraps. If it does not fit before the end of the ring, the sender skips the remaining bytes, and marks them with a padding
 * entry if there is space for one. The receiver skips them in both cases.
 *
 * Every entry has a length word (bytes, a multiple of 8) and a kind word, at an offset that the lane chooses. In a record lane these are
 * the batch's own length and magic words, so the lane's bytes go to disk unchanged.
 */
export interface LaneFraming {
  /** Byte offset of the length word within an entry. The kind word follows it. */
  frameAt: number
  entryBytesMin: number
}

export const POSITION_SHIFT = 3

export const KIND_PADDING = 0x5041_4421

/** Access to the words that both ends of a lane share. */
export interface SharedWords {
  /** Loads a word. Everything that the other side did before its `storeRelease` of that word becomes visible. */
  loadAcquire(at: number): number
  /** Stores a word. A thread that reads the new value also sees everything that this side did before the store. */
  storeRelease(at: number, value: number): void
}

/** Accesses the words with `Atomics`, which are sequentially consistent. The doorbell protocol depends on that. */
export class AtomicWords implements SharedWords {
  readonly #words: Int32Array

  constructor(words: Int32Array) {
    this.#words = words
  }

  loadAcquire(at: number): number {
    return Atomics.load(this.#words, at)
  }

  storeRelease(at: number, value: number): void {
    Atomics.store(this.#words, at, value)
  }
}

/** The location of a lane's ring in the arena, and of its head and tail in the shared words. */
export interface LaneLocation {
  ringAt: number
  /** The ring's size, a power of two. It limits the entry size; see `LaneWriter.entryBytesMax`. */
  ringBytes: number
  /** Written by the sender. */
  tailAt: number
  /** Written by the receiver. */
  headAt: number
}
