import path from 'node:path'
import { verifyCommand } from '../advice.js'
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
import {
  compactedOver,
  currentIndex,
  finishReplacement,
  finishReplacements,
  isSegmentOf,
  listUnmerged,
  loadNextIndex,
} from '../segment/replace-segment.js'
import { scanSegment } from '../segment/scan.js'
import { loadIndex, loadSegmentHeader, readSegmentHeader } from '../segment/seal.js'
import { openSegmentFile } from '../segment/segment-file.js'
import { indexFileName, nextIndexFileName, segmentBases, segmentFileName } from '../segment/segment-name.js'
import { SegmentReader } from '../segment/segment-reader.js'
import { isStubFile } from '../segment/stub-file.js'
import type { FileSystem } from '../storage/file-system.js'
import { fileBytes, publishFile, retryIfRemoved } from '../storage/publish-file.js'
import { type CopySteps, copyBytes, copyProducers, filesOfSegment, hasFileOfSegment } from './backup-files.js'

export interface PartitionBackup {
  fs: FileSystem
  view: PartitionView
  /** The partition's directory in the backup. */
  target: string
  /** Reads the copy back and checks every batch. */
  verify: boolean
  nowMs: number
}

export interface BackupTally {
  /** Segments that were copied. */
  copied: number
  /** Segments that were already in the backup. */
  kept: number
  /** Bytes that were copied. */
  bytes: number
}

/** The staging directory for a segment's files, inside the partition's backup. Nothing else reads it. */
const STAGE = '.copying'

/** The limit on attempts. If retention deletes a segment that is about to be copied, the next attempt copies the remaining segments. */
const ATTEMPTS_MAX = 16

/**
 * Copies exactly the records that were acknowledged as of the view, and yields the size of each piece. The backup is a valid partition at
 * every moment: segments are added oldest first, each once it is durable and checked, with its index last. The new first offset is durable
 * before any segment is removed.
 */
export function* backupPartition(backup: PartitionBackup, tally: BackupTally): CopySteps {
  const { fs, target } = backup
  fs.makeDirectory(target)
  // An earlier run may have died before syncing the directory, and its files are not written again.
  fs.syncDirectory(target)
  for (let attempt = 1; ; attempt++) {
    try {
      yield* copyNewSegments(backup, tally)
      return
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT' || attempt === ATTEMPTS_MAX) throw error
    } finally {
      fs.removeTree(path.join(target, STAGE))
    }
  }
}

/** Estimates how many bytes a run would copy. */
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

/** Throws unless the backup is an earlier state of this partition. Writes nothing. */
export function requireEarlierBackup({ fs, view, target }: Pick<PartitionBackup, 'fs' | 'view' | 'target'>): void {
  if (!fs.exists(target) || !fs.exists(view.directory)) return
  retryIfRemoved(() => {
    const { bases, first } = liveSegments(fs, view)
    requireSameLog({ fs, view, target }, segmentBases(fs.list(target)), bases, first.offsetFirst)
  })
}

/** Returns the source's first offset, and the source segments that contain records to back up. */
function liveSegments(
  fs: FileSystem,
  { directory, readable }: PartitionView,
): { bases: number[]; first: PartitionBegin } {
  const bases = segmentBases(listUnmerged(fs, directory)).filter((base) => base < readable.offset)
  const { offsetFirst, producersSince } = loadState(fs, directory)
  return { bases, first: { offsetFirst: Math.max(readable.offsetFirst, offsetFirst, bases[0] ?? 0), producersSince } }
}

function* copyNewSegments(backup: PartitionBackup, tally: BackupTally): CopySteps {
  const { fs, view, target } = backup
  const { readable, directory } = view
  if (!fs.exists(directory)) return
  const { bases, first } = liveSegments(fs, view)
  const { offsetFirst } = first
  // A backup that was opened for writing may have a write-ahead log of its own, which must not be replayed over what is copied now.
  settleTicket(fs, target, 'strict')
  finishReplacements(fs, target)
  const before = segmentBases(fs.list(target))
  requireSameLog(backup, before, bases, offsetFirst)
  // If the source has deleted every record in the backup, keeping those records would leave a hole before the new segments.
  const isLeftBehind = before.length > 0 && endOf(fs, target, before[before.length - 1]) < offsetFirst
  if (isLeftBehind) trimBackup(fs, target, first, bases)
  copyProducers(fs, directory, target, bases[0] ?? first.offsetFirst)
  let copiedTo = 0
  for (const [place, base] of bases.entries()) {
    // Since the listing, this segment may have been merged into the one before it.
    if (base < copiedTo) continue
    try {
      yield* copySegment(backup, base, bases[place + 1], tally)
      copiedTo = base + (loadIndex(fs, target, base)?.recordCount ?? 0)
    } catch (error) {
      // A trim may have emptied the file during the copy. This then throws `ENOENT`, and the copy is repeated without it.
      fs.open(path.join(directory, segmentFileName(base)), 'read').close()
      // Corruption below the first offset does not prevent a log from opening, so it must not prevent a backup.
      const isTrimmed = (bases[place + 1] ?? readable.offset) <= offsetFirst
      if (!isTrimmed || !isWalrusError(error) || error.code !== 'SEGMENT_CORRUPT') throw error
    }
  }
  if (!isLeftBehind) trimBackup(fs, target, first, bases)
}

