// On a topic that acknowledges without syncing, a power failure may lose any unsynced page and keep later ones. The later stamps then
// show that the lost records were acknowledged, although the topic never guaranteed their durability.

import path from 'node:path'
import { isWalrusError } from '../../errors.js'
import { BATCH_HEADER_BYTES } from '../../format/layout.js'
import { contentEnd, scanSegment } from '../../segment/scan.js'
import { segmentFileName } from '../../segment/segment-name.js'
import type { OpenFile } from '../../storage/file-system.js'
import { type RecoveringSegment, readCheckedHeader, type SegmentInPartition } from './recovered-segment.js'

/** The unit that a disk writes atomically. */
const SECTOR_BYTES = 512

/**
 * Whether `error`, thrown by mode `strict` for an unsealed segment, can be explained by a page lost in a power failure. That requires an
 * unclean shutdown, no evidence that the position was synced, and zeros up to a sector boundary or the end of the file. With `hasDropped`,
 * the last remaining segment is full, so it looks cleanly closed even if the log was not.
 */
export function isLostPage(
  segment: RecoveringSegment,
  error: unknown,
  sealed: ReadonlySet<number>,
  hasDropped: boolean,
): boolean {
  if (!segment.options.mayBeUnsynced || segment.mode !== 'strict') return false
  if (!isWalrusError(error) || error.code !== 'SEGMENT_CORRUPT') return false
  const { offset = -1, position = 0 } = error
  return isLossAt(segment, { offset, position: error.file === segment.name ? position : undefined }, sealed, hasDropped)
}

type DamagedSegment = SegmentInPartition & Pick<RecoveringSegment, 'base' | 'name' | 'file'>

/** Like `isLostPage`, for the damage at a position. Without one, the segment is intact, but ends before the next one begins. */
export function isLossAt(
  segment: DamagedSegment,
  { offset, position }: { offset: number; position: number | undefined },
  sealed: ReadonlySet<number>,
  hasDropped = false,
): boolean {
  const { options, result, ordinal, file } = segment
  if (offset < (options.acknowledged ?? 0)) return false
  if (result.bases.slice(ordinal).some((base) => sealed.has(base)) || (!hasDropped && wasClosed(segment))) return false
  if (position === undefined) return true
  const segmentId = readCheckedHeader(segment)?.segmentId
  if (segmentId === undefined) return hasZerosToSectorEnd(file, 0, 1)
  const { later } = scanSegment({ file, segmentId, position, offset })
  return hasZerosToSectorEnd(
    file,
    position,
    later.batchCount > 0 ? later.positionFirst : contentEnd(file) + SECTOR_BYTES,
  )
}

/** Whether the last segment has no preallocated zeros, as after a clean close or in a backup. */
function wasClosed({ options: { fs, directory }, result: { bases } }: SegmentInPartition): boolean {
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
