import { createHash } from 'node:crypto'
import { OFFSET_MAX } from '../limits.js'
import { checksumSmall } from './crc32.js'
import { FORMAT_VERSION } from './layout.js'
import { Region, readU64, writeU64 } from './region.js'

/**
 * Publishes a namespace's high watermarks to other processes. A header is followed by one entry per partition, which is overwritten
 * in place. A reader detects a half-written entry by its checksum, and retries. Recovery uses the file only to learn how far a
 * partition was synced.
 */
export const WATERMARKS_FILE = 'watermarks'
/** The size of the header and of each entry, chosen so that none crosses a page boundary. */
export const WATERMARK_BYTES = 64
export const WATERMARK_KEY_BYTES = 16

/** Identifies the process that last opened the log for writing. */
export interface WatermarksHeader {
  /** A random non-zero id, chosen each time the log is opened. Each entry repeats it, so that older entries can be recognized. */
  opening: number
  pid: number
  openedMs: number
}

export interface Watermark {
  /** One past the last acknowledged record: the high watermark. */
  offset: number
  /** The location of the next record: its segment's base offset, and its byte position. */
  baseOffset: number
  position: number
  /** First offset that exists. */
  offsetFirst: number
  /** The writer's lease epoch. The entry does not cover batches from later epochs. */
  leaseEpoch: number
  /** The `opening` of the writer that published this entry. */
  opening: number
  /** Whether everything below `offset` was synced when the entry was written. */
  isSynced: boolean
}

const WATERMARKS_MAGIC = 0x4d57_4c57 // "WLWM"
const MAGIC_AT = 0
const VERSION_AT = 4
const HEADER_OPENING_AT = 8
const PID_AT = 12
const OPENED_MS_AT = 16
const HEADER_RESERVED_AT = 24

const KEY_AT = 0
const OFFSET_AT = 16
const BASE_OFFSET_AT = 24
const POSITION_AT = 32
const OFFSET_FIRST_AT = 40
const LEASE_EPOCH_AT = 48
const OPENING_AT = 52
const FLAGS_AT = 56
const FLAG_SYNCED = 1
const CHECK_AT = 60

export function encodeWatermarksHeader({ opening, pid, openedMs }: WatermarksHeader): Uint8Array {
  const region = Region.allocate(WATERMARK_BYTES)
  region.u32[MAGIC_AT >>> 2] = WATERMARKS_MAGIC
  region.u32[VERSION_AT >>> 2] = FORMAT_VERSION
  region.u32[HEADER_OPENING_AT >>> 2] = opening
  region.u32[PID_AT >>> 2] = pid
  region.f64[OPENED_MS_AT >>> 3] = openedMs
  region.u32[CHECK_AT >>> 2] = checksumSmall(region, 0, CHECK_AT)
  return region.u8
}

/** Returns undefined if the header is invalid or has another version. */
export function decodeWatermarksHeader(region: Region): WatermarksHeader | undefined {
  const { u32 } = region
  if (region.byteLength < WATERMARK_BYTES || u32[CHECK_AT >>> 2] !== checksumSmall(region, 0, CHECK_AT))
    return undefined
  if (u32[MAGIC_AT >>> 2] !== WATERMARKS_MAGIC || u32[VERSION_AT >>> 2] !== FORMAT_VERSION) return undefined
  for (let at = HEADER_RESERVED_AT; at < CHECK_AT; at++) if (region.u8[at] !== 0) return undefined
  return {
    opening: u32[HEADER_OPENING_AT >>> 2],
    pid: u32[PID_AT >>> 2],
    openedMs: region.f64[OPENED_MS_AT >>> 3],
  }
}

/** Identifies a partition. A topic that is recreated under the same name gets different keys. */
export function watermarkKey(topic: string, createdMs: number, partition: number): string {
  const digest = createHash('sha256').update(`${topic}/${createdMs}/${partition}`).digest()
  return digest.toString('hex', 0, WATERMARK_KEY_BYTES)
}

/** Writes the key into the entry at byte 0 of `region`. This is needed only once; `encodeWatermark` updates the other fields. */
export function encodeWatermarkKey(region: Region, key: string): void {
  region.bytes.write(key, KEY_AT, WATERMARK_KEY_BYTES, 'hex')
}

export function encodeWatermark(region: Region, watermark: Watermark): void {
  writeU64(region, OFFSET_AT, watermark.offset)
  writeU64(region, BASE_OFFSET_AT, watermark.baseOffset)
  writeU64(region, POSITION_AT, watermark.position)
  writeU64(region, OFFSET_FIRST_AT, watermark.offsetFirst)
  region.u32[LEASE_EPOCH_AT >>> 2] = watermark.leaseEpoch
  region.u32[OPENING_AT >>> 2] = watermark.opening
  region.u32[FLAGS_AT >>> 2] = watermark.isSynced ? FLAG_SYNCED : 0
  region.u32[CHECK_AT >>> 2] = checksumSmall(region, 0, CHECK_AT)
}

/** Returns undefined if the entry at `at` is missing or damaged. */
export function decodeWatermark(region: Region, at: number): Watermark | undefined {
  if (at + WATERMARK_BYTES > region.byteLength) return undefined
  const { u32 } = region
  if (u32[(at + CHECK_AT) >>> 2] !== checksumSmall(region, at, at + CHECK_AT)) return undefined
  const watermark: Watermark = {
    offset: readU64(region, at + OFFSET_AT),
    baseOffset: readU64(region, at + BASE_OFFSET_AT),
    position: readU64(region, at + POSITION_AT),
    offsetFirst: readU64(region, at + OFFSET_FIRST_AT),
    leaseEpoch: u32[(at + LEASE_EPOCH_AT) >>> 2],
    opening: u32[(at + OPENING_AT) >>> 2],
    isSynced: (u32[(at + FLAGS_AT) >>> 2] & FLAG_SYNCED) !== 0,
  }
  return watermark.opening !== 0 && watermark.offset <= OFFSET_MAX ? watermark : undefined
}

/** The key of the entry at `at`, even if the entry is damaged. All zeros for an unused slot. */
export function watermarkKeyAt(region: Region, at: number): string {
  return region.bytes.toString('hex', at + KEY_AT, at + KEY_AT + WATERMARK_KEY_BYTES)
}

/** Maps each key to the position of its entry. Slots are never reused, so the last entry of a key wins. */
export function watermarkPositions(region: Region): Map<string, number> {
  const positions = new Map<string, number>()
  for (let at = WATERMARK_BYTES; at + WATERMARK_BYTES <= region.byteLength; at += WATERMARK_BYTES) {
    const key = watermarkKeyAt(region, at)
    if (key !== NO_KEY) positions.set(key, at)
  }
  return positions
}

const NO_KEY = '0'.repeat(2 * WATERMARK_KEY_BYTES)
