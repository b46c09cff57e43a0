import {
  batchBaseOffset,
  batchEpoch,
  batchLength,
  batchRecordCount,
  batchTimestampMax,
  type FileSystem,
  isPromise,
  Region,
  WalrusError,
} from '@walrus-log/core'
import type { LogClient } from '../client/log-client.js'
import type { PartitionPlace } from '../client/place.js'
import { SharedPartition } from '../common/shared-partition.js'
import type { FillRequest } from '../pool/read-tasks.js'
import type { WindowStore } from '../pool/window-store.js'
import type { ValueCodec } from '../values/codec.js'
import { Batch, partitionName } from './batch.js'
import { ClusterSource } from './cluster-source.js'
import { PoolSource, type SourceOptions, ThreadSource } from './file-sources.js'
import { Gap } from './gap.js'
import type { Window, WindowSource } from './window-source.js'

/** Where a reader starts: at `offset`, or at the first record from `offset` on that is not older than `timestampMs`. */
export type ReadStart = { offset: number; timestampMs?: number }

/** Adjacent batches are copied together, up to about this size. */
const COPY_BYTES = 64 * 1024

/**
 * Reads one partition batch by batch, never past the high watermark.
 *
 * Invariant: the batches in [at, window.bytes) are complete, verified, and below a watermark that was loaded before they were read.
 */
export class PartitionReader<Value> {
  readonly place: PartitionPlace
  /** The lease epoch of the last batch that `take` returned or skipped; 0 before the first. */
  leaseEpoch = 0
  readonly #shared: SharedPartition
  readonly #codec: ValueCodec
  readonly #source: WindowSource
  readonly #offsetEnd: number
  readonly #reusesMemory: boolean
  /** The partition's count of losses, to which the reader's position applies. */
  readonly #losses: number
  #from: FillRequest['from']
  #window: Window | undefined
  #gap: Gap | undefined
  #at = 0
  readonly #windows: WindowStore
  /** The size of all windows so far. */
  #bytesRead = 0
  /** Whether `take` copies the current window's batches. The latest copy holds the window's bytes in [#copyAt, #copyEnd). */
  #isCopying = false
  #copy: Region | undefined
  #copyAt = 0
  #copyEnd = 0
  #offsetFrom: number
  #timestampFrom: number

  constructor(
    client: LogClient,
    place: PartitionPlace,
    codec: ValueCodec,
    start: ReadStart,
    options: SourceOptions & {
      fs: FileSystem | undefined
      offsetEnd: number
      losses?: number | undefined
      reuseMemory?: boolean | undefined
    },
  ) {
    this.#shared = new SharedPartition(client.memory, place.slot)
    this.#losses = options.losses ?? this.#shared.losses
    this.#windows = client.windows
    this.place = place
    this.#codec = codec
    this.#from = start.timestampMs === undefined ? { offset: start.offset } : { timestampMs: start.timestampMs }
    this.#offsetFrom = start.offset
    this.#timestampFrom = start.timestampMs ?? Number.NEGATIVE_INFINITY
    this.#offsetEnd = options.offsetEnd
    this.#reusesMemory = options.reuseMemory === true
    if (client.isInCluster) this.#source = new ClusterSource(client, place.slot)
    else if (options.fs === undefined) this.#source = new PoolSource(client, place, options)
    else this.#source = new ThreadSource(client, options.fs, place, options)
  }

