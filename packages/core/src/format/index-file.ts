import { WalrusError } from '../errors.js'
import { INDEX_BYTES_MAX, OFFSET_MAX, SEGMENT_BYTES_MAX } from '../limits.js'
import { checksum } from './crc32.js'
import {
  FORMAT_VERSION,
  INDEX_BASE_OFFSET_AT,
  INDEX_BATCH_COUNT_AT,
  INDEX_CHECK_AT,
  INDEX_DATA_BYTES_AT,
  INDEX_DIGEST_AT,
  INDEX_ENTRY_BYTES,
  INDEX_ENTRY_COUNT_AT,
  INDEX_EPOCH_LAST_AT,
  INDEX_GENERATION_AT,
  INDEX_HEADER_BYTES,
  INDEX_MAGIC,
  INDEX_MAGIC_AT,
  INDEX_PART_CHECK_AT,
  INDEX_PART_ENTRY_COUNT_AT,
  INDEX_PART_HEADER_BYTES,
  INDEX_PART_SEGMENT_ID_AT,
  INDEX_RECORD_COUNT_AT,
  INDEX_RESERVED_AT,
  INDEX_SEALED_MS_AT,
  INDEX_SEGMENT_ID_AT,
  INDEX_TIMESTAMP_FIRST_AT,
  INDEX_TIMESTAMP_MAX_AT,
  INDEX_VERSION_AT,
  SEGMENT_HEADER_BYTES,
} from './layout.js'
import { Region, readU64, writeU64 } from './region.js'
import { isStub, stubNeedsStore } from './stub.js'

/**
 * A sealed segment's `.index` file. It is published by a rename after the segment is synced, so its existence proves that the
 * segment is complete and immutable.
 */
export interface SegmentIndex {
  segmentId: number
  baseOffset: number
  /** The number of offsets that the segment spans. A compacted segment holds fewer records. */
  recordCount: number
  batchCount: number
  /** The length of the header and batches, without preallocated space. */
  dataBytes: number
  timestampFirst: number
  timestampMax: number
  sealedMs: number
  /** Lease epoch of the last batch. */
  epochLast: number
  /** CRC-32 over the checksums of all batches, in order. It identifies the segment's content. */
  digest: number
  entries: IndexEntries
  /** See `SegmentHeader.generation`. */
  generation?: number
}

/**
 * One entry per `INDEX_INTERVAL_BYTES` of the segment, in ascending order: a batch's base offset, its position, and the latest
 * timestamp of all earlier batches. Flattened as `[offset, position, timestampMax, offset, …]`.
 */
export type IndexEntries = Float64Array

export const INDEX_ENTRY_NUMBERS = 3

export function encodeIndex(index: SegmentIndex): Uint8Array {
  const entryCount = index.entries.length / INDEX_ENTRY_NUMBERS
  const bytes = INDEX_HEADER_BYTES + entryCount * INDEX_ENTRY_BYTES
  const region = Region.allocate(bytes)
  region.u32[INDEX_MAGIC_AT >>> 2] = INDEX_MAGIC
  region.u32[INDEX_VERSION_AT >>> 2] = FORMAT_VERSION
  region.u32[INDEX_SEGMENT_ID_AT >>> 2] = index.segmentId
  region.u32[INDEX_ENTRY_COUNT_AT >>> 2] = entryCount
  writeU64(region, INDEX_BASE_OFFSET_AT, index.baseOffset)
  writeU64(region, INDEX_RECORD_COUNT_AT, index.recordCount)
  writeU64(region, INDEX_DATA_BYTES_AT, index.dataBytes)
  region.f64[INDEX_TIMESTAMP_FIRST_AT >>> 3] = index.timestampFirst
  region.f64[INDEX_TIMESTAMP_MAX_AT >>> 3] = index.timestampMax
  region.f64[INDEX_SEALED_MS_AT >>> 3] = index.sealedMs
  writeU64(region, INDEX_BATCH_COUNT_AT, index.batchCount)
  region.u32[INDEX_DIGEST_AT >>> 2] = index.digest
  region.u32[INDEX_EPOCH_LAST_AT >>> 2] = index.epochLast
  region.u32[INDEX_GENERATION_AT >>> 2] = index.generation ?? 0
  writeEntries(region, INDEX_HEADER_BYTES, index.entries)
  // The checksum covers the whole file, with its own field set to zero.
  region.u32[INDEX_CHECK_AT >>> 2] = checksum(region, 0, bytes)
  return region.u8
}

