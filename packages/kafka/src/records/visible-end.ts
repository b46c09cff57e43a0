// For Kafka clients, a partition ends after the last record that they can see. Marks, hidden records and compaction leave offsets without a
// record. If the reported end included those, clients would show a permanent lag, and some would never reach the end.

import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchEpoch,
  batchKeptCount,
  batchLength,
  batchRecordOffset,
  batchRecordsEnd,
  batchTimestampFirst,
  emptyRecordParts,
  readRecord,
  type TopicConfig,
} from '@walrus-log/core'
import type { BackendPartition, BackendTopic, StoredBatches } from '../backend.js'
import type { ReadPace } from './pacing.js'
import { malformedRecords } from './refusal.js'
import { isHidden } from './stored-headers.js'

export type BatchSource = Pick<BackendPartition, 'read'>

/** There is no visible record in `[visibleEnd, end)`. */
interface Known {
  readonly leaderEpoch: number
  readonly visibleEnd: number
  readonly end: number
}

/** Cached per partition. Altering or deleting a topic replaces its config object, which invalidates its entries. */
const knownEnds = new WeakMap<TopicConfig, Known[]>()

/** The backward search doubles its step each time, up to this many offsets. */
const STEP_MAX = 4096
const SEARCH_READ_BYTES = 64 * 1024

/** Caches a visible end. The caller must know that there is a visible record just before `visibleEnd`, and none in `[visibleEnd, end)`. */
export function noteVisibleEnd(topic: BackendTopic, index: number, known: Known): void {
  const ends = knownEnds.getOrInsert(topic.config, [])
  if (ends[index]?.leaderEpoch !== known.leaderEpoch || ends[index].end <= known.end) ends[index] = known
}

/** Call this when compaction has removed the last record. */
export function forgetVisibleEnd(topic: BackendTopic, index: number): void {
  delete knownEnds.get(topic.config)?.[index]
}

/** The offset after the last visible record, or the first offset if there is none. Reads only what it has not searched before. */
export async function visibleEnd(
  topic: BackendTopic,
  index: number,
  partition: BackendPartition,
  pace?: ReadPace,
): Promise<number> {
  const { leaderEpoch } = partition
  const { first, end } = partition.offsets()
  let known = knownEnds.get(topic.config)?.[index]
  if (known === undefined || known.leaderEpoch !== leaderEpoch || known.end > end) {
    known = { leaderEpoch, visibleEnd: first, end: first }
  }
  const found = await searchBack(topic.config.name, partition, Math.max(known.end, first), end, pace)
  const result = found ?? Math.max(known.visibleEnd, first)
  noteVisibleEnd(topic, index, { leaderEpoch, visibleEnd: result, end })
  return result
}

/** The offset after the last visible record in `[first, end)`. */
export async function searchBack(
  name: string,
  partition: BatchSource,
  first: number,
  end: number,
  pace: ReadPace | undefined,
): Promise<number | undefined> {
  let found: number | undefined
  for (let to = end, step = 1; to > first && found === undefined; step = Math.min(2 * step, STEP_MAX)) {
    let from = Math.max(to - step, first)
    for (let next = from; next < to;) {
      await pace?.turn()
      next = await partition.read(next, step === 1 ? 1 : SEARCH_READ_BYTES, (stored) => {
        pace?.count(stored.to - stored.from)
        if (stored.from < stored.to) from = Math.min(from, batchBaseOffset(stored.region, stored.from))
        visitVisible(stored, name, (offset) => {
          if (offset >= first && offset < to) found = offset + 1
          return offset < to
        })
        return stored.next
      })
    }
    to = from
  }
  return found
}

/** Calls `visit` for each visible record, as long as it returns true. */
export function visitVisible(
  { region, from, to }: StoredBatches,
  topic: string,
  visit: (offset: number, timestamp: number, leaderEpoch: number) => boolean,
): void {
  const record = emptyRecordParts()
  for (let batchAt = from; batchAt < to; batchAt += batchLength(region, batchAt)) {
    const count = batchKeptCount(region, batchAt)
    const recordsEnd = batchRecordsEnd(region, batchAt)
    const timestampFirst = batchTimestampFirst(region, batchAt)
    const epoch = batchEpoch(region, batchAt)
    for (let index = 0, at = batchAt + BATCH_HEADER_BYTES; index < count; index++, at = record.next) {
      if (!readRecord(region, at, recordsEnd, record)) throw malformedRecords(batchBaseOffset(region, batchAt))
      if (isHidden(region, record, topic)) continue
      if (!visit(batchRecordOffset(region, batchAt, index), timestampFirst + record.timestampDeltaMs, epoch)) return
    }
  }
}
