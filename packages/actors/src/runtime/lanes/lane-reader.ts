import type { Region } from '@walrus-log/core'
import { KIND_PADDING, type LaneFraming, type LaneLocation, POSITION_SHIFT, type SharedWords } from './layout.js'

/**
 * The receiving end of a lane, owned by one thread.
 *
 * `refresh` loads the published tail, `next` iterates over the entries, and `release` returns their bytes to the sender. Between `next` and
 * `release`, the receiver may read and write the entry's bytes.
 *
 * Invariants, in 8-byte units modulo 2^32: `0 <= cursor - head <= tailSeen - head <= ringBytes / 8`.
 */
export class LaneReader {
  #cursor: number
  #tailSeen: number
  readonly #region: Region
  readonly #words: SharedWords
  readonly #framing: LaneFraming
  readonly #location: LaneLocation
  readonly #ringMask: number

  constructor(region: Region, words: SharedWords, location: LaneLocation, framing: LaneFraming) {
    this.#region = region
    this.#words = words
    this.#location = location
    this.#framing = framing
    this.#ringMask = location.ringBytes - 1
    this.#cursor = words.loadAcquire(location.headAt)
    this.#tailSeen = this.#cursor
  }

  /** Loads the published tail. Returns whether there are entries that `next` has not returned yet. */
  refresh(): boolean {
    this.#tailSeen = this.#words.loadAcquire(this.#location.tailAt)
    return this.#tailSeen !== this.#cursor
  }

  /** The byte position of the next entry, or -1 if there is none before the tail that `refresh` loaded. */
  next(): number {
    while (this.#cursor !== this.#tailSeen) {
      const offset = (this.#cursor << POSITION_SHIFT) & this.#ringMask
      const toEnd = this.#location.ringBytes - offset
      const at = this.#location.ringAt + offset
      if (toEnd < this.#framing.entryBytesMin) {
        this.#advance(toEnd)
        continue
      }
      const frame = (at + this.#framing.frameAt) >>> 2
      const length = this.#region.u32[frame]
      if (this.#region.u32[frame + 1] === KIND_PADDING) {
        this.#advance(toEnd)
        continue
      }
      if (length < this.#framing.entryBytesMin || length > toEnd || (length & 7) !== 0) {
        throw new Error(`lane: an entry of ${length} bytes is invalid ${toEnd} bytes before the end of the ring`)
      }
      this.#advance(length)
      return at
    }
    return -1
  }

  /** Returns the bytes of all consumed entries to the sender. */
  release(): void {
    this.#words.storeRelease(this.#location.headAt, this.#cursor)
  }

  /** The position to which `release` will move the head. */
  get cursor(): number {
    return this.#cursor
  }

  #advance(bytes: number): void {
    this.#cursor = (this.#cursor + (bytes >>> POSITION_SHIFT)) | 0
  }
}
