import { batchBaseOffset } from '@walrus-log/core'
import type { SharedPartition } from '../common/shared-partition.js'
import { PUSH_BYTES_MAX } from '../direct/frames.js'
import type { PartitionEnds } from '../forward/protocol/destination.js'
import type { RawPartition } from './raw-partition.js'
import type { Filled, RawReader } from './raw-reader.js'

export interface TailFollower {
  readonly wantsBatches: boolean
  /** `batches` are all since the last call, and are valid only during this one. */
  onTail(ends: PartitionEnds, batches?: Uint8Array, generation?: number): void
  /** The topic has been deleted, or the files are being closed. */
  onEnd(): void
}

/**
 * Tells a partition's followers of its acknowledged records. It reads them from the file, once for all followers.
 *
 * Invariant: each follower was last told of `#told`, which is never beyond the high watermark.
 */
export class ServedTail {
  readonly followers = new Set<TailFollower>()
  readonly #raw: RawPartition
  readonly #shared: SharedPartition
  readonly #reader: RawReader
  readonly #ends: () => PartitionEnds
  #told: PartitionEnds
  #unwatch: (() => void) | undefined

  constructor(raw: RawPartition, shared: SharedPartition, reader: RawReader, ends: () => PartitionEnds) {
    this.#raw = raw
    this.#shared = shared
    this.#reader = reader
    this.#ends = ends
    this.#told = ends()
  }

  add(follower: TailFollower): void {
    this.followers.add(follower)
    follower.onTail(this.#told)
  }

  /**
   * Call `advance` when the batch is settled. That finds all new records, so the writer need not wake this thread for them too. A batch that
   * waits for the store may take too long for that.
   */
  expectBatch(): void {
    if (!this.#shared.awaitsStore) this.stopWatching()
  }

  stopWatching(): void {
    this.#unwatch?.()
    this.#unwatch = undefined
  }

  /** Tells the followers what is new. Unless another batch is expected, then watches for records that come another way. */
  advance(expectsBatch: boolean): void {
    const shared = this.#shared
    if (shared.isDeleted) return this.end()
    const told = this.#told
    if (shared.durableOffset > told.next || shared.firstOffset > told.first) this.#tell(told, this.#ends())
    if (this.followers.size === 0 || (expectsBatch && !shared.awaitsStore)) return
    this.#unwatch ??= this.#raw.watch(this.#told.next, this.#onSignal)
  }

  readonly #onSignal = (): void => {
    this.#unwatch = undefined
    this.advance(false)
  }

  #tell(from: PartitionEnds, ends: PartitionEnds): void {
    let isWanted = false
    for (const { wantsBatches } of this.followers) isWanted ||= wantsBatches
    const filled = isWanted ? this.#read(from, ends) : undefined
    const batches = filled?.region.view(0, filled.bytes)
    this.#told = ends
    for (const follower of this.followers)
      follower.onTail(ends, follower.wantsBatches ? batches : undefined, filled?.next.generation)
  }

  #read(from: PartitionEnds, ends: PartitionEnds): Filled | undefined {
    const bytes = ends.position! - from.position!
    if (ends.baseOffset !== from.baseOffset || bytes <= 0 || bytes > PUSH_BYTES_MAX) return undefined
    try {
      const filled = this.#reader.fillLocal(this.#raw.place, pointOf(from), pointOf(ends), bytes)
      const isWhole = filled?.bytes === bytes && filled.next.offset === ends.next
      return isWhole && batchBaseOffset(filled.region, 0) === from.next ? filled : undefined
    } catch {
      // The followers then read the files, and report the fault if it lasts.
      return undefined
    }
  }

  end(): void {
    this.stopWatching()
    for (const follower of [...this.followers]) follower.onEnd()
  }
}

const pointOf = ({ baseOffset, position, next }: PartitionEnds) => ({
  baseOffset: baseOffset!,
  position: position!,
  offset: next,
})
