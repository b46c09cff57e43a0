import path from 'node:path'
import { isWalrusError } from '../errors.js'
import {
  COMPACTION_STATE_BYTES,
  COMPACTION_STATE_FILE,
  type CompactionState,
  decodeCompactionState,
  encodeCompactionState,
} from '../format/compaction-state.js'
import { offsetEndOfIndex as endOf, type SegmentIndex } from '../format/index-file.js'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import type { Region } from '../format/region.js'
import { type KnownTimes, SegmentTimes } from '../log/retention/segment-times.js'
import { rewritableBases } from '../log/retention/trim.js'
import { identifySegment } from '../segment/gaps.js'
import { finishReplacements } from '../segment/replace-segment.js'
import { scanSegment } from '../segment/scan.js'
import { loadIndex } from '../segment/seal.js'
import { openSegmentFile } from '../segment/segment-file.js'
import { segmentBases, segmentFileName } from '../segment/segment-name.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, readWholeFile } from '../storage/publish-file.js'
import { compactSegment, indexMismatch } from './compact-segment.js'
import { LatestKeys } from './latest-keys.js'
import { mergeSegments, runsToMerge } from './merge-segments.js'
import { chooseRecords } from './thin-batch.js'
import { advanceMark, resetStaleMark } from './tombstone-mark.js'

/** A pass rereads all clean data, so it waits until the new data is at least this fraction of the clean data. */
const DIRTY_SHARE_MIN = 1 / 2

export interface CompactionOptions extends KnownTimes {
  fs: FileSystem
  directory: string
  /** Base offset of the segment that contains the high watermark. */
  openBase: number
  /** A tombstone stays at least this long after its segment was sealed. */
  deleteGraceMs: number
  /** Only tombstones below this offset may be removed. Default: no limit. */
  tombstonesBelow?: number
  /** Limit on the distinct keys in memory. A pass stops early when it reaches the limit. */
  keysMax?: number
  isStopped: () => boolean
}

export interface CompactionPass {
  rewritten: number
  /** Whether another pass should follow immediately. */
  isMore: boolean
  /** When the next tombstone may be removed; infinite if there is none. */
  dueMs: number
  /** Tombstones below this offset were kept only because of `tombstonesBelow`. Their keys have had no older record for a grace period. */
  heldBelow?: number
}

/**
 * Runs one pass over a partition's sealed segments, if one is due. It finds the newest record of each key in the data added since the last
 * pass, and removes the older records from all segments, oldest first. Only sealed segments are read, so no record is superseded by one
 * that a power failure could lose. `countRemovable` decides which segments may be rewritten. Nothing else may remove or rewrite segments
 * during the pass.
 *
 * A tombstone is removed once its grace period is over and no earlier segment can contain an older record of its key. Neighbouring
 * segments that have no record left become one.
 *
 * If the pass is interrupted, the next one starts over. Throws `SEGMENT_CORRUPT` for a corrupt segment, after compacting those before it.
 */
export function compactPartition(options: CompactionOptions): CompactionPass {
  const { fs, directory, openBase } = options
  finishReplacements(fs, directory)
  resetStaleMark(fs, directory)
  const bases = rewritableBases(fs, directory, openBase)
  const idle = { rewritten: 0, isMore: false, dueMs: Number.POSITIVE_INFINITY }
  const baseLast = bases.at(-1)
  if (baseLast === undefined) return idle
  const indexes = bases.map((base) => loadIndex(fs, directory, base))
  if (indexes.some((index) => index === undefined)) return idle
  const state = validState(options, indexes as SegmentIndex[])
  if (!isDue(state, indexes as SegmentIndex[], options)) return { ...idle, dueMs: state.tombstonesDueMs }
  // The newest sealed segment is not rewritten, but its records supersede older ones.
  const baseNewest = endOf(indexes.at(-1)!)
  const latest = new LatestKeys(options.keysMax)
  const dirty = [...bases, baseNewest].filter((base) => base >= state.cleanedTo)
  let mappedTo = dirty[0] ?? baseNewest
  for (const base of dirty) {
    if (options.isStopped()) return { ...idle, isMore: true }
    const end = noteSegment(options, base, latest, base !== dirty[0])
    if (end === undefined) break
    mappedTo = end
  }
  if (options.isStopped()) return { ...idle, isMore: true }
  return rewriteBelow(options, indexes as SegmentIndex[], latest, Math.min(mappedTo, baseNewest))
}

/** The stored state if it matches the existing segments, or else the initial state. */
function validState({ fs, directory }: CompactionOptions, indexes: readonly SegmentIndex[]): CompactionState {
  const none = { cleanedTo: 0, digest: 0, tombstonesDueMs: Number.POSITIVE_INFINITY }
  const name = path.join(directory, COMPACTION_STATE_FILE)
  if (!fs.exists(name)) return none
  let state: CompactionState
  try {
    state = loadCompactionState(fs, directory)
  } catch (error) {
    if (isWalrusError(error) && error.code === 'SEGMENT_CORRUPT') return none
    throw error
  }
  const last = indexes.findLast((index) => index.baseOffset < state.cleanedTo)
  if (last === undefined) return { ...none, cleanedTo: indexes[0].baseOffset }
  return endOf(last) === state.cleanedTo && last.digest === state.digest ? state : none
}

/** Reads a partition's `compaction.state`. Throws `SEGMENT_CORRUPT`, `FORMAT_VERSION`. */
export function loadCompactionState(fs: FileSystem, directory: string): CompactionState {
  const name = path.join(directory, COMPACTION_STATE_FILE)
  return decodeCompactionState(readWholeFile(fs, name, COMPACTION_STATE_BYTES), name)
}

