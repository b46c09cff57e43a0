// The write-ahead log format: a file is a sequence of frames, each with a header and entries. See `docs/internals/format.md`.

import { assert, WalrusError } from '../errors.js'
import { OFFSET_MAX, SEGMENT_BYTES_MAX } from '../limits.js'
import { checksum, checksumSmall } from './crc32.js'
import { ALIGNMENT_BYTES, FORMAT_VERSION, SEGMENT_HEADER_BYTES } from './layout.js'
import { Region, readU64, writeU64 } from './region.js'
import type { SegmentHeader } from './segment-header.js'

/** Writes above this size bypass the WAL. The WAL speeds up 64 KiB writes, but slows down 256 KiB writes. */
export const WAL_WRITE_BYTES_MAX = 64 * 1024
export const WAL_FRAME_BYTES_MAX = 4 * 1024 * 1024
export const WAL_FILE_BYTES_MAX = 32 * 1024 * 1024

const FRAME_MAGIC = 0x4657_4c57 // "WLWF"
const MAGIC_AT = 0
const VERSION_AT = 4
const FILE_ID_AT = 8
const POSITION_AT = 12
const LENGTH_AT = 16
const BODY_CHECK_AT = 20
const RESERVED_AT = 24
const CHECK_AT = 28
export const WAL_FRAME_HEADER_BYTES = 32

const ENTRY_TICKET_AT = 0
const ENTRY_BASE_OFFSET_AT = 8
const ENTRY_POSITION_AT = 16
const ENTRY_SEGMENT_ID_AT = 24
const ENTRY_GENERATION_AT = 28
const ENTRY_LENGTH_AT = 32
const ENTRY_RESERVED_AT = 36
export const WAL_ENTRY_HEADER_BYTES = 40

/** Identifies the file that a write went to. */
export type WalSegment = Pick<SegmentHeader, 'baseOffset' | 'segmentId' | 'generation'>

/** A write to a segment. An empty entry merely shows that its ticket is in use. */
export interface WalEntry extends Required<WalSegment> {
  ticket: number
  position: number
  bytes: Uint8Array
}

const NO_SEGMENT: WalSegment = { baseOffset: 0, segmentId: 0 }
const FRAME_BYTES_FIRST = 64 * 1024

/** Collects the entries of the next frame in a reusable buffer. */
export class FrameBuilder {
  /** Length of the frame so far, with its header. */
  bytes = WAL_FRAME_HEADER_BYTES
  #region = Region.allocate(WAL_FRAME_HEADER_BYTES)

  get isEmpty(): boolean {
    return this.bytes === WAL_FRAME_HEADER_BYTES
  }

  list(ticket: number): void {
    this.begin(ticket, NO_SEGMENT, 0, 0)
  }

  /** Adds an entry's header. Call `put` for exactly `length` bytes next. */
  begin(ticket: number, segment: WalSegment, position: number, length: number): void {
    const at = this.bytes
    this.#reserve(at + WAL_ENTRY_HEADER_BYTES + length)
    const region = this.#region
    writeU64(region, at + ENTRY_TICKET_AT, ticket)
    writeU64(region, at + ENTRY_BASE_OFFSET_AT, segment.baseOffset)
    writeU64(region, at + ENTRY_POSITION_AT, position)
    region.u32[(at + ENTRY_SEGMENT_ID_AT) >>> 2] = segment.segmentId
    region.u32[(at + ENTRY_GENERATION_AT) >>> 2] = segment.generation ?? 0
    region.u32[(at + ENTRY_LENGTH_AT) >>> 2] = length
    region.u32[(at + ENTRY_RESERVED_AT) >>> 2] = 0
    this.bytes += WAL_ENTRY_HEADER_BYTES
  }

  put(view: Uint8Array): void {
    this.#region.u8.set(view, this.bytes)
    this.bytes += view.length
  }

  /** Returns the frame to write at `position` of file `fileId`, and resets the builder. The result is valid until the next entry is added. */
  finish(fileId: number, position: number, version: number = FORMAT_VERSION): Uint8Array {
    const region = this.#region
    const { bytes } = this
    region.u32[MAGIC_AT >>> 2] = FRAME_MAGIC
    region.u32[VERSION_AT >>> 2] = version
    region.u32[FILE_ID_AT >>> 2] = fileId
    region.u32[POSITION_AT >>> 2] = position
    region.u32[LENGTH_AT >>> 2] = bytes
    region.u32[BODY_CHECK_AT >>> 2] = checksum(region, WAL_FRAME_HEADER_BYTES, bytes)
    region.u32[CHECK_AT >>> 2] = checksumSmall(region, 0, CHECK_AT)
    this.bytes = WAL_FRAME_HEADER_BYTES
    return region.view(0, bytes)
  }

