import path from 'node:path'
import { maxOf } from '../../arrays.js'
import { isWalrusError } from '../../errors.js'
import { batchEpoch } from '../../format/batch.js'
import { COMPACTION_STATE_FILE, TOMBSTONE_MARK_FILE } from '../../format/compaction-state.js'
import type { SegmentGap, SegmentGaps } from '../../format/gaps-file.js'
import type { SegmentIndex } from '../../format/index-file.js'
import { ALIGNMENT_BYTES, SEGMENT_HEADER_BYTES } from '../../format/layout.js'
import type { SegmentHeader } from '../../format/segment-header.js'
import { hasHeaderGap, loadGaps, publishGaps, unlessDamaged } from '../../segment/gaps.js'
import { IndexBuilder, type SealedSegment } from '../../segment/index-builder.js'
import { OpenSegment } from '../../segment/open-segment.js'
import { classifyDamage, decideRecovery } from '../../segment/recovery.js'
import { finishReplacement, listUnmerged } from '../../segment/replace-segment.js'
import { rewrite, UnprovenTail } from '../../segment/rewrite.js'
import { contentEnd, type ScanResult, scanSegment } from '../../segment/scan.js'
import { loadIndex, sealIfRoom, sealSegment } from '../../segment/seal.js'
import { isImmutable, openSegmentFile } from '../../segment/segment-file.js'
import {
  basesWithSuffix,
  GAPS_SUFFIX,
  gapsFileName,
  INDEX_SUFFIX,
  indexFileName,
  NEXT_INDEX_SUFFIX,
  nextIndexFileName,
  PRODUCERS_SUFFIX,
  producersFileName,
  SEGMENT_SUFFIX,
  segmentBases,
  segmentFileName,
  TEMPORARY_SUFFIX,
} from '../../segment/segment-name.js'
import { damagedObject } from '../../segment/stub-file.js'
import { RESERVE_FILE } from '../../storage/disk-reserve.js'
import { removeIfExists } from '../../storage/publish-file.js'
import { loadProducers, parkedProducers } from '../producers/producer-file.js'
import { STATE_FILE, writeState } from '../state-file.js'
import { settleTicket } from '../wal/wal-replay.js'
import { decideHeaderless, withoutHeader } from './lost-header.js'
import { isLostPage } from './lost-pages.js'
import {
  corrupt,
  dropFrom,
  endsEarly,
  knownEndOffset,
  misplaced,
  type RecoveredPartition,
  type RecoveringSegment,
  type RecoveryOptions,
  readCheckedHeader,
  type SegmentToRead,
  witnessAfter,
} from './recovered-segment.js'
import { excludeTrimmed, requireFirst, settleFirst } from './trimmed-segments.js'
import { makeRaw, truncateTornTail } from './truncate-torn-tail.js'

export type { RecoveredPartition, RecoveryOptions } from './recovered-segment.js'

/**
 * Prepares a partition's directory for appending, and returns its state. Sealed segments are trusted based on their index
 * (mode `strict` checks only the last one). Segments without an index are scanned; the older ones are then sealed, and the
 * last one stays open. Idempotent, even after a crash partway through.
 */
export function recoverPartition(options: RecoveryOptions): RecoveredPartition {
  settleTicket(options.fs, options.directory, options.mode)
  let [cutBytes, epochLast] = [0, 0]
  let kept: string[] = []
  for (let hasDropped = false; ; hasDropped = true) {
    const result = recoverOnce(options, hasDropped)
    cutBytes = result.cutBytes += cutBytes
    epochLast = result.epochLast = Math.max(result.epochLast, epochLast)
    kept = result.kept = [...kept, ...result.kept]
    if (!result.isShorter) {
      requireEnd(options, result)
      settleFirst(options, result)
      return result
    }
    // Dropping segments changes which one is last, and which count as trimmed. Run again, to get the same result as the next open would.
    result.open?.abandon()
  }
}

/** In mode `strict`, a log that ends before the known acknowledged offset is corrupt, even if it looks intact. */
function requireEnd(options: RecoveryOptions, { bases, offsetNext, open }: RecoveredPartition): void {
  const { directory, mode, acknowledged = 0, acknowledgedFile } = options
  if (mode !== 'strict' || offsetNext >= acknowledged) return
  open?.abandon()
  const name = bases.length === 0 ? directory : path.join(directory, segmentFileName(bases[bases.length - 1]))
  throw corrupt(name, 0, offsetNext, endsEarly(offsetNext, acknowledged, acknowledgedFile))
}

