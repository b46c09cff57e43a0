import path from 'node:path'
import { isWalrusError, systemErrorCode, WalrusError } from '../errors.js'
import { encodeIndex } from '../format/index-file.js'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import type { PartitionBegin } from '../format/partition-state.js'
import { Region } from '../format/region.js'
import { READ_CHUNK_BYTES } from '../limits.js'
import { removeOldest } from '../log/retention/trim.js'
import { loadState, writeState } from '../log/state-file.js'
import type { PartitionView } from '../log/topics/view-topic.js'
import { settleTicket } from '../log/wal/wal-replay.js'
import { identifySegment, loadGaps } from '../segment/gaps.js'
import { finishReplacement, isSegmentOf, loadIndexToCome } from '../segment/replace-segment.js'
import { scanSegment } from '../segment/scan.js'
import { loadIndex, loadSegmentHeader, readSegmentHeader } from '../segment/seal.js'
import { openSegmentFile } from '../segment/segment-file.js'
import { indexFileName, indexToComeFileName, segmentBases, segmentFileName } from '../segment/segment-name.js'
import { SegmentReader } from '../segment/segment-reader.js'
import { isStubFile } from '../segment/stub-file.js'
import type { FileSystem } from '../storage/file-system.js'
import { fileBytes, publishFile } from '../storage/publish-file.js'
import { type Copying, copyBytes, copyProducers, filesOfSegment } from './backup-files.js'

export interface PartitionBackup {
  fs: FileSystem
  view: PartitionView
  /** The partition's directory in the backup. */
  target: string
  /** Read what was copied once more, and check every batch. */
  verify: boolean
  nowMs: number
}

export interface BackupTally {
  /** Segments that were copied. */
  copied: number
  /** Segments that were there already. */
  kept: number
  /** Bytes that were copied. */
  bytes: number
}

/** Where a segment's files are copied to, below the partition's copy; nothing else looks there. */
const STAGE = '.copying'

/** Retention may remove what is about to be copied: then what is left is looked at again. */
const LOOKS_MAX = 16

/**
 * Copies everything that the partition had acknowledged at the view, and no more. At every moment the copy is a whole
 * partition: it grows by segments, the oldest first. A segment becomes part of it when it is durable and checked, the
 * index last. The copy's first offset is durable before anything is removed. Yields the number of bytes of each
 * piece.
 */
export function* backupPartition(backup: PartitionBackup, tally: BackupTally): Copying {
  const { fs, target } = backup
  fs.makeDirectory(target)
  // What is there already may come from a run that died before it could sync the directory, and is not written again.
  fs.syncDirectory(target)
  for (let look = 1; ; look++) {
    try {
      yield* bringUp(backup, tally)
      return
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT' || look === LOOKS_MAX) throw error
    } finally {
      fs.removeTree(path.join(target, STAGE))
    }
  }
}

/** Bytes that a run would have to copy, about. */
export function backupBytes({ fs, view, target }: Pick<PartitionBackup, 'fs' | 'view' | 'target'>): number {
  let bytes = 0
  if (!fs.exists(view.directory)) return 0
  const names = fs.list(view.directory)
  for (const base of segmentBases(names)) {
    try {
      if (base >= view.readable.offset || hasSealed(fs, view.directory, target, base)) continue
      const size = fileBytes(fs, path.join(view.directory, segmentFileName(base)))
      bytes += base === view.readable.baseOffset ? Math.min(size, view.readable.position) : size
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT') throw error
    }
  }
  return bytes
}

/** Refuses, with nothing written, what is no past of the log's partition. */
export function requirePast({ fs, view, target }: Pick<PartitionBackup, 'fs' | 'view' | 'target'>): void {
  if (!fs.exists(target) || !fs.exists(view.directory)) return
  const { bases, first } = standing(fs, view)
  requireSameLog({ fs, view, target }, segmentBases(fs.list(target)), bases, first.offsetFirst)
}

/** The log's segments that have anything of the view, and where it begins. */
function standing(fs: FileSystem, { directory, readable }: PartitionView): { bases: number[]; first: PartitionBegin } {
  const bases = segmentBases(fs.list(directory)).filter((base) => base < readable.offset)
  const { offsetFirst, producersSince } = loadState(fs, directory)
  return { bases, first: { offsetFirst: Math.max(readable.offsetFirst, offsetFirst, bases[0] ?? 0), producersSince } }
}

