import { assert, type Region } from '@walrus-log/core'
import { KIND_PADDING, type LaneFraming, type LaneLocation, POSITION_SHIFT, type SharedWords } from './layout.js'

/**
 * The sending end of a lane, owned by one thread.
 *
 * Sending takes three steps: `claim` reserves space, the caller writes the bytes and the frame, and `publish` makes the entry visible.
 * Unpublished bytes are never visible, so a thread that dies in between does no harm.
 *
 * Invariants, in 8-byte units modulo 2^32: `0 <= position - headSeen <= ringBytes / 8`;
 * the receiver owns the bytes in [head, position), and the sender owns all others.
 */
export class LaneWriter {
  /** The end of the space that the last `claim` found. Entries that end at or before this position need no new claim. */
  limit = 0
  /** The maximum entry size. It is half the ring, so that an entry and the padding before it always fit in an empty ring. */
  readonly entryBytesMax: number
  #position: number
  #headSeen: number
  readonly #region: Region
  readonly #words: SharedWords
  readonly #framing: LaneFraming
  readonly #location: LaneLocation
  readonly #ringMask: number

  constructor(region: Region, words: SharedWords, location: LaneLocation, framing: LaneFraming) {
    assert(
      (location.ringBytes & (location.ringBytes - 1)) === 0 && location.ringBytes >= 256,
      'a ring is a power of two',
    )
    this.#region = region
    this.#words = words
    this.#location = location
    this.#framing = framing
    this.#ringMask = location.ringBytes - 1
    this.entryBytesMax = location.ringBytes / 2
    this.#position = words.loadAcquire(location.tailAt)
    this.#headSeen = words.loadAcquire(location.headAt)
  }

  /**
   * Finds contiguous space for an entry of `bytes` (8-aligned, at most `entryBytesMax`). Returns its start and sets `limit` to the end of
   * the space. If the lane is full, returns -1 and changes nothing.
   */
  claim(bytes: number): number {
    assert(bytes <= this.entryBytesMax, 'an entry is at most half of its ring')
    const offset = this.#offset
    const toEnd = this.#location.ringBytes - offset
    if (toEnd >= bytes) {
      const free = this.#free(bytes)
      if (free < bytes) return -1
      const at = this.#location.ringAt + offset
      this.limit = at + Math.min(free, toEnd)
      return at
    }
    const free = this.#free(toEnd + bytes)
    if (free < toEnd + bytes) return -1
    if (toEnd >= this.#framing.entryBytesMin) {
      const frame = (this.#location.ringAt + offset + this.#framing.frameAt) >>> 2
      this.#region.u32[frame] = toEnd
      this.#region.u32[frame + 1] = KIND_PADDING
    }
    this.#position = (this.#position + (toEnd >>> POSITION_SHIFT)) | 0
    this.limit = this.#location.ringAt + Math.min(free - toEnd, this.#location.ringBytes)
    return this.#location.ringAt
  }

  /** Recomputes `limit` for the open entry, which starts at `at`. */
  extend(at: number): void {
    this.#headSeen = this.#words.loadAcquire(this.#location.headAt)
    const toEnd = this.#location.ringBytes - (at - this.#location.ringAt)
    this.limit = at + Math.min(this.#freeSeen, toEnd)
  }

  /** Publishes the claimed bytes up to `end`, the end of the last entry. */
  publish(end: number): void {
    const bytes = end - (this.#location.ringAt + this.#offset)
    this.#position = (this.#position + (bytes >>> POSITION_SHIFT)) | 0
    this.#words.storeRelease(this.#location.tailAt, this.#position)
  }

  /** Converts the address of an unpublished byte to a lane position. `at` must not exceed `limit`. */
  positionAt(at: number): number {
    return (this.#position + ((at - (this.#location.ringAt + this.#offset)) >>> POSITION_SHIFT)) | 0
  }

  /** Reloads the head and returns the number of free bytes. */
  freeBytes(): number {
    this.#headSeen = this.#words.loadAcquire(this.#location.headAt)
    return this.#freeSeen
  }

  /** Whether the receiver had entries left to release when the head was last loaded. */
  get hasBacklog(): boolean {
    return this.#position !== this.#headSeen
  }

  /** The next entry's byte offset in the ring. */
  get #offset(): number {
    return (this.#position << POSITION_SHIFT) & this.#ringMask
  }

  get #freeSeen(): number {
    return this.#location.ringBytes - (((this.#position - this.#headSeen) | 0) << POSITION_SHIFT)
  }

  /** The number of free bytes. Reloads the head only if the cached count is below `needed`. */
  #free(needed: number): number {
    const seen = this.#freeSeen
    return seen >= needed ? seen : this.freeBytes()
  }
}