/** Runs one recovery pass. `hasDropped` is set if an earlier pass removed segments. */
function recoverOnce(options: RecoveryOptions, hasDropped: boolean): RecoveredPartition {
  const { fs, directory } = options
  // The last recovery of a settled partition has made its folder durable.
  if (!options.isSettled || !fs.exists(directory)) fs.makeDirectory(directory)
  const names = listUnmerged(fs, directory)
  for (const name of names) {
    if (COMPANION_BEING_WRITTEN.test(name)) fs.remove(path.join(directory, name))
  }
  // Skip this if the partition is in use, because the reader pool may be writing these files right now.
  for (const base of options.isExclusive ? basesWithSuffix(names, PRODUCERS_SUFFIX + TEMPORARY_SUFFIX) : []) {
    fs.remove(path.join(directory, producersFileName(base) + TEMPORARY_SUFFIX))
  }
  for (const base of options.isExclusive ? basesWithSuffix(names, SEGMENT_SUFFIX + TEMPORARY_SUFFIX) : []) {
    fs.remove(path.join(directory, segmentFileName(base) + TEMPORARY_SUFFIX))
  }
  for (const base of options.isExclusive ? basesWithSuffix(names, NEXT_INDEX_SUFFIX) : [])
    finishReplacement(fs, directory, base)
  for (const base of options.isExclusive ? basesWithSuffix(names, NEXT_INDEX_SUFFIX + TEMPORARY_SUFFIX) : []) {
    fs.remove(path.join(directory, nextIndexFileName(base) + TEMPORARY_SUFFIX))
  }
  for (const name of [COMPACTION_STATE_FILE + TEMPORARY_SUFFIX, TOMBSTONE_MARK_FILE + TEMPORARY_SUFFIX])
    if (options.isExclusive && names.includes(name)) fs.remove(path.join(directory, name))
  const bases = segmentBases(names)
  const sealed = new Set(basesWithSuffix(names, INDEX_SUFFIX))
  const { offsetFirst, producersSince, trimmed } = excludeTrimmed(options, bases, sealed)
  if (options.isExclusive !== false) requireFirst(options, trimmed[0] ?? bases[0], offsetFirst)
  const isSegment = new Set([...trimmed, ...bases])
  // Remove the files that an interrupted removal left without a segment.
  for (const base of basesWithSuffix(names, GAPS_SUFFIX)) {
    // If the partition is in use, leave the files below the first segment alone, since another thread may be removing them.
    const mayRemove = options.isExclusive || base >= (bases[0] ?? 0)
    if (!isSegment.has(base) && mayRemove) removeIfExists(fs, path.join(directory, gapsFileName(base)))
  }
  for (const base of basesWithSuffix(names, PRODUCERS_SUFFIX)) {
    // A snapshot below the first segment holds the producers' state at the start of the log.
    const isBeforeStart = base < (bases[0] ?? offsetFirst)
    if (!isSegment.has(base) && !isBeforeStart) removeIfExists(fs, path.join(directory, producersFileName(base)))
  }
  const orphans = [...sealed].filter((base) => !isSegment.has(base))
  if (options.mode !== 'skip') dropOrphans(options, bases, orphans)
  const offsetEnd = options.mode === 'skip' ? Math.max(endOfOrphans(options, orphans), options.acknowledged ?? 0) : 0
  const result: RecoveredPartition = {
    bases,
    trimmed,
    open: undefined,
    offsetFirst: Math.max(offsetFirst, bases[0] ?? 0),
    producersSince,
    offsetNext: bases[0] ?? Math.max(offsetEnd, offsetFirst),
    epochLast: 0,
    cutBytes: 0,
    isShorter: false,
    kept: [],
  }
  // If the partition is in use, its sealed segments were checked at the first open, and a rewrite may be in progress.
  const mode = options.isExclusive === false ? 'strict' : options.mode
  for (let ordinal = firstToCheck({ ...options, mode }, bases, sealed); ordinal < bases.length; ordinal++) {
    const base = bases[ordinal]
    const name = path.join(directory, segmentFileName(base))
    const segment: RecoveringSegment = {
      options,
      mode: bases[ordinal + 1] <= offsetFirst ? 'skip' : options.mode,
      result,
      ordinal,
      base,
      name,
      file: openSegmentFile(fs, name, 'write'),
      offsetEnd: 0,
      mustPreserve: false,
      isOnlyFile: hasOnly(names, [segmentFileName(0)]),
    }
    if (ordinal === bases.length - 1) segment.offsetEnd = offsetEnd
    result.offsetNext = base
    try {
      if (!sealed.has(base) || !acceptSealed(segment)) recoverSegment(segment)
    } catch (error) {
      if (!isLostPage(segment, error, sealed, hasDropped)) throw error
      segment.mode = 'tail'
      recoverSegment(segment)
    } finally {
      if (result.open === undefined) segment.file.close()
    }
  }
  // Drop the orphaned indexes, whose offsets are now recorded as gaps. Keep them if there is no segment to hold the gaps.
  if (options.mode === 'skip' && bases.length > 0) dropOrphans(options, bases, orphans)
  // With no segment to hold a gap, move the first offset up to the next offset.
  if (bases.length === 0 && result.offsetNext > result.offsetFirst) beginAt(options, result)
  // Sync even with no segments: an earlier process may have removed the last ones and crashed before the removal was durable.
  if (result.open === undefined && !(isTrusted(options) && hasOnly(names, []))) fs.syncDirectory(directory)
  return result
}

