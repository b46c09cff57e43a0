import { WalrusError } from '../errors.js'
import {
  batchKeptCount,
  batchRecordCount,
  batchRecordOffset,
  batchRecordsEnd,
  batchTimestampFirst,
  isBatchThinned,
} from './batch.js'
import {
  align8,
  BATCH_HEADER_BYTES,
  LENGTH_NULL,
  RECORD_HEADER_BYTES,
  RECORD_HEADERS_LENGTH_AT,
  RECORD_KEY_LENGTH_AT,
  RECORD_TIMESTAMP_DELTA_AT,
  RECORD_VALUE_LENGTH_AT,
  recordBytes,
} from './layout.js'
import type { Region } from './region.js'

/** A record as raw bytes. `null` means that the part is absent; a null value is a tombstone. */
export interface RawRecord {
  value: Uint8Array | null
  key?: Uint8Array | null
  /** A msgpack map. */
  headers?: Uint8Array | null
  /** Unix milliseconds. Defaults to the batch's timestamp. */
  timestamp?: number
}

/** The byte positions and lengths of a record's parts in its region. An absent part has length -1. Reused across records. */
export interface RecordParts {
  keyAt: number
  keyLength: number
  headersAt: number
  headersLength: number
  valueAt: number
  valueLength: number
  timestampDeltaMs: number
  /** Where the next record begins. */
  next: number
}

/** Writes a record header at `at`, and returns the position of the key. A length of -1 marks an absent part. */
export function writeRecordHeader(
  region: Region,
  at: number,
  valueLength: number,
  keyLength: number,
  headersLength: number,
  timestampDeltaMs: number,
): number {
  const word = at >>> 2
  const { u32 } = region
  u32[word + (RECORD_VALUE_LENGTH_AT >>> 2)] = valueLength
  u32[word + (RECORD_KEY_LENGTH_AT >>> 2)] = keyLength
  u32[word + (RECORD_HEADERS_LENGTH_AT >>> 2)] = headersLength
  u32[word + (RECORD_TIMESTAMP_DELTA_AT >>> 2)] = timestampDeltaMs
  return at + RECORD_HEADER_BYTES
}

/** Zeroes the padding between a record's end (`from`) and the next record. */
export function padRecord(region: Region, from: number, next: number): void {
  for (let at = from; at < next; at++) region.u8[at] = 0
}

/** The encoded size of `record`, including padding. */
export function rawRecordBytes(record: RawRecord): number {
  return recordBytes(record.value?.length ?? 0, record.key?.length ?? 0, record.headers?.length ?? 0)
}

/**
 * Writes a record at `at` and returns its end position. The caller must provide `rawRecordBytes(record)` bytes of space.
 * Throws `INVALID_ARGUMENT` if the timestamp is too far from the batch's first timestamp.
 */
export function writeRecord(region: Region, at: number, record: RawRecord, timestampFirst: number): number {
  const { value, key = null, headers = null } = record
  const delta = record.timestamp === undefined ? 0 : record.timestamp - timestampFirst
  if (delta !== (delta | 0)) {
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `timestamp ${record.timestamp} must be an integer within 24 days of its batch's first timestamp, ${timestampFirst}; start a new batch`,
      { field: 'timestamp' },
    )
  }
  let next = writeRecordHeader(region, at, value?.length ?? -1, key?.length ?? -1, headers?.length ?? -1, delta)
  next = putPart(region, putPart(region, putPart(region, next, key), headers), value)
  const end = at + rawRecordBytes(record)
  padRecord(region, next, end)
  return end
}

function putPart(region: Region, at: number, part: Uint8Array | null): number {
  if (part === null) return at
  region.put(at, part)
  return at + part.length
}

/**
 * Locates the parts of the record at `at`. Returns false if they extend past `end`. In a batch with a valid checksum, only a faulty
 * producer can cause that.
 */
