// Merges neighbouring segments that compaction has emptied, so that a partition's files follow the number of its records and not its age.
// No record moves: a reader or a copy that misses a merge has missed only offsets without a record.

import path from 'node:path'
import { batchProducerEpoch, batchProducerId } from '../format/batch.js'
import { offsetEndOfIndex, type SegmentIndex } from '../format/index-file.js'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import { encodeProducers, type StoredProducer } from '../format/producers-file.js'
import type { Region } from '../format/region.js'
import { isKafkaProducer } from '../log/producers/kafka-producers.js'
import { loadProducers } from '../log/producers/producer-file.js'
import { replaceSegment } from '../segment/replace-segment.js'
import { scanSegment } from '../segment/scan.js'
import { loadSegmentHeader } from '../segment/seal.js'
import { openSegmentFile } from '../segment/segment-file.js'
import { producersFileName, segmentFileName, TEMPORARY_SUFFIX } from '../segment/segment-name.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, writeTemporary } from '../storage/publish-file.js'
import { indexMismatch, verifyThinned } from './compact-segment.js'
import { KeptHeaders } from './kept-headers.js'
import { moveToSegment } from './thin-batch.js'
import { FILLER_OFFSETS_MAX, ThinnedSegment } from './thinned-segment.js'

/** Limits the headers that one merge rewrites, because a merge cannot be stopped. */
const MERGED_BYTES_MAX = 16 * 1024 * 1024

/** Groups empty segments, in ascending order, into the runs that each become one segment. Pure. */
export function runsToMerge(empty: readonly SegmentIndex[]): SegmentIndex[][] {
  const runs: SegmentIndex[][] = []
  let bytes = 0
  for (const index of empty) {
    const run = runs.at(-1)
    bytes += index.dataBytes
    const fits =
      run !== undefined &&
      offsetEndOfIndex(run.at(-1)!) === index.baseOffset &&
      offsetEndOfIndex(index) - run[0].baseOffset <= FILLER_OFFSETS_MAX &&
      bytes <= MERGED_BYTES_MAX
    if (fits) run.push(index)
    else {
      runs.push([index])
      bytes = index.dataBytes
    }
  }
  return runs.filter((run) => run.length > 1)
}

/** Replaces the run's first segment by a new generation that spans the whole run, and removes the others. Returns the new index. */
export function mergeSegments(fs: FileSystem, directory: string, run: readonly SegmentIndex[]): SegmentIndex {
  const [{ baseOffset, segmentId }, last] = [run[0], run.at(-1)!]
  const offsetEnd = offsetEndOfIndex(last)
  const name = path.join(directory, segmentFileName(baseOffset))
  const header = loadSegmentHeader(fs, directory, baseOffset)
  if (header === undefined) throw indexMismatch(name, 0, baseOffset)
  const generation = (header.generation ?? 0) + 1
  const producers = loadProducers(fs, directory, offsetEnd, last.baseOffset)
  const kept = headersToKeep(fs, directory, run, producers)
  const merged = writeTemporary(fs, name + TEMPORARY_SUFFIX, (target) => {
    const thinned = new ThinnedSegment(target, { ...header, generation })
    visitBatches(fs, directory, run, (region, at) => {
      moveToSegment(region, at, segmentId)
      if (kept.has(region, at)) thinned.copy(region, at)
      else thinned.pass(region, at)
    })
    const dataBytes = thinned.end()
    const index = thinned.builder.finish({ segmentId, baseOffset, dataBytes, sealedMs: last.sealedMs, generation })
    target.sync()
    verifyThinned(target, index, offsetEnd, name)
    // Until the segment is replaced, this snapshot is ignored, because its end differs.
    if (producers !== undefined) {
      const snapshot = encodeProducers({ segmentId, baseOffset, offsetEnd, producers })
      publishFile(fs, directory, producersFileName(baseOffset), snapshot)
    }
    return index
  })!
  replaceSegment(fs, directory, merged, { isMerge: true })
  return merged
}

/** Omits the producers without a name that had expired by the end of the run, or each restart of a client would leave a header for good. */
function headersToKeep(
  fs: FileSystem,
  directory: string,
  run: readonly SegmentIndex[],
  producers: readonly StoredProducer[] | undefined,
): KeptHeaders {
  const remembered = producers && new Set(producers.map(({ id }) => id))
  const kept = new KeptHeaders()
  visitBatches(fs, directory, run, (region, at) => {
    const [id, epoch] = [batchProducerId(region, at), batchProducerEpoch(region, at)]
    const hasExpired = (epoch === 0 || isKafkaProducer(id, epoch)) && remembered?.has(id) === false
    if (!hasExpired) kept.note(region, at)
  })
  return kept
}

function visitBatches(
  fs: FileSystem,
  directory: string,
  run: readonly SegmentIndex[],
  onBatch: (region: Region, at: number) => void,
): void {
  for (const index of run) {
    const { segmentId, baseOffset: offset } = index
    const name = path.join(directory, segmentFileName(offset))
    const file = openSegmentFile(fs, name, 'read')
    try {
      const scan = scanSegment({ file, segmentId, position: SEGMENT_HEADER_BYTES, offset, onBatch })
      if (scan.offsetNext !== offsetEndOfIndex(index)) throw indexMismatch(name, scan.position, scan.offsetNext)
    } finally {
      file.close()
    }
  }
}