/** Throws `FORMAT_VERSION` or `SEGMENT_CORRUPT`. */
export function decodeIndex(bytes: Uint8Array, file: string): SegmentIndex {
  if (bytes.length > INDEX_BYTES_MAX) throw corrupt(file, 'is not a valid index file')
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  if (isStub(region, bytes.length)) throw stubNeedsStore(file)
  const entryCount = region.u32[INDEX_ENTRY_COUNT_AT >>> 2] ?? 0
  const size = INDEX_HEADER_BYTES + entryCount * INDEX_ENTRY_BYTES
  if (region.u32[INDEX_MAGIC_AT >>> 2] !== INDEX_MAGIC || bytes.length !== size) {
    throw corrupt(file, 'is not a valid index file')
  }
  const expected = region.u32[INDEX_CHECK_AT >>> 2]
  region.u32[INDEX_CHECK_AT >>> 2] = 0
  const found = checksum(region, 0, size)
  if (expected !== found) throw corrupt(file, `has checksum ${hex(found)}, ${hex(expected)} expected`)
  const entries = new Float64Array(entryCount * INDEX_ENTRY_NUMBERS)
  readEntries(region, INDEX_HEADER_BYTES, entries)
  const index = { ...decodeIndexHeader(region, file), entries }
  if (!isPossible(index)) throw corrupt(file, 'lists positions that its segment cannot have')
  return index
}

/** Decodes the header at byte 0 without verifying the checksum. Throws `FORMAT_VERSION`. */
export function decodeIndexHeader(region: Region, file: string): Omit<SegmentIndex, 'entries'> {
  const version = region.u32[INDEX_VERSION_AT >>> 2]
  let reserved = 0
  for (let byte = INDEX_RESERVED_AT; byte < INDEX_CHECK_AT; byte++) reserved |= region.u8[byte]
  if (version !== FORMAT_VERSION || reserved !== 0) {
    throw new WalrusError(
      'FORMAT_VERSION',
      `${file} has index format ${version}${reserved === 0 ? '' : ' with unknown fields'}, this version reads ${FORMAT_VERSION}; open it with the version that wrote it`,
      { file },
    )
  }
  const generation = region.u32[INDEX_GENERATION_AT >>> 2]
  return {
    segmentId: region.u32[INDEX_SEGMENT_ID_AT >>> 2],
    baseOffset: readU64(region, INDEX_BASE_OFFSET_AT),
    recordCount: readU64(region, INDEX_RECORD_COUNT_AT),
    batchCount: readU64(region, INDEX_BATCH_COUNT_AT),
    dataBytes: readU64(region, INDEX_DATA_BYTES_AT),
    timestampFirst: region.f64[INDEX_TIMESTAMP_FIRST_AT >>> 3],
    timestampMax: region.f64[INDEX_TIMESTAMP_MAX_AT >>> 3],
    sealedMs: region.f64[INDEX_SEALED_MS_AT >>> 3],
    epochLast: region.u32[INDEX_EPOCH_LAST_AT >>> 2],
    digest: region.u32[INDEX_DIGEST_AT >>> 2],
    ...(generation > 0 && { generation }),
  }
}

/** Encodes one part of an open segment's index. */
export function encodeIndexPart(segmentId: number, entries: IndexEntries): Uint8Array {
  const entryCount = entries.length / INDEX_ENTRY_NUMBERS
  const region = Region.allocate(INDEX_PART_HEADER_BYTES + entryCount * INDEX_ENTRY_BYTES)
  region.u32[INDEX_PART_SEGMENT_ID_AT >>> 2] = segmentId
  region.u32[INDEX_PART_ENTRY_COUNT_AT >>> 2] = entryCount
  writeEntries(region, INDEX_PART_HEADER_BYTES, entries)
  region.u32[INDEX_PART_CHECK_AT >>> 2] = checksum(region, 0, region.byteLength)
  return region.u8
}