export function readRecord(region: Region, at: number, end: number, parts: RecordParts): boolean {
  const word = at >>> 2
  const valueLength = region.u32[word + (RECORD_VALUE_LENGTH_AT >>> 2)]
  const keyLength = region.u32[word + (RECORD_KEY_LENGTH_AT >>> 2)]
  const headersLength = region.u32[word + (RECORD_HEADERS_LENGTH_AT >>> 2)]
  parts.valueLength = valueLength === LENGTH_NULL ? -1 : valueLength
  parts.keyLength = keyLength === LENGTH_NULL ? -1 : keyLength
  parts.headersLength = headersLength === LENGTH_NULL ? -1 : headersLength
  parts.timestampDeltaMs = region.u32[word + (RECORD_TIMESTAMP_DELTA_AT >>> 2)] | 0
  parts.keyAt = at + RECORD_HEADER_BYTES
  parts.headersAt = parts.keyAt + Math.max(parts.keyLength, 0)
  parts.valueAt = parts.headersAt + Math.max(parts.headersLength, 0)
  // Lengths are below 2^32, so these sums are exact. Round up by hand, because `align8` would overflow.
  const bytes = parts.valueAt + Math.max(parts.valueLength, 0) - at
  parts.next = at + Math.ceil(bytes / 8) * 8
  return parts.next <= end
}

/**
 * Whether the records fill the batch exactly and, in a thinned batch, have ascending offsets within its range. The batch header must be
 * valid. Checksums cannot prove this, because a faulty producer checksums the malformed bytes. Reads only the record headers.
 */
export function areRecordsWellFormed(region: Region, at: number): boolean {
  const { u32 } = region
  const count = batchKeptCount(region, at)
  const end = batchRecordsEnd(region, at)
  let next = at + BATCH_HEADER_BYTES
  for (let index = 0; index < count; index++) {
    if (next + RECORD_HEADER_BYTES > end) return false
    const word = next >>> 2
    const bytes =
      partBytes(u32[word + (RECORD_VALUE_LENGTH_AT >>> 2)]) +
      partBytes(u32[word + (RECORD_KEY_LENGTH_AT >>> 2)]) +
      partBytes(u32[word + (RECORD_HEADERS_LENGTH_AT >>> 2)])
    // Check this first, because `align8` overflows for large sizes.
    if (bytes > end - next) return false
    next += align8(RECORD_HEADER_BYTES + bytes)
  }
  if (next !== end) return false
  if (!isBatchThinned(region, at)) return true
  let previous = -1
  for (let index = 0; index < count; index++) {
    const delta = u32[(end >>> 2) + index]
    if (delta <= previous) return false
    previous = delta
  }
  return previous < batchRecordCount(region, at)
}

const partBytes = (length: number): number => (length === LENGTH_NULL ? 0 : length)

export function emptyRecordParts(): RecordParts {
  return {
    keyAt: 0,
    keyLength: 0,
    headersAt: 0,
    headersLength: 0,
    valueAt: 0,
    valueLength: 0,
    timestampDeltaMs: 0,
    next: 0,
  }
}

/** Copies the records out of the valid batch at `at`. For tests, tools and small reads. */
export function decodeRecords(region: Region, at: number): Required<RawRecord>[] {
  const records: Required<RawRecord>[] = []
  const parts = emptyRecordParts()
  const timestampFirst = batchTimestampFirst(region, at)
  let next = at + BATCH_HEADER_BYTES
  const end = batchRecordsEnd(region, at)
  for (let index = 0; index < batchKeptCount(region, at); index++) {
    if (!readRecord(region, next, end, parts)) throw new RangeError(`record ${index} reaches outside its batch`)
    records.push({
      key: copyPart(region, parts.keyAt, parts.keyLength),
      headers: copyPart(region, parts.headersAt, parts.headersLength),
      value: copyPart(region, parts.valueAt, parts.valueLength),
      timestamp: timestampFirst + parts.timestampDeltaMs,
    })
    next = parts.next
  }
  if (next !== end) throw new RangeError(`${end - next} bytes of the batch belong to no record`)
  return records
}

function copyPart(region: Region, at: number, length: number): Uint8Array | null {
  return length < 0 ? null : region.u8.slice(at, at + length)
}

/** Yields the offset and timestamp of each record. The batch's checksum must have been verified. */
export function* recordOffsets(region: Region, at: number): Generator<{ offset: number; timestamp: number }> {
  const parts = emptyRecordParts()
  const timestampFirst = batchTimestampFirst(region, at)
  const end = batchRecordsEnd(region, at)
  let next = at + BATCH_HEADER_BYTES
  for (let index = 0; index < batchKeptCount(region, at) && readRecord(region, next, end, parts); index++) {
    yield { offset: batchRecordOffset(region, at, index), timestamp: timestampFirst + parts.timestampDeltaMs }
    next = parts.next
  }
}
