import path from 'node:path'
import { batchBaseOffset, batchLength, batchRecordCount } from '../format/batch.js'
import { BATCH_HEADER_BYTES } from '../format/layout.js'
import { emptyRecordParts, readRecord } from '../format/record.js'
import { Region } from '../format/region.js'
import { READ_CHUNK_BYTES } from '../limits.js'
import { loadState, writeState } from '../log/state-file.js'
import type { TopicRequest } from '../log/topics/topic-store.js'
import { indexFileName, segmentBases, segmentFileName } from '../segment/segment-name.js'
import { SegmentReader } from '../segment/segment-reader.js'
import type { FileSystem } from '../storage/file-system.js'
import { type CursorEntry, type CursorTable, decodeCursor } from './cursor.js'

/*
 * The cursor log is a partition like any other, whose records are cursors. It is kept short in three steps, any of which
 * may be the last one before a crash:
 *
 *   1. S = the acknowledged end; the table is brought up to S
 *   2. every live cursor is appended again as a copy, and these are synced
 *   3. segments that end at or below S are removed, the oldest first
 *
 * After 2, all that the log says below S is said again above it; commits at or above S stay. Copies of an interrupted 2
 * say nothing new.
 */

/** The topic that cursors are kept in. It is like any other, except that applications may not use it. */
export const CURSOR_TOPIC = '__cursors'

/** Small segments, because the log is made shorter by whole ones. */
export const CURSOR_TOPIC_REQUEST: TopicRequest = {
  partitions: 1,
  codec: 'bytes',
  durability: 'disk',
  segmentBytes: 1024 * 1024,
}

/** The log is made shorter after this many commits: some 3 MB, which are read in a few milliseconds at the next open. */
const COMMITS_MAX = 16_384
/** And not before it holds this many times what is alive, so that copying costs a fraction of what was written. */
const COMMITS_PER_CURSOR = 4

/** After how many further records the log is to be made shorter. */
export const commitsMax = (table: CursorTable): number => Math.max(COMMITS_MAX, table.size * COMMITS_PER_CURSOR)

/**
 * Brings `table` up to what the cursor log in `directory` says below `end`, from `from` on (undefined: from its start).
 * `end` is acknowledged. Throws `SEGMENT_CORRUPT`.
 */
export function readCursorLog(
  fs: FileSystem,
  directory: string,
  range: { from: number | undefined; end: number },
  table: CursorTable,
): void {
  const from = range.from ?? segmentBases(fs.list(directory))[0] ?? range.end
  if (from >= range.end) return
  const reader = new SegmentReader(fs, directory)
  try {
    let region = Region.allocate(READ_CHUNK_BYTES)
    let at = reader.locate(from)
    while (at.offset < range.end) {
      const filled = reader.fill(at, region, range.end, true)
      if (filled.bytesNeeded !== undefined) region = Region.allocate(filled.bytesNeeded)
      for (let batch = 0; batch < filled.bytes; batch += batchLength(region, batch))
        takeBatch(region, batch, from, table)
      at = filled.next
    }
  } finally {
    reader.close()
  }
}

function takeBatch(region: Region, batch: number, from: number, table: CursorTable): void {
  const parts = emptyRecordParts()
  const end = batch + batchLength(region, batch)
  const baseOffset = batchBaseOffset(region, batch)
  let at = batch + BATCH_HEADER_BYTES
  for (let index = 0; index < batchRecordCount(region, batch); index++) {
    const offset = baseOffset + index
    const isWhole = readRecord(region, at, end, parts)
    const value = isWhole && parts.valueLength >= 0 ? bytesOf(region, parts.valueAt, parts.valueLength) : null
    if (offset >= from) table.maybeTake(decodeCursor(value, offset))
    at = parts.next
  }
}

function bytesOf(region: Region, at: number, length: number): Uint8Array {
  return region.u8.subarray(at, at + length)
}

/** Cursors with marks may have a thousand times the usual size. So the log is also made shorter after commits of this many bytes. */
export const COMMIT_BYTES_MAX = 8 * 1024 * 1024

/** A batch of cursors ends at this many, or with the one that brings it to this many bytes. */
const BATCH_CURSORS = 256
const BATCH_BYTES = 256 * 1024

/** Encoded cursors in the batches in which they are appended. */
export function cursorBatches(values: readonly Uint8Array[]): Uint8Array[][] {
  const batches: Uint8Array[][] = []
  let bytes = BATCH_BYTES
  for (const value of values) {
    if (bytes >= BATCH_BYTES || batches[batches.length - 1].length === BATCH_CURSORS) {
      batches.push([])
      bytes = 0
    }
    batches[batches.length - 1].push(value)
    bytes += value.length
  }
  return batches
}

/** Copies of all live cursors, to be appended in step 2. */
export function cursorCopies(table: CursorTable): CursorEntry[] {
  return [...table.entries()]
}

/**
 * Step 3. Removes sealed segments only. Each removal is durable before the next one, because a loss of power could
 * otherwise leave a hole between segments, which recovery takes for damage. Returns the number of removed segments.
 */
export function trimCursorLog(fs: FileSystem, directory: string, before: number): number {
  const names = new Set(fs.list(directory))
  const bases = segmentBases([...names])
  let count = 0
  // Not sealed yet: the sync thread is working on it, and the next trim takes it.
  while (count + 1 < bases.length && bases[count + 1] <= before && names.has(indexFileName(bases[count]))) count++
  if (count === 0) return 0
  // Said first, as with all that is forgotten: a log that begins later than it says has lost something.
  writeState(fs, directory, { offsetFirst: Math.max(loadState(fs, directory).offsetFirst, bases[count]) })
  for (const base of bases.slice(0, count)) {
    // Either file may remain alone. Recovery knows an index before the first segment as the rest of a trim, and it
    // reads and seals a segment without its index.
    fs.remove(path.join(directory, segmentFileName(base)))
    fs.remove(path.join(directory, indexFileName(base)))
    fs.syncDirectory(directory)
  }
  return count
}
