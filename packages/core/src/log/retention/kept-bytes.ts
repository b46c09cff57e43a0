import path from 'node:path'
import { batchBaseOffset, batchLength } from '../../format/batch.js'
import { BATCH_HEADER_BYTES, SEGMENT_HEADER_BYTES } from '../../format/layout.js'
import { loadIndex } from '../../segment/seal.js'
import { openSegmentFile } from '../../segment/segment-file.js'
import { segmentBases, segmentFileName } from '../../segment/segment-name.js'
import { type ReadPosition, SegmentReader } from '../../segment/segment-reader.js'
import { walkHeaders } from '../../segment/walk.js'
import type { FileSystem } from '../../storage/file-system.js'
import type { OpenPlace } from './trim.js'

export interface KeptBytes {
  bytes: number
  /** The batch that contains the first offset. The next call's search begins there. */
  near: ReadPosition | undefined
}

/**
 * Measures the uncompressed batches that have offsets from `first` on. Unlike the size of the files, this is 0 once all records are
 * trimmed, even if their segment is still open.
 */
export function keptBytes(
  fs: FileSystem,
  directory: string,
  first: number,
  end: OpenPlace,
  near?: ReadPosition,
): KeptBytes {
  if (first >= end.offset) return { bytes: 0, near: undefined }
  const all = segmentBases(fs.list(directory)).filter((base) => base < end.offset)
  const bases = all.filter((_, index) => (all[index + 1] ?? end.offset) > first)
  if (bases.length === 0) return { bytes: 0, near: undefined }
  const reader = new SegmentReader(fs, directory, { skip: true })
  /** Searches a segment for the last batch that begins before `offsetEnd`, and for the position after it. */
  const walk = (baseOffset: number, offsetEnd: number, from = reader.locate(offsetEnd - 1)) => {
    let [last, positionEnd] = [from, from.position]
    const file = openSegmentFile(fs, path.join(directory, segmentFileName(baseOffset)), 'read')
    try {
      const visit: Parameters<typeof walkHeaders>[3] = (region, at, position) => {
        last = { baseOffset, position, offset: batchBaseOffset(region, at) }
        positionEnd = position + batchLength(region, at)
      }
      const reached = walkHeaders(file, from.offset, offsetEnd, visit, from.position)
      return { last, positionEnd, offsetEnd: reached }
    } finally {
      file.close()
    }
  }
  try {
    const isNear = near?.baseOffset === bases[0] && near.offset <= first
    let {
      last,
      positionEnd: next,
      offsetEnd,
    } = walk(bases[0], Math.max(first, bases[0]) + 1, isNear ? near : undefined)
    // A batch without records, such as the marker of a producer, gives a group nothing to commit.
    while (next - last.position === BATCH_HEADER_BYTES) {
      if (offsetEnd >= (bases[1] ?? end.offset)) return keptBytes(fs, directory, offsetEnd, end)
      ;({
        last,
        positionEnd: next,
        offsetEnd,
      } = walk(bases[0], offsetEnd + 1, { ...last, position: next, offset: offsetEnd }))
    }
    let bytes = SEGMENT_HEADER_BYTES - last.position
    for (const [index, base] of bases.entries()) {
      const positionEnd =
        base === end.baseOffset
          ? end.position
          : // The file of a segment that is not sealed yet includes preallocated space.
            (loadIndex(fs, directory, base)?.dataBytes ?? walk(base, bases[index + 1] ?? end.offset).positionEnd)
      bytes += positionEnd - SEGMENT_HEADER_BYTES
    }
    return { bytes, near: last }
  } finally {
    reader.close()
  }
}
