// Replaces sealed segments with stubs once they are in the object store, and recalls them. As with compression, a temporary file is
// written, synced and renamed, so a crash leaves either the segment or its stub. The index stays on the local disk.
// These functions need a file system that can read stubs, and nothing else may change the segments meanwhile.

import path from 'node:path'
import { isDiskFull, WalrusError } from '../../errors.js'
import { SEGMENT_HEADER_BYTES } from '../../format/layout.js'
import { encodeStub, extentsBytes, type StubExtent } from '../../format/stub.js'
import { READ_CHUNK_BYTES } from '../../limits.js'
import { loadGaps } from '../../segment/gaps.js'
import { scanSegment } from '../../segment/scan.js'
import { loadIndex, readSegmentHeader } from '../../segment/seal.js'
import { isCompressed, openSegmentFile } from '../../segment/segment-file.js'
import { segmentBases, segmentFileName, TEMPORARY_SUFFIX } from '../../segment/segment-name.js'
import { damagedObject, isStubFile, stubHeadBytes } from '../../segment/stub-file.js'
import { noise, RESERVE_FILE } from '../../storage/disk-reserve.js'
import type { FileSystem, OpenFile } from '../../storage/file-system.js'
import { fileBytes, publishFile, removeIfExists, removeQuietly, writeTemporary } from '../../storage/publish-file.js'
import type { LocalRetention } from '../topics/cleanup-config.js'
import { planRetention } from './retention.js'
import { type KnownTimes, SegmentTimes } from './segment-times.js'
import { lastMsOf, listSegments, type OpenPlace } from './trim.js'

/** A sealed segment whose extents are committed and final. */
export interface SettledSegment {
  baseOffset: number
  segmentId: number
  generation?: number | undefined
  isCompressed: boolean
  extents: readonly StubExtent[]
}

export interface OffloadPlan {
  /** The base offsets of the segments to offload, in ascending order. */
  bases: number[]
  /** All segments below this offset are stubs. */
  localFrom: number
  /** When the next segment reaches the age limit. */
  dueMs: number | undefined
}

/** The log's directory reserves this much for stubs, since freeing a full disk requires writing a stub first. */
const RESERVE_BYTES = 1024 * 1024

/** Decides which segments `retention` allows to be offloaded. Those below `localFrom` are known to be stubs. Read-only. */
export function planOffload(
  fs: FileSystem,
  directory: string,
  open: OpenPlace,
  retention: LocalRetention,
  known: KnownTimes,
  localFrom = 0,
): OffloadPlan {
  const { bases: all, removable, isSealed } = listSegments(fs, directory, open.baseOffset)
  const nameOf = (base: number): string => path.join(directory, segmentFileName(base))
  const bases = all.filter((base) => base >= localFrom && !isStubFile(fs, nameOf(base)))
  const times = new SegmentTimes(fs, directory, all, known)
  const bytesOf = (base: number): number => (isSealed(base) ? fileBytes(fs, nameOf(base)) : 0)
  const { offsetFirst, dueMs } = planRetention(
    {
      bases,
      removable: bases.filter((base) => base < all[removable]).length,
      offsetNext: open.offset,
      bytesOf: (index) => bytesOf(bases[index]),
      bytesTotal: () => bases.reduce((sum, base) => sum + bytesOf(base), open.position),
      lastMsOf: (index) => lastMsOf(fs, directory, bases[index], times),
    },
    { ms: retention.ms, bytes: retention.bytes },
    known.nowMs,
  )
  return { bases: bases.filter((base) => base < offsetFirst), localFrom: bases[0] ?? localFrom, dueMs }
}

/** Creates the reserve file in the log's directory, unless it exists or the disk has no room for it. */
export function ensureReserve(fs: FileSystem, logDirectory: string): void {
  if (fs.exists(path.join(logDirectory, RESERVE_FILE))) return
  try {
    publishFile(fs, logDirectory, RESERVE_FILE, noise(RESERVE_BYTES))
  } catch (error) {
    if (!isDiskFull(error)) throw error
  }
}

/**
 * Replaces a segment with its stub. Returns false, and changes nothing, unless the file is sealed and matches the uploaded one.
 * Readers that have the file open are unaffected. On a full disk, this removes the reserve file to make room.
 */
