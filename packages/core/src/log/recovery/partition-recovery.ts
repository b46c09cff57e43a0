import path from 'node:path'
import { isWalrusError } from '../../errors.js'
import { batchEpoch } from '../../format/batch.js'
import { COMPACTION_STATE_FILE } from '../../format/compaction-state.js'
import type { SegmentGap, SegmentGaps } from '../../format/gaps-file.js'
import type { SegmentIndex } from '../../format/index-file.js'
import { ALIGNMENT_BYTES, SEGMENT_HEADER_BYTES } from '../../format/layout.js'
import type { SegmentHeader } from '../../format/segment-header.js'
import { isHeaderGivenUp, loadGaps, publishGaps, unlessDamaged } from '../../segment/gaps.js'
import { IndexBuilder, type SealedSegment } from '../../segment/index-builder.js'
import { OpenSegment } from '../../segment/open-segment.js'
import { classifyDamage, decideRecovery } from '../../segment/recovery.js'
import { finishReplacement } from '../../segment/replace-segment.js'
import { rewrite, UnprovenTail } from '../../segment/rewrite.js'
import { contentEnd, type ScanResult, scanSegment } from '../../segment/scan.js'
import { loadIndex, sealIfRoom, sealSegment } from '../../segment/seal.js'
import { isImmutable, openSegmentFile } from '../../segment/segment-file.js'
import {
  basesWithSuffix,
  GAPS_SUFFIX,
  gapsFileName,
  INDEX_SUFFIX,
  INDEX_TO_COME_SUFFIX,
  indexFileName,
  indexToComeFileName,
  PRODUCERS_SUFFIX,
  producersFileName,
  SEGMENT_SUFFIX,
  segmentBases,
  segmentFileName,
  TEMPORARY_SUFFIX,
} from '../../segment/segment-name.js'
import { damagedObject } from '../../segment/stub-file.js'
import { removeIfThere } from '../../storage/publish-file.js'
import { loadProducers } from '../producers/producer-file.js'
import { writeState } from '../state-file.js'
import { settleTicket } from '../wal/wal-replay.js'
import { cutTornTail, makeRaw } from './cut-torn-tail.js'
import { decideHeaderless, withoutHeader } from './lost-header.js'
import { isLostPage } from './lost-pages.js'
import {
  corrupt,
  dropFrom,
  endsEarly,
  misplaced,
  offsetBehind,
  type RecoveredPartition,
  type RecoveryOptions,
  type SegmentInHand,
  type SegmentToRead,
  soundHeader,
  witnessBehind,
} from './recovered-segment.js'
import { forgetBefore, requireFirst, settleFirst } from './trimmed-segments.js'

export type { RecoveredPartition, RecoveryOptions } from './recovered-segment.js'

/**
 * Prepares a partition's directory for appending, and returns its state. Sealed segments are trusted by their index
 * (mode `strict` looks at the last one only). Segments without an index are read; the older ones are sealed, and the
 * last one stays open. Running it again, also after a crash in the middle, gives the same.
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
    // Without what is dropped, another segment is the last, and less may be forgotten. As the next open does, so does this one.
    result.open?.abandon()
  }
}

/** With mode `strict`, a log that ends before what is known to have been acknowledged is damaged, however whole it looks. */
function requireEnd(options: RecoveryOptions, { bases, offsetNext, open }: RecoveredPartition): void {
  const { directory, mode, acknowledged = 0, acknowledgedFile } = options
  if (mode !== 'strict' || offsetNext >= acknowledged) return
  open?.abandon()
  const name = bases.length === 0 ? directory : path.join(directory, segmentFileName(bases[bases.length - 1]))
  throw corrupt(name, 0, offsetNext, endsEarly(offsetNext, acknowledged, acknowledgedFile))
}

