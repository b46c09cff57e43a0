import { NodeFileSystem, type Watermark, type WatermarkPlace, WatermarkSlot, WatermarkWriter } from '@walrus-log/core'
import { WATERMARK_IMAGE_AT, WATERMARK_IMAGE_WORDS } from '../../runtime/memory/layout.js'
import type { Point, SharedMemory } from '../../runtime/memory/shared-memory.js'
import { SharedPartition } from '../shared/shared-partition.js'

interface Entry extends Watermark {
  shared: SharedPartition
  slot: WatermarkSlot
  /** The publisher's `#failures` when this was set. After another failure it may not be in the file. */
  failures: number
}

/**
 * Tells other processes how far partitions are acknowledged, with one `pwrite` for all that a round has advanced. A
 * writer and its sync thread have one publisher each. The holder of the partition's sync state calls it before it
 * notifies any thread of this process, so that another process finds the record of each acknowledged append.
 *
 * It does not use the log's `FileSystem`, because its failures must not count as failures of the log's own files. If a
 * write fails, readers in other processes see the records later, and the next recovery does not know of them.
 */
export class WatermarkPublisher {
  readonly #memory: SharedMemory
  readonly #entries = new Map<number, Entry>()
  #writer: WatermarkWriter | undefined
  readonly #onFailed: ((error: Error) => void) | undefined
  #failures = 0
  #hasFailed = false

  /** `onFailed` is called once for each series of failed writes. */
  constructor(memory: SharedMemory, onFailed?: (error: Error) => void) {
    this.#onFailed = onFailed
    this.#memory = memory
  }

  add(slot: number, place: WatermarkPlace): void {
    const image = new Uint8Array(this.#memory.buffers.control, 4 * WATERMARK_IMAGE_AT, 4 * WATERMARK_IMAGE_WORDS)
    this.#writer ??= new WatermarkWriter(new NodeFileSystem(), place.file, image)
    this.#entries.set(slot, {
      shared: new SharedPartition(this.#memory, slot),
      offset: -1,
      baseOffset: 0,
      position: 0,
      offsetFirst: 0,
      leaseEpoch: 0,
      opening: place.opening,
      isSynced: false,
      slot: new WatermarkSlot(place),
      failures: 0,
    })
  }

  remove(slot: number): void {
    this.#entries.delete(slot)
  }

  /** All before `point` is acknowledged, or is about to be; `isSynced`: and on the disk. */
  publish(slot: number, point: Point, isSynced: boolean): void {
    this.set(slot, point, isSynced)
    this.flush()
  }

  /** The same for one of several partitions. Call `flush` before releasing their sync states. */
  set(slot: number, point: Point, isSynced: boolean): void {
    const entry = this.#entries.get(slot)
    if (entry === undefined) return
    // A partition that was just opened, and waits to hear how much of it the store has.
    if (point.offset === 0 && entry.shared.localOffset > 0) return
    const { firstOffset: offsetFirst, leaseEpoch } = entry.shared
    if (
      entry.offset === point.offset &&
      entry.baseOffset === point.baseOffset &&
      entry.offsetFirst === offsetFirst &&
      entry.leaseEpoch === leaseEpoch &&
      entry.failures === this.#failures
    ) {
      return
    }
    entry.offset = point.offset
    entry.baseOffset = point.baseOffset
    entry.position = point.position
    entry.offsetFirst = offsetFirst
    entry.leaseEpoch = leaseEpoch
    entry.isSynced = isSynced
    entry.failures = this.#failures
    this.#writer!.set(entry.slot, entry)
  }

  get hasFailed(): boolean {
    return this.#hasFailed
  }

  flush(): void {
    const isWritten = this.#writer?.flush() !== false
    if (!isWritten) {
      this.#failures++
      if (!this.#hasFailed) this.#onFailed?.(this.#writer!.failure as Error)
    }
    this.#hasFailed = !isWritten
  }

  /** The entry of a partition that ends lower than it said: the power must not bring the old one back. */
  sync(): void {
    try {
      this.#writer?.sync()
    } catch {
      // Then a strict open may refuse the partition once more, for what is known to be gone.
    }
  }

  close(): void {
    this.#writer?.close()
  }
}
