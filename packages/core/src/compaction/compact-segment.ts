import path from 'node:path'
import { verifyCommand } from '../advice.js'
import { WalrusError } from '../errors.js'
import { batchKeptCount, batchLength } from '../format/batch.js'
import { encodeIndex, offsetEndOfIndex, type SegmentIndex } from '../format/index-file.js'
import { BATCH_HEADER_BYTES, SEGMENT_HEADER_BYTES } from '../format/layout.js'
import type { Region } from '../format/region.js'
import type { SegmentHeader } from '../format/segment-header.js'
import { BATCH_BYTES_MAX, SEGMENT_BYTES_MAX } from '../limits.js'
import { IndexBuilder } from '../segment/index-builder.js'
import { rebuildIndex } from '../segment/rebuild-index.js'
import { replaceSegment } from '../segment/replace-segment.js'
import { scanSegment } from '../segment/scan.js'
import { loadIndex, readSegmentHeader } from '../segment/seal.js'
import { openSegmentFile } from '../segment/segment-file.js'
import { gapsFileName, segmentFileName, TEMPORARY_SUFFIX } from '../segment/segment-name.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'
import { writeTemporary } from '../storage/publish-file.js'
import { KeptHeaders } from './kept-headers.js'
import type { LatestKeys } from './latest-keys.js'
import { chooseRecords, type KeptRecord, thinnedBytes } from './thin-batch.js'
import { ThinnedSegment } from './thinned-segment.js'

export interface CompactSegmentOptions {
  fs: FileSystem
  directory: string
  baseOffset: number
  latest: LatestKeys
  /** Whether tombstones may be removed, because no earlier segment contains an older record of their keys. */
  dropsTombstones: boolean
  isStopped: () => boolean
}

export interface CompactedSegment {
  /**
   * - `rewritten`: superseded records were removed.
   * - `clean`: there were none.
   * - `unfit`: the segment has gaps or no index, and is left unchanged.
   * - `stuck`: the table of remaining offsets would make a batch or the segment too large, so it is left unchanged.
   * - `stopped`: the caller cancelled, and nothing has changed.
   */
  outcome: 'rewritten' | 'clean' | 'unfit' | 'stuck' | 'stopped'
  hasTombstones: boolean
  /** The digest of the current index. */
  digest: number
  /** The current index, if the segment has no record left. */
  empty?: SegmentIndex | undefined
}

/**
 * Removes the superseded records from a sealed segment. Offsets, the segment's id and the offset range of each batch are preserved. Byte
 * positions change, so the generation is incremented. The new file is read back before it replaces the old one (`replaceSegment`). Throws
 * `SEGMENT_CORRUPT`, without changing anything, if the segment does not match its index.
 */
export function compactSegment(options: CompactSegmentOptions): CompactedSegment {
  const { fs, directory, baseOffset } = options
  const name = path.join(directory, segmentFileName(baseOffset))
  const index = loadIndex(fs, directory, baseOffset)
  const unchanged = { hasTombstones: true, digest: index?.digest ?? 0 }
  if (index === undefined || fs.exists(path.join(directory, gapsFileName(baseOffset)))) {
    return { outcome: 'unfit', ...unchanged }
  }
  let thinned: { index: SegmentIndex; survey: Survey }
  const file = openSegmentFile(fs, name, 'read')
  try {
    const header = readSegmentHeader(file, name)
    if (header === undefined || header.segmentId !== index.segmentId || header.generation !== index.generation) {
      throw indexMismatch(name, 0, baseOffset)
    }
    const source = { file, name, header, index }
    const survey = surveySegment(source, options)
    if (survey === undefined) return { outcome: 'stopped', ...unchanged }
    if (survey.dropped === 0) return { outcome: 'clean', ...contentsOf(index, survey) }
    if (survey.bytes > SEGMENT_BYTES_MAX || survey.batchBytesMax > BATCH_BYTES_MAX)
      return { outcome: 'stuck', ...unchanged }
    const rebuilt = writeTemporary(fs, name + TEMPORARY_SUFFIX, (target) =>
      writeThinned(source, survey, options, target),
    )
    if (rebuilt === undefined) return { outcome: 'stopped', ...unchanged }
    thinned = { index: rebuilt, survey }
  } finally {
    file.close()
  }
  replaceSegment(fs, directory, thinned.index)
  return { outcome: 'rewritten', ...contentsOf(thinned.index, thinned.survey) }
}

const contentsOf = (index: SegmentIndex, { tombstones, kept }: Survey): Omit<CompactedSegment, 'outcome'> => ({
  hasTombstones: tombstones > 0,
  digest: index.digest,
  empty: kept === 0 ? index : undefined,
})

interface Source {
  file: OpenFile
  name: string
  header: SegmentHeader
  index: SegmentIndex
}

