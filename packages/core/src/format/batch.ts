import { BATCH_BYTES_MAX, OFFSET_MAX } from '../limits.js'
import { checksumSmall } from './crc32.js'
import {
  ATTRIBUTE_DURABILITY_MASK,
  ATTRIBUTE_THINNED,
  align8,
  BATCH_ACKNOWLEDGED_OFFSET_AT,
  BATCH_ATTRIBUTES_AT,
  BATCH_BASE_OFFSET_AT,
  BATCH_CHECKSUM_AT,
  BATCH_CHECKSUM_FROM,
  BATCH_EPOCH_AT,
  BATCH_HEADER_BYTES,
  BATCH_KEPT_COUNT_AT,
  BATCH_LENGTH_AT,
  BATCH_MAGIC,
  BATCH_MAGIC_AT,
  BATCH_PRODUCER_EPOCH_AT,
  BATCH_PRODUCER_ID_AT,
  BATCH_RECORD_COUNT_AT,
  BATCH_SEGMENT_ID_AT,
  BATCH_SEQUENCE_FIRST_AT,
  BATCH_STAMP_CHECK_AT,
  BATCH_STAMP_CHECK_TO,
  BATCH_TIMESTAMP_FIRST_AT,
  BATCH_TIMESTAMP_MAX_AT,
  NAMED_PRODUCER_ID_MIN,
  OFFSET_DELTA_BYTES,
  RECORD_HEADER_BYTES,
} from './layout.js'
import { type Region, readU64, writeU64 } from './region.js'

const NAMED_HIGH_MIN = NAMED_PRODUCER_ID_MIN / 2 ** 32

// Every function here takes the region that holds the batch and `at`, the byte where the batch begins (8-aligned).

/** The header fields that the producer sets when it closes a batch. */
export interface BatchProperties {
  recordCount: number
  /** Bits 0-2 hold the requested durability. */
  attributes: number
  timestampFirst: number
  timestampMax: number
  producerId: number
  producerEpoch: number
  sequenceFirst: number
}

/**
 * Writes the producer's header fields and checksum for the records in [at + 96, end), and zeroes the stamp.
 * The caller must have exclusive access to these bytes.
 */
export function closeBatch(region: Region, at: number, end: number, properties: BatchProperties): void {
  const { u32, f64 } = region
  u32.fill(0, at >>> 2, (at + BATCH_LENGTH_AT) >>> 2)
  u32[(at + BATCH_LENGTH_AT) >>> 2] = end - at
  u32[(at + BATCH_STAMP_CHECK_AT) >>> 2] = 0
  u32[(at + BATCH_RECORD_COUNT_AT) >>> 2] = properties.recordCount
  u32[(at + BATCH_ATTRIBUTES_AT) >>> 2] = properties.attributes
  f64[(at + BATCH_TIMESTAMP_FIRST_AT) >>> 3] = properties.timestampFirst
  f64[(at + BATCH_TIMESTAMP_MAX_AT) >>> 3] = properties.timestampMax
  writeU64(region, at + BATCH_PRODUCER_ID_AT, properties.producerId)
  writeU64(region, at + BATCH_SEQUENCE_FIRST_AT, properties.sequenceFirst)
  u32[(at + BATCH_PRODUCER_EPOCH_AT) >>> 2] = properties.producerEpoch
  u32.fill(0, (at + BATCH_KEPT_COUNT_AT) >>> 2, (at + BATCH_HEADER_BYTES) >>> 2)
  u32[(at + BATCH_CHECKSUM_AT) >>> 2] = region.hash(at + BATCH_CHECKSUM_FROM, end)
  u32[(at + BATCH_MAGIC_AT) >>> 2] = BATCH_MAGIC
}

/** Records how many records compaction kept in a closed batch, and recomputes the checksum. */
export function sealThinned(region: Region, at: number, keptCount: number): void {
  region.u32[(at + BATCH_KEPT_COUNT_AT) >>> 2] = keptCount
  region.u32[(at + BATCH_CHECKSUM_AT) >>> 2] = region.hash(at + BATCH_CHECKSUM_FROM, at + batchLength(region, at))
}

