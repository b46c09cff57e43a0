import { expect, onTestFinished, test, vi } from 'vitest'
import { currentPartitions } from '#actors/log/client/added-partitions.js'
import type { TopicPlace } from '#actors/log/client/place.js'
import { endReading, SharedPartition } from '#actors/log/common/shared-partition.js'
import { PartitionSlots } from '#actors/log/host/partition-slots.js'
import { openLanes } from '#actors/log/lanes/lane-table.js'
import { poolsOf } from '#actors/log/stats/pools.js'
import { claimLaneSlot, releaseLaneSlot } from '#actors/runtime/lanes/lane-slots.js'
import { PARTITIONS_OPEN_MAX } from '#actors/runtime/memory/layout.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { performance } from '#actors/runtime/timers.js'
import { Walrus } from '#actors/walrus/walrus.js'
import { expectRefusal, openLog, readValues } from './fixture.js'

const LANE_BYTES = 16 << 20

test("a closed partition's slot is reused after a delay, and stale references see the partition as deleted", () => {
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const memory = SharedMemory.allocate(LANE_BYTES)
  let nowMs = 0
  const slots = new PartitionSlots(memory, () => nowMs)
  for (let count = 0; count < PARTITIONS_OPEN_MAX; count++) slots.take('t')
  const old = new SharedPartition(memory, 7)
  old.addWaiter()
  old.moveDurable({ baseOffset: 0, position: 100, offset: 5 })
  slots.retire(7)
  expect(() => slots.take('t')).toThrow('MAILBOX_FULL')
  nowMs = 60_000
  const reused = new SharedPartition(memory, slots.take('t'))
  expect([old.isDeleted, reused.isDeleted, reused.durableOffset]).toEqual([true, false, 0])
  reused.addWaiter()
  old.removeWaiter()
  // A signal wakes only if a waiter is still counted.
  expect(Atomics.waitAsync(memory.words, reused.signalAt, reused.signals).async).toBe(true)
  reused.signal()
  expect(Atomics.notify(memory.words, reused.signalAt)).toBe(0)
  reused.setNext({ slot: 8, writer: 0 })
  expect(currentPartitions(memory, { partitions: [{ slot: 7 }] } as TopicPlace)).toHaveLength(1)
})

test('deleting a topic ends the waits that its former readers left behind', () => {
  const memory = SharedMemory.allocate(LANE_BYTES)
  const { signalAt, signals } = new SharedPartition(memory, 0)
  expect(Atomics.waitAsync(memory.words, signalAt, signals).async).toBe(true)
  endReading(memory, [{ slot: 0 }])
  expect(Atomics.notify(memory.words, signalAt)).toBe(0)
})

test('a topic that does not fit is refused whole, after a warning, and the internal topics still fit', () => {
  onTestFinished(() => void vi.restoreAllMocks())
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const memory = SharedMemory.allocate(LANE_BYTES)
  let nowMs = 0
  const slots = new PartitionSlots(memory, () => nowMs)
  for (let slot = 0; slot < 65_520; slot++) slots.take(slot < 4096 ? 'wide' : `t${slot >> 4}`)
  expect(warned.mock.calls).toEqual([[expect.stringContaining("topic 'wide', with 4096"), { code: 'WALRUS_POOL' }]])
  expect(() => slots.requireRoom('t', 1)).toThrow('MAILBOX_FULL')
  slots.requireRoom('__cursors', 1)
  for (let slot = 0; slot < 100; slot++) slots.retire(slot)
  expect(poolsOf(memory).usage()).toEqual([{ pool: 'open_partitions', used: 65_420, max: PARTITIONS_OPEN_MAX }])
  expect(() => slots.requireRoom('t', 100)).toThrow('MAILBOX_FULL')
  nowMs = 60_000
  slots.requireRoom('t', 100)
  expect(() => slots.requireRoom('t', 101)).toThrow('MAILBOX_FULL')
})

test('a new topic works in reused slots, and the producer and reader of the deleted topic that had those slots cannot access it', async () => {
  // Pretend that all other slots are in use, and that the reuse delay of each closed slot has passed.
  const { take, retire } = PartitionSlots.prototype
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(PartitionSlots.prototype, 'retire').mockImplementation(function (this: PartitionSlots, slot) {
    const clock = vi.spyOn(performance, 'now').mockReturnValue(Number.NEGATIVE_INFINITY)
    retire.call(this, slot)
    clock.mockRestore()
    this.used = PARTITIONS_OPEN_MAX
  })
  const taken: number[] = []
  vi.spyOn(PartitionSlots.prototype, 'take').mockImplementation(function (this: PartitionSlots, topic) {
    taken.push(take.call(this, topic))
    return taken.at(-1)!
  })
  const walrus = await openLog(undefined, { durability: 'disk' }, Walrus)
  const settings = { codec: 'utf8', segmentEntries: 2 } as const
  const deleted = await walrus.topic<string>('t', settings)
  const stale = deleted.producer()
  await stale.append('old')
  await walrus.deleteTopic('t')
  const topic = await walrus.topic<string>('t', settings)
  expect(taken).toEqual([0, PARTITIONS_OPEN_MAX])
  const producer = topic.producer()
  for (const value of 'abcde') await producer.append(value)
  await expectRefusal(stale.append('late'), 'UNKNOWN_TOPIC')
  await expectRefusal(readValues(deleted), 'UNKNOWN_TOPIC')
  await topic.trim({ before: 2 })
  expect(await readValues(topic)).toEqual([...'cde'])
})

test('a lane slot that one writer has freed is reassigned to another writer that has no free slot', () => {
  const memory = SharedMemory.allocate(LANE_BYTES)
  const take = (writer: number): number => claimLaneSlot(memory, { writer, slot: writer, client: 0, producerId: 1 }, 2)
  for (const lane of [take(0), take(0)]) releaseLaneSlot(memory, lane, 0)
  expect([take(1), take(1)]).toEqual([0, 1])
  expect([openLanes(memory, 0, 2), openLanes(memory, 1, 2)]).toEqual([[], [0, 1]])
  expect(() => take(0)).toThrow('all 2 lanes are taken')
})
