// Removes the trimmed segments that `removeTrimmed` must leave: the newest ones, which a writer reads again after a failure, and those that
// are the only source of the producers' sequences. Only the thread that writes the partition may do that. It needs no free space.
//
// What those segments preserve is first made durable elsewhere: the next offset is in `partition.state`, and the sequences are in a
// `.producers` file, or parked in `partition.state` if the disk has no room for one. The partition may be left without a segment, like a
// replica that `beginPartition` has started.

import path from 'node:path'
import { systemErrorCode } from '../../errors.js'
import { TRIMMED_REST_BYTES } from '../../limits.js'
import { finishReplacements } from '../../segment/replace-segment.js'
import { indexFileName, segmentBases, segmentFileName } from '../../segment/segment-name.js'
import type { FileSystem, OpenFile } from '../../storage/file-system.js'
import { fileBytes, removeIfExists } from '../../storage/publish-file.js'
import { loadProducers } from '../producers/producer-file.js'
import { saveProducersAt } from '../producers/producer-recovery.js'
import { ensureState, loadParked, loadState } from '../state-file.js'
import { hiddenTailStart, noteHiddenTail } from './hidden-tail.js'
import { type OpenPlace, removeOldest } from './trim.js'

/** Returns the base offsets of the segments whose records are all trimmed, if they take more than `restBytes`. The log ends at `end`. */
export function trimmedRest(
  fs: FileSystem,
  directory: string,
  end: OpenPlace,
  restBytes: number = TRIMMED_REST_BYTES,
): number[] {
  const { offsetFirst } = loadState(fs, directory)
  const bases = segmentBases(fs.list(directory)).filter((base) => base < end.offset)
  const trimmed = bases.filter((_, index) => (bases[index + 1] ?? end.offset) <= offsetFirst)
  const bytesOf = (base: number): number =>
    base === end.baseOffset ? end.position : fileBytes(fs, path.join(directory, segmentFileName(base)))
  return trimmed.reduce((sum, base) => sum + bytesOf(base), 0) > restBytes ? trimmed : []
}

/**
 * Removes the segments of `trimmedRest`, none of which may be open for appending. Returns the offset at which the files now begin, or
 * undefined if nothing was removed. No idempotent producer has written below `since`, which is undefined if none was ever opened.
 */
export function removeTrimmedRest(
  fs: FileSystem,
  directory: string,
  end: OpenPlace,
  since: number | undefined,
  restBytes?: number,
): number | undefined {
  finishReplacements(fs, directory)
  const trimmed = trimmedRest(fs, directory, end, restBytes)
  const last = trimmed.at(-1)
  const next: number | undefined = segmentBases(fs.list(directory))[trimmed.length]
  const begin = next ?? end.offset
  // A segment beyond the end is left over from a failed write, and must not become the first.
  if (last === undefined || begin > end.offset) return undefined
  // A power failure may leave either of these as the first segment, so both must be intact.
  for (const base of next === undefined ? [last] : [last, next]) syncUnlessSealed(fs, directory, base)
  const hiddenStart = hiddenTailStart(fs, directory, last, begin)
  const isNoted = noteHiddenTail(fs, directory, hiddenStart, begin)
  fs.syncDirectory(directory)
  const isKnownAt = (offset: number): boolean =>
    since === undefined || since >= offset || loadProducers(fs, directory, offset) !== undefined
  if (!isKnownAt(begin) && !saveProducersAt(fs, directory, trimmed, begin, since!)) {
    // Make room with the segments that the sequences do not depend on. If there are none, the others must wait for a free block.
    const count = trimmed.findLastIndex(isKnownAt)
    if (count <= 0) return undefined
    syncUnlessSealed(fs, directory, trimmed[count])
    removeOldest(fs, directory, trimmed.slice(0, count))
    return removeTrimmedRest(fs, directory, end, since, 0) ?? trimmed[count]
  }
  removeOldest(fs, directory, trimmed.slice(0, -1))
  if (next === undefined) {
    // An index without any segment would count as damage.
    removeIfExists(fs, path.join(directory, indexFileName(last)))
    fs.syncDirectory(directory)
  }
  removeAndFree(fs, directory, last)
  if (!isNoted && noteHiddenTail(fs, directory, hiddenStart, begin)) fs.syncDirectory(directory)
  if (loadParked(fs, directory) !== undefined) ensureState(fs, directory)
  return begin
}

function syncUnlessSealed(fs: FileSystem, directory: string, base: number): void {
  if (fs.exists(path.join(directory, indexFileName(base)))) return
  const file = fs.open(path.join(directory, segmentFileName(base)), 'write')
  try {
    file.sync()
  } finally {
    file.close()
  }
}

/** Readers that wait at the end of the log keep its last file open, and with it the space that the next append needs. So the file is emptied too. */
function removeAndFree(fs: FileSystem, directory: string, base: number): void {
  const file = (fs.raw ?? fs).open(path.join(directory, segmentFileName(base)), 'write')
  try {
    removeOldest(fs, directory, [base])
    if (!hasName(file)) file.truncate(0)
  } finally {
    file.close()
  }
}

/** A copy of the log may have a hard link to the file. */
function hasName(file: OpenFile): boolean {
  try {
    file.sync()
    return true
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return false
    throw error
  }
}
