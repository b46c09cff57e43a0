// Reads the headers of a segment's files, which is enough to determine what must be uploaded. Records are not read here.

import path from 'node:path'
import {
  COMPRESSED_HEAD_BYTES,
  COMPRESSED_VERSION,
  decodeGaps,
  decodeIndex,
  decodeProducers,
  decodeSegmentHeader,
  type FileSystem,
  FORMAT_VERSION,
  GAPS_HEADER_BYTES,
  gapsFileName,
  INDEX_BYTES_MAX,
  INDEX_DATA_BYTES_AT,
  INDEX_GENERATION_AT,
  INDEX_HEADER_BYTES,
  INDEX_RECORD_COUNT_AT,
  INDEX_SEGMENT_ID_AT,
  indexFileName,
  isWalrusError,
  loadGaps,
  nextIndexFileName,
  type OpenFile,
  PRODUCERS_HEADER_BYTES,
  producersFileName,
  Region,
  SEGMENT_HEADER_BYTES,
  SEGMENT_VERSION_AT,
  type SegmentGap,
  type SegmentHeader,
  segmentFileName,
  stubIn,
  verifyCommand,
  WalrusError,
} from '@walrus-log/core'
import type { StoredFile } from '../protocol/index.js'
import { outdatedError, readHead, type SeenFile, withFile } from './cut-files.js'
import { headOf, offsetEndOf } from './layout.js'

export interface LocalFile extends SeenFile {
  /** The file's name in the bucket. */
  name: string
  bytes: number
}

export interface SealInfo {
  offsetEnd: number
  /** The size of the uncompressed segment. */
  dataBytes: number
  /** The index comes first. */
  companions: LocalFile[]
}

export interface LocalSegment {
  baseOffset: number
  segmentId: number
  generation: number | undefined
  isCompressed: boolean
  gaps: readonly SegmentGap[]
  log: LocalFile
  seal: SealInfo | undefined
  /** The segment is sealed in the bucket, and the local file is a stub or damaged, so nothing is uploaded. */
  isOnlyStored: boolean
}

export interface PartitionFolder {
  fs: FileSystem
  directory: string
  stored: ReadonlyMap<string, StoredFile>
}

/** The small files that accompany a segment. Each header contains a checksum of the entire file. */
const COMPANIONS: Record<string, { headBytes: number; decode(bytes: Uint8Array, file: string): unknown }> = {
  '.index': { headBytes: INDEX_HEADER_BYTES, decode: decodeIndex },
  '.producers': { headBytes: PRODUCERS_HEADER_BYTES, decode: decodeProducers },
  '.gaps': { headBytes: GAPS_HEADER_BYTES, decode: decodeGaps },
}

export function damagedSegmentError(file: string, position: number, offset?: number): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} is damaged at byte ${position}${offset === undefined ? '' : ` (offset ${offset})`}, so nothing more of its topic is uploaded; the object store keeps what it has. Trim the topic past that segment, or close the log and run '${verifyCommand(path.dirname(file), 'partition')}'`,
    { file, position, offset },
  )
}

export function missingSegmentError(directory: string, offset: number, offsetEnd: number): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${directory} lacks the segment with the offsets from ${offset} up to ${offsetEnd}, so nothing more of its topic is uploaded; the object store keeps what it has. Put the file back, or trim the partition before offset ${offsetEnd}`,
    { file: directory, offset },
  )
}

/** Returns undefined if the segment's header is not written yet, or was torn by a crash. Throws `SEGMENT_CORRUPT`, `outdatedError` or `ENOENT`. */
export function inspectSegment(folder: PartitionFolder, baseOffset: number): LocalSegment | undefined {
  const name = segmentFileName(baseOffset)
  const file = path.join(folder.directory, name)
  const stored = folder.stored.get(name)
  try {
    return withFile(folder.fs, file, (open) => {
      if (stubIn(open, file) === undefined) return inspectOpen(folder, baseOffset, file, open)
      throw unknownStub(file)
    })
  } catch (error) {
    const isUnusable = isWalrusError(error) && error.code === 'SEGMENT_CORRUPT'
    if (!isUnusable || !stored?.isSealed) throw error
    const { segmentId = 0, generation } = decodeHead(headOf(stored), file).header ?? {}
    const log = { name, path: file, head: headOf(stored), bytes: stored.bytes }
    const seal = { offsetEnd: offsetEndOf(stored), dataBytes: stored.bytes, companions: [] }
    return { baseOffset, segmentId, generation, isCompressed: false, gaps: [], log, seal, isOnlyStored: true }
  }
}

function unknownStub(file: string): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} is a stub for a file that the object store does not list; move the log's directory away, and open an empty one with the same store`,
    { file, position: 0 },
  )
}