/** The other modes may go on without a damaged write-ahead log, which held the only synced copy of some records. */
const isTrusted = ({ isSettled = false, mode }: RecoveryOptions): boolean => isSettled && mode === 'strict'

/**
 * Whether the folder has no other file than its state, a queue's reserve and these. Seals, trims, compression and compaction change entries
 * without removing the marker of a settled partition, but they all need a closed segment, and the newest one is never removed.
 */
const hasOnly = (names: readonly string[], files: readonly string[]): boolean =>
  names.every((name) => name === STATE_FILE || name === RESERVE_FILE || files.includes(name))

function beginAt({ fs, directory, isExclusive }: RecoveryOptions, result: RecoveredPartition): void {
  result.offsetFirst = result.offsetNext
  if (isExclusive !== false) writeState(fs, directory, { offsetFirst: result.offsetFirst })
}

const COMPANION_BEING_WRITTEN = new RegExp(`^\\d{20}(\\${INDEX_SUFFIX}|\\${GAPS_SUFFIX})\\${TEMPORARY_SUFFIX}$`)

/**
 * Returns the index of the first segment to check: the one before the first unsealed segment, or that of the known-good point if earlier.
 * Without such a point, the repairing modes check all segments, so that a later strict open finds no damage.
 */
function firstToCheck({ mode, knownGood }: RecoveryOptions, bases: number[], sealed: Set<number>): number {
  if (mode !== 'strict' && knownGood === undefined) return 0
  const unsealed = bases.findIndex((base) => !sealed.has(base))
  const ordinal = (unsealed === -1 ? bases.length : unsealed) - 1
  const known = knownGood ? bases.findIndex((base) => base >= knownGood.baseOffset) : -1
  return Math.max(known === -1 ? ordinal : Math.min(ordinal, known), 0)
}

/** Removes indexes that have no segment, so that they cannot be applied to a later segment with the same name. */
function dropOrphans({ fs, directory, mode }: RecoveryOptions, bases: number[], orphans: number[]): void {
  for (const base of orphans) {
    const name = path.join(directory, segmentFileName(base))
    // An orphan below the first segment was left by an interrupted trim.
    const isTrimmed = bases.length > 0 && base < bases[0]
    if (mode === 'strict' && !isTrimmed) throw corrupt(name, 0, base, 'is missing, but its index exists')
    fs.remove(path.join(directory, indexFileName(base)))
  }
}

/** The highest end offset in the indexes of missing segments. */
function endOfOrphans({ fs, directory }: RecoveryOptions, orphans: number[]): number {
  const ends = orphans.map((base) => {
    const index = unlessDamaged(true, () => loadIndex(fs, directory, base))
    return index?.baseOffset === base ? base + index.recordCount : base
  })
  return Math.max(0, maxOf(ends))
}

