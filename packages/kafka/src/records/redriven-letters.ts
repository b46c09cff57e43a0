// Kafka clients do not see redriven dead letters, so they may take over a group only after the group has handled all such letters.

import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchKeptCount,
  batchLength,
  batchRecordOffset,
  batchRecordsEnd,
  emptyRecordParts,
  readRecord,
} from '@walrus-log/core'
import { type Backend, BackendError, type StoredBatches } from '../backend.js'
import type { KafkaCursor } from '../group-store.js'
import { ReadPace, TURN_BYTES } from './pacing.js'
import { malformedRecords } from './refusal.js'
import { redrivenGroup } from './stored-headers.js'

/** The offset of the group's first redriven letter at or after its cursor. Scans the group's entire backlog. Fails with a `BackendError`. */
export async function findRedriven(
  backend: Backend,
  group: string,
  { topic, partition, offset }: KafkaCursor,
): Promise<number | undefined> {
  const offsets = await backend.offsetsOf(topic, partition)
  if (offsets === undefined) throw new BackendError('unavailable', "the partition's leader does not answer")
  const pace = new ReadPace(backend.clock)
  let found: number | undefined
  for (let next = Math.max(offset, offsets.first); next < offsets.end && found === undefined; await pace.turn()) {
    next = await backend.readOf(topic, partition, next, TURN_BYTES, (stored) => {
      pace.count(stored.to - stored.from)
      found = firstLetter(stored, topic, group, offset)
      return stored.next
    })
  }
  return found
}

function firstLetter(
  { region, from, to }: StoredBatches,
  topic: string,
  group: string,
  first: number,
): number | undefined {
  const record = emptyRecordParts()
  for (let batchAt = from; batchAt < to; batchAt += batchLength(region, batchAt)) {
    const count = batchKeptCount(region, batchAt)
    const recordsEnd = batchRecordsEnd(region, batchAt)
    for (let index = 0, at = batchAt + BATCH_HEADER_BYTES; index < count; index++, at = record.next) {
      if (!readRecord(region, at, recordsEnd, record)) throw malformedRecords(batchBaseOffset(region, batchAt))
      if (redrivenGroup(region, record, topic) !== group) continue
      const offset = batchRecordOffset(region, batchAt, index)
      if (offset >= first) return offset
    }
  }
  return undefined
}
