// Kafka's clients are not shown redriven letters and control records, so one that has caught up waits before those at a partition's end.
// Once their segment is removed, nothing would show that it has missed no record. So an empty file keeps that range in its name.

import path from 'node:path'
import { isDiskFull, WalrusError } from '../../errors.js'
import { batchKeptCount, batchLength, batchRecordOffset, batchRecordsEnd } from '../../format/batch.js'
import { BATCH_HEADER_BYTES } from '../../format/layout.js'
import { emptyRecordParts, readRecord } from '../../format/record.js'
import { Region } from '../../format/region.js'
import { openSegmentFile } from '../../segment/segment-file.js'
import { hiddenFileName, segmentFileName } from '../../segment/segment-name.js'
import { walkHeaders } from '../../segment/walk.js'
import type { FileSystem, OpenFile } from '../../storage/file-system.js'

/** A record that only mentions such a name in its headers counts too. That at most spares a consumer an error. */
const HIDING_HEADERS = ['walrus-control', 'walrus-redriven']
/** At least this many of the last batches are searched. */
const BATCHES_SEARCHED = 4096

/**
 * The offset after the last visible record of the segment at `base`, which ends at `end`. It is 0 if the search finds none, and `end` if the
 * segment is damaged.
 */
export function hiddenTailStart(fs: FileSystem, directory: string, base: number, end: number): number {
  let file: OpenFile | undefined
  try {
    file = openSegmentFile(fs, path.join(directory, segmentFileName(base)), 'read')
    const batches: { position: number; bytes: number }[] = []
    const reached = walkHeaders(file, base, end, (region, at, position) => {
      if (batchKeptCount(region, at) === 0) return
      if (batches.push({ position, bytes: batchLength(region, at) }) === 2 * BATCHES_SEARCHED)
        batches.splice(0, BATCHES_SEARCHED)
    })
    if (reached < end) return end
    for (const { position, bytes } of batches.reverse()) {
      const region = Region.allocate(bytes)
      file.read(region.u8, 0, bytes, position)
      const found = visibleEndOf(region)
      if (found !== undefined) return found
    }
    return 0
  } catch (error) {
    if (error instanceof WalrusError) return end
    throw error
  } finally {
    file?.close()
  }
}

function visibleEndOf(batch: Region): number | undefined {
  const record = emptyRecordParts()
  const recordsEnd = batchRecordsEnd(batch, 0)
  let end: number | undefined
  for (let index = 0, at = BATCH_HEADER_BYTES; index < batchKeptCount(batch, 0); index++, at = record.next) {
    if (!readRecord(batch, at, recordsEnd, record)) break
    const headers = record.headersLength > 0 && Buffer.from(batch.view(record.headersAt, record.headersLength))
    if (!headers || !HIDING_HEADERS.some((name) => headers.includes(name))) end = batchRecordOffset(batch, 0, index) + 1
  }
  return end
}

/** Notes that `[start, end)` had no visible record. Returns false if the disk has no room even for an empty file. */
export function noteHiddenTail(fs: FileSystem, directory: string, start: number, end: number): boolean {
  const name = path.join(directory, hiddenFileName(start, end))
  try {
    if (start < end && !fs.exists(name)) fs.open(name, 'create').close()
    return true
  } catch (error) {
    if (isDiskFull(error)) return false
    throw error
  }
}
