import { batchLength, batchTimestampMax } from '../format/batch.js'
import { recordOffsets } from '../format/record.js'
import { Region } from '../format/region.js'
import { READ_CHUNK_BYTES } from '../limits.js'
import { SegmentReader } from '../segment/segment-reader.js'
import type { FileSystem } from '../storage/file-system.js'

/** Shared by this thread's calls. Shared memory does not hasten a garbage collection, so a window per call would pile up. */
let window: Region | undefined

/** The offset of the first record whose timestamp is at least `timestampMs`, or `end` if there is none. */
export function offsetOfTime(fs: FileSystem, directory: string, end: number, timestampMs: number): number {
  const reader = new SegmentReader(fs, directory)
  try {
    window ??= Region.allocateHashed(READ_CHUNK_BYTES)
    let region = window
    for (let from = reader.locateTimestamp(timestampMs, end); ;) {
      const filled = reader.fill(from, region, end, true)
      if (filled.bytesNeeded !== undefined) region = Region.allocateHashed(filled.bytesNeeded)
      else if (filled.bytes === 0 && filled.gap === undefined) return end
      for (let at = 0; at < filled.bytes; at += batchLength(region, at)) {
        if (batchTimestampMax(region, at) < timestampMs) continue
        for (const record of recordOffsets(region, at)) if (record.timestamp >= timestampMs) return record.offset
      }
      from = filled.next
    }
  } finally {
    reader.close()
  }
}