/** Recovers what the directory holds, by the segments that are there at first. `hasDropped`: an earlier pass has removed later ones. */
function recoverOnce(options: RecoveryOptions, hasDropped: boolean): RecoveredPartition {
  const { fs, directory } = options
  fs.makeDirectory(directory)
  const names = fs.list(directory)
  for (const name of names) {
    if (COMPANION_BEING_WRITTEN.test(name)) fs.remove(path.join(directory, name))
  }
  for (const base of basesWithSuffix(names, PRODUCERS_SUFFIX + TEMPORARY_SUFFIX)) {
    fs.remove(path.join(directory, producersFileName(base) + TEMPORARY_SUFFIX))
  }
  // Of a partition in use, the reader pool may be writing it at this moment.
  for (const base of options.tidy ? basesWithSuffix(names, SEGMENT_SUFFIX + TEMPORARY_SUFFIX) : []) {
    fs.remove(path.join(directory, segmentFileName(base) + TEMPORARY_SUFFIX))
  }
  for (const base of options.tidy ? basesWithSuffix(names, INDEX_TO_COME_SUFFIX) : [])
    finishReplacement(fs, directory, base)
  for (const base of options.tidy ? basesWithSuffix(names, INDEX_TO_COME_SUFFIX + TEMPORARY_SUFFIX) : []) {
    fs.remove(path.join(directory, indexToComeFileName(base) + TEMPORARY_SUFFIX))
  }
  const compaction = COMPACTION_STATE_FILE + TEMPORARY_SUFFIX
  if (options.tidy && names.includes(compaction)) fs.remove(path.join(directory, compaction))
  const bases = segmentBases(names)
  const sealed = new Set(basesWithSuffix(names, INDEX_SUFFIX))
  const { offsetFirst, producersSince, forgotten } = forgetBefore(options, bases, sealed)
  if (options.tidy !== false) requireFirst(options, forgotten[0] ?? bases[0], offsetFirst)
  const isSegment = new Set([...forgotten, ...bases])
  // What has no segment any more: an interrupted removal left it, and it is never read.
  for (const base of basesWithSuffix(names, GAPS_SUFFIX)) {
    // Below the first segment, it is on its way out, maybe in another thread's hands at this moment.
    const isMine = options.tidy || base >= (bases[0] ?? 0)
    if (!isSegment.has(base) && isMine) removeIfThere(fs, path.join(directory, gapsFileName(base)))
  }
  for (const base of basesWithSuffix(names, PRODUCERS_SUFFIX)) {
    // Below the first segment, it tells how far idempotent producers had come there.
    const isLeft = base < (bases[0] ?? offsetFirst)
    if (!isSegment.has(base) && !isLeft) removeIfThere(fs, path.join(directory, producersFileName(base)))
  }
  const orphans = [...sealed].filter((base) => !isSegment.has(base))
  if (options.mode !== 'skip') dropOrphans(options, bases, orphans)
  const offsetEnd = options.mode === 'skip' ? Math.max(endOfOrphans(options, orphans), options.acknowledged ?? 0) : 0
  const result: RecoveredPartition = {
    bases,
    forgotten,
    open: undefined,
    offsetFirst: Math.max(offsetFirst, bases[0] ?? 0),
    producersSince,
    offsetNext: bases[0] ?? Math.max(offsetEnd, offsetFirst),
    epochLast: 0,
    cutBytes: 0,
    isShorter: false,
    kept: [],
  }
  // Of a partition in use, what is sealed was looked at as it was opened, and may be rewritten at this moment.
  const mode = options.tidy === false ? 'strict' : options.mode
  for (let place = firstToSee({ ...options, mode }, bases, sealed); place < bases.length; place++) {
    const base = bases[place]
    const name = path.join(directory, segmentFileName(base))
    const segment: SegmentInHand = {
      options,
      mode: bases[place + 1] <= offsetFirst ? 'skip' : options.mode,
      result,
      place,
      base,
      name,
      file: openSegmentFile(fs, name, 'write'),
      offsetEnd: 0,
      isPrecious: false,
    }
    if (place === bases.length - 1) segment.offsetEnd = offsetEnd
    result.offsetNext = base
    try {
      if (!sealed.has(base) || !takeSealed(segment)) recoverSegment(segment)
    } catch (error) {
      if (!isLostPage(segment, error, sealed, hasDropped)) throw error
      segment.mode = 'tail'
      recoverSegment(segment)
    } finally {
      if (result.open === undefined) segment.file.close()
    }
  }
  // What an orphan says is written down in a gap by now, unless there is no segment that could have one.
  if (options.mode === 'skip' && bases.length > 0) dropOrphans(options, bases, orphans)
  // Without any segment there is none to have a gap either: the log begins where it continues.
  if (bases.length === 0 && result.offsetNext > result.offsetFirst) beginAt(options, result)
  // Also without any segment: an earlier process may have removed the last ones, and died before that was durable.
  if (result.open === undefined) fs.syncDirectory(directory)
  return result
}