export function decodeHead(head: Uint8Array, file: string): { header?: SegmentHeader; isCompressed: boolean } {
  const region = Region.allocate(COMPRESSED_HEAD_BYTES)
  region.u8.set(head)
  const isCompressed = region.u32[SEGMENT_VERSION_AT >>> 2] === COMPRESSED_VERSION
  const header = decodeSegmentHeader(region, 0, head.length, file, isCompressed ? COMPRESSED_VERSION : FORMAT_VERSION)
  return { header, isCompressed: isCompressed && header !== undefined }
}

function inspectOpen(
  folder: PartitionFolder,
  baseOffset: number,
  file: string,
  open: OpenFile,
): LocalSegment | undefined {
  const { fs, directory } = folder
  const has = (name: string): boolean => fs.exists(path.join(directory, name))
  // Check for the index before reading any header. Sealing writes the index last, so if it exists, the other files are complete.
  const isSealed = has(indexFileName(baseOffset))
  const longHead = readHead(open, COMPRESSED_HEAD_BYTES)
  const { header, isCompressed } = decodeHead(longHead, file)
  const gaps = isSealed ? loadGaps(fs, directory, baseOffset) : undefined
  const segmentId = header?.segmentId ?? (gaps?.gaps[0]?.positionFrom === 0 ? gaps.segmentId : undefined)
  if (segmentId === undefined && !isSealed) return undefined
  if (segmentId === undefined || (header ?? gaps)?.baseOffset !== baseOffset)
    throw damagedSegmentError(file, 0, baseOffset)
  const head = isCompressed ? longHead : longHead.subarray(0, SEGMENT_HEADER_BYTES)
  const segment: LocalSegment = {
    baseOffset,
    segmentId,
    generation: header?.generation,
    isCompressed,
    gaps: gaps?.segmentId === segmentId ? gaps.gaps : [],
    log: { name: segmentFileName(baseOffset), path: file, head, bytes: open.size() },
    seal: undefined,
    isOnlyStored: false,
  }
  if (!isSealed) return segment
  const index = findIndex(folder, segment)
  const others = [producersFileName(baseOffset), gapsFileName(baseOffset)].filter(has)
  segment.seal = {
    offsetEnd: baseOffset + Number(index.head.readBigUInt64LE(INDEX_RECORD_COUNT_AT)),
    dataBytes: Number(index.head.readBigUInt64LE(INDEX_DATA_BYTES_AT)),
    companions: [index, ...others.map((name) => inspectCompanion(folder, name))],
  }
  if (isCompressed) return segment
  if (segment.log.bytes < segment.seal.dataBytes) throw damagedSegmentError(file, segment.log.bytes)
  segment.log.bytes = segment.seal.dataBytes
  return segment
}

/** Compaction renames the segment before its index, so the matching index may have a temporary name briefly, or after a crash. */
function findIndex(folder: PartitionFolder, { baseOffset, segmentId, generation = 0, log }: LocalSegment): LocalFile {
  const name = indexFileName(baseOffset)
  for (const source of [name, nextIndexFileName(baseOffset), name]) {
    if (source !== name && !folder.fs.exists(path.join(folder.directory, source))) continue
    const index = inspectCompanion(folder, name, source)
    const { head } = index
    if (head.readUInt32LE(INDEX_SEGMENT_ID_AT) === segmentId && head.readUInt32LE(INDEX_GENERATION_AT) === generation)
      return index
  }
  if (!withFile(folder.fs, log.path, (open) => readHead(open, log.head.length)).equals(log.head))
    throw outdatedError(log.path)
  throw damagedSegmentError(path.join(folder.directory, name), 0)
}

/** A file that is not in the bucket yet is read completely and verified. */
export function inspectCompanion(folder: PartitionFolder, name: string, source = name): LocalFile {
  const file = path.join(folder.directory, source)
  const stored = folder.stored.get(name)
  return withFile(folder.fs, file, (open) => {
    const head = readHead(open, COMPANIONS[path.extname(name)].headBytes)
    const local = { name, path: file, head, bytes: open.size() }
    try {
      if (stubIn(open, file) !== undefined) throw unknownStub(file)
      if (stored === undefined || !headOf(stored).equals(head)) readCompanion(open, local)
      return local
    } catch (error) {
      if (stored === undefined || !isWalrusError(error)) throw error
      return { ...local, head: headOf(stored), bytes: stored.bytes }
    }
  })
}

/** Throws `SEGMENT_CORRUPT`. */
export function readCompanion(open: OpenFile, { name, path: file, bytes }: LocalFile): Uint8Array {
  if (bytes > INDEX_BYTES_MAX) throw damagedSegmentError(file, INDEX_BYTES_MAX)
  const content = new Uint8Array(bytes)
  open.read(content, 0, bytes, 0)
  COMPANIONS[path.extname(name)].decode(content, file)
  return content
}
