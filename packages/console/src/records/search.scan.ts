// The part of a search that runs on the threads of `walrus.scan`.

import type { Batch, Codec, ScanMap } from '@walrus-log/actors'
import { type OffsetRange, rangesIn, type SharedRanges } from './coverage.js'
import { matcherOf, type Period, type RecordFilter } from './filter.js'
import { type ShownRecord, showRecord } from './shown.js'

export interface SliceArgs {
  filter: RecordFilter & Period
  codec: Codec
  limit: number
  /** If set, a slice is read to its end and only its last matches are kept. Otherwise reading stops at `limit`. */
  keepsNewest: boolean
  lengthMax: number
  /** The ranges covered by an earlier search. */
  skip: SharedRanges
}

export interface SlicePart {
  covered: OffsetRange
  /** The number of offsets whose records were lost. */
  lost: number
  /** The number of values for which the application's `decode` has failed. */
  undecoded?: number
  matches: number
  records: ShownRecord[]
}

/** The matches in a larger batch are formatted at once, because they take less memory that way. */
const COPIED_BYTES_MAX = 128 * 1024

const searchSlice: ScanMap<unknown, SlicePart> = (batches, { partition, from, to, args }) => {
  const { filter, codec, limit, keepsNewest, lengthMax, skip } = args as SliceArgs
  const part: SlicePart = { covered: { partition, from, to }, lost: 0, matches: 0, records: [] }
  const skipped = rangesIn(skip, partition).filter((range) => range.from < to && range.to > from)
  if (skipped.some((range) => range.from <= from && range.to >= to)) return part
  const matcher = matcherOf(filter, codec)
  /** Copies of the last matching batches. Formatting every match of a busy key would take longer than the search. */
  const kept: { count: number; show: () => ShownRecord[] }[] = []
  let keptMatches = 0
  const showIn = (batch: Batch<unknown>, offsets: number[]): ShownRecord[] => {
    const wanted = new Set(offsets.slice(-limit))
    const shown: ShownRecord[] = []
    for (const record of batch) if (wanted.has(record.offset)) shown.push(showRecord(record, codec, lengthMax))
    return shown
  }
  for (const batch of batches) {
    if (batch.gap !== undefined) part.lost += Math.min(batch.to, to) - batch.from
    if (batch.gap !== undefined || !matcher.mayMatch(batch)) continue
    const offsets: number[] = []
    let bytes = 0
    for (const record of batch) {
      bytes += record.bytes?.length ?? 0
      if (!matcher.matches(record) || skipped.some(({ from, to }) => from <= record.offset && record.offset < to))
        continue
      part.matches++
      if (keepsNewest) offsets.push(record.offset)
      else if (part.records.push(showRecord(record, codec, lengthMax)) >= limit)
        return { ...part, covered: { partition, from, to: record.offset + 1 } }
    }
    if (offsets.length === 0) continue
    if (bytes > COPIED_BYTES_MAX) {
      const shown = showIn(batch, offsets)
      kept.push({ count: offsets.length, show: () => shown })
    } else {
      const copy = batch.copy()
      kept.push({ count: offsets.length, show: () => showIn(copy, offsets) })
    }
    for (keptMatches += offsets.length; keptMatches - kept[0].count >= limit;) keptMatches -= kept.shift()!.count
  }
  for (const { show } of kept) for (const record of show()) part.records.push(record)
  return part
}

export default searchSlice