/** Validates a sealed segment against its index. Returns false if it must be rescanned and the mode allows that. */
function acceptSealed(segment: RecoveringSegment): boolean {
  const { options, mode, result, base, name } = segment
  const { fs, directory, knownGood } = options
  const validHeader = readCheckedHeader(segment)
  let index: SegmentIndex | undefined
  try {
    index = loadIndex(fs, directory, base)!
    const read = toRead(segment, validHeader, false)
    if (read === undefined) throw corrupt(name, 0, base, 'has no valid segment header')
    checkSealed(segment, index, read.header)
    if (knownGood !== undefined && knownGood.baseOffset <= base) visitSealed(segment, index, read.gaps)
    result.offsetNext = base + index.recordCount
    result.epochLast = Math.max(result.epochLast, index.epochLast)
    if (options.suspects?.has(base)) throw corrupt(name, 0, base, 'must be rescanned')
    // Rescan the segment, to record the offsets missing after it as a gap.
    const knownEnd = knownEndOffset(segment)
    if (mode === 'skip' && knownEnd !== undefined && knownEnd > result.offsetNext) return false
  } catch (error) {
    if (mode === 'strict' || !(isWalrusError(error) && error.code === 'SEGMENT_CORRUPT')) throw error
    if (mode === 'tail') {
      segment.mustPreserve = true
      fs.remove(path.join(directory, indexFileName(base)))
      fs.syncDirectory(directory)
    } else if (index?.baseOffset === base && (validHeader === undefined || validHeader.segmentId === index.segmentId)) {
      segment.offsetEnd = Math.max(segment.offsetEnd, base + index.recordCount)
    }
    return false
  }
  joinNext(segment)
  return true
}

/** Returns the segment's header and gaps, or undefined if its header is invalid and not recorded as lost. */
function toRead(
  segment: RecoveringSegment,
  header: SegmentHeader | undefined,
  forgiving: boolean,
): SegmentToRead | undefined {
  const { fs, directory } = segment.options
  const known = unlessDamaged(forgiving, () => loadGaps(fs, directory, segment.base))
  if (header === undefined) {
    if (known === undefined || !hasHeaderGap(known.gaps)) return undefined
    return { ...withoutHeader(segment, known.segmentId), gaps: known.gaps }
  }
  // Ignore the gaps of an earlier segment with the same name.
  return { header, gaps: known?.segmentId === header.segmentId ? known.gaps : [] }
}

/** Checks that the index matches the segment. The batches themselves are verified when they are read. */
function checkSealed({ name, base, file }: RecoveringSegment, index: SegmentIndex, header: SegmentHeader): void {
  const { segmentId, baseOffset, dataBytes, recordCount } = index
  if (segmentId !== header.segmentId || baseOffset !== base || index.generation !== header.generation)
    throw corrupt(name, 0, base, 'does not match its index')
  const size = file.size()
  const offset = base + recordCount
  if (size < dataBytes) throw corrupt(name, size, offset, `ends at byte ${size}, its index says ${dataBytes}`)
  if (size === dataBytes) return
  // The seal's truncation may not have reached the disk, in which case only preallocated zeros follow.
  const excess = scanSegment({ file, segmentId, position: dataBytes, offset })
  if (excess.position !== dataBytes || excess.damage !== undefined || isImmutable(file)) {
    throw corrupt(name, dataBytes, offset, `continues past byte ${dataBytes}, where its index says it ends`)
  }
  file.truncate(dataBytes)
}

/** Calls `onBatch` for the batches after the known-good point, in a segment that has since been sealed. */
function visitSealed(
  { options, name, base, file }: RecoveringSegment,
  index: SegmentIndex,
  gaps: readonly SegmentGap[],
): void {
  const { knownGood, onBatch } = options
  const from = knownGood?.baseOffset === base ? knownGood : { position: SEGMENT_HEADER_BYTES, offset: base }
  const { segmentId, dataBytes } = index
  const scan = scanSegment({ file, segmentId, position: from.position, offset: from.offset, gaps, onBatch })
  if (scan.position !== dataBytes) throw corrupt(name, scan.position, scan.offsetNext, 'is damaged after it was sealed')
}