/** The fraction of the grace period by which a pass may be delayed, so that tombstones are removed together. */
const GRACE_SHARE_MIN = 1 / 8

function isDue(
  { cleanedTo, tombstonesDueMs }: CompactionState,
  indexes: readonly SegmentIndex[],
  { nowMs, deleteGraceMs }: CompactionOptions,
): boolean {
  if (tombstonesDueMs <= nowMs) return true
  // A due time more than one grace period away must have been stored while the clock was ahead, so do not wait for it.
  if (Number.isFinite(tombstonesDueMs) && tombstonesDueMs > nowMs + deleteGraceMs) return true
  let [clean, dirty] = [0, 0]
  for (const { baseOffset, dataBytes } of indexes) {
    if (baseOffset < cleanedTo) clean += dataBytes
    else dirty += dataBytes
  }
  return dirty > 0 && dirty >= clean * DIRTY_SHARE_MIN
}

/** Adds a sealed segment's keys to `latest`. Returns its end offset, or undefined if `latest` filled up or the pass was stopped. */
function noteSegment(
  { fs, directory, isStopped }: CompactionOptions,
  base: number,
  latest: LatestKeys,
  mayEnd: boolean,
): number | undefined {
  const name = path.join(directory, segmentFileName(base))
  const file = openSegmentFile(fs, name, 'read')
  try {
    const identity = identifySegment(fs, directory, base, file, { name, skip: false })
    const index = loadIndex(fs, directory, base)
    if (identity === undefined || index === undefined) throw indexMismatch(name, 0, base)
    const scan = scanSegment({
      file,
      segmentId: identity.segmentId,
      position: SEGMENT_HEADER_BYTES,
      offset: base,
      gaps: identity.gaps,
      onBatch(region, at) {
        if (isStopped() || (mayEnd && latest.isFull)) return false
        noteBatch(region, at, latest)
        return true
      },
    })
    if (scan.offsetNext === endOf(index)) return scan.offsetNext
    if (scan.damage !== undefined || !(isStopped() || latest.isFull))
      throw indexMismatch(name, scan.position, scan.offsetNext)
    return undefined
  } finally {
    file.close()
  }
}

function noteBatch(region: Region, at: number, latest: LatestKeys): void {
  // Ignore all records of a malformed batch.
  if (chooseRecords(region, at, () => false) === undefined) return
  chooseRecords(region, at, ({ keyAt, keyLength }, offset) => {
    if (keyLength >= 0) latest.note(region, keyAt, keyLength, offset)
    return false
  })
}

/** Rewrites the segments that end at or below `end`, and stores the offset up to which the partition is clean. */
function rewriteBelow(
  options: CompactionOptions,
  indexes: readonly SegmentIndex[],
  latest: LatestKeys,
  end: number,
): CompactionPass {
  const { fs, directory, deleteGraceMs, nowMs, isStopped, tombstonesBelow = Number.POSITIVE_INFINITY } = options
  const pass: CompactionPass = { rewritten: 0, isMore: false, dueMs: Number.POSITIVE_INFINITY }
  const times = new SegmentTimes(fs, directory, segmentBases(fs.list(directory)), options)
  let state: CompactionState | undefined
  let isCleanBefore = true
  const heldEnds: number[] = []
  const empty: SegmentIndex[] = []
  let graceOverBelow = 0
  for (const index of indexes) {
    if (endOf(index) > end) break
    const dueMs = times.sealedMs(index) + deleteGraceMs
    const isGraceOver = isCleanBefore && dueMs <= nowMs
    const dropsTombstones = isGraceOver && endOf(index) <= tombstonesBelow
    const { baseOffset } = index
    const done = compactSegment({ fs, directory, baseOffset, latest, dropsTombstones, isStopped })
    if (done.outcome === 'stopped') return { ...pass, isMore: true }
    if (done.outcome === 'stuck') break
    if (done.outcome === 'unfit') isCleanBefore = false
    else if (done.hasTombstones && isCleanBefore) pass.dueMs = Math.min(pass.dueMs, dueMs)
    if (isCleanBefore && done.hasTombstones && endOf(index) > tombstonesBelow) {
      heldEnds.push(endOf(index))
      if (isGraceOver) graceOverBelow = endOf(index)
    }
    if (done.outcome === 'rewritten') pass.rewritten++
    if (done.empty !== undefined) empty.push(done.empty)
    state = { cleanedTo: endOf(index), digest: done.digest, tombstonesDueMs: pass.dueMs }
  }
  if (state === undefined) return pass
  for (const run of runsToMerge(empty)) {
    if (isStopped()) return { ...pass, isMore: true }
    const merged = mergeSegments(fs, directory, run)
    pass.rewritten++
    if (endOf(merged) === state.cleanedTo) state.digest = merged.digest
  }
  // A pass reads the whole partition, so delay it to remove the tombstones of several segments at once.
  pass.dueMs = Math.max(pass.dueMs, nowMs + deleteGraceMs * GRACE_SHARE_MIN)
  state.tombstonesDueMs = pass.dueMs
  publishFile(fs, directory, COMPACTION_STATE_FILE, encodeCompactionState(state))
  const heldBelow = Math.min(graceOverBelow, advanceMark(options, heldEnds))
  if (heldBelow > 0) pass.heldBelow = heldBelow
  // If this pass stopped short of `end`, another pass would stop at the same place, so do not ask for one.
  return { ...pass, isMore: state.cleanedTo === end && end < endOf(indexes.at(-1)!) }
}