function* bringUp(backup: PartitionBackup, tally: BackupTally): Copying {
  const { fs, view, target } = backup
  const { readable, directory } = view
  if (!fs.exists(directory)) return
  const { bases, first } = standing(fs, view)
  const { offsetFirst } = first
  // A backup that was opened for writing may have a write-ahead log of its own, which must not be replayed over what is copied now.
  settleTicket(fs, target, 'strict')
  const before = segmentBases(fs.list(target))
  requireSameLog(backup, before, bases, offsetFirst)
  // Where all that the copy has is gone in the log, it would have a hole before what comes.
  const isLeftBehind = before.length > 0 && endOf(fs, target, before[before.length - 1]) < offsetFirst
  if (isLeftBehind) forgetBefore(fs, target, first, bases)
  copyProducers(fs, directory, target, bases[0] ?? first.offsetFirst)
  for (const [place, base] of bases.entries()) {
    try {
      yield* copySegment(backup, base, bases[place + 1], tally)
    } catch (error) {
      // Damage in what is forgotten prevents neither opening the log nor backing it up.
      const isForgotten = (bases[place + 1] ?? readable.offset) <= offsetFirst
      if (!isForgotten || !isWalrusError(error) || error.code !== 'SEGMENT_CORRUPT') throw error
    }
  }
  if (!isLeftBehind) forgetBefore(fs, target, first, bases)
}

/** The copy begins where the log does, and has no forgotten segment that is not there: others may have had its offsets since. */
function forgetBefore(fs: FileSystem, target: string, first: PartitionBegin, bases: readonly number[]): void {
  const { offsetFirst, producersSince } = first
  const known = loadState(fs, target)
  // Of a log that was not synced, a loss of power may have taken the end, and what was forgotten with it: then it begins before.
  if (offsetFirst !== known.offsetFirst || producersSince > known.producersSince) {
    writeState(fs, target, {
      offsetFirst,
      producersSince: Math.max(producersSince, known.producersSince),
    })
  }
  removeOldest(
    fs,
    target,
    segmentBases(fs.list(target)).filter((base) => base < offsetFirst && !bases.includes(base)),
  )
}

/** Where the copy's segment ends, as far as it is whole. */
function endOf(fs: FileSystem, target: string, base: number): number {
  const index = loadIndex(fs, target, base)
  if (index !== undefined) return base + index.recordCount
  const name = path.join(target, segmentFileName(base))
  const file = openSegmentFile(fs, name, 'read')
  try {
    const segmentId = readSegmentHeader(file, name)?.segmentId ?? 0
    return scanSegment({ file, segmentId, position: SEGMENT_HEADER_BYTES, offset: base }).offsetNext
  } finally {
    file.close()
  }
}

function* copySegment(backup: PartitionBackup, base: number, next: number | undefined, tally: BackupTally): Copying {
  const { fs, view, target, verify, nowMs } = backup
  const { directory, readable } = view
  if (hasSealed(fs, directory, target, base) || hasMore(fs, directory, target, base)) {
    tally.kept++
    return
  }
  const stage = path.join(target, STAGE)
  fs.removeTree(stage)
  fs.makeDirectory(stage)
  const index = loadIndex(fs, directory, base)
  let end = Math.min(next ?? readable.offset, readable.offset)
  // Where it ends behind the view and was compacted since, that does not know where its batches are by now: all of it is taken.
  const isCompacted = (): boolean => loadSegmentHeader(fs, directory, base)?.generation !== undefined
  if (index !== undefined && (base + index.recordCount <= readable.offset || isCompacted())) {
    end = Math.max(end, base + index.recordCount)
    yield* copySealed(backup, base, tally)
  } else {
    const bytes = base === readable.baseOffset ? readable.position : dataBytes(fs, directory, base, end)
    const name = segmentFileName(base)
    const [there, here] = [path.join(target, name), path.join(directory, name)]
    if (fs.exists(there) && fileBytes(fs, there) === bytes && endsAlike(fs, there, here, bytes)) {
      tally.kept++
      return
    }
    yield* copyCounted(backup, name, bytes, tally)
  }
  if (verify) yield* checkCopy(fs, stage, directory, base, end)
  const there = path.join(target, segmentFileName(base))
  if (fs.exists(there) && hasMoreThan(fs, target, stage, base)) {
    // The log has lost some of it since, or given it up: this may be all that is left.
    for (const piece of copyBytes(fs, there, `${there}.damaged-${nowMs}`)) yield piece
    fs.syncDirectory(target)
  }
  moveIn(fs, stage, target, base)
  tally.copied++
}

