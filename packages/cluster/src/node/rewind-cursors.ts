import {
  CURSOR_TOPIC,
  type CursorKey,
  CursorTable,
  cursorBatches,
  cursorsPastEnd,
  decodeCursor,
  encodeBatch,
  encodeCursor,
  type FileSystem,
  forgetKafkaMembers,
  isWalrusError,
  PartitionLog,
  rewindCursor,
  TopicStore,
} from '@walrus-log/core'
import { PIECE_BYTES, ReplicaReader } from '../replication/storage/replica-reader.js'
import { visitRecords } from '../replication/values.js'

/**
 * Durably rewinds committed offsets that are past the end of their partition, as a single-host log does when it opens a topic. Otherwise
 * the groups would skip the next records at those offsets. Kafka's members have to rejoin.
 *
 * No process may have the log open. `endOf` returns undefined for a deleted topic.
 */
export function rewindCursors(
  fs: FileSystem,
  directory: string,
  endOf: (key: CursorKey) => number | undefined,
  now: () => number,
): void {
  const store = new TopicStore(fs, directory)
  const { segmentBytes, segmentEntries } = store.get(CURSOR_TOPIC)
  const log = PartitionLog.open({
    fs,
    directory: store.partitionDirectory(CURSOR_TOPIC, 0),
    partition: 0,
    segmentBytes,
    segmentEntries,
    recovery: 'strict',
    now,
    producersSince: 0,
  })
  try {
    const table = readCursors(fs, log)
    const moved = cursorsPastEnd(table, endOf).map((entry) => rewindCursor(entry, endOf(entry)!))
    for (const values of cursorBatches([...moved, ...forgetKafkaMembers(table)].map((entry) => encodeCursor(entry)))) {
      const records = values.map((value) => ({ value }))
      const origin = { producerId: 0, producerEpoch: 0, sequenceFirst: 0, timestampMs: now() }
      log.appendBatch(encodeBatch(records, origin).region, 0)
    }
    log.sync()
  } finally {
    log.close()
  }
}

function readCursors(fs: FileSystem, log: PartitionLog): CursorTable {
  const table = new CursorTable()
  const take: Parameters<typeof visitRecords>[1] = ({ value }, offset) => {
    try {
      table.maybeTake(decodeCursor(value, offset))
    } catch (error) {
      // Skip a record that is not a cursor, as the group coordinator does.
      if (!isWalrusError(error)) throw error
    }
  }
  const reader = new ReplicaReader(fs, log.directory)
  const written = { baseOffset: log.openBaseOffset, position: log.positionWritten }
  try {
    for (let offset = log.offsetFirst; offset < log.offsetNext;)
      offset = visitRecords(reader.read(offset, log.offsetNext, PIECE_BYTES, written)!, take)
  } finally {
    reader.close()
  }
  return table
}