/**
 * Sets the backup's first offset to the source's. Removes earlier segments that the source no longer has, because their offsets may have
 * been reused.
 */
function trimBackup(fs: FileSystem, target: string, first: PartitionBegin, bases: readonly number[]): void {
  const { offsetFirst, producersSince } = first
  const known = loadState(fs, target)
  // The first offset can also decrease, because a power failure may undo both the unsynced end of a log and a trim.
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

/** The offset at which the intact part of a segment ends. */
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

function* copySegment(backup: PartitionBackup, base: number, next: number | undefined, tally: BackupTally): CopySteps {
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
  // Copy a compacted segment in full even if it extends past the view, because the view's byte position no longer applies.
  const isCompacted = (): boolean => loadSegmentHeader(fs, directory, base)?.generation !== undefined
  if (index !== undefined && (base + index.recordCount <= readable.offset || isCompacted())) {
    end = Math.max(end, base + index.recordCount)
    yield* copySealed(backup, base, tally)
  } else {
    const bytes = base === readable.baseOffset ? readable.position : dataBytes(fs, directory, base, end)
    const name = segmentFileName(base)
    const [inBackup, inSource] = [path.join(target, name), path.join(directory, name)]
    if (fs.exists(inBackup) && fileBytes(fs, inBackup) === bytes && endsAlike(fs, inBackup, inSource, bytes)) {
      tally.kept++
      return
    }
    yield* copyCounted(backup, name, bytes, tally)
  }
  if (verify) yield* checkCopy(fs, stage, directory, base, end)
  const inBackup = path.join(target, segmentFileName(base))
  if (fs.exists(inBackup) && hasMoreThan(fs, target, stage, base)) {
    // The source has lost or skipped some of these records. Keep the old file, which may be their only copy.
    for (const piece of copyBytes(fs, inBackup, `${inBackup}.damaged-${nowMs}`)) yield piece
    fs.syncDirectory(target)
  }
  moveIn(fs, stage, target, base)
  tally.copied++
}

/** Copies a sealed segment's files. Retries if compaction replaces them in the meantime. */
function* copySealed(backup: PartitionBackup, base: number, tally: BackupTally): CopySteps {
  const { fs, view, target } = backup
  const stage = path.join(target, STAGE)
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
    fs.removeTree(stage)
    fs.makeDirectory(stage)
    // List the files again, since they may have changed. If the segment is gone, copying it throws `ENOENT`.
    for (const name of new Set([segmentFileName(base), ...filesOfSegment(fs.list(view.directory), base)]))
      yield* copyCounted(backup, name, undefined, tally)
    const index = loadIndex(fs, stage, base)
    if (index !== undefined && isSegmentOf(fs, stage, index)) return
    // A crash interrupted the segment's replacement, which will not finish until the log is next opened. Use the pending index instead.
    const pendingIndex = loadNextIndex(fs, view.directory, base)
    if (pendingIndex === undefined || !isSegmentOf(fs, stage, pendingIndex)) continue
    publishFile(fs, stage, indexFileName(base), encodeIndex(pendingIndex))
    return
  }
  throw damaged(path.join(view.directory, segmentFileName(base)), 0, base)
}

/** Moves a segment's files into place, and syncs after each one. */
function moveIn(fs: FileSystem, stage: string, target: string, base: number): void {
  const isNew = !hasFileOfSegment(fs, target, base)
  // A compacted segment may also replace later ones, which were merged into it.
  const isReplaced =
    fs.exists(path.join(target, indexFileName(base))) || loadIndex(fs, stage, base)?.generation !== undefined
  let own = filesOfSegment(fs.list(stage), base)
  if (isReplaced && own.includes(indexFileName(base))) {
    // Replace the segment and its index together, or a crash in between would leave files of different generations.
    fs.rename(path.join(stage, indexFileName(base)), path.join(target, nextIndexFileName(base)))
    fs.syncDirectory(target)
    own = own.filter((name) => name !== indexFileName(base))
  } else if (isReplaced) {
    // The source's segment is writable again, as after a repair. Remove the old index, or the new records would look like corruption.
    fs.remove(path.join(target, indexFileName(base)))
    fs.syncDirectory(target)
  }
  for (const name of own) {
    fs.rename(path.join(stage, name), path.join(target, name))
    fs.syncDirectory(target)
  }
  if (isReplaced) finishReplacement(fs, target, base)
  if (isNew) return
  const kept = [...own, indexFileName(base)]
  for (const name of filesOfSegment(fs.list(target), base)) if (!kept.includes(name)) fs.remove(path.join(target, name))
}

