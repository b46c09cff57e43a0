import { BATCH_HEADER_BYTES, closeBatch, Region, stampBatch } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { DirectPartition } from '#actors/log/direct/direct-partition.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'

const KEY = 7
const endsAt = (offset: number) => ({ first: 0, baseOffset: 0, position: 100 * offset, offset })

function checkedPartition(): DirectPartition {
  const place = { partition: 0, slot: 0, writer: 0, directory: '', skip: false }
  const partition = new DirectPartition(
    SharedMemory.allocate(16 << 20),
    { topic: 't', createdMs: 1, partition: 0 },
    place,
  )
  partition.shared.directKey = KEY
  return partition
}

test('the later of the two acknowledged points counts', () => {
  const partition = checkedPartition()
  const { shared } = partition
  partition.advance(endsAt(5), 0)
  shared.moveDurable(endsAt(3))
  expect([shared.durableOffset, shared.durable.position]).toEqual([5, 500])
  shared.moveDurable(endsAt(8))
  partition.advance(endsAt(6), 0)
  expect([shared.durableOffset, shared.durable.position]).toEqual([8, 800])
})

test('the main thread ignores what it has learned before a loss, or reads late from the last owner', () => {
  const partition = checkedPartition()
  const { shared } = partition
  const batch = Region.allocate(BATCH_HEADER_BYTES)
  const fields = {
    attributes: 0,
    timestampFirst: 0,
    timestampMax: 0,
    producerId: 1,
    producerEpoch: 0,
    sequenceFirst: 0,
  }
  closeBatch(batch, 0, BATCH_HEADER_BYTES, { ...fields, recordCount: 1 })
  stampBatch(batch, 0, { baseOffset: 4, acknowledgedOffset: 0, leaseEpoch: 1, segmentId: 0 })
  partition.wakes.add(() => {}).add(() => {})
  partition.keep(batch.u8, endsAt(5), 0)
  partition.advance(endsAt(5), partition.checkedLosses(KEY))
  expect(partition.take(4, 5)).toBeDefined()
  shared.noteLoss(2)
  partition.advance(endsAt(6), 0)
  expect([shared.durableOffset, partition.checkedLosses(KEY), partition.take(4, 5)]).toEqual([2, -1, undefined])
})