function beginAt({ fs, directory, tidy }: RecoveryOptions, result: RecoveredPartition): void {
  result.offsetFirst = result.offsetNext
  if (tidy !== false) writeState(fs, directory, { offsetFirst: result.offsetFirst })
}

const COMPANION_BEING_WRITTEN = new RegExp(`^\\d{20}(\\${INDEX_SUFFIX}|\\${GAPS_SUFFIX})\\${TEMPORARY_SUFFIX}$`)

/**
 * The last sealed segment before the first unsealed one, or an earlier one if the known-good point lies there. Modes
 * that mend look at all segments, because a later strict open may look at an earlier one.
 */
function firstToSee({ mode, knownGood }: RecoveryOptions, bases: number[], sealed: Set<number>): number {
  if (mode !== 'strict' && knownGood === undefined) return 0
  const unsealed = bases.findIndex((base) => !sealed.has(base))
  const place = (unsealed === -1 ? bases.length : unsealed) - 1
  const known = knownGood ? bases.findIndex((base) => base >= knownGood.baseOffset) : -1
  return Math.max(known === -1 ? place : Math.min(place, known), 0)
}

/** An index without its segment must not speak for a later segment of that name. */
function dropOrphans({ fs, directory, mode }: RecoveryOptions, bases: number[], orphans: number[]): void {
  for (const base of orphans) {
    const name = path.join(directory, segmentFileName(base))
    // Below the first segment, it is what an interrupted trim left.
    const isTrimmed = bases.length > 0 && base < bases[0]
    if (mode === 'strict' && !isTrimmed) throw corrupt(name, 0, base, 'is missing, but its index exists')
    fs.remove(path.join(directory, indexFileName(base)))
  }
}

/** Where the records end that the indexes of missing segments tell of. */
function endOfOrphans({ fs, directory }: RecoveryOptions, orphans: number[]): number {
  const ends = orphans.map((base) => {
    const index = unlessDamaged(true, () => loadIndex(fs, directory, base))
    return index?.baseOffset === base ? base + index.recordCount : base
  })
  return Math.max(0, ...ends)
}

/** Takes a segment by its index. Returns false where that is damaged and the mode lets it be rebuilt. */
function takeSealed(segment: SegmentInHand): boolean {
  const { options, mode, result, base, name } = segment
  const { fs, directory, knownGood } = options
  const sound = soundHeader(segment)
  let index: SegmentIndex | undefined
  try {
    index = loadIndex(fs, directory, base)!
    const read = toRead(segment, sound, false)
    if (read === undefined) throw corrupt(name, 0, base, 'has no valid segment header')
    checkSealed(segment, index, read.header)
    if (knownGood !== undefined && knownGood.baseOffset <= base) visitSealed(segment, index, read.gaps)
    result.offsetNext = base + index.recordCount
    result.epochLast = Math.max(result.epochLast, index.epochLast)
    if (options.suspects?.has(base)) throw corrupt(name, 0, base, 'is to be read')
    // What is missing behind it goes down in its gaps.
    const behind = offsetBehind(segment)
    if (mode === 'skip' && behind !== undefined && behind > result.offsetNext) return false
  } catch (error) {
    if (mode === 'strict' || !(isWalrusError(error) && error.code === 'SEGMENT_CORRUPT')) throw error
    if (mode === 'tail') {
      segment.isPrecious = true
      fs.remove(path.join(directory, indexFileName(base)))
      fs.syncDirectory(directory)
    } else if (index?.baseOffset === base && (sound === undefined || sound.segmentId === index.segmentId)) {
      segment.offsetEnd = Math.max(segment.offsetEnd, base + index.recordCount)
    }
    return false
  }
  joinNext(segment)
  return true
}

/** How the segment is read; undefined where its header is neither sound nor given up. */
function toRead(
  segment: SegmentInHand,
  header: SegmentHeader | undefined,
  forgiving: boolean,
): SegmentToRead | undefined {
  const { fs, directory } = segment.options
  const known = unlessDamaged(forgiving, () => loadGaps(fs, directory, segment.base))
  if (header === undefined) {
    if (known === undefined || !isHeaderGivenUp(known.gaps)) return undefined
    return { ...withoutHeader(segment, known.segmentId), gaps: known.gaps }
  }
  // Gaps of another segment of that name are not this one's.
  return { header, gaps: known?.segmentId === header.segmentId ? known.gaps : [] }
}