function* copyCounted(
  { fs, view, target }: PartitionBackup,
  name: string,
  bytes: number | undefined,
  tally: BackupTally,
): CopySteps {
  for (const piece of copyBytes(fs, path.join(view.directory, name), path.join(target, STAGE, name), bytes)) {
    tally.bytes += piece
    yield piece
  }
}

/** Whether the segment is sealed and identical in the source and the backup. */
export function hasSealed(fs: FileSystem, directory: string, target: string, base: number): boolean {
  const [inBackup, inSource] = [loadIndex(fs, target, base), currentIndex(fs, directory, base)]
  return (
    inBackup !== undefined &&
    inSource !== undefined &&
    inBackup.segmentId === inSource.segmentId &&
    inBackup.digest === inSource.digest
  )
}

/** Whether the backup's segment has records that its replacement lacks. */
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

/** Whether the source's segment has gaps and the backup has the same segment without them. The backup may then be the only copy of those records. */
function hasMore(fs: FileSystem, directory: string, target: string, base: number): boolean {
  if (loadGaps(fs, directory, base) === undefined || loadGaps(fs, target, base) !== undefined) return false
  const [inBackup, inSource] = [target, directory].map((place) => loadIndex(fs, place, base))
  return (
    inBackup !== undefined &&
    inSource !== undefined &&
    inBackup.segmentId === inSource.segmentId &&
    inBackup.generation === inSource.generation &&
    inBackup.recordCount === inSource.recordCount
  )
}

/**
 * Whether two copies of a segment match just before position `bytes`. Equal length is not enough: a log that lost its tail in a power
 * failure may have grown back with different records.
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

/** The length of a segment that is full but not sealed yet. */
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

/** Checks the copy. If it is corrupt and the source is a stub, also reads the stub, so that the error names the stored object. */
function* checkCopy(fs: FileSystem, stage: string, directory: string, base: number, end: number): CopySteps {
  try {
    yield* requireIntact(fs, stage, directory, base, end)
  } catch (error) {
    const isDamaged = isWalrusError(error) && error.code === 'SEGMENT_CORRUPT'
    if (isDamaged && isStubFile(fs, path.join(directory, segmentFileName(base))))
      yield* requireIntact(fs, directory, directory, base, end)
    // The reader has named the staged copy, which cannot be repaired.
    if (isWalrusError(error) && isDamaged && error.file?.startsWith(stage))
      throw damaged(path.join(directory, path.basename(error.file)), error.position ?? 0, error.offset ?? base)
    throw error
  }
}

/** Reads the copy back as a reader would, and throws if it is corrupt. */
function* requireIntact(fs: FileSystem, stage: string, directory: string, base: number, end: number): CopySteps {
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

/** Throws if the backup belongs to another log, or has more records than the source. */
function requireSameLog(
  { fs, view, target }: Pick<PartitionBackup, 'fs' | 'view' | 'target'>,
  inBackup: readonly number[],
  inSource: readonly number[],
  offsetFirst: number,
): void {
  for (const base of inBackup) {
    if (base >= view.readable.offset)
      throw differentLogError(target, `it has records from offset ${base} on, which are not in the log`)
    if (!inSource.includes(base)) {
      // The source lacks this segment. That is fine if it was trimmed or merged. Otherwise the source lost its tail and has since written different
      // segments, one of which would overlap this one.
      const place = inSource.findLastIndex((own) => own < base)
      const isTrimmed = place === -1 || inSource[place + 1] <= offsetFirst
      if (!isTrimmed && compactedOver(fs, view.directory, base) === undefined)
        throw differentLogError(target, `its segment of offset ${base} is not in the log`)
      continue
    }
    const [copied, original] = [target, view.directory].map((directory) => idOf(fs, directory, base))
    if (copied !== original) throw differentLogError(target, `its segment of offset ${base} differs from the log's`)
  }
}

function idOf(fs: FileSystem, directory: string, base: number): number | undefined {
  return (loadIndex(fs, directory, base) ?? loadSegmentHeader(fs, directory, base))?.segmentId
}

export function differentLogError(target: string, what: string): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    `${target} is not an earlier backup of this log: ${what}; back up to an empty directory, and check what that one contains`,
    { field: 'target' },
  )
}

function damaged(file: string, position: number, offset: number): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} is damaged at byte ${position} (offset ${offset}) and is not backed up; the earlier backup is unchanged. Run '${verifyCommand(path.dirname(file), 'partition')}'`,
    { file, position, offset },
  )
}
