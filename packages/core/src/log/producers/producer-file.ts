import path from 'node:path'
import { systemErrorCode } from '../../errors.js'
import { decodeProducers, type StoredProducer } from '../../format/producers-file.js'
import { loadSegmentId } from '../../segment/gaps.js'
import { basesWithSuffix, indexFileName, PRODUCERS_SUFFIX, producersFileName } from '../../segment/segment-name.js'
import type { FileSystem } from '../../storage/file-system.js'
import { readWholeFile } from '../../storage/publish-file.js'
import { loadParked } from '../state-file.js'

// A `.producers` file is a snapshot of the idempotent producers' state at the end of its segment. The file of the last trimmed segment
// is kept, as the snapshot for the start of the log. The state can therefore be rebuilt from the batches wherever the log is
// truncated, and even if any other snapshot is damaged.

/** A placeholder id for a segment whose header is lost. No real segment has this id. */
export const ID_LOST = 0

/**
 * Loads the producers' state at `offset`, which is a segment's end or the log's start. Returns undefined if there is no valid snapshot.
 * `base` is the base offset of the segment that ends at `offset`, and defaults to that of the last snapshot below it.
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
    // The snapshot is stale if the segment was since truncated, extended or replaced.
    return file.offsetEnd === offset && isOfSegment(fs, directory, base, file.segmentId) ? file.producers : undefined
  } catch (error) {
    // A merge may remove the file at any time.
    if (['SEGMENT_CORRUPT', 'ENOENT'].includes(systemErrorCode(error))) return undefined
    throw error
  }
}

/** The producers' state at `offset`, if a trim has parked it in the state file. That moves `since` to the same offset. */
export function parkedProducers(
  fs: FileSystem,
  directory: string,
  offset: number,
  since: number | undefined,
): readonly StoredProducer[] | undefined {
  const parked = offset > 0 && offset === since ? loadParked(fs, directory) : undefined
  return parked?.offsetEnd === offset ? parked.producers : undefined
}

function isOfSegment(fs: FileSystem, directory: string, base: number, segmentId: number): boolean {
  try {
    return segmentId === (loadSegmentId(fs, directory, base) ?? ID_LOST)
  } catch (error) {
    // The segment is gone but its snapshot remains, which can only be the result of a trim or a merge.
    if (systemErrorCode(error) === 'ENOENT') return true
    throw error
  }
}

/**
 * How many of the first `trimmed` segments can be removed without losing the producers' state. `bases` is ascending, and includes at
 * least one more segment. No idempotent producer has written below `since`, which is undefined if none was ever opened.
 */
export function countSafeToRemove(
  fs: FileSystem,
  directory: string,
  bases: readonly number[],
  trimmed: number,
  since: number | undefined,
): number {
  if (since === undefined) return trimmed
  for (let count = trimmed; count > 0; count--) {
    const begin = bases[count]
    if (begin <= since) return count
    if (loadProducers(fs, directory, begin) === undefined) continue
    // If the next segment is unsealed, a power failure could lose it and change the log's start. So keep one more segment.
    return fs.exists(path.join(directory, indexFileName(begin))) ? count : count - 1
  }
  return 0
}
