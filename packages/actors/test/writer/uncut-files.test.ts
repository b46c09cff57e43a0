import { afterAll, beforeAll, expect, it } from 'vitest'
import { decodeRefusal } from '#actors/log/lanes/outcome.js'
import { openPartition } from '../../../core/test/support/partition.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { DIRECTORY, OnePartition } from './one-partition.js'

// If a file cannot be truncated, the next process may find the records written to it. A producer must therefore never be told that such a
// record was not stored.

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

/** Creates a partition whose open segment already has an acknowledged record. */
function partitionWithRecord(): OnePartition {
  const partition = new OnePartition()
  partition.send(0, 1)
  partition.threads.settle()
  return partition
}

it('a record has an unknown outcome if its sync fails and its file cannot be truncated', () => {
  const partition = partitionWithRecord()
  const { threads, disk } = partition
  const sent = partition.send(1, 1)
  disk.coming.set('sync error', 0)
  disk.rates.set('metadata error', 1)
  threads.settle()
  partition.collect()
  expect(decodeRefusal(sent.outcome!, 't').code).toBe('UNKNOWN_OUTCOME')
})

it('a record has an unknown outcome if its writer died and the next writer cannot truncate the file', () => {
  const partition = partitionWithRecord()
  const { threads, disk } = partition
  const sent = partition.send(1, 99)
  // The first batch fills the segment. The writer writes it, and dies while creating the next segment for the second batch.
  partition.send(100, 1)
  disk.meanwhile = { calls: 1, action: () => threads.die() }
  threads.turn('writer')
  disk.rates.set('metadata error', 1)
  threads.succeed()
  threads.settle()
  partition.collect()
  expect(decodeRefusal(sent.outcome!, 't').code).toBe('UNKNOWN_OUTCOME')
  // The next process would find the batch.
  expect(openPartition(DIRECTORY, { fs: disk.clone() }).offsetNext).toBe(100)
})

it('a record has an unknown outcome if its writer died and the disk fails before the next writer reaches the record', () => {
  const partition = partitionWithRecord()
  const { threads, disk } = partition
  const sent = partition.send(1, 99)
  partition.send(100, 1)
  disk.meanwhile = { calls: 1, action: () => threads.die() }
  threads.turn('writer')
  threads.succeed()
  // The next writer handles these first. The disk fails while it writes them to a new segment.
  partition.sendFirst(99)
  partition.sendFirst(2)
  const fail = (): void => {
    disk.rates.set('write error', 1)
    disk.rates.set('metadata error', 1)
  }
  disk.meanwhile = { calls: 3, action: fail }
  threads.settle()
  partition.collect()
  expect(decodeRefusal(sent.outcome!, 't').code).toBe('UNKNOWN_OUTCOME')
  expect(openPartition(DIRECTORY, { fs: disk.clone() }).offsetNext).toBe(100)
})