/** That index and segment speak of the same bytes. The bytes themselves are checked when they are read. */
function checkSealed({ name, base, file }: SegmentInHand, index: SegmentIndex, header: SegmentHeader): void {
  const { segmentId, baseOffset, dataBytes, recordCount } = index
  if (segmentId !== header.segmentId || baseOffset !== base || index.generation !== header.generation)
    throw corrupt(name, 0, base, 'does not match its index')
  const size = file.size()
  const offset = base + recordCount
  if (size < dataBytes) throw corrupt(name, size, offset, `ends at byte ${size}, its index says ${dataBytes}`)
  if (size === dataBytes) return
  // The seal's truncation may not have reached the disk; then what is behind is the reserve, which is zeros.
  const behind = scanSegment({ file, segmentId, position: dataBytes, offset })
  if (behind.position !== dataBytes || behind.damage !== undefined || isImmutable(file)) {
    throw corrupt(name, dataBytes, offset, `continues past byte ${dataBytes}, where its index says it ends`)
  }
  file.truncate(dataBytes)
}

/** Shows the caller what lies behind the known-good point in a segment that was sealed since. */
function visitSealed(
  { options, name, base, file }: SegmentInHand,
  index: SegmentIndex,
  gaps: readonly SegmentGap[],
): void {
  const { knownGood, onBatch } = options
  const from = knownGood?.baseOffset === base ? knownGood : { position: SEGMENT_HEADER_BYTES, offset: base }
  const { segmentId, dataBytes } = index
  const scan = scanSegment({ file, segmentId, position: from.position, offset: from.offset, gaps, onBatch })
  if (scan.position !== dataBytes) throw corrupt(name, scan.position, scan.offsetNext, 'is damaged after it was sealed')
}

