import { batchLength, batchRecordCount, checkBatchHeader } from '../format/batch.js'
import { BATCH_HEADER_BYTES, SEGMENT_HEADER_BYTES } from '../format/layout.js'
import { Region } from '../format/region.js'
import type { OpenFile } from '../storage/file-system.js'

/** The size of one read. It covers dozens of small batches, but reads little beyond the header of a large batch. */
const WALK_BYTES = 16 * 1024

/**
 * Walks the batch headers of a segment that is believed to be intact, without verifying the records. Returns the offset reached,
 * which is less than `offsetEnd` if a header is damaged.
 */
export function walkHeaders(
  file: OpenFile,
  offsetFirst: number,
  offsetEnd: number,
  onBatch: (region: Region, at: number, position: number) => void,
  /** The position of the batch that begins at `offsetFirst`. */
  positionFirst = SEGMENT_HEADER_BYTES,
): number {
  const region = Region.allocate(WALK_BYTES)
  let start = 0
  let bytes = 0
  let position = positionFirst
  let offset = offsetFirst
  while (offset < offsetEnd) {
    if (position + BATCH_HEADER_BYTES > start + bytes) {
      start = position
      bytes = file.read(region.u8, 0, WALK_BYTES, start)
    }
    const at = position - start
    if (checkBatchHeader(region, at, bytes - at) !== 'sound') break
    onBatch(region, at, position)
    offset += batchRecordCount(region, at)
    position += batchLength(region, at)
  }
  return offset
}