/** Copies a sealed segment's files, which compaction may replace meanwhile by those of another generation. */
function* copySealed(backup: PartitionBackup, base: number, tally: BackupTally): Copying {
  const { fs, view, target } = backup
  const stage = path.join(target, STAGE)
  for (let look = 1; look <= LOOKS_MAX; look++) {
    fs.removeTree(stage)
    fs.makeDirectory(stage)
    // Listed again: it may have another form than before.
    for (const name of filesOfSegment(fs.list(view.directory), base)) yield* copyCounted(backup, name, undefined, tally)
    const index = loadIndex(fs, stage, base)
    if (index !== undefined && isSegmentOf(fs, stage, index)) return
    // What a crash has interrupted is finished by the next open, which may be long in coming.
    const toCome = loadIndexToCome(fs, view.directory, base)
    if (toCome === undefined || !isSegmentOf(fs, stage, toCome)) continue
    publishFile(fs, stage, indexFileName(base), encodeIndex(toCome))
    return
  }
  throw damaged(path.join(view.directory, segmentFileName(base)), 0, base)
}

/** Gives a segment's files their places, each of them durably before the next. */
function moveIn(fs: FileSystem, stage: string, target: string, base: number): void {
  const isReplaced = fs.exists(path.join(target, indexFileName(base)))
  let own = filesOfSegment(fs.list(stage), base)
  if (isReplaced && own.includes(indexFileName(base))) {
    // Segment and index change together, or a copy that dies in between would have one of each generation.
    fs.rename(path.join(stage, indexFileName(base)), path.join(target, indexToComeFileName(base)))
    fs.syncDirectory(target)
    own = own.filter((name) => name !== indexFileName(base))
  } else if (isReplaced) {
    // In the log it takes writes again, as it does behind a repair: by its former index, what has come since would be damage.
    fs.remove(path.join(target, indexFileName(base)))
    fs.syncDirectory(target)
  }
  for (const name of own) {
    fs.rename(path.join(stage, name), path.join(target, name))
    fs.syncDirectory(target)
  }
  if (isReplaced) finishReplacement(fs, target, base)
  const kept = [...own, indexFileName(base)]
  for (const name of filesOfSegment(fs.list(target), base)) if (!kept.includes(name)) fs.remove(path.join(target, name))
}

function* copyCounted(
  { fs, view, target }: PartitionBackup,
  name: string,
  bytes: number | undefined,
  tally: BackupTally,
): Copying {
  for (const piece of copyBytes(fs, path.join(view.directory, name), path.join(target, STAGE, name), bytes)) {
    tally.bytes += piece
    yield piece
  }
}

/** Sealed in both, with the same content: it never changes again. */
export function hasSealed(fs: FileSystem, directory: string, target: string, base: number): boolean {
  const [there, here] = [target, directory].map((place) => loadIndex(fs, place, base))
  return there !== undefined && here !== undefined && there.segmentId === here.segmentId && there.digest === here.digest
}

/** Whether the copy's segment has records that the one in its place will not have. */
function hasMoreThan(fs: FileSystem, target: string, stage: string, base: number): boolean {
  const [known, now] = [target, stage].map((place) => loadGaps(fs, place, base)?.gaps ?? [])
  if (
    now.some(
      ({ offsetFrom, offsetTo }) => !known.some((gap) => gap.offsetFrom <= offsetFrom && gap.offsetTo >= offsetTo),
    )
  )
    return true
  const [ofCopy, ofLog] = [target, stage].map((place) => fileBytes(fs, path.join(place, segmentFileName(base))))
  return ofCopy > ofLog && endOf(fs, target, base) > endOf(fs, stage, base)
}

/** Whether the copy has the same segment without what the log has given up of it since: it may be all that is left. */
function hasMore(fs: FileSystem, directory: string, target: string, base: number): boolean {
  if (loadGaps(fs, directory, base) === undefined || loadGaps(fs, target, base) !== undefined) return false
  const [there, here] = [target, directory].map((place) => loadIndex(fs, place, base))
  return (
    there !== undefined &&
    here !== undefined &&
    there.segmentId === here.segmentId &&
    there.generation === here.generation &&
    there.recordCount === here.recordCount
  )
}

