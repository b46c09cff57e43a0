import { afterAll, beforeAll, expect, it } from 'vitest'
import { decodeRefusal } from '#actors/log/lanes/outcome.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { OnePartition } from './one-partition.js'

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

it('a duplicate that overlaps a batch in flight is refused along with that batch if the sync fails', () => {
  const partition = new OnePartition()
  const { threads, disk } = partition
  const first = partition.send(0, 1)
  threads.settle()
  partition.collect()
  expect(first.outcome).toBe(0)
  const second = partition.send(1, 3)
  const again = partition.send(0, 4)
  disk.coming.set('sync error', 0)
  threads.settle()
  partition.collect()
  expect(second.outcome).toBeLessThan(0)
  expect(again.outcome).toBeLessThan(0)
  const last = partition.send(1, 3)
  threads.settle()
  partition.collect()
  expect([last.outcome, partition.shared.durableOffset]).toEqual([1, 4])
})

it("a duplicate that asks for durability 'disk' has an unknown outcome if both sync and truncation fail", () => {
  const partition = new OnePartition('os')
  const { threads, disk } = partition
  const first = partition.send(0, 1)
  threads.settle()
  partition.collect()
  expect(first.outcome).toBe(0)
  const again = partition.send(0, 1, 'disk')
  disk.rates.set('sync error', 1)
  disk.rates.set('metadata error', 1)
  threads.settle()
  partition.collect()
  expect(decodeRefusal(again.outcome!, 't').code).toBe('UNKNOWN_OUTCOME')
})
