// Kafka's clients are not shown redriven copies, so they never commit past those that follow their last record. Pure.

import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchKeptCount,
  batchLength,
  batchRecordCount,
  batchRecordOffset,
  batchRecordsEnd,
  emptyRecordParts,
  type GroupCursors,
  groupDrops,
  type PartitionKey,
  Region,
  readRecord,
  tallyEntry,
} from '@walrus-log/core'
import { REDRIVEN_HEADER } from '../common/redrive.js'
import { unpack } from '../values/msgpack.js'

/** The first read is small, because it usually finds a record that is not hidden. */
const READ_BYTES_MIN = 4096
const READ_BYTES_MAX = 1024 * 1024

type RecordParts = ReturnType<typeof emptyRecordParts>

/** Reads acknowledged batches from `from` on, or from `first`, the partition's first offset, if that is later. There are none at the end. */
export type ReadBatches = (
  key: PartitionKey,
  from: number,
  bytesMax: number,
) => Promise<{ first: number; batches: Uint8Array | undefined }>

/** The offsets [from, to) have no record that is left for a Kafka group. */
export interface HiddenSpan {
  from: number
  to: number
  /** The partition's first offset. */
  first: number
  /** Whether the record at `to` is known to be for those groups. */
  isEnded: boolean
}

/** Finds the hidden records that follow `from`. It stops searching at `limit`. */
export async function hiddenSpan(
  read: ReadBatches,
  key: PartitionKey,
  groups: readonly GroupCursors[],
  from: number,
  limit: number,
): Promise<HiddenSpan> {
  const span = { from, to: from, first: 0, isEnded: false }
  for (let bytesMax = READ_BYTES_MIN; span.to < limit && !span.isEnded; bytesMax = READ_BYTES_MAX) {
    const { first, batches } = await read(key, span.to, bytesMax)
    const start = Math.max(span.to, first)
    Object.assign(span, { first, to: start })
    if (batches !== undefined) extend(span, batches, key.topic, groups)
    if (span.to === start) break
  }
  return span
}

function extend(span: HiddenSpan, batches: Uint8Array, topic: string, groups: readonly GroupCursors[]): void {
  const region = Region.allocate(batches.length)
  region.u8.set(batches)
  const record = emptyRecordParts()
  for (let at = 0; at < batches.length; at += batchLength(region, at)) {
    record.next = at + BATCH_HEADER_BYTES
    for (let index = 0; index < batchKeptCount(region, at); index++) {
      const offset = batchRecordOffset(region, at, index)
      const isWhole = readRecord(region, record.next, batchRecordsEnd(region, at), record)
      if (isWhole && (offset < span.to || isHidden(region, record, topic, groups))) continue
      Object.assign(span, { to: Math.max(span.to, offset), isEnded: true })
      return
    }
    span.to = Math.max(span.to, batchBaseOffset(region, at) + batchRecordCount(region, at))
  }
}

/** A copy for a Kafka group counts as unread, because Walrus's consumers may have taken that group over. */
function isHidden(region: Region, record: RecordParts, topic: string, groups: readonly GroupCursors[]): boolean {
  if (record.headersLength <= 0) return false
  try {
    const headers = unpack(region.view(record.headersAt, record.headersLength))
    const letter = (headers as Record<string, { topic?: unknown; group?: unknown } | undefined>)[REDRIVEN_HEADER]
    return letter?.topic === topic && !groups.some(({ group, isKafka }) => isKafka && group === letter.group)
  } catch {
    // Kafka's clients get a record whose headers cannot be decoded.
    return false
  }
}

/** The entries that keep a trim to `before` from counting as dropped records for the groups whose cursors it passes. */
export function talliesPast(
  groups: readonly GroupCursors[],
  partition: number,
  first: number,
  before: number,
): ReturnType<typeof tallyEntry>[] {
  const firsts = Array.from({ length: partition + 1 }, (_, at) => (at === partition ? first : 0))
  return groups.flatMap((group) => {
    const cursor = group.cursors.find((each) => each.partition === partition)
    if (cursor === undefined || Math.max(cursor.offset, first) >= before) return []
    const count = groupDrops(group, firsts).get(partition)?.dropped ?? 0
    return tallyEntry(cursor, { count, to: before, at: cursor.tally?.at ?? 0 })
  })
}
