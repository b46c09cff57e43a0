// A topic that acknowledges without a sync may lose any unsynced page in a power failure, and keep later ones. Their stamps then
// prove that the lost records were acknowledged, although the topic never promised to keep them.

import path from 'node:path'
import { isWalrusError } from '../../errors.js'
import { BATCH_HEADER_BYTES } from '../../format/layout.js'
import { contentEnd, scanSegment } from '../../segment/scan.js'
import { segmentFileName } from '../../segment/segment-name.js'
import type { OpenFile } from '../../storage/file-system.js'
import { type SegmentInHand, soundHeader } from './recovered-segment.js'

/** What a disk writes whole or not at all. */
const SECTOR_BYTES = 512

/**
 * Whether `error`, with which mode `strict` has refused a segment without an index, is what a power failure leaves: the log was not
 * closed, nothing shows that the place was synced, and the damage is zeros up to the end of a sector, or the file's end.
 * After recovery `hasDropped` later segments, the last one is full, which only looks like a closed log.
 */
export function isLostPage(
  segment: SegmentInHand,
  error: unknown,
  sealed: ReadonlySet<number>,
  hasDropped: boolean,
): boolean {
  const { options, result, place, name, file } = segment
  if (!options.mayBeUnsynced || segment.mode !== 'strict') return false
  if (!isWalrusError(error) || error.code !== 'SEGMENT_CORRUPT') return false
  const { offset = -1, position = 0 } = error
  if (offset < (options.acknowledged ?? 0)) return false
  if (result.bases.slice(place).some((base) => sealed.has(base)) || (!hasDropped && wasClosed(segment))) return false
  // The segment is whole, but ends before the next one begins.
  if (error.file !== name) return true
  const segmentId = soundHeader(segment)?.segmentId
  if (segmentId === undefined) return hasZerosToSectorEnd(file, 0, 1)
  const { later } = scanSegment({ file, segmentId, position, offset })
  return hasZerosToSectorEnd(
    file,
    position,
    later.batchCount > 0 ? later.positionFirst : contentEnd(file) + SECTOR_BYTES,
  )
}

/** Closing gives back the zeros that the last segment has reserved, and a backup has none. */
function wasClosed({ options: { fs, directory }, result: { bases } }: SegmentInHand): boolean {
  const file = fs.open(path.join(directory, segmentFileName(bases[bases.length - 1])), 'read')
  try {
    const end = contentEnd(file)
    return end > 0 && file.size() - end < BATCH_HEADER_BYTES
  } finally {
    file.close()
  }
}

function hasZerosToSectorEnd(file: OpenFile, from: number, to: number): boolean {
  const sector = new Uint8Array(SECTOR_BYTES)
  for (let at = from; at < to; at += SECTOR_BYTES - (at % SECTOR_BYTES)) {
    const length = file.read(sector, 0, SECTOR_BYTES - (at % SECTOR_BYTES), at)
    if (sector.subarray(0, length).every((byte) => byte === 0)) return true
  }
  return false
}
