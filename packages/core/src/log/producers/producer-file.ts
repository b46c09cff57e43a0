import path from 'node:path'
import { systemErrorCode, WalrusError } from '../../errors.js'
import { decodeProducers, type StoredProducer } from '../../format/producers-file.js'
import { loadSegmentId } from '../../segment/gaps.js'
import { basesWithSuffix, indexFileName, PRODUCERS_SUFFIX, producersFileName } from '../../segment/segment-name.js'
import type { FileSystem } from '../../storage/file-system.js'
import { readWholeFile } from '../../storage/publish-file.js'

// A segment's `.producers` file tells how far idempotent producers had come where the segment ends. The file of the last segment
// that was trimmed away stays. It tells the same of the log's beginning, and the batches tell the rest. So the names are known
// wherever the log is cut, and whichever other file is damaged.

/** Stands for the id of a segment whose header is lost; no segment has it. */
export const ID_LOST = 0

/**
 * How far idempotent producers had come at `offset`, where a segment ends or the log begins. Undefined if no file tells it, or
 * none that can be believed. `base`: of the segment that ends there, by default the last one below that has such a file.
 */
export function loadProducers(
  fs: FileSystem,
  directory: string,
  offset: number,
  base = basesWithSuffix(fs.list(directory), PRODUCERS_SUFFIX).findLast((other) => other < offset),
): readonly StoredProducer[] | undefined {
  if (base === undefined) return undefined
  const name = path.join(directory, producersFileName(base))
  if (!fs.exists(name)) return undefined
  try {
    const file = decodeProducers(readWholeFile(fs, name), name)
    // A file that a later life of the segment has overtaken says something else.
    return file.offsetEnd === offset && isOfSegment(fs, directory, base, file.segmentId) ? file.producers : undefined
  } catch (error) {
    if (error instanceof WalrusError && error.code === 'SEGMENT_CORRUPT') return undefined
    throw error
  }
}

function isOfSegment(fs: FileSystem, directory: string, base: number, segmentId: number): boolean {
  try {
    return segmentId === (loadSegmentId(fs, directory, base) ?? ID_LOST)
  } catch (error) {
    // Only a trim takes a segment and leaves this file.
    if (systemErrorCode(error) === 'ENOENT') return true
    throw error
  }
}

/**
 * How many of the first `forgotten` segments may be removed without losing how far idempotent producers came. `bases` are
 * ascending, with at least one more segment. No idempotent producer has written below `since`; undefined if none was ever opened.
 */
export function countDispensable(
  fs: FileSystem,
  directory: string,
  bases: readonly number[],
  forgotten: number,
  since: number | undefined,
): number {
  if (since === undefined) return forgotten
  for (let count = forgotten; count > 0; count--) {
    const begin = bases[count]
    if (begin <= since) return count
    if (loadProducers(fs, directory, begin) === undefined) continue
    // Of a log that is not synced, a loss of power may take all that is not sealed, and then it would begin elsewhere.
    return fs.exists(path.join(directory, indexFileName(begin))) ? count : count - 1
  }
  return 0
}