interface Survey {
  dropped: number
  kept: number
  tombstones: number
  /** Upper bound on the length of the new segment. */
  bytes: number
  batchBytesMax: number
  headers: KeptHeaders
}

const emptySurvey = (): Survey => ({
  dropped: 0,
  kept: 0,
  tombstones: 0,
  bytes: SEGMENT_HEADER_BYTES,
  batchBytesMax: 0,
  headers: new KeptHeaders(),
})

/** Counts the records that would be removed, and checks every batch. Returns undefined if it was stopped. */
function surveySegment({ file, name, index }: Source, options: CompactSegmentOptions): Survey | undefined {
  const survey = emptySurvey()
  let isStopped = false
  const builder = new IndexBuilder()
  const { segmentId, baseOffset, sealedMs, generation } = index
  const scan = scanSegment({
    file,
    segmentId,
    position: SEGMENT_HEADER_BYTES,
    offset: baseOffset,
    onBatch(region, at, position) {
      isStopped = options.isStopped()
      if (isStopped) return false
      builder.add(region, at, position)
      const kept = keptOf(region, at, options)
      survey.headers.note(region, at)
      survey.kept += kept?.records.length ?? Math.max(batchKeptCount(region, at), 1)
      if (kept === undefined) {
        survey.bytes += batchLength(region, at)
        return true
      }
      survey.dropped += batchKeptCount(region, at) - kept.records.length
      survey.tombstones += kept.tombstones
      const bytes = Math.max(thinnedBytes(kept.records), BATCH_HEADER_BYTES)
      survey.bytes += bytes
      survey.batchBytesMax = Math.max(survey.batchBytesMax, bytes)
      return true
    },
  })
  if (isStopped) return undefined
  const found = builder.finish({ segmentId, baseOffset, dataBytes: scan.position, sealedMs, generation })
  if (Buffer.compare(encodeIndex(found), encodeIndex(index)) !== 0)
    throw indexMismatch(name, scan.position, scan.offsetNext)
  return survey
}

/** The records to keep. Returns undefined for a malformed batch, which is kept unchanged. */
function keptOf(
  region: Region,
  at: number,
  { latest, dropsTombstones }: CompactSegmentOptions,
): { records: KeptRecord[]; tombstones: number } | undefined {
  let tombstones = 0
  const records = chooseRecords(region, at, ({ keyAt, keyLength, valueLength }, offset) => {
    // A record without a key is never superseded.
    if (keyLength < 0) return true
    if (latest.isSuperseded(region, keyAt, keyLength, offset)) return false
    if (valueLength >= 0) return true
    if (dropsTombstones) return false
    tombstones++
    return true
  })
  return records && { records, tombstones }
}

/** Writes the new segment and reads it back. Returns its index, or undefined if it was stopped. */
function writeThinned(
  { file, name, header, index }: Source,
  survey: Survey,
  options: CompactSegmentOptions,
  target: OpenFile,
): SegmentIndex | undefined {
  const generation = (header.generation ?? 0) + 1
  const thinned = new ThinnedSegment(target, { ...header, generation })
  let isStopped = false
  scanSegment({
    file,
    segmentId: index.segmentId,
    position: SEGMENT_HEADER_BYTES,
    offset: index.baseOffset,
    onBatch(region, at) {
      isStopped = options.isStopped()
      if (isStopped) return false
      const kept = keptOf(region, at, options)?.records
      if (kept?.length === 0 && !survey.headers.has(region, at)) thinned.pass(region, at)
      else if (kept === undefined || kept.length === batchKeptCount(region, at)) thinned.copy(region, at)
      else thinned.thin(region, at, kept)
      return true
    },
  })
  if (isStopped) return undefined
  const { baseOffset, segmentId, sealedMs } = index
  const dataBytes = thinned.end()
  const rebuilt = thinned.builder.finish({ segmentId, baseOffset, dataBytes, sealedMs, generation })
  target.sync()
  verifyThinned(target, rebuilt, offsetEndOfIndex(index), name)
  return rebuilt
}

/** Checks that the new file is an intact segment with the intended batches, and ends at `offsetEnd`. */
export function verifyThinned(file: OpenFile, rebuilt: SegmentIndex, offsetEnd: number, name: string): void {
  const { segmentId, baseOffset, sealedMs, generation } = rebuilt
  const { index: found, scan } = rebuildIndex(file, { segmentId, baseOffset, sealedMs, generation })
  const isSame = Buffer.compare(encodeIndex(found), encodeIndex(rebuilt)) === 0
  if (!isSame || offsetEndOfIndex(rebuilt) !== offsetEnd) throw indexMismatch(name, scan.position, scan.offsetNext)
}

export function indexMismatch(file: string, position: number, offset: number): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} does not match its index, starting at byte ${position} (offset ${offset}); compaction of the partition has stopped: run '${verifyCommand(path.dirname(file), 'partition')}'`,
    { file, position, offset },
  )
}
