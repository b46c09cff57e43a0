import path from 'node:path'
import { WalrusError } from '../../errors.js'
import type { SegmentGap } from '../../format/gaps-file.js'
import type { Region } from '../../format/region.js'
import type { SegmentHeader } from '../../format/segment-header.js'
import { WATERMARKS_FILE } from '../../format/watermarks-file.js'
import type { OpenSegment } from '../../segment/open-segment.js'
import type { RecoveryMode, Witness } from '../../segment/recovery.js'
import { findBatches } from '../../segment/scan.js'
import { readSegmentHeader } from '../../segment/seal.js'
import { openSegmentFile } from '../../segment/segment-file.js'
import {
  gapsFileName,
  indexFileName,
  indexToComeFileName,
  producersFileName,
  segmentFileName,
} from '../../segment/segment-name.js'
import type { FileSystem, OpenFile } from '../../storage/file-system.js'
import { fileBytes, removeIfThere } from '../../storage/publish-file.js'
import { removeSegments } from '../cut-partition.js'
import type { KnownGood } from '../known-good.js'
import { Aside } from './aside.js'

// What the parts of a partition's recovery hand to one another.

export interface RecoveryOptions {
  fs: FileSystem
  directory: string
  partition: number
  mode: RecoveryMode
  segmentBytes: number
  nowMs: number
  knownGood?: KnownGood
  /** Nothing else works on the directory: of what an interrupted forgetting left, all but segments is taken away. */
  tidy?: boolean
  /** A sync of the partition has failed in this process: what stamps know as acknowledged may be in the system's memory alone. */
  hasSyncFailed?: boolean
  /** Records below it are known to have been acknowledged and synced: where they are missing, that is damage. */
  acknowledged?: number
  /** The topic acknowledges without a sync, so mode `strict` cuts at pages that a power failure has lost: see `lost-pages.ts`. */
  mayBeUnsynced?: boolean
  /** The file that says so: the namespace's, if it is left out. */
  acknowledgedFile?: string
  /** What mode `tail` will cut off is kept beside already. */
  isKept?: boolean
  /** Base offsets of sealed segments that are read in spite of their index, which is then rebuilt. */
  suspects?: ReadonlySet<number>
  /** Called for each whole batch found behind the known-good point, in order; where segments had to be dropped, once more from the first one on. */
  onBatch?: (region: Region, at: number, position: number) => void
}

export interface RecoveredPartition {
  /** Base offsets of all segments, ascending, the open one included. */
  bases: number[]
  /** Those of sealed segments before them that are forgotten and still in the directory. */
  forgotten: number[]
  /** Undefined: there is none to continue with, the next segment begins at `offsetNext`. */
  open: OpenSegment | undefined
  /** First offset that exists. */
  offsetFirst: number
  /** By `partition.state`: no idempotent producer has written below it. */
  producersSince: number
  offsetNext: number
  /** Lease epoch of the last batch or segment; a new leader's is higher. */
  epochLast: number
  /** Bytes that were cut from torn tails. */
  cutBytes: number
  /** Whole segments were dropped from its end. */
  isShorter: boolean
  /** Files that were kept beside, since mode `tail` cut off what had been acknowledged. */
  kept: string[]
}

/** One segment in recovery's hands. `place` is its index in `result.bases`. */
export interface SegmentInHand {
  options: RecoveryOptions
  /** The user's word on what may be given up of it; `skip` where all of it is forgotten, because nothing is lost then. */
  mode: RecoveryMode
  result: RecoveredPartition
  place: number
  base: number
  name: string
  file: OpenFile
  /** With mode `skip`: something says that the segment's records went on up to here. */
  offsetEnd: number
  /** What is cut off here had been acknowledged, or sealed: it is kept beside. */
  isPrecious: boolean
}

/** Whose batches the segment's file is read for, and what is leapt over. */
export interface SegmentToRead {
  header: SegmentHeader
  gaps: readonly SegmentGap[]
}

