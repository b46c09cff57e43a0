import {
  batchBaseOffset,
  batchChecksum,
  batchEpoch,
  batchLength,
  batchRecordCount,
  batchTimestampFirst,
  batchTimestampMax,
} from '../format/batch.js'
import { digestWord } from '../format/crc32.js'
import { INDEX_ENTRY_NUMBERS, type IndexEntries, type SegmentIndex } from '../format/index-file.js'
import type { Region } from '../format/region.js'
import { INDEX_INTERVAL_BYTES } from '../limits.js'

/** The index fields that cannot be derived from the batches. */
export interface SealedSegment {
  segmentId: number
  baseOffset: number
  dataBytes: number
  sealedMs: number
  generation?: number
}

/** An `IndexBuilder` as plain data. */
export type IndexBuilderState = Pick<
  IndexBuilder,
  'recordCount' | 'batchCount' | 'timestampFirst' | 'timestampMax' | 'epochLast' | 'digest'
> & { entries: Float64Array; entryNumbers: number; entryPositionNext: number }

/**
 * Builds a segment's index incrementally, as batches are stamped or scanned. Pure.
 *
 * Invariants: `entries` ascends in offset and position; adjacent entries are at least `INDEX_INTERVAL_BYTES` apart; the first entry
 * is the first batch.
 */
export class IndexBuilder {
  recordCount = 0
  batchCount = 0
  timestampFirst = 0
  timestampMax = 0
  epochLast = 0
  digest = 0
  #entries: Float64Array = new Float64Array(64 * INDEX_ENTRY_NUMBERS)
  #entryNumbers = 0
  #entryPositionNext = 0

  static adopt({ entries, entryNumbers, entryPositionNext, ...totals }: IndexBuilderState): IndexBuilder {
    const builder = Object.assign(new IndexBuilder(), totals)
    builder.#entries = entries
    builder.#entryNumbers = entryNumbers
    builder.#entryPositionNext = entryPositionNext
    return builder
  }

  /** Returns the state for `adopt`. This object must not be used afterwards. */
  handOver(): IndexBuilderState {
    return {
      ...this,
      entries: this.#entries,
      entryNumbers: this.#entryNumbers,
      entryPositionNext: this.#entryPositionNext,
    }
  }

  /** Adds the batch at `at` in `region`. `position` is its position in the segment file. */
  add(region: Region, at: number, position: number): void {
    if (position >= this.#entryPositionNext) this.#addEntry(batchBaseOffset(region, at), position)
    const first = batchTimestampFirst(region, at)
    const max = batchTimestampMax(region, at)
    if (this.batchCount === 0 || first < this.timestampFirst) this.timestampFirst = first
    if (this.batchCount === 0 || max > this.timestampMax) this.timestampMax = max
    this.batchCount++
    this.recordCount += batchRecordCount(region, at)
    this.epochLast = batchEpoch(region, at)
    this.digest = digestWord(this.digest, batchChecksum(region, at))
    if (position >= this.#entryPositionNext)
      this.#entryPositionNext = position + Math.max(INDEX_INTERVAL_BYTES, batchLength(region, at))
  }

  #addEntry(offset: number, position: number): void {
    if (this.#entryNumbers === this.#entries.length) {
      const larger = new Float64Array(this.#entries.length * 2)
      larger.set(this.#entries)
      this.#entries = larger
    }
    this.#entries[this.#entryNumbers] = offset
    this.#entries[this.#entryNumbers + 1] = position
    this.#entries[this.#entryNumbers + 2] = this.timestampMax
    this.#entryNumbers += INDEX_ENTRY_NUMBERS
  }

  get entryCount(): number {
    return this.#entryNumbers / INDEX_ENTRY_NUMBERS
  }

  /** A view of the entries after the first `count`. */
  entriesAfter(count: number): IndexEntries {
    return this.#entries.subarray(count * INDEX_ENTRY_NUMBERS, this.#entryNumbers)
  }

  /** Returns the index, with a copy of the entries. */
  finish({ generation, ...segment }: SealedSegment): SegmentIndex {
    return {
      ...segment,
      ...(generation !== undefined && { generation }),
      recordCount: this.recordCount,
      batchCount: this.batchCount,
      timestampFirst: this.timestampFirst,
      timestampMax: this.timestampMax,
      epochLast: this.epochLast,
      digest: this.digest,
      entries: this.#entries.slice(0, this.#entryNumbers),
    }
  }
}

export interface IndexedBatch {
  offset: number
  position: number
}

/** The last indexed batch whose base offset is at most `offset`, if any. */
export function findOffset(entries: IndexEntries, offset: number): IndexedBatch | undefined {
  const count = entriesUpTo(entries, offset)
  return count === 0 ? undefined : entryAt(entries, count - 1)
}

/** The number of entries whose base offset is at most `offset`. */
export function entriesUpTo(entries: IndexEntries, offset: number): number {
  let low = 0
  let high = entries.length / INDEX_ENTRY_NUMBERS
  while (low < high) {
    const middle = (low + high) >>> 1
    if (entries[middle * INDEX_ENTRY_NUMBERS] <= offset) low = middle + 1
    else high = middle
  }
  return low
}

/** The last indexed batch that is preceded only by records earlier than `timestampMs`. */
export function findTimestamp(entries: IndexEntries, timestampMs: number): IndexedBatch | undefined {
  let low = 0
  let high = entries.length / INDEX_ENTRY_NUMBERS
  while (low < high) {
    const middle = (low + high) >>> 1
    if (middle === 0 || entries[middle * INDEX_ENTRY_NUMBERS + 2] < timestampMs) low = middle + 1
    else high = middle
  }
  return low === 0 ? undefined : entryAt(entries, low - 1)
}

function entryAt(entries: IndexEntries, entry: number): IndexedBatch {
  return { offset: entries[entry * INDEX_ENTRY_NUMBERS], position: entries[entry * INDEX_ENTRY_NUMBERS + 1] }
}