/** Reads a segment without index, and seals it or continues in it. */
function recoverSegment(segment: SegmentInHand): void {
  const { options, mode, result, place, base, name, file } = segment
  const read = toRead(segment, soundHeader(segment), mode !== 'strict') ?? decideHeaderless(segment)
  if (read === undefined) {
    dropFrom(segment, place)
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
  requireStubWhole(segment, scan, read.gaps)
  result.offsetNext = scan.offsetNext
  const gaps = [...read.gaps.filter(({ positionFrom }) => positionFrom < from), ...scan.gaps]
  const lost = mode === 'skip' ? gapAtEnd(segment, scan) : undefined
  if (lost !== undefined) gaps.push(lost)
  else if (scan.damage !== undefined) cutTornTail(segment, scan)
  result.offsetNext = lost?.offsetTo ?? scan.offsetNext
  const dataBytes = lost?.positionTo ?? scan.position
  const isFull = joinNext(segment) || hasProducers(segment)
  if (gaps.length > 0 && result.offsetNext === base && !isFull) {
    // Nothing is left of it but what is given up, without a record among it.
    dropFrom(segment, place)
    return
  }
  if (gaps.length === 0 && !isFull) makeRaw(segment)
  rewriteUnproven(segment, unproven.position ?? dataBytes, dataBytes)
  writeDownGaps(segment, { segmentId: header.segmentId, baseOffset: base, gaps })
  segment.file.sync()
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
  // Without room for its index it is read again at the next open.
  else if (isFull) sealIfRoom(fs, directory, { ...rolled, index: builder?.finish(rolled) }, nowMs)
  else resume(segment, header, builder, scan)
}

/** Damage in an object is no torn write, and the object can be restored: no mode cuts a stub or gives up its records. */
function requireStubWhole({ file, name }: SegmentInHand, scan: ScanResult, known: readonly SegmentGap[]): void {
  if (file.stub === undefined) return
  const lost = scan.gaps.find((gap) => !known.some(({ positionFrom }) => positionFrom === gap.positionFrom))
  if (lost === undefined && scan.damage === undefined) return
  const position = lost?.positionFrom ?? scan.position
  const keys = file.stub.distrust(position, (lost?.positionTo ?? file.size()) - position)
  throw damagedObject(name, keys, position, lost?.offsetFrom ?? scan.offsetNext)
}

/**
 * Whether the segment has its file of producers. Then it was full, and its seal was interrupted or its index lost. It is
 * sealed again, because that file would say nothing of it any more once it had taken writes.
 */
function hasProducers({ options: { fs, directory }, base, result: { offsetNext } }: SegmentInHand): boolean {
  return loadProducers(fs, directory, offsetNext, base) !== undefined
}

/** What nothing proves to have been synced is written once more, the header with it: see `rewrite`. */
function rewriteUnproven({ file }: SegmentInHand, position: number, dataBytes: number): void {
  // It was synced and read back before it had its name.
  if (isImmutable(file)) return
  rewrite(file, 0, Math.min(SEGMENT_HEADER_BYTES, dataBytes))
  rewrite(file, position, dataBytes)
  // So with its length: where a truncation was not synced, what was cut off could come back. A header that is given up counts.
  file.truncate(Math.max(file.size(), dataBytes))
}

/** With mode `skip`: what the segment has lost at its end, by what comes behind it. Undefined: nothing. */
function gapAtEnd(segment: SegmentInHand, { position, offsetNext, damage }: ScanResult): SegmentGap | undefined {
  const { file } = segment
  const offsetTo = offsetBehind(segment) ?? offsetNext
  const kind = damage === undefined ? 'nothing' : classifyDamage(offsetNext, witnessBehind(segment))
  const isKept = decideRecovery('skip', kind) === 'keep-and-skip'
  if (offsetTo <= offsetNext && !isKept) return undefined
  const end = damage === undefined ? position : Math.ceil(contentEnd(file) / ALIGNMENT_BYTES) * ALIGNMENT_BYTES
  const positionTo = Math.max(Math.min(end, file.size()), position)
  return { positionFrom: position, positionTo, offsetFrom: offsetNext, offsetTo: Math.max(offsetTo, offsetNext) }
}

/** Before the seal, so that a reader that finds the segment sealed finds its gaps as well. */
function writeDownGaps({ options: { fs, directory }, base }: SegmentInHand, gaps: SegmentGaps): void {
  const isThere = fs.exists(path.join(directory, gapsFileName(base)))
  if (gaps.gaps.length > 0) {
    const known = isThere ? unlessDamaged(true, () => loadGaps(fs, directory, base)) : undefined
    if (JSON.stringify(known) !== JSON.stringify(gaps)) publishGaps(fs, directory, gaps)
  } else if (isThere) {
    fs.remove(path.join(directory, gapsFileName(base)))
    fs.syncDirectory(directory)
  }
}

/** The index of a segment with gaps counts the offsets that it spans; batches and digest are those that are there. */
function indexOverGaps(
  { file, base, result }: SegmentInHand,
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
  { options, result, base, name, file }: SegmentInHand,
  header: SegmentHeader,
  builder: IndexBuilder | undefined,
  scan: ScanResult,
): void {
  const { fs, directory } = options
  const index = path.join(directory, indexFileName(base))
  if (fs.exists(index)) fs.remove(index)
  // Where its end was cut, what is written now may come to the same end, of which the file would then speak again.
  const producers = path.join(directory, producersFileName(base))
  if (fs.exists(producers)) fs.remove(producers)
  fs.syncDirectory(directory)
  const state = { position: scan.position, offset: scan.offsetNext, builder, bytesMax: options.segmentBytes }
  result.open = OpenSegment.resume(fs, file, name, header, state)
}

/**
 * Whether the next segment begins where this one ends. If the end of this one was lost, the later segments are
 * dropped, or this throws if the mode forbids it. Also false for the last segment.
 */
function joinNext(segment: SegmentInHand): boolean {
  const { options, mode, result, place } = segment
  const { offsetNext } = result
  const next = result.bases[place + 1]
  if (next === undefined) return false
  if (next === offsetNext) return true
  const name = path.join(options.directory, segmentFileName(next))
  if (next < offsetNext) throw misplaced(name, next, `begins inside the segment before it, which ends at ${offsetNext}`)
  const behind = classifyDamage(offsetNext, witnessBehind(segment))
  if (decideRecovery(mode, behind) !== 'cut') {
    throw corrupt(name, 0, offsetNext, `begins with offset ${next}, ${offsetNext} expected`)
  }
  segment.isPrecious ||= behind === 'acknowledged'
  dropFrom(segment, place + 1)
  return false
}