export interface BatchStamp {
  baseOffset: number
  /** All offsets below this were acknowledged when the batch was stamped. Recovery takes this as proof that those records must exist. */
  acknowledgedOffset: number
  leaseEpoch: number
  segmentId: number
}

/** Writes the segment writer's header fields in place. A batch may be stamped again with different values. */
export function stampBatch(region: Region, at: number, stamp: BatchStamp): void {
  writeU64(region, at + BATCH_BASE_OFFSET_AT, stamp.baseOffset)
  writeU64(region, at + BATCH_ACKNOWLEDGED_OFFSET_AT, stamp.acknowledgedOffset)
  region.u32[(at + BATCH_EPOCH_AT) >>> 2] = stamp.leaseEpoch
  region.u32[(at + BATCH_SEGMENT_ID_AT) >>> 2] = stamp.segmentId
  region.u32[(at + BATCH_STAMP_CHECK_AT) >>> 2] = checksumSmall(region, at, at + BATCH_STAMP_CHECK_TO)
}

export const batchLength = (region: Region, at: number): number => region.u32[(at + BATCH_LENGTH_AT) >>> 2]
export const batchMagic = (region: Region, at: number): number => region.u32[(at + BATCH_MAGIC_AT) >>> 2]
export const batchChecksum = (region: Region, at: number): number => region.u32[(at + BATCH_CHECKSUM_AT) >>> 2]
export const batchBaseOffset = (region: Region, at: number): number => readU64(region, at + BATCH_BASE_OFFSET_AT)
export const batchEpoch = (region: Region, at: number): number => region.u32[(at + BATCH_EPOCH_AT) >>> 2]
export const batchSegmentId = (region: Region, at: number): number => region.u32[(at + BATCH_SEGMENT_ID_AT) >>> 2]
/** The number of offsets that the batch spans. After compaction, fewer records may remain: see `batchKeptCount`. */
export const batchRecordCount = (region: Region, at: number): number => region.u32[(at + BATCH_RECORD_COUNT_AT) >>> 2]
export const batchProducerId = (region: Region, at: number): number => readU64(region, at + BATCH_PRODUCER_ID_AT)
/** Whether the batch comes from a named producer. Only the high word of the producer id has to be read. */
export const isBatchOfNamed = (region: Region, at: number): boolean =>
  region.u32[(at + BATCH_PRODUCER_ID_AT + 4) >>> 2] >= NAMED_HIGH_MIN
export const batchProducerEpoch = (region: Region, at: number): number =>
  region.u32[(at + BATCH_PRODUCER_EPOCH_AT) >>> 2]
export const batchSequenceFirst = (region: Region, at: number): number => readU64(region, at + BATCH_SEQUENCE_FIRST_AT)
export const batchTimestampFirst = (region: Region, at: number): number =>
  region.f64[(at + BATCH_TIMESTAMP_FIRST_AT) >>> 3]
export const batchTimestampMax = (region: Region, at: number): number => region.f64[(at + BATCH_TIMESTAMP_MAX_AT) >>> 3]
export const batchDurability = (region: Region, at: number): number =>
  region.u32[(at + BATCH_ATTRIBUTES_AT) >>> 2] & ATTRIBUTE_DURABILITY_MASK
export const batchAcknowledgedOffset = (region: Region, at: number): number =>
  readU64(region, at + BATCH_ACKNOWLEDGED_OFFSET_AT)

/** Whether compaction has removed records from the batch. */
export const isBatchThinned = (region: Region, at: number): boolean =>
  (region.u32[(at + BATCH_ATTRIBUTES_AT) >>> 2] & ATTRIBUTE_THINNED) !== 0
/** The number of records actually stored. */
export const batchKeptCount = (region: Region, at: number): number =>
  isBatchThinned(region, at) ? region.u32[(at + BATCH_KEPT_COUNT_AT) >>> 2] : batchRecordCount(region, at)
