import {
  batchBaseOffset,
  batchLength,
  batchProducerId,
  batchRecordCount,
  batchSequenceFirst,
  inOrder,
  READ_CHUNK_BYTES,
} from '@walrus-log/core'
import type { ForeignProducer } from '../lanes/partition-lane.js'
import type { RawPartition } from './raw-partition.js'

/** How many offsets before the end the first search covers. Each further one covers twice as many. */
const SEARCH_OFFSETS = 4096

interface Search {
  /** The producer's batches from this offset on are in `found`. */
  from: number
  /** The lowest sequence among them. */
  sequenceMin: number
  /** By first sequence. */
  found: Map<number, { offset: number; recordCount: number }>
}

/**
 * Finds the offset of a resent batch in the partition's files. The producer table knows only the last few batches of each producer, and a
 * lane has up to a thousand in flight. Keeping that many for every producer would cost far more than this rare search.
 */
export class OriginalBatches {
  readonly #partition: Pick<RawPartition, 'first' | 'end' | 'read'>
  readonly #inOrder = inOrder()
  /** By producer. Kept only while calls are waiting, because a lane's batches are resent together. */
  readonly #searches = new Map<number, Search>()
  #calls = 0

  constructor(partition: Pick<RawPartition, 'first' | 'end' | 'read'>) {
    this.#partition = partition
  }

  /** Resolves to undefined if the batch has been removed, or cannot be read. */
  find(producer: ForeignProducer, recordCount: number): Promise<number | undefined> {
    this.#calls++
    return this.#inOrder(() => this.#find(producer, recordCount))
      .catch(() => undefined)
      .finally(() => --this.#calls === 0 && this.#searches.clear())
  }

  async #find({ producerId, sequenceFirst }: ForeignProducer, recordCount: number): Promise<number | undefined> {
    let search = this.#searches.get(producerId)
    // The batch may have been stored after the earlier search began.
    if (search === undefined || (search.sequenceMin < sequenceFirst && !search.found.has(sequenceFirst))) {
      search = { from: this.#partition.end, sequenceMin: Number.POSITIVE_INFINITY, found: new Map() }
      this.#searches.set(producerId, search)
    }
    for (let offsets = SEARCH_OFFSETS; search.sequenceMin > sequenceFirst; offsets *= 2) {
      const from = Math.max(search.from - offsets, this.#partition.first)
      if (from >= search.from) break
      await this.#extend(search, producerId, from)
    }
    const original = search.found.get(sequenceFirst)
    return original?.recordCount === recordCount ? original.offset : undefined
  }

  async #extend(search: Search, producerId: number, from: number): Promise<void> {
    for (let offset = from; offset < search.from;) {
      offset = await this.#partition.read(offset, READ_CHUNK_BYTES, ({ region, from: start, to, next }) => {
        for (let at = start; at < to; at += batchLength(region, at)) {
          if (batchProducerId(region, at) !== producerId) continue
          const sequence = batchSequenceFirst(region, at)
          const batch = { offset: batchBaseOffset(region, at), recordCount: batchRecordCount(region, at) }
          // A name that was evicted has used its sequences twice.
          if ((search.found.get(sequence)?.offset ?? -1) < batch.offset) search.found.set(sequence, batch)
          search.sequenceMin = Math.min(search.sequenceMin, sequence)
        }
        return next
      })
    }
    search.from = from
  }
}
