import path from 'node:path'
import { COMPACTION_STATE_FILE, TOMBSTONE_MARK_FILE } from '../format/compaction-state.js'
import { encodeProducers, type StoredProducer } from '../format/producers-file.js'
import { finishReplacements } from '../segment/replace-segment.js'
import { basesWithSuffix, PRODUCERS_SUFFIX, producersFileName, segmentBases } from '../segment/segment-name.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, removeIfExists } from '../storage/publish-file.js'
import { ID_LOST, loadProducers } from './producers/producer-file.js'
import { loadState, writeState } from './state-file.js'
import { removeSegments } from './truncate-partition.js'
import { settleTicket } from './wal/wal-replay.js'

/** The starting point of a replica that lacks the earlier records. */
export interface PartitionStart {
  offset: number
  /** The producers' state at `offset`. */
  producers: readonly StoredProducer[]
  /** See `PartitionState`. */
  offsetPurged: number
}

/**
 * Removes all of a partition's records and restarts it at `offset`, as if earlier records had been trimmed. The partition must not be
 * open. A crash leaves a prefix of the old records, the new start, or an intermediate state that `dropHalfBegun` resets.
 */
export function beginPartition(
  fs: FileSystem,
  directory: string,
  { offset, producers, offsetPurged }: PartitionStart,
): void {
  finishReplacements(fs, directory)
  removeSegments(fs, directory, segmentBases(fs.list(directory)))
  const tables = basesWithSuffix(fs.list(directory), PRODUCERS_SUFFIX).map(producersFileName)
  for (const name of [...tables, COMPACTION_STATE_FILE, TOMBSTONE_MARK_FILE])
    removeIfExists(fs, path.join(directory, name))
  fs.syncDirectory(directory)
  // With the segments gone, it does not matter whether the WAL is complete.
  settleTicket(fs, directory, 'tail')
  if (offset > 0) {
    // Mimics a trim, which keeps the `.producers` file of the last removed segment.
    const table = { segmentId: ID_LOST, baseOffset: offset - 1, offsetEnd: offset, producers }
    publishFile(fs, directory, producersFileName(offset - 1), encodeProducers(table))
  }
  writeState(fs, directory, { offsetFirst: offset, producersSince: 0, offsetPurged })
}

/** Resets an interrupted `beginPartition` to offset 0. Such a partition has no segments, and no producer state for its first offset. */
export function dropHalfBegun(fs: FileSystem, directory: string): void {
  if (!fs.exists(directory) || segmentBases(fs.list(directory)).length > 0) return
  const { offsetFirst, producersSince } = loadState(fs, directory)
  if (offsetFirst > producersSince && loadProducers(fs, directory, offsetFirst) === undefined)
    writeState(fs, directory, { offsetFirst: 0 })
}
