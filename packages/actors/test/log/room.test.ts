import { BATCH_BYTES_MAX, type TopicConfig } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { awaitAck } from '#actors/log/append/ack.js'
import { Flushes } from '#actors/log/append/flushes.js'
import { Producer } from '#actors/log/append/producer.js'
import { NO_RECORD_OPTIONS } from '#actors/log/append/producer-options.js'
import { RecordWriter } from '#actors/log/append/record-writer.js'
import type { ControlCalls } from '#actors/log/client/calls.js'
import { claimClient, LogClient, openClient } from '#actors/log/client/log-client.js'
import type { PartitionPlace } from '#actors/log/client/place.js'
import { LEVEL_OS } from '#actors/log/common/durability.js'
import { CODECS } from '#actors/log/values/codec.js'
import {
  HEADER_STATE_AT,
  LANE_HEAD_AT,
  LANE_TAIL_AT,
  laneAt,
  STATE_CLOSED,
  WRITER_FAILED_AT,
  writerAt,
} from '#actors/runtime/memory/layout.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { expectRefusal } from './fixture.js'

// These tests run a producer without a writer. Where needed, they update shared memory as the writer would.

const PRODUCER = { producerId: 7, epoch: 0, sequenceNext: 0, level: LEVEL_OS }
const VALUE = new Uint8Array(1000)

function fixture() {
  const memory = SharedMemory.allocate(16 * 1024 * 1024)
  const number = claimClient(memory)
  openClient(memory, number)
  const client = new LogClient(memory, number, {} as ControlCalls)
  const partitions = [0, 1].map(
    (partition): PartitionPlace => ({ partition, slot: partition, writer: partition, directory: '', skip: false }),
  )
  return { memory, client, partitions }
}

test('a keyless record waits for space in any lane, but a keyed record waits for its own lane', () => {
  const { memory, client, partitions } = fixture()
  const records = new RecordWriter({
    topic: 't',
    partitions: partitions.length,
    codec: CODECS.bytes,
    takesSequences: false,
    fixed: undefined,
    batchBytesMax: BATCH_BYTES_MAX,
    openLane: (partition) => client.openLane(partitions[partition], PRODUCER, () => {}),
    requireOpen: () => {},
  })
  /** Whether the producer would have space if this lane were drained. */
  const wouldHaveRoom = (partition: number): boolean => {
    const at = laneAt(records.lanes[partition]!.lane)
    const head = Atomics.load(memory.words, at + LANE_HEAD_AT)
    Atomics.store(memory.words, at + LANE_HEAD_AT, Atomics.load(memory.words, at + LANE_TAIL_AT))
    const { hasRoom } = records
    Atomics.store(memory.words, at + LANE_HEAD_AT, head)
    // The producer caches the head, so make it read the restored value.
    expect(records.hasRoom).toBe(false)
    return hasRoom
  }
  while (records.send(VALUE, NO_RECORD_OPTIONS));
  expect(records.hasRoom).toBe(false)
  expect([wouldHaveRoom(0), wouldHaveRoom(1)]).toEqual([true, true])
  expect(records.send(VALUE, { key: 'k' })).toBe(false)
  expect(records.hasRoom).toBe(false)
  expect([wouldHaveRoom(0), wouldHaveRoom(1)].sort()).toEqual([false, true])
})

test('an append is rejected if its writer fails permanently just as its batch is published', async () => {
  const { memory, client, partitions } = fixture()
  const lane = client.openLane(partitions[0], PRODUCER, () => {})
  lane.reserve(64)
  expect(lane.addPlain(new Uint8Array(8))).toBe(true)
  Atomics.store(memory.words, writerAt(0) + WRITER_FAILED_AT, 1)
  lane.publish()
  const ack = new Promise((resolve, reject) => awaitAck(lane, 't', new Flushes(), 1, resolve, reject))
  await expectRefusal(ack, 'WRITER_FAILED')
  expect(lane.hasPending).toBe(false)
})

test('flush() reports the unacknowledged records of a log that has already closed', async () => {
  const { memory, client, partitions } = fixture()
  const config = { name: 't', codec: 'bytes', durability: 'os' } as TopicConfig
  const producer = new Producer<Uint8Array>(client, { config, partitions }, {}, () => {})
  client.producers.add(producer)
  expect(producer.send(VALUE)).toBe(true)
  Atomics.store(memory.words, HEADER_STATE_AT, STATE_CLOSED)
  client.close()
  await expectRefusal(producer.flush(), 'CLOSED', { unacknowledged: 1 })
  await expectRefusal(producer.flush(), 'CLOSED')
})