  /** The partition's high watermark, capped at this reader's end offset. */
  get highWatermark(): number {
    return Math.min(this.#shared.durableOffset, this.#offsetEnd)
  }

  /** Set once the partition has lost records from this offset on. The reader then reads no more, and must be replaced. */
  get lostFrom(): number | undefined {
    return this.#shared.losses === this.#losses ? undefined : this.#shared.lostFrom(this.#losses)
  }

  /** Where a reader that replaces this one starts, once `take` has returned everything. */
  get rest(): ReadStart {
    const offset = Math.max(this.offsetNext, this.#offsetFrom)
    return this.#timestampFrom === Number.NEGATIVE_INFINITY ? { offset } : { offset, timestampMs: this.#timestampFrom }
  }

  /** Returns the next batch or gap, if it is already in memory. */
  take(): Batch<Value> | Gap | undefined {
    if (this.#gap !== undefined) {
      const gap = this.#gap
      this.#gap = undefined
      return gap
    }
    const window = this.#window
    if (window === undefined) return undefined
    const { region, content } = window
    const { partition } = this.place
    while (this.#at < window.bytes) {
      const at = this.#at
      this.#at += batchLength(region, at)
      this.leaseEpoch = batchEpoch(region, at)
      if (batchBaseOffset(region, at) + batchRecordCount(region, at) <= this.#offsetFrom) continue
      if (batchTimestampMax(region, at) < this.#timestampFrom) continue
      if (this.#timestampFrom !== Number.NEGATIVE_INFINITY && !this.#maybeBeginInBatch(region, at)) continue
      const batch = this.#isCopying
        ? this.#copied(window, at)
        : new Batch<Value>(region, at, this.#at, partition, this.#codec, this.#offsetFrom, content)
      // Compaction may have removed all of its records.
      if (batch.count > 0) return this.#reusesMemory ? batch.withoutCopies() : batch
    }
    return undefined
  }

  /** Returns the batch at `at` in ordinary memory, which the garbage collector accounts for. */
  #copied({ region, bytes, content }: Window, at: number): Batch<Value> {
    if (at >= this.#copyEnd) {
      let end = this.#at
      while (end < bytes && end - at + batchLength(region, end) <= COPY_BYTES) end += batchLength(region, end)
      this.#copy = Region.allocate(end - at)
      this.#copy.u8.set(region.view(at, end - at))
      this.#copyAt = at
      this.#copyEnd = end
    }
    const [from, to] = [at - this.#copyAt, this.#at - this.#copyAt]
    return new Batch<Value>(this.#copy!, from, to, this.place.partition, this.#codec, this.#offsetFrom, content)
  }

  /** Searches the batch for the first retained record at or after the start time. All later records are returned, whatever their time. */
  #maybeBeginInBatch(region: Region, at: number): boolean {
    const { partition } = this.place
    for (const { offset, timestamp } of new Batch<Value>(
      region,
      at,
      this.#at,
      partition,
      this.#codec,
      this.#offsetFrom,
    )) {
      if (timestamp < this.#timestampFrom) continue
      this.#offsetFrom = offset
      this.#timestampFrom = Number.NEGATIVE_INFINITY
      return true
    }
    return false
  }

  /** Where the next `fill` begins. */
  get offsetNext(): number {
    return 'offset' in this.#from ? this.#from.offset : this.#offsetFrom
  }

  /** Whether there are records below the high watermark that `take` has not returned yet. */
  get hasMore(): boolean {
    const from = this.#from
    if (this.#gap !== undefined || (this.#window !== undefined && this.#at < this.#window.bytes)) return true
    const offset = 'offset' in from ? from.offset : 0
    return offset < this.highWatermark && this.lostFrom === undefined
  }

  /** Reads the next batches into memory. This may overwrite the batches that `take` returned earlier. */
  fill(): void | Promise<void> {
    const highWatermark = this.highWatermark
    if (highWatermark === 0 || this.lostFrom !== undefined) return undefined
    this.#requireRetained()
    const window = this.#source.fill(this.#from, highWatermark)
    if (isPromise(window)) return window.then((filled) => this.#enter(filled))
    this.#enter(window)
  }

  /** Requests the next batches before they exist. Call it only while `hasMore` is false. It may overwrite the batches that `take` returned. */
  prefetch(): void {
    if ('offset' in this.#from) this.#source.prefetch?.(this.#from.offset)
  }

  /** Throws `OFFSET_OUT_OF_RANGE` if the next record has been trimmed. Records are never skipped silently. */
  #requireRetained(): void {
    const trimmed = this.#trimmed()
    if (trimmed === undefined) return
    const { offset, first } = trimmed
    const { partition } = this.place
    const next = this.#shared.durableOffset
    throw new WalrusError(
      'OFFSET_OUT_OF_RANGE',
      `offset ${offset} of ${partitionName(this.#codec, partition)} has been removed by retention or a trim, and the first offset is ${first}; continue from ${first}`,
      { first, next, offset },
    )
  }

  /**
   * Returns whether the next record had been trimmed. With `skip`, moves to the first retained record, and `take` then returns a gap.
   * Without `skip`, throws `OFFSET_OUT_OF_RANGE` instead.
   */
  skipTrimmed(): boolean {
    if (!this.place.skip) this.#requireRetained()
    const trimmed = this.#trimmed()
    if (trimmed === undefined) return false
    const { offset, first } = trimmed
    const to = Math.min(first, this.#offsetEnd)
    if (offset < to) this.#gap = new Gap({ reason: 'trimmed', from: offset, to }, this.place.partition)
    this.#from = { offset: first }
    this.#offsetFrom = first
    return true
  }

  /** If the next record has been trimmed, returns its offset and the first retained offset. */
  #trimmed(): { offset: number; first: number } | undefined {
    if (!('offset' in this.#from)) return undefined
    const first = this.#shared.firstOffset
    const offset = Math.max(this.#from.offset, this.#offsetFrom)
    return offset < first ? { offset, first } : undefined
  }

  /**
   * Throws `OFFSET_OUT_OF_RANGE` if the log now ends before the reader's position. The writing process has then truncated it, and will
   * reuse these offsets for other records.
   */
  requireNotTruncated(): void {
    if (!('offset' in this.#from)) return
    const { partition } = this.place
    const next = this.#shared.durableOffset
    const { offset } = this.#from
    if (offset <= next) return
    throw new WalrusError(
      'OFFSET_OUT_OF_RANGE',
      `${partitionName(this.#codec, partition)} was truncated to offset ${next}, but the reader is at ${offset}; continue from ${next}`,
      { first: this.#shared.firstOffset, next, offset },
    )
  }

  #enter(window: Window): void {
    // The window may have been filled up to a watermark that no longer applies.
    this.#window = this.lostFrom === undefined ? window : undefined
    if (this.#window === undefined) return
    this.#at = 0
    this.#isCopying = this.#bytesRead < this.#windows.copiedBytes
    this.#copyEnd = 0
    this.#bytesRead += window.bytes
    this.#from = window.next
    if (window.gap === undefined) return
    const from = Math.max(window.gap.from, this.#offsetFrom)
    const to = Math.min(window.gap.to, this.#offsetEnd)
    if (from < to) this.#gap = new Gap({ ...window.gap, from, to }, this.place.partition)
  }

  /** `isFree` means that no view from `take` is still in use. Otherwise the current window's batches stay valid for ever. */
  close(isFree: boolean): void {
    const window = this.#window
    const isAbandoned = !isFree && window !== undefined && !this.#isCopying
    if (isAbandoned) this.#windows.noteAbandoned(this.#bytesRead)
    else if (!isFree) window?.content.keep()
    this.#window = undefined
    this.#copy = undefined
    this.#source.close(!isAbandoned)
  }
}