/** The end of the records. In a thinned batch, the table of their offsets follows. */
export const batchRecordsEnd = (region: Region, at: number): number =>
  at + batchLength(region, at) - (isBatchThinned(region, at) ? deltaTableBytes(batchKeptCount(region, at)) : 0)
export const deltaTableBytes = (keptCount: number): number => align8(keptCount * OFFSET_DELTA_BYTES)
/** The offset of the stored record at `index`. */
export const batchRecordOffset = (region: Region, at: number, index: number): number =>
  batchBaseOffset(region, at) +
  (isBatchThinned(region, at) ? region.u32[(batchRecordsEnd(region, at) >>> 2) + index] : index)

/** The result of validating a batch. `torn` and `zeros` mean either that more bytes must be read or that the data ends here. */
export type BatchCheck = 'sound' | 'zeros' | 'torn' | 'bad-header' | 'bad-checksum'

/** Validates the stamp's checksum and the ranges of the header fields, but not the records. `available` counts the bytes from `at`. */
export function checkBatchHeader(region: Region, at: number, available: number): BatchCheck {
  if (available < BATCH_HEADER_BYTES) return isZero(region, at, available) ? 'zeros' : 'torn'
  const { u32 } = region
  if (u32[(at + BATCH_MAGIC_AT) >>> 2] !== BATCH_MAGIC) {
    return isZero(region, at, BATCH_HEADER_BYTES) ? 'zeros' : 'bad-header'
  }
  if (u32[(at + BATCH_STAMP_CHECK_AT) >>> 2] !== checksumSmall(region, at, at + BATCH_STAMP_CHECK_TO))
    return 'bad-header'
  const length = u32[(at + BATCH_LENGTH_AT) >>> 2]
  if (length > BATCH_BYTES_MAX || (length & 7) !== 0) return 'bad-header'
  // Offsets are derived from the count, so reject an impossible count now, without waiting for the body's checksum. This also rejects a
  // length shorter than the header.
  const recordCount = u32[(at + BATCH_RECORD_COUNT_AT) >>> 2]
  if (recordCount === 0) return 'bad-header'
  if (isBatchThinned(region, at)) {
    const keptCount = batchKeptCount(region, at)
    const least = keptCount * RECORD_HEADER_BYTES + deltaTableBytes(keptCount)
    if (keptCount > recordCount || least > length - BATCH_HEADER_BYTES) return 'bad-header'
  } else if (recordCount * RECORD_HEADER_BYTES > length - BATCH_HEADER_BYTES) return 'bad-header'
  const baseOffset = batchBaseOffset(region, at)
  if (baseOffset + recordCount > OFFSET_MAX || batchAcknowledgedOffset(region, at) > baseOffset) return 'bad-header'
  return 'sound'
}

/** Validates the header and the body. Also returns `torn` if the header is valid but the body is incomplete. */
export function checkBatch(region: Region, at: number, available: number): BatchCheck {
  const header = checkBatchHeader(region, at, available)
  if (header !== 'sound') return header
  if (batchLength(region, at) > available) return 'torn'
  return isBodyIntact(region, at) ? 'sound' : 'bad-checksum'
}

/** Verifies the body's checksum. The header must be valid, and the complete batch must be in the region. */
export function isBodyIntact(region: Region, at: number): boolean {
  return batchChecksum(region, at) === region.hash(at + BATCH_CHECKSUM_FROM, at + batchLength(region, at))
}

/** Comparing against this buffer is about 30 times faster than a byte loop, which matters for 64 MiB of preallocated space. */
const ZEROS = Buffer.alloc(16 * 1024)

export function isZero({ bytes }: Region, from: number, length: number): boolean {
  const end = from + length
  for (let at = from; at < end; at += ZEROS.length) {
    const pieceEnd = Math.min(at + ZEROS.length, end)
    if (bytes.compare(ZEROS, 0, pieceEnd - at, at, pieceEnd) !== 0) return false
  }
  return true
}