/** Scans a segment that has no usable index, then seals it or reopens it for appending. */
function recoverSegment(segment: RecoveringSegment): void {
  const { options, mode, result, ordinal, base, name, file } = segment
  const read = toRead(segment, readCheckedHeader(segment), mode !== 'strict') ?? decideHeaderless(segment)
  if (read === undefined) {
    dropFrom(segment, ordinal)
    return
  }
  const { header } = read
  result.epochLast = Math.max(result.epochLast, header.leaseEpoch)
  const known = options.knownGood?.baseOffset === base ? options.knownGood : undefined
  if (known !== undefined && known.position > file.size()) {
    throw corrupt(name, file.size(), known.offset, `ends before byte ${known.position}, up to which it was written`)
  }
  const builder = known === undefined ? new IndexBuilder() : undefined
  const unproven = new UnprovenTail(options.hasSyncFailed)
  const from = known?.position ?? SEGMENT_HEADER_BYTES
  const scan = scanSegment({
    file,
    segmentId: header.segmentId,
    position: from,
    offset: known?.offset ?? base,
    gaps: read.gaps,
    skip: mode === 'skip',
    onBatch: (region, at, position) => {
      builder?.add(region, at, position)
      unproven.add(region, at, position)
      result.epochLast = Math.max(result.epochLast, batchEpoch(region, at))
      options.onBatch?.(region, at, position)
    },
  })
  requireStubIntact(segment, scan, read.gaps)
  result.offsetNext = scan.offsetNext
  const gaps = [...read.gaps.filter(({ positionFrom }) => positionFrom < from), ...scan.gaps]
  const lost = mode === 'skip' ? gapAtEnd(segment, scan) : undefined
  if (lost !== undefined) gaps.push(lost)
  else if (scan.damage !== undefined) truncateTornTail(segment, scan)
  result.offsetNext = lost?.offsetTo ?? scan.offsetNext
  const dataBytes = lost?.positionTo ?? scan.position
  const isFull = joinNext(segment) || hasProducers(segment)
  if (gaps.length > 0 && result.offsetNext === base && !isFull) {
    // The segment contains nothing but damaged bytes, and spans no offsets.
    dropFrom(segment, ordinal)
    return
  }
  const isOpen = gaps.length === 0 && !isFull
  if (isOpen) makeRaw(segment)
  // The sync that acknowledged the segment's last record covered its header, and an earlier one its directory entry.
  const isSynced = isOpen && isTrusted(options) && scan.damage === undefined && endsAtSynced(segment)
  if (!isSynced) rewriteUnproven(segment, unproven.position ?? dataBytes, dataBytes)
  saveGaps(segment, { segmentId: header.segmentId, baseOffset: base, gaps })
  if (!isSynced) segment.file.sync()
  const { segmentId, generation } = header
  const rolled = {
    segmentId,
    baseOffset: base,
    offsetEnd: result.offsetNext,
    dataBytes,
    sealedMs: options.nowMs,
    generation,
  }
  const { fs, directory, nowMs } = options
  if (gaps.length > 0) sealSegment(fs, directory, { ...rolled, index: indexOverGaps(segment, rolled, gaps) }, nowMs)
  // If the disk has no room for the index, the next open scans the segment again.
  else if (isFull) sealIfRoom(fs, directory, { ...rolled, index: builder?.finish(rolled) }, nowMs)
  else resume(segment, header, builder, scan, isSynced && segment.isOnlyFile)
}

const endsAtSynced = ({ options, base, result: { offsetNext } }: RecoveringSegment): boolean =>
  offsetNext > base && offsetNext === options.acknowledged

/** Throws in every mode if a stub's data is damaged. That is never a torn write, and the object in the store can be restored. */
function requireStubIntact({ file, name }: RecoveringSegment, scan: ScanResult, known: readonly SegmentGap[]): void {
  if (file.stub === undefined) return
  const lost = scan.gaps.find((gap) => !known.some(({ positionFrom }) => positionFrom === gap.positionFrom))
  if (lost === undefined && scan.damage === undefined) return
  const position = lost?.positionFrom ?? scan.position
  const keys = file.stub.distrust(position, (lost?.positionTo ?? file.size()) - position)
  throw damagedObject(name, keys, position, lost?.offsetFrom ?? scan.offsetNext)
}

/**
 * Whether the segment has a producer snapshot. If so, it was full, and its seal was interrupted or its index lost. It must be
 * sealed again, because further writes would invalidate the snapshot.
 */
function hasProducers({ options: { fs, directory }, base, result }: RecoveringSegment): boolean {
  const { offsetNext, producersSince } = result
  if (loadProducers(fs, directory, offsetNext, base) !== undefined) return true
  return offsetNext > base && parkedProducers(fs, directory, offsetNext, producersSince) !== undefined
}

