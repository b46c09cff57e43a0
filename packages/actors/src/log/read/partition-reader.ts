import {
  batchBaseOffset,
  batchEpoch,
  batchLength,
  batchRecordCount,
  batchTimestampMax,
  type FileSystem,
  isPromise,
  type Region,
  WalrusError,
} from '@walrus-log/core'
import type { LogClient } from '../client/log-client.js'
import type { PartitionPlace } from '../client/place.js'
import type { FillRequest } from '../pool/tasks.js'
import { SharedPartition } from '../shared/shared-partition.js'
import type { ValueCodec } from '../values/codec.js'
import { Batch, partitionName } from './batch.js'
import { ClusterSource } from './cluster-source.js'
import { PoolSource, type SourceOptions, ThreadSource } from './file-sources.js'
import { Gap } from './gap.js'
import type { Window, WindowSource } from './window-source.js'

/** Where a reader begins: an offset, or a time and the first offset that there is. */
export type ReadStart = { offset: number; timestampMs?: number }

/**
 * Reads one partition from a place on, batch by batch, never beyond the high watermark.
 *
 * Invariant: batches in [at, window.bytes) are whole, checked, and below a watermark that was read before they were.
 */
export class PartitionReader<Value> {
  readonly place: PartitionPlace
  /** Of the last batch that `take` has passed; 0 before the first. */
  leaseEpoch = 0
  readonly #shared: SharedPartition
  readonly #codec: ValueCodec
  readonly #source: WindowSource
  readonly #offsetEnd: number
  #from: FillRequest['from']
  #window: Window | undefined
  #gap: Gap | undefined
  #at = 0
  #offsetFrom: number
  #timestampFrom: number

  constructor(
    client: LogClient,
    place: PartitionPlace,
    codec: ValueCodec,
    start: ReadStart,
    options: SourceOptions & { fs: FileSystem | undefined; offsetEnd: number },
  ) {
    this.#shared = new SharedPartition(client.memory, place.slot)
    this.place = place
    this.#codec = codec
    this.#from = start.timestampMs === undefined ? { offset: start.offset } : { timestampMs: start.timestampMs }
    this.#offsetFrom = start.offset
    this.#timestampFrom = start.timestampMs ?? Number.NEGATIVE_INFINITY
    this.#offsetEnd = options.offsetEnd
    if (client.isForwarded) this.#source = new ClusterSource(client, place.slot)
    else if (options.fs === undefined) this.#source = new PoolSource(client, place, options)
    else this.#source = new ThreadSource(client, options.fs, place, options)
  }

  /** The partition's high watermark, at most the offset where this reader ends. */
  get highWatermark(): number {
    return Math.min(this.#shared.durableOffset, this.#offsetEnd)
  }

  /** The next batch if it is in memory already, or what is missing in its place. */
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
      const batch = new Batch<Value>(region, at, this.#at, partition, this.#codec, this.#offsetFrom, content)
      // Compaction may have left nothing of it.
      if (batch.count > 0) return batch
    }
    return undefined
  }

  /**
   * Whether a record of the time asked for is in this batch, and not forgotten; from there on, all are given in the order of
   * offsets.
   */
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

  /** Whether there is something below the watermark that is not in memory. */
  get hasMore(): boolean {
    const from = this.#from
    if (this.#gap !== undefined || (this.#window !== undefined && this.#at < this.#window.bytes)) return true
    const offset = 'offset' in from ? from.offset : 0
    return offset < this.highWatermark
  }

  /** Brings the next batches into memory; those that `take` gave before may be overwritten from the call on. */
  fill(): void | Promise<void> {
    const highWatermark = this.highWatermark
    if (highWatermark === 0) return undefined
    this.#requireKept()
    const window = this.#source.fill(this.#from, highWatermark)
    if (isPromise(window)) return window.then((filled) => this.#enter(filled))
    this.#enter(window)
  }

  /** Asks for the next batches before they exist. Only while not `hasMore`; those that `take` gave may be overwritten from the call on. */
  prefetch(): void {
    if ('offset' in this.#from) this.#source.prefetch?.(this.#from.offset)
  }

  /** Throws `OFFSET_OUT_OF_RANGE` where what comes next has been forgotten: nothing is ever passed over unsaid. */
  #requireKept(): void {
    const forgotten = this.#forgotten()
    if (forgotten === undefined) return
    const { offset, first } = forgotten
    const { partition } = this.place
    const next = this.#shared.durableOffset
    throw new WalrusError(
      'OFFSET_OUT_OF_RANGE',
      `offset ${offset} of ${partitionName(this.#codec, partition)} has been removed by retention or a trim, and the first offset is ${first}; continue from ${first}`,
      { first, next, offset },
    )
  }

  /**
   * Where what comes next has been forgotten and gaps are shown, continues with the first record that is kept, and has `take`
   * give the gap before it; where they are not, throws `OFFSET_OUT_OF_RANGE`. False where it is kept.
   */
  passForgotten(): boolean {
    if (!this.place.skip) this.#requireKept()
    const forgotten = this.#forgotten()
    if (forgotten === undefined) return false
    const { offset, first } = forgotten
    const to = Math.min(first, this.#offsetEnd)
    if (offset < to) this.#gap = new Gap({ reason: 'trimmed', from: offset, to }, this.place.partition)
    this.#from = { offset: first }
    this.#offsetFrom = first
    return true
  }

  /** The next offset and the first one that there is, where that is a later one. */
  #forgotten(): { offset: number; first: number } | undefined {
    if (!('offset' in this.#from)) return undefined
    const first = this.#shared.firstOffset
    const offset = Math.max(this.#from.offset, this.#offsetFrom)
    return offset < first ? { offset, first } : undefined
  }

  /**
   * Throws `OFFSET_OUT_OF_RANGE` where the log ends before what has been read: the process that writes had to cut it, and
   * what comes at these offsets now is something else.
   */
  requireThere(): void {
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
    this.#window = window
    this.#at = 0
    this.#from = window.next
    if (window.gap === undefined) return
    const from = Math.max(window.gap.from, this.#offsetFrom)
    const to = Math.min(window.gap.to, this.#offsetEnd)
    if (from < to) this.#gap = new Gap({ ...window.gap, from, to }, this.place.partition)
  }

  /** `isFree`: no view of what `take` gave is valid any more, so that the memory may be another reader's. */
  close(isFree: boolean): void {
    this.#window = undefined
    this.#source.close(isFree)
  }
}