export function stubSegment(fs: FileSystem, logDirectory: string, directory: string, settled: SettledSegment): boolean {
  const fileName = segmentFileName(settled.baseOffset)
  const name = path.join(directory, fileName)
  if (!fs.exists(name) || !isSameSegment(fs, directory, name, settled)) return false
  const stub = encodeStub({ head: headOf(fs, name), extents: settled.extents })
  try {
    publishFile(fs, directory, fileName, stub)
  } catch (error) {
    removeQuietly(fs, name + TEMPORARY_SUFFIX)
    if (!isDiskFull(error)) throw error
    removeIfExists(fs, path.join(logDirectory, RESERVE_FILE))
    // Some file systems free the blocks only when their journal commits.
    fs.syncDirectory(logDirectory)
    publishFile(fs, directory, fileName, stub)
  }
  return true
}

function isSameSegment(fs: FileSystem, directory: string, name: string, settled: SettledSegment): boolean {
  const index = loadIndex(fs, directory, settled.baseOffset)
  return withFile(openSegmentFile(fs, name, 'read'), (file) => {
    const header = readSegmentHeader(file, name)
    if (index === undefined || header === undefined || file.stub !== undefined) return false
    // A raw file may have trailing zeros, if the seal's truncation did not reach the disk.
    const bytes = isCompressed(file) ? file.storedBytes() : index.dataBytes
    return (
      [header, index].every(
        ({ segmentId, generation = 0 }) => segmentId === settled.segmentId && generation === (settled.generation ?? 0),
      ) &&
      isCompressed(file) === settled.isCompressed &&
      bytes === extentsBytes(settled.extents)
    )
  })
}

function headOf(fs: FileSystem, name: string): Uint8Array {
  const head = new Uint8Array(stubHeadBytes(name))
  return head.subarray(
    0,
    withFile(fs.open(name, 'read'), (file) => file.read(head, 0, head.length, 0)),
  )
}

/**
 * Replaces the first stub at or after `done` with the downloaded segment, for a topic that is now compacted. Returns the
 * offset to continue from, or undefined if no stub is left. Blocks on the object store.
 */
export function recallNext(
  fs: FileSystem,
  directory: string,
  done: number,
  isStopped: () => boolean,
): number | undefined {
  const nameOf = (base: number): string => path.join(directory, segmentFileName(base))
  const base = segmentBases(fs.list(directory)).find((base) => base >= done && isStubFile(fs, nameOf(base)))
  if (base === undefined) return undefined
  const name = nameOf(base)
  const temporary = name + TEMPORARY_SUFFIX
  const isCopied = withFile(fs.open(name, 'read'), (source) =>
    writeTemporary(fs, temporary, (target) => {
      const chunk = new Uint8Array(READ_CHUNK_BYTES)
      for (let position = 0; position < source.size(); position += chunk.length) {
        if (isStopped()) return undefined
        target.write(chunk, 0, source.read(chunk, 0, chunk.length, position), position)
      }
      target.sync()
      verifyDownload(fs, directory, base, source)
      return true
    }),
  )
  if (!isCopied) return base
  fs.rename(temporary, name)
  fs.syncDirectory(directory)
  return base + 1
}

/** Verifies the downloaded file, so that a corrupt download never replaces the stub of an intact object. */
function verifyDownload(fs: FileSystem, directory: string, base: number, source: OpenFile): void {
  const name = path.join(directory, segmentFileName(base))
  const index = loadIndex(fs, directory, base)
  if (index === undefined) throw new WalrusError('SEGMENT_CORRUPT', `${name} has no index; open the log again`)
  const { segmentId, dataBytes } = index
  const gaps = loadGaps(fs, directory, base)?.gaps
  const { position, offsetNext } = withFile(openSegmentFile(fs, name + TEMPORARY_SUFFIX, 'read'), (file) =>
    scanSegment({ file, segmentId, position: SEGMENT_HEADER_BYTES, offset: base, gaps }),
  )
  if (position !== dataBytes) throw damagedObject(name, source.stub!.distrust(0, source.size()), position, offsetNext)
}

function withFile<Result>(file: OpenFile, action: (file: OpenFile) => Result): Result {
  try {
    return action(file)
  } finally {
    file.close()
  }
}