/** Rewrites the header and all bytes that are not known to be synced. See `rewrite`. */
function rewriteUnproven({ file }: RecoveringSegment, position: number, dataBytes: number): void {
  // An immutable file was synced and verified before it was renamed into place.
  if (isImmutable(file)) return
  rewrite(file, 0, Math.min(SEGMENT_HEADER_BYTES, dataBytes))
  rewrite(file, position, dataBytes)
  // Set the length again too, since an unsynced truncation could be undone. The length includes the header, even if that is lost.
  file.truncate(Math.max(file.size(), dataBytes))
}

/** In mode `skip`, returns the range that was lost at the segment's end, if any. The data after the segment determines its extent. */
function gapAtEnd(segment: RecoveringSegment, { position, offsetNext, damage }: ScanResult): SegmentGap | undefined {
  const { file } = segment
  const offsetTo = knownEndOffset(segment) ?? offsetNext
  const kind = damage === undefined ? 'nothing' : classifyDamage(offsetNext, witnessAfter(segment))
  const isKept = decideRecovery('skip', kind) === 'keep-and-skip'
  if (offsetTo <= offsetNext && !isKept) return undefined
  const end = damage === undefined ? position : Math.ceil(contentEnd(file) / ALIGNMENT_BYTES) * ALIGNMENT_BYTES
  const positionTo = Math.max(Math.min(end, file.size()), position)
  return { positionFrom: position, positionTo, offsetFrom: offsetNext, offsetTo: Math.max(offsetTo, offsetNext) }
}

/** Saves the segment's gaps. This runs before the seal, so that any reader of the sealed segment also sees its gaps. */
function saveGaps({ options: { fs, directory }, base }: RecoveringSegment, gaps: SegmentGaps): void {
  const exists = fs.exists(path.join(directory, gapsFileName(base)))
  if (gaps.gaps.length > 0) {
    const known = exists ? unlessDamaged(true, () => loadGaps(fs, directory, base)) : undefined
    if (JSON.stringify(known) !== JSON.stringify(gaps)) publishGaps(fs, directory, gaps)
  } else if (exists) {
    fs.remove(path.join(directory, gapsFileName(base)))
    fs.syncDirectory(directory)
  }
}

/** Builds the index of a segment with gaps. Its record count spans the gaps, but its batch count and digest cover only surviving batches. */
function indexOverGaps(
  { file, base, result }: RecoveringSegment,
  rolled: SealedSegment,
  gaps: readonly SegmentGap[],
): SegmentIndex {
  const builder = new IndexBuilder()
  const { segmentId } = rolled
  const onBatch = builder.add.bind(builder)
  scanSegment({ file, segmentId, position: SEGMENT_HEADER_BYTES, offset: base, gaps, onBatch })
  return { ...builder.finish(rolled), recordCount: result.offsetNext - base }
}

function resume(
  { options, result, base, name, file }: RecoveringSegment,
  header: SegmentHeader,
  builder: IndexBuilder | undefined,
  scan: ScanResult,
  isFolderSynced: boolean,
): void {
  const { fs, directory } = options
  const index = path.join(directory, indexFileName(base))
  if (fs.exists(index)) fs.remove(index)
  // Remove the stale snapshot. After a truncation, new writes could reach the same end offset, and it would then look valid.
  const producers = path.join(directory, producersFileName(base))
  if (fs.exists(producers)) fs.remove(producers)
  if (!isFolderSynced) fs.syncDirectory(directory)
  const state = { position: scan.position, offset: scan.offsetNext, builder, bytesMax: options.segmentBytes }
  result.open = OpenSegment.resume(fs, file, name, header, state)
}

/**
 * Whether a next segment exists and begins where this one ends. If this segment's end was lost, drops the later segments, or throws
 * if the mode forbids that.
 */
function joinNext(segment: RecoveringSegment): boolean {
  const { options, mode, result, ordinal } = segment
  const { offsetNext } = result
  const next = result.bases[ordinal + 1]
  if (next === undefined) return false
  if (next === offsetNext) return true
  const name = path.join(options.directory, segmentFileName(next))
  if (next < offsetNext) throw misplaced(name, next, `begins inside the segment before it, which ends at ${offsetNext}`)
  const kind = classifyDamage(offsetNext, witnessAfter(segment))
  if (decideRecovery(mode, kind) !== 'cut') {
    throw corrupt(name, 0, offsetNext, `begins with offset ${next}, ${offsetNext} expected`)
  }
  segment.mustPreserve ||= kind === 'acknowledged'
  dropFrom(segment, ordinal + 1)
  return false
}
