import path from 'node:path'
import { isWalrusError } from '../errors.js'
import { decodeGaps, encodeGaps, GAPS_BYTES_MAX, type SegmentGap, type SegmentGaps } from '../format/gaps-file.js'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'
import { publishFile, readWholeFile } from '../storage/publish-file.js'
import { findSegmentId } from './scan.js'
import { loadIndex, readSegmentHeader } from './seal.js'
import { openSegmentFile } from './segment-file.js'
import { gapsFileName, segmentFileName } from './segment-name.js'

/** Reads a segment's lost ranges, or returns undefined if it has none. Throws `SEGMENT_CORRUPT` for a damaged file. */
export function loadGaps(fs: FileSystem, directory: string, baseOffset: number): SegmentGaps | undefined {
  const name = path.join(directory, gapsFileName(baseOffset))
  if (!fs.exists(name)) return undefined
  return decodeGaps(readWholeFile(fs, name, GAPS_BYTES_MAX), name)
}

/** Durably records a segment's lost ranges. */
export function publishGaps(fs: FileSystem, directory: string, gaps: SegmentGaps): void {
  publishFile(fs, directory, gapsFileName(gaps.baseOffset), encodeGaps(gaps))
}

/** The segment id that a file's batches must have, and the file's lost ranges. */
export interface SegmentIdentity {
  segmentId: number
  gaps: SegmentGap[]
  /** See `SegmentHeader`. */
  generation?: number
}

export function hasHeaderGap(gaps: readonly SegmentGap[]): boolean {
  return gaps[0]?.positionFrom === 0
}

/** The gap for a lost header, which spans bytes but no offsets. */
export function headerGap(baseOffset: number): SegmentGap {
  return { offsetFrom: baseOffset, offsetTo: baseOffset, positionFrom: 0, positionTo: SEGMENT_HEADER_BYTES }
}

/**
 * Reads the segment id from the header or, if that is recorded as lost, from the gaps file. With `skip`, falls back to the index or
 * the batches themselves, and treats damaged gaps and index files as missing.
 */
export function identifySegment(
  fs: FileSystem,
  directory: string,
  baseOffset: number,
  file: OpenFile,
  { name, skip }: { name: string; skip: boolean },
): SegmentIdentity | undefined {
  const header = readSegmentHeader(file, name)
  const known = unlessDamaged(skip, () => loadGaps(fs, directory, baseOffset))
  if (header !== undefined) {
    if (header.baseOffset !== baseOffset) return undefined
    // Ignore the gaps of an earlier segment with the same name.
    const { segmentId, generation } = header
    return { segmentId, generation, gaps: known?.segmentId === segmentId ? known.gaps : [] }
  }
  if (known !== undefined && hasHeaderGap(known.gaps)) return { segmentId: known.segmentId, gaps: known.gaps }
  if (!skip) return undefined
  const segmentId =
    unlessDamaged(true, () => loadIndex(fs, directory, baseOffset))?.segmentId ?? findSegmentId(file, baseOffset)
  return segmentId === undefined ? undefined : { segmentId, gaps: [headerGap(baseOffset)] }
}

/** Returns undefined if neither the header nor the gaps file has the id. */
export function loadSegmentId(fs: FileSystem, directory: string, baseOffset: number): number | undefined {
  const name = path.join(directory, segmentFileName(baseOffset))
  const file = openSegmentFile(fs, name, 'read')
  try {
    return identifySegment(fs, directory, baseOffset, file, { name, skip: false })?.segmentId
  } finally {
    file.close()
  }
}

/** Calls `load`. With `skip`, returns undefined instead of throwing `SEGMENT_CORRUPT`. */
export function unlessDamaged<Loaded>(skip: boolean, load: () => Loaded): Loaded | undefined {
  try {
    return load()
  } catch (error) {
    if (skip && isWalrusError(error) && error.code === 'SEGMENT_CORRUPT') return undefined
    throw error
  }
}
