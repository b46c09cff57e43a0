// The offset below which tombstones are waiting for their removal. No older record of their keys remains, so a read that begins now needs
// none of them. All later tombstones stay for at least another grace period, which is the time that such a read has to reach them.

import path from 'node:path'
import { systemErrorCode } from '../errors.js'
import {
  COMPACTION_STATE_BYTES,
  COMPACTION_STATE_FILE,
  type CompactionState,
  decodeCompactionState,
  encodeCompactionState,
  TOMBSTONE_MARK_FILE,
} from '../format/compaction-state.js'
import { segmentBases } from '../segment/segment-name.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, readWholeFile } from '../storage/publish-file.js'

const NONE: CompactionState = { cleanedTo: 0, digest: 0, tombstonesDueMs: 0 }

function load(fs: FileSystem, directory: string, file: string): CompactionState {
  const name = path.join(directory, file)
  try {
    return fs.exists(name) ? decodeCompactionState(readWholeFile(fs, name, COMPACTION_STATE_BYTES), name) : NONE
  } catch (error) {
    if (['ENOENT', 'SEGMENT_CORRUPT'].includes(systemErrorCode(error))) return NONE
    throw error
  }
}

const isTruncatedBelow = (fs: FileSystem, directory: string, offset: number): boolean =>
  offset > 0 && !segmentBases(fs.list(directory)).some((base) => base >= offset)

/** The mark's offset, or 0. */
export function cleanedOffset(fs: FileSystem, directory: string): number {
  const { cleanedTo } = load(fs, directory, TOMBSTONE_MARK_FILE)
  if (cleanedTo === 0 || isTruncatedBelow(fs, directory, cleanedTo)) return 0
  // When 0.5.0 starts a replica over, it removes only the compaction state.
  return Math.min(cleanedTo, load(fs, directory, COMPACTION_STATE_FILE).cleanedTo)
}

/** Resets a mark that lies beyond the log's end, before other records take its offsets. */
export function resetStaleMark(fs: FileSystem, directory: string): void {
  if (isTruncatedBelow(fs, directory, load(fs, directory, TOMBSTONE_MARK_FILE).cleanedTo))
    publishFile(fs, directory, TOMBSTONE_MARK_FILE, encodeCompactionState(NONE))
}

/**
 * Returns the offset below which tombstones have been marked for a whole grace period. `ends` has the end offsets of the clean segments
 * whose tombstones may not be removed yet. The mark moves to the last of them once it covers none.
 */
export function advanceMark(
  { fs, directory, nowMs, deleteGraceMs }: { fs: FileSystem; directory: string; nowMs: number; deleteGraceMs: number },
  ends: readonly number[],
): number {
  if (ends.length === 0) return 0
  let mark = load(fs, directory, TOMBSTONE_MARK_FILE)
  const tombstonesDueMs = nowMs + deleteGraceMs
  // A later due time was stored under a longer grace period, or while the clock was ahead.
  if (mark.cleanedTo < ends[0] || mark.tombstonesDueMs > tombstonesDueMs) {
    mark = { cleanedTo: ends.at(-1)!, digest: 0, tombstonesDueMs }
    publishFile(fs, directory, TOMBSTONE_MARK_FILE, encodeCompactionState(mark))
  }
  return mark.tombstonesDueMs <= nowMs ? mark.cleanedTo : 0
}