/**
 * Whether the first `bytes` of two files, of the same segment, end with the same. A log that lost its tail with the power may
 * have come to the same length again with other records.
 */
function endsAlike(fs: FileSystem, left: string, right: string, bytes: number): boolean {
  const from = Math.max(bytes - READ_CHUNK_BYTES, 0)
  const [ofLeft, ofRight] = [left, right].map((name) => {
    const file = openSegmentFile(fs, name, 'read')
    try {
      const end = new Uint8Array(bytes - from)
      file.read(end, 0, end.length, from)
      return end
    } finally {
      file.close()
    }
  })
  return Buffer.compare(ofLeft, ofRight) === 0
}

/** Where a full segment ends that is not sealed yet. */
function dataBytes(fs: FileSystem, directory: string, base: number, end: number): number {
  const name = path.join(directory, segmentFileName(base))
  const file = openSegmentFile(fs, name, 'read')
  try {
    const identity = identifySegment(fs, directory, base, file, { name, skip: false })
    const segmentId = identity?.segmentId ?? 0
    const scan = scanSegment({ file, segmentId, position: SEGMENT_HEADER_BYTES, offset: base, gaps: identity?.gaps })
    if (scan.offsetNext < end) throw damaged(name, scan.position, scan.offsetNext)
    return scan.position
  } finally {
    file.close()
  }
}

/** If the copy of a stub is damaged, reads the stub too, whose error names the object in the store. */
function* checkCopy(fs: FileSystem, stage: string, directory: string, base: number, end: number): Copying {
  try {
    yield* requireWhole(fs, stage, directory, base, end)
  } catch (error) {
    const isDamaged = isWalrusError(error) && error.code === 'SEGMENT_CORRUPT'
    if (isDamaged && isStubFile(fs, path.join(directory, segmentFileName(base))))
      yield* requireWhole(fs, directory, directory, base, end)
    throw error
  }
}

/** Reads what was copied, as readers do. */
function* requireWhole(fs: FileSystem, stage: string, directory: string, base: number, end: number): Copying {
  const reader = new SegmentReader(fs, stage)
  try {
    let region = Region.allocateHashed(READ_CHUNK_BYTES)
    let position = { baseOffset: base, position: SEGMENT_HEADER_BYTES, offset: base }
    while (position.offset < end) {
      const filled = reader.fill(position, region, end, true)
      if (filled.bytesNeeded !== undefined) region = Region.allocateHashed(filled.bytesNeeded)
      else if (filled.bytes === 0 && filled.gap === undefined) {
        throw damaged(path.join(directory, segmentFileName(base)), position.position, position.offset)
      }
      position = filled.next
      yield 0
    }
  } finally {
    reader.close()
  }
}

/** Refuses to put records over those of another log, or over more than this one has. */
function requireSameLog(
  { fs, view, target }: Pick<PartitionBackup, 'fs' | 'view' | 'target'>,
  there: readonly number[],
  here: readonly number[],
  offsetFirst: number,
): void {
  for (const base of there) {
    if (base >= view.readable.offset)
      throw anotherLog(target, `it has records from offset ${base} on, which are not in the log`)
    if (!here.includes(base)) {
      // If the log has forgotten this segment, it may be missing there. Otherwise the log has lost its end and gone
      // on with other segments, of which one would have the same offsets as this one.
      const place = here.findLastIndex((own) => own < base)
      const isForgotten = place === -1 || here[place + 1] <= offsetFirst
      if (!isForgotten) throw anotherLog(target, `its segment of offset ${base} is not in the log`)
      continue
    }
    const [copied, original] = [target, view.directory].map((directory) => idOf(fs, directory, base))
    if (copied !== original) throw anotherLog(target, `its segment of offset ${base} differs from the log's`)
  }
}

function idOf(fs: FileSystem, directory: string, base: number): number | undefined {
  return (loadIndex(fs, directory, base) ?? loadSegmentHeader(fs, directory, base))?.segmentId
}

export function anotherLog(target: string, what: string): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    `${target} is not an earlier backup of this log: ${what}; back up to an empty directory, and check what that one contains`,
    { field: 'target' },
  )
}

function damaged(file: string, position: number, offset: number): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} is damaged at byte ${position} (offset ${offset}) and is not backed up; the earlier backup is unchanged. Run 'walrus verify'`,
    { file, position, offset },
  )
}
