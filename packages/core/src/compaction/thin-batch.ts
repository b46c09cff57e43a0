import { assert } from '../errors.js'
import {
  type BatchProperties,
  batchAcknowledgedOffset,
  batchBaseOffset,
  batchDurability,
  batchEpoch,
  batchKeptCount,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchRecordOffset,
  batchRecordsEnd,
  batchSegmentId,
  batchSequenceFirst,
  batchTimestampFirst,
  closeBatch,
  deltaTableBytes,
  sealThinned,
  stampBatch,
} from '../format/batch.js'
import { ATTRIBUTE_THINNED, BATCH_HEADER_BYTES, OFFSET_DELTA_BYTES } from '../format/layout.js'
import { emptyRecordParts, type RecordParts, readRecord } from '../format/record.js'
import { Region } from '../format/region.js'

// Removes records from a batch, and preserves its offset range, sequences and epochs. Pure.

/** A kept record's index in the original batch, and its byte range. */
export interface KeptRecord {
  index: number
  from: number
  to: number
  timestamp: number
}

/**
 * Returns the records of the intact batch at `at` for which `isKept` holds. Returns undefined if the records do not fill the batch exactly.
 * Only a faulty producer writes such a batch, and compaction leaves it unchanged.
 */
export function chooseRecords(
  region: Region,
  at: number,
  isKept: (parts: RecordParts, offset: number) => boolean,
): KeptRecord[] | undefined {
  const kept: KeptRecord[] = []
  const parts = emptyRecordParts()
  const timestampFirst = batchTimestampFirst(region, at)
  const end = batchRecordsEnd(region, at)
  let from = at + BATCH_HEADER_BYTES
  for (let index = 0; index < batchKeptCount(region, at); index++) {
    if (!readRecord(region, from, end, parts)) return undefined
    const to = parts.next
    if (isKept(parts, batchRecordOffset(region, at, index))) {
      kept.push({ index, from, to, timestamp: timestampFirst + parts.timestampDeltaMs })
    }
    from = to
  }
  return from === end ? kept : undefined
}

/** The length of a batch with these records. */
export function thinnedBytes(kept: readonly KeptRecord[]): number {
  let bytes = BATCH_HEADER_BYTES + deltaTableBytes(kept.length)
  for (const { from, to } of kept) bytes += to - from
  return bytes
}

/** Copies the batch at `at` to the start of `target`, with only the `kept` records. Returns its length. */
export function thinBatch(region: Region, at: number, kept: readonly KeptRecord[], target: Region): number {
  const baseOffset = batchBaseOffset(region, at)
  const timestampFirst = batchTimestampFirst(region, at)
  let next = BATCH_HEADER_BYTES
  let timestampMax = kept.length === 0 ? timestampFirst : Number.NEGATIVE_INFINITY
  for (const { from, to, timestamp } of kept) {
    target.u8.set(region.u8.subarray(from, to), next)
    next += to - from
    timestampMax = Math.max(timestampMax, timestamp)
  }
  const end = next + deltaTableBytes(kept.length)
  target.u8.fill(0, next, end)
  for (const { index } of kept) {
    target.u32[next >>> 2] = batchRecordOffset(region, at, index) - baseOffset
    next += OFFSET_DELTA_BYTES
  }
  closeThinned(target, end, kept.length, {
    recordCount: batchRecordCount(region, at),
    attributes: batchDurability(region, at),
    timestampFirst,
    timestampMax,
    producerId: batchProducerId(region, at),
    producerEpoch: batchProducerEpoch(region, at),
    sequenceFirst: batchSequenceFirst(region, at),
  })
  stampAs(region, at, target)
  return end
}

/** Writes a filler to `target`, covering the offsets of the batch at `at`. A filler is a batch with no records and no producer. */
export function beginFiller(region: Region, at: number, target: Region): void {
  fill(target, batchRecordCount(region, at), batchTimestampFirst(region, at))
  stampAs(region, at, target)
}

/** Extends the filler in `target` over the batch at `at`, which directly follows it. */
export function extendFiller(region: Region, at: number, target: Region): void {
  const [baseOffset, acknowledgedOffset] = [batchBaseOffset(target, 0), batchAcknowledgedOffset(target, 0)]
  // Take the later time, or retention would trim recent offsets along with old ones.
  const timestamp = Math.max(batchTimestampFirst(target, 0), batchTimestampFirst(region, at))
  fill(target, batchRecordCount(target, 0) + batchRecordCount(region, at), timestamp)
  // Lease epochs never decrease, so use the epoch of the later batch.
  const [leaseEpoch, segmentId] = [batchEpoch(region, at), batchSegmentId(region, at)]
  stampBatch(target, 0, { baseOffset, acknowledgedOffset, leaseEpoch, segmentId })
}

/** The part of the filler at `at` that starts at `offset`. */
export function fillerFrom(region: Region, at: number, offset: number): Uint8Array {
  assert(batchKeptCount(region, at) === 0, 'only a batch without records is split')
  const target = Region.allocate(BATCH_HEADER_BYTES)
  fill(target, batchBaseOffset(region, at) + batchRecordCount(region, at) - offset, batchTimestampFirst(region, at))
  stampBatch(target, 0, { baseOffset: offset, acknowledgedOffset: 0, leaseEpoch: batchEpoch(region, at), segmentId: 0 })
  return target.u8
}

/** Stamps the batch at `at` with another segment's id, in place. */
export function moveToSegment(region: Region, at: number, segmentId: number): void {
  const [baseOffset, acknowledgedOffset] = [batchBaseOffset(region, at), batchAcknowledgedOffset(region, at)]
  stampBatch(region, at, { baseOffset, acknowledgedOffset, leaseEpoch: batchEpoch(region, at), segmentId })
}

function fill(target: Region, recordCount: number, timestamp: number): void {
  const times = { timestampFirst: timestamp, timestampMax: timestamp }
  const noProducer = { producerId: 0, producerEpoch: 0, sequenceFirst: 0 }
  closeThinned(target, BATCH_HEADER_BYTES, 0, { recordCount, attributes: 0, ...times, ...noProducer })
}

function closeThinned(target: Region, end: number, keptCount: number, properties: BatchProperties): void {
  closeBatch(target, 0, end, { ...properties, attributes: properties.attributes | ATTRIBUTE_THINNED })
  sealThinned(target, 0, keptCount)
}

function stampAs(region: Region, at: number, target: Region): void {
  stampBatch(target, 0, {
    baseOffset: batchBaseOffset(region, at),
    acknowledgedOffset: batchAcknowledgedOffset(region, at),
    leaseEpoch: batchEpoch(region, at),
    segmentId: batchSegmentId(region, at),
  })
}
