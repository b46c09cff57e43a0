import path from 'node:path'
import { COMPACTION_STATE_FILE } from '../format/compaction-state.js'
import { encodeProducers, type StoredProducer } from '../format/producers-file.js'
import { basesWithSuffix, PRODUCERS_SUFFIX, producersFileName, segmentBases } from '../segment/segment-name.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, removeIfThere } from '../storage/publish-file.js'
import { removeSegments } from './cut-partition.js'
import { ID_LOST, loadProducers } from './producers/producer-file.js'
import { loadState, writeState } from './state-file.js'
import { settleTicket } from './wal/wal-replay.js'

/** Where a copy of a partition begins that lacks earlier records, and what it has to know of them. */
export interface Beginning {
  offset: number
  /** How far producers had come there. */
  producers: readonly StoredProducer[]
  /** See `PartitionState`. */
  offsetPurged: number
}

/**
 * Removes all records of a partition, and has it continue at an offset as if earlier ones had been trimmed. No open log may hold
 * the directory. A crash leaves the first part of the old records, the new beginning, or what `dropHalfBegun` finds.
 */
export function beginPartition(
  fs: FileSystem,
  directory: string,
  { offset, producers, offsetPurged }: Beginning,
): void {
  removeSegments(fs, directory, segmentBases(fs.list(directory)))
  const tables = basesWithSuffix(fs.list(directory), PRODUCERS_SUFFIX).map(producersFileName)
  for (const name of [...tables, COMPACTION_STATE_FILE]) removeIfThere(fs, path.join(directory, name))
  fs.syncDirectory(directory)
  // With the segments gone, it does not matter whether the WAL is complete.
  settleTicket(fs, directory, 'tail')
  if (offset > 0) {
    // As a trim leaves the file of the last segment that it has removed.
    const table = { segmentId: ID_LOST, baseOffset: offset - 1, offsetEnd: offset, producers }
    publishFile(fs, directory, producersFileName(offset - 1), encodeProducers(table))
  }
  writeState(fs, directory, { offsetFirst: offset, producersSince: 0, offsetPurged })
}

/** A partition without a segment that does not know how far producers had come at its first offset goes back to offset 0. */
export function dropHalfBegun(fs: FileSystem, directory: string): void {
  if (!fs.exists(directory) || segmentBases(fs.list(directory)).length > 0) return
  const { offsetFirst } = loadState(fs, directory)
  if (offsetFirst > 0 && loadProducers(fs, directory, offsetFirst) === undefined)
    writeState(fs, directory, { offsetFirst: 0 })
}