/** Returns the entries of all parts before the first one that is damaged or belongs to another segment. */
export function decodeIndexParts(
  bytes: Uint8Array,
  { segmentId, baseOffset }: Pick<SegmentIndex, 'segmentId' | 'baseOffset'>,
): IndexEntries {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  const entries = new Float64Array(Math.floor(bytes.length / INDEX_ENTRY_BYTES) * INDEX_ENTRY_NUMBERS)
  let numbers = 0
  for (let at = 0; at + INDEX_PART_HEADER_BYTES <= bytes.length;) {
    const entryCount = region.u32[(at + INDEX_PART_ENTRY_COUNT_AT) >>> 2]
    const end = at + INDEX_PART_HEADER_BYTES + entryCount * INDEX_ENTRY_BYTES
    if (region.u32[(at + INDEX_PART_SEGMENT_ID_AT) >>> 2] !== segmentId || end > bytes.length) break
    const checkAt = (at + INDEX_PART_CHECK_AT) >>> 2
    const expected = region.u32[checkAt]
    region.u32[checkAt] = 0
    if (checksum(region, at, end) !== expected) break
    const part = entries.subarray(numbers, numbers + entryCount * INDEX_ENTRY_NUMBERS)
    readEntries(region, at + INDEX_PART_HEADER_BYTES, part)
    numbers += part.length
    at = end
  }
  const decoded = entries.subarray(0, numbers)
  return areInOrder(decoded, baseOffset, OFFSET_MAX, SEGMENT_BYTES_MAX) ? decoded : decoded.subarray(0, 0)
}

function writeEntries(region: Region, from: number, entries: IndexEntries): void {
  for (let entry = 0, at = from; entry < entries.length; entry += INDEX_ENTRY_NUMBERS, at += INDEX_ENTRY_BYTES) {
    writeU64(region, at, entries[entry])
    writeU64(region, at + 8, entries[entry + 1])
    region.f64[(at + 16) >>> 3] = entries[entry + 2]
  }
}

function readEntries(region: Region, from: number, into: IndexEntries): void {
  for (let entry = 0, at = from; entry < into.length; entry += INDEX_ENTRY_NUMBERS, at += INDEX_ENTRY_BYTES) {
    into[entry] = readU64(region, at)
    into[entry + 1] = readU64(region, at + 8)
    into[entry + 2] = region.f64[(at + 16) >>> 3]
  }
}

/** Whether all offsets and positions in the index are within the segment's bounds. */
function isPossible({ baseOffset, recordCount, dataBytes, entries }: SegmentIndex): boolean {
  if (baseOffset + recordCount > OFFSET_MAX || dataBytes < SEGMENT_HEADER_BYTES || dataBytes > SEGMENT_BYTES_MAX) {
    return false
  }
  return areInOrder(entries, baseOffset, baseOffset + recordCount, dataBytes)
}

/** Whether the entries are strictly ascending and within the given bounds. */
function areInOrder(entries: IndexEntries, baseOffset: number, offsetEnd: number, positionEnd: number): boolean {
  let offset = baseOffset - 1
  let position = SEGMENT_HEADER_BYTES - 1
  for (let entry = 0; entry < entries.length; entry += INDEX_ENTRY_NUMBERS) {
    if (entries[entry] <= offset || entries[entry + 1] <= position || entries[entry + 1] % 8 !== 0) return false
    offset = entries[entry]
    position = entries[entry + 1]
  }
  return entries.length === 0 || (offset < offsetEnd && position < positionEnd)
}

function corrupt(file: string, what: string): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} ${what}; remove it, and the next open rebuilds it from the segment's batches`,
    { file, position: 0 },
  )
}

export function hex(word: number): string {
  return `0x${(word >>> 0).toString(16).padStart(8, '0')}`
}

/** The offset after the last one that the segment spans. */
export const offsetEndOfIndex = ({ baseOffset, recordCount }: SegmentIndex): number => baseOffset + recordCount