  #reserve(bytes: number): void {
    if (bytes <= this.#region.byteLength) return
    assert(bytes <= WAL_FRAME_BYTES_MAX, 'a frame is within its bound')
    const larger = Region.allocate(Math.min(Math.max(2 * bytes, FRAME_BYTES_FIRST), WAL_FRAME_BYTES_MAX))
    larger.u8.set(this.#region.view(0, this.bytes))
    this.#region = larger
  }
}

/**
 * Passes the entries of all intact frames to `onEntry`, as views of `region`. Returns the position of the first damage that is
 * followed by an intact frame. Such damage cannot be a torn write, because a frame is written only after the previous one is synced.
 * Throws `FORMAT_VERSION`.
 */
export function decodeWalFile(
  region: Region,
  fileId: number,
  file: string,
  onEntry: (entry: WalEntry) => void,
): number | undefined {
  let damageAt: number | undefined
  let end = 0
  for (let at = 0; at + WAL_FRAME_HEADER_BYTES <= region.byteLength;) {
    const length = intactLength(region, at, fileId, file)
    if (length === undefined) {
      at += ALIGNMENT_BYTES
      continue
    }
    if (at > end) damageAt ??= end
    if (!decodeEntries(region, at + WAL_FRAME_HEADER_BYTES, at + length, onEntry)) damageAt ??= at
    at += length
    end = at
  }
  return damageAt
}

/** The length of the intact frame at `at`, if any. The file id and position distinguish a real frame from one inside a record's payload. */
function intactLength(region: Region, at: number, fileId: number, file: string): number | undefined {
  const { u32 } = region
  if (u32[(at + MAGIC_AT) >>> 2] !== FRAME_MAGIC) return undefined
  if (u32[(at + FILE_ID_AT) >>> 2] !== fileId || u32[(at + POSITION_AT) >>> 2] !== at) return undefined
  if (u32[(at + CHECK_AT) >>> 2] !== checksumSmall(region, at, at + CHECK_AT)) return undefined
  const version = u32[(at + VERSION_AT) >>> 2]
  if (version !== FORMAT_VERSION || u32[(at + RESERVED_AT) >>> 2] !== 0) {
    const message = `${file} has a write-ahead log format that this version does not read; open it with the version that wrote it`
    throw new WalrusError('FORMAT_VERSION', message, { file, position: at })
  }
  const length = u32[(at + LENGTH_AT) >>> 2]
  if (length < WAL_FRAME_HEADER_BYTES || length > WAL_FRAME_BYTES_MAX || length % ALIGNMENT_BYTES !== 0)
    return undefined
  if (at + length > region.byteLength) return undefined
  const isIntact = u32[(at + BODY_CHECK_AT) >>> 2] === checksum(region, at + WAL_FRAME_HEADER_BYTES, at + length)
  return isIntact ? length : undefined
}

/** Returns false at the first invalid entry. */
function decodeEntries(region: Region, from: number, to: number, onEntry: (entry: WalEntry) => void): boolean {
  for (let at = from; at < to;) {
    const bytesAt = at + WAL_ENTRY_HEADER_BYTES
    if (bytesAt > to || region.u32[(at + ENTRY_RESERVED_AT) >>> 2] !== 0) return false
    const length = region.u32[(at + ENTRY_LENGTH_AT) >>> 2]
    const baseOffset = readU64(region, at + ENTRY_BASE_OFFSET_AT)
    const position = readU64(region, at + ENTRY_POSITION_AT)
    if (length > WAL_WRITE_BYTES_MAX || length % ALIGNMENT_BYTES !== 0 || bytesAt + length > to) return false
    if (baseOffset > OFFSET_MAX || position + length > SEGMENT_BYTES_MAX) return false
    if (length > 0 && position < SEGMENT_HEADER_BYTES) return false
    onEntry({
      ticket: readU64(region, at + ENTRY_TICKET_AT),
      baseOffset,
      segmentId: region.u32[(at + ENTRY_SEGMENT_ID_AT) >>> 2],
      generation: region.u32[(at + ENTRY_GENERATION_AT) >>> 2],
      position,
      bytes: region.view(bytesAt, length),
    })
    at = bytesAt + length
  }
  return true
}
