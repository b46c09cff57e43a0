// Compares individual files in the manifest with the disk, independently of any cut.

import path from 'node:path'
import { crc32 } from 'node:zlib'
import {
  type FileSystem,
  indexFileName,
  type OpenFile,
  READ_CHUNK_BYTES,
  type SettledSegment,
  segmentFileName,
  stubIn,
} from '@walrus-log/core'
import { extentsOf, type StoredFile, type StoredPartition } from '../protocol/index.js'
import { readHead, withFile } from './cut-files.js'
import { headOf } from './layout.js'
import { decodeHead } from './local-segment.js'

interface LocalLog {
  fs: FileSystem
  /** The namespace directory. */
  directory: string
}

/** Reads bytes of a stored file from the disk. Returns false if the local file is missing, different or damaged. */
export function readLocal(log: LocalLog, file: StoredFile, position: number, into: Uint8Array): boolean {
  return withLocal(log, file, (open) => {
    const isRead = open.read(into, 0, into.length, position) === into.length
    return isRead && findDifference(open, file, position, into) === undefined
  })
}

/**
 * Compares the local file with the checksums of the stored extents from `position` on, and returns the position of the first mismatch.
 * `read` may hold bytes already read at `position`; only the extents that overlap those bytes are then compared.
 */
export function findDifference(
  open: OpenFile,
  stored: StoredFile,
  position: number,
  read?: Uint8Array,
): number | undefined {
  if (position >= stored.bytes) return undefined
  const until = read === undefined ? stored.bytes : position + read.length
  let to = 0
  for (const { length, crc } of extentsOf(stored)) {
    const from = to
    to += length
    if (to <= position || from >= until) continue
    const isRead = read !== undefined && from >= position && to <= until
    const found = isRead ? crc32(read.subarray(from - position, to - position)) : checksumOf(open, from, to)
    if (found !== crc) return from
  }
  return undefined
}

/** Undefined if the file ends before `to`. */
export function checksumOf(open: OpenFile, from: number, to: number): number | undefined {
  const buffer = Buffer.allocUnsafe(Math.min(to - from, READ_CHUNK_BYTES))
  let crc = 0
  for (let at = from; at < to; at += buffer.length) {
    const bytes = Math.min(buffer.length, to - at)
    if (open.read(buffer, 0, bytes, at) < bytes) return undefined
    crc = crc32(buffer.subarray(0, bytes), crc)
  }
  return crc
}

/** The segments among `baseOffsets` whose objects will never move again, and whose records match the disk. */
export function settledSegments(
  log: LocalLog,
  stored: StoredPartition,
  baseOffsets: readonly number[],
): SettledSegment[] {
  return baseOffsets.flatMap((baseOffset) => {
    const file = stored.files.get(segmentFileName(baseOffset))
    const index = stored.files.get(indexFileName(baseOffset))
    if (!file?.isSettled || index === undefined) return []
    // Compare the index too, because a segment keeps its id even if recovery truncates it and it fills up again.
    if (!withLocal(log, index, (open) => hasHead(open, index) || stubIn(open, index.name) !== undefined)) return []
    const { header, isCompressed } = decodeHead(headOf(file), file.name)
    if (header === undefined) return []
    const { segmentId, generation } = header
    return [{ baseOffset, segmentId, generation, isCompressed, extents: extentsOf(file) }]
  })
}

function hasHead(open: OpenFile, file: StoredFile): boolean {
  const head = headOf(file)
  return readHead(open, head.length).equals(head)
}

function withLocal({ fs, directory }: LocalLog, file: StoredFile, action: (open: OpenFile) => boolean): boolean {
  try {
    return withFile(fs, path.join(directory, file.partition, file.name), action)
  } catch {
    return false
  }
}
