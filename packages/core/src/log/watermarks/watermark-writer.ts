// Writes entries of the `watermarks` file in bulk. The entries of different threads are interleaved, so a write also covers other
// threads' entries. It takes those from an image of the file that all threads share.
//
// The image is an array of blocks, each with a lock, a flag, and the bytes of one part of the file. A block is loaded on first use,
// and is accessed only under its lock. See `docs/internals/memory-model.md`.

import { Region } from '../../format/region.js'
import { encodeWatermark, encodeWatermarkKey, WATERMARK_BYTES, type Watermark } from '../../format/watermarks-file.js'
import type { FileSystem, OpenFile } from '../../storage/file-system.js'
import type { WatermarkPlace } from './watermark-places.js'

/** One write covers at most this much of the file: 256 partitions. */
export const BLOCK_DATA_BYTES = 16 * 1024
const BLOCK_CONTROL_BYTES = 64
export const BLOCK_BYTES = BLOCK_CONTROL_BYTES + BLOCK_DATA_BYTES
const LOCK_AT = 0
const IS_LOADED_AT = 1

const FREE = 0
const HELD = 1
const CONTENDED = 2
/** A lock is held for one write into the page cache. After this long its holder is presumed dead, and the lock is taken over. */
const LOCK_WAIT_MS_MAX = 250

/** One partition's entry, as `WatermarkWriter.set` last encoded it. */
export class WatermarkSlot {
  readonly at: number
  readonly region = Region.allocate(WATERMARK_BYTES)
  isPending = false

  constructor(place: Pick<WatermarkPlace, 'at' | 'key'>) {
    this.at = place.at
    encodeWatermarkKey(this.region, place.key)
  }
}

/** One thread's writer of the file. Invariant: the first `#pendingCount` of `#pending` are the slots with `isPending`. */
export class WatermarkWriter {
  /** The error of the last failed `flush`. */
  failure: unknown
  readonly #fs: Pick<FileSystem, 'open'>
  readonly #path: string
  readonly #image: Uint8Array
  readonly #words: Int32Array
  readonly #blockCount: number
  /** The array is never truncated, because that would free its backing store. */
  readonly #pending: WatermarkSlot[] = []
  #pendingCount = 0
  #file: OpenFile | undefined

  /** `image` is shared by all writers of the file. It must be 4-byte aligned, and zeroed when the log is opened. */
  constructor(fs: Pick<FileSystem, 'open'>, path: string, image: Uint8Array) {
    this.#fs = fs
    this.#path = path
    this.#image = image
    this.#words = new Int32Array(image.buffer, image.byteOffset, image.length >>> 2)
    this.#blockCount = Math.floor(image.length / BLOCK_BYTES)
  }

  /** Queues a watermark for the next `flush`. */
  set(slot: WatermarkSlot, watermark: Watermark): void {
    encodeWatermark(slot.region, watermark)
    if (slot.isPending) return
    slot.isPending = true
    this.#pending[this.#pendingCount++] = slot
  }

  /** Writes the pending entries, with one call per block. On failure, returns false and drops the unwritten ones, which must be set again. */
  flush(): boolean {
    try {
      while (this.#pendingCount > 0) {
        this.#file ??= this.#fs.open(this.#path, 'write')
        const block = blockOf(this.#pending[this.#pendingCount - 1])
        if (block < this.#blockCount) this.#writeBlock(this.#file, block)
        else this.#writeLast(this.#file)
      }
      return true
    } catch (error) {
      this.failure = error
      while (this.#pendingCount > 0) this.#pending[--this.#pendingCount].isPending = false
      return false
    }
  }

  /** Makes the flushed entries durable. */
  sync(): void {
    this.#file?.sync()
  }

  close(): void {
    this.#file?.close()
    this.#file = undefined
  }

  #writeLast(file: OpenFile): void {
    const slot = this.#pending[--this.#pendingCount]
    slot.isPending = false
    file.write(slot.region.u8, 0, WATERMARK_BYTES, slot.at)
  }

  #writeBlock(file: OpenFile, block: number): void {
    const words = this.#words
    const controlAt = (block * BLOCK_BYTES) >>> 2
    const fileAt = block * BLOCK_DATA_BYTES
    // Byte `at` of the file is byte `shift + at` of the image.
    const shift = block * BLOCK_BYTES + BLOCK_CONTROL_BYTES - fileAt
    lock(words, controlAt + LOCK_AT)
    try {
      if (words[controlAt + IS_LOADED_AT] === 0) {
        file.read(this.#image, shift + fileAt, BLOCK_DATA_BYTES, fileAt)
        words[controlAt + IS_LOADED_AT] = 1
      }
      let from = fileAt + BLOCK_DATA_BYTES
      let to = fileAt
      let kept = 0
      for (let index = 0; index < this.#pendingCount; index++) {
        const slot = this.#pending[index]
        if (blockOf(slot) !== block) {
          this.#pending[kept++] = slot
          continue
        }
        slot.isPending = false
        const { i32 } = slot.region
        const at = (shift + slot.at) >>> 2
        for (let word = 0; word < i32.length; word++) words[at + word] = i32[word]
        from = Math.min(from, slot.at)
        to = Math.max(to, slot.at + WATERMARK_BYTES)
      }
      this.#pendingCount = kept
      file.write(this.#image, shift + from, to - from, from)
    } finally {
      unlock(words, controlAt + LOCK_AT)
    }
  }
}

const blockOf = ({ at }: WatermarkSlot): number => Math.floor(at / BLOCK_DATA_BYTES)

function lock(words: Int32Array, at: number): void {
  if (Atomics.compareExchange(words, at, FREE, HELD) === FREE) return
  while (Atomics.exchange(words, at, CONTENDED) !== FREE) {
    if (Atomics.wait(words, at, CONTENDED, LOCK_WAIT_MS_MAX) === 'timed-out') return
  }
}

function unlock(words: Int32Array, at: number): void {
  if (Atomics.exchange(words, at, FREE) === CONTENDED) Atomics.notify(words, at, 1)
}