/** Where the next segment begins, or an index says that it would. Undefined: nothing is known to follow. */
export function offsetBehind({ result, place, offsetEnd, base }: SegmentInHand): number | undefined {
  return result.bases[place + 1] ?? (offsetEnd > base ? offsetEnd : undefined)
}

/**
 * The segment's header; undefined where there is none. A file that is another segment's by its header is refused in every
 * mode: no recovery may remove it.
 */
export function soundHeader({
  options,
  base,
  name,
  file,
}: Pick<SegmentInHand, 'base' | 'name' | 'file'> & Pick<InRow, 'options'>): SegmentHeader | undefined {
  const header = readSegmentHeader(file, name)
  if (header !== undefined && (header.partition !== options.partition || header.baseOffset !== base)) {
    const { partition, baseOffset } = header
    throw misplaced(name, base, `has the header of partition ${partition}, offset ${baseOffset}`)
  }
  return header
}

/** A segment among its partition's. */
export interface InRow {
  options: Pick<RecoveryOptions, 'fs' | 'directory' | 'partition' | 'acknowledged'>
  result: Pick<RecoveredPartition, 'bases'>
  place: number
}

/** What the segments behind this one say: their whole batches, and what any of those or their headers knew. */
export function witnessBehind({ options, result, place }: InRow): Witness {
  const witness = { batchCount: 0, acknowledgedOffset: options.acknowledged ?? 0 }
  for (const base of result.bases.slice(place + 1)) {
    const name = path.join(options.directory, segmentFileName(base))
    const file = openSegmentFile(options.fs, name, 'read')
    try {
      const header = soundHeader({ options, base, name, file })
      const found = findBatches(file, header?.segmentId, base)
      const known = Math.max(header?.acknowledgedOffset ?? 0, found.acknowledgedOffset)
      witness.acknowledgedOffset = Math.max(witness.acknowledgedOffset, known)
      witness.batchCount += found.batchCount
    } finally {
      file.close()
    }
  }
  return witness
}

/**
 * Segments after a cut were never acknowledged, or the user gave them up. They are removed, because their offsets
 * would otherwise come twice. Acknowledged ones are kept under another name. The last segment goes first, so that the
 * log stays a prefix.
 */
export function dropFrom({ options, result, isPrecious }: SegmentInHand, place: number): void {
  const { fs, directory, nowMs, isKept = false } = options
  const dropped = result.bases.splice(place)
  if (dropped.length > 0) result.isShorter = true
  if (!isPrecious || isKept) return removeSegments(fs, directory, dropped)
  const aside = new Aside(fs, directory, nowMs)
  for (const base of dropped.reverse()) {
    const name = segmentFileName(base)
    result.cutBytes += fileBytes(fs, path.join(directory, name))
    for (const fileName of [indexFileName(base), name, gapsFileName(base)]) aside.move(fileName)
    for (const fileName of [producersFileName(base), indexToComeFileName(base)])
      removeIfThere(fs, path.join(directory, fileName))
    fs.syncDirectory(directory)
  }
  result.kept.push(...aside.files)
}

export function corrupt(file: string, position: number, offset: number, what: string): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} ${what}; restore it from a backup, or save a copy and open with recovery: 'skip' to keep all intact records, or with recovery: 'tail' to truncate at the damage`,
    { file, position, offset },
  )
}

export function endsEarly(offset: number, acknowledged: number, file = WATERMARKS_FILE): string {
  return `ends before offset ${offset}, but offsets below ${acknowledged} had been acknowledged (if it was restored from an older backup, remove the file ${file})`
}

export function misplaced(file: string, offset: number, what: string): WalrusError {
  return new WalrusError('SEGMENT_CORRUPT', `${file} ${what}; it does not belong there, move it out of the directory`, {
    file,
    position: 0,
    offset,
  })
}
