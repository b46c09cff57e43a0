// A partition with small segments and one named producer, for the tests of trims that remove all segments.

import { encodeBatch } from '#core/format/batch-encoder.js'
import { NAMED_PRODUCER_ID_MIN } from '#core/format/layout.js'
import type { PartitionLog } from '#core/log/partition-log.js'
import { writeState } from '#core/log/state-file.js'
import type { FileSystem } from '#core/storage/file-system.js'
import { openPartition, START_MS } from './partition.js'

export const DIRECTORY = '/log/events/0'
export const PRODUCER = NAMED_PRODUCER_ID_MIN + 1

export const open = (disk: FileSystem, directory = DIRECTORY, acknowledged = 0): PartitionLog =>
  openPartition(directory, { fs: disk, segmentEntries: 4, producersSince: 0, acknowledged })

/** Appends a batch for each record, and does not sync. */
export function write(log: PartitionLog, count: number): void {
  for (let left = count; left > 0; left--) {
    const origin = { producerId: PRODUCER, producerEpoch: 1, sequenceFirst: log.offsetNext, timestampMs: START_MS }
    log.appendBatch(encodeBatch([{ value: new Uint8Array(2000) }], origin).region, 0)
  }
}

export function removeRest(log: PartitionLog): void {
  log.rollIfTrimmed(0)
  log.removeTrimmedRest(0)
}

export function trimAll(disk: FileSystem, log: PartitionLog): void {
  writeState(disk, log.directory, { offsetFirst: log.offsetNext })
  removeRest(log)
}
