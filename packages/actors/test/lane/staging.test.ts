import {
  BATCH_HEADER_BYTES,
  batchLength,
  batchRecordCount,
  batchSequenceFirst,
  batchTimestampFirst,
  isBodyIntact,
  type RawRecord,
  Region,
  type TopicConfig,
  writeRecord,
} from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import type { PartitionGrowth } from '#actors/log/append/partition-growth.js'
import { Producer } from '#actors/log/append/producer.js'
import { NO_RECORD_OPTIONS } from '#actors/log/append/producer-options.js'
import { RecordWriter } from '#actors/log/append/record-writer.js'
import type { ControlCalls } from '#actors/log/client/calls.js'
import { claimClient, LogClient, openClient } from '#actors/log/client/log-client.js'
import { endTurn } from '#actors/log/client/turn.js'
import { openLanes } from '#actors/log/lanes/lane-table.js'
import type { LargeBatches } from '#actors/log/lanes/large-batches.js'
import { encodeRefusal } from '#actors/log/lanes/outcome.js'
import { WriterLane } from '#actors/log/lanes/writer-lane.js'
import { CODECS } from '#actors/log/values/codec.js'
import { DOORBELL_AWAKE, DOORBELL_SLEEPING, WRITER_DOORBELL_AT, writerAt } from '#actors/runtime/memory/layout.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { below, randomBytes, randomOf, SEED } from '../../../core/test/support/random.js'

// These tests take the place of the writer, so that they decide when it is asleep or behind.

const KIB = 1024

function fixture() {
  const memory = SharedMemory.allocate(256 * KIB * KIB)
  const number = claimClient(memory)
  openClient(memory, number)
  const client = new LogClient(memory, number, {} as ControlCalls)
  onTestFinished(() => client.close())
  let slots = 0
  return {
    client,
    setWriterAsleep: (isAsleep: boolean) =>
      Atomics.store(memory.words, writerAt(0) + WRITER_DOORBELL_AT, isAsleep ? DOORBELL_SLEEPING : DOORBELL_AWAKE),
    open(codec = 'bytes') {
      const slot = slots++
      const config = { name: `t${slot}`, codec, durability: 'os' } as TopicConfig
      const partitions = [{ partition: 0, slot, writer: 0, directory: '', skip: false }]
      const producer = new Producer(client, { config, partitions }, {}, () => {})
      /** The lane as a new writer finds it. */
      const findLane = () =>
        openLanes(memory, 0)
          .map((id) => new WriterLane(memory, id, {} as LargeBatches))
          .find((some) => some.slot === slot)
      /** Takes and acknowledges the published batches, and returns copies of them. */
      function drain(): Region[] {
        const lane = findLane()
        if (!lane?.poll()) return []
        const batches: Region[] = []
        for (let at = lane.reader.next(); at >= 0; at = lane.reader.next()) {
          batches.push(Region.allocate(batchLength(memory.arena, at)))
          batches.at(-1)!.u8.set(memory.arena.view(at, batchLength(memory.arena, at)))
          lane.setOutcome(0)
        }
        lane.release()
        lane.settleAll()
        return batches
      }
      return { producer, drain, findLane }
    },
  }
}

/** Sends without the main thread's limit on the length of a turn. */
function send(producer: Producer, value: unknown, options?: object): boolean {
  endTurn()
  return producer.send(value, options)
}

/** Checks that the batches hold exactly these records, byte for byte as the general encoder writes them. */
function expectRecords(batches: Region[], records: RawRecord[]): void {
  let count = 0
  for (const batch of batches) {
    expect(isBodyIntact(batch, 0)).toBe(true)
    const wanted = Region.allocate(batch.byteLength)
    let at = BATCH_HEADER_BYTES
    for (const record of records.slice(count, count + batchRecordCount(batch, 0)))
      at = writeRecord(wanted, at, record, batchTimestampFirst(batch, 0))
    count += batchRecordCount(batch, 0)
    expect(at).toBe(batch.byteLength)
    expect(batch.bytes.subarray(BATCH_HEADER_BYTES).equals(wanted.bytes.subarray(BATCH_HEADER_BYTES))).toBe(true)
  }
  expect(count).toBe(records.length)
}

test(`producers that share the staging buffer store exactly what they sent, in order (seed ${SEED})`, async () => {
  const random = randomOf(SEED)
  const { open, setWriterAsleep } = fixture()
  const senders = [0, 1, 2].map(() => ({ ...open(), sent: [] as RawRecord[], batches: [] as Region[] }))
  const pool = randomBytes(random, 16 * KIB)
  const nextValue = (): Buffer => {
    const length = [below(random, 20), below(random, 1500), 4090 + below(random, 12)][below(random, 3)]
    const at = below(random, 8 * KIB)
    return pool.subarray(at, at + length)
  }
  for (let step = 0; step < 600; step++) {
    const { producer, drain, sent, batches } = senders[below(random, senders.length)]
    const kind = below(random, 10)
    if (kind === 0) await null
    else if (kind === 1) setWriterAsleep(random() < 0.5)
    else if (kind === 2) batches.push(...drain())
    else if (kind === 3) {
      const record = { value: nextValue(), key: Buffer.from(`${step}`) }
      if (send(producer, record.value, { key: record.key })) sent.push(record)
    } else if (kind === 4) {
      batches.push(...drain())
      const values = Array.from({ length: 1 + below(random, 200) }, nextValue)
      producer.appendBatch(values).catch(() => {})
      sent.push(...values.map((value) => ({ value })))
    } else {
      for (let count = kind < 8 ? below(random, 4) : below(random, 400); count > 0; count--) {
        // Reuse the caller's memory at once, as an application may.
        const value = nextValue()
        const given = Buffer.from(value)
        if (send(producer, given)) sent.push({ value })
        given.fill(0xee)
      }
    }
  }
  for (const { producer, drain, sent, batches } of senders) {
    while (producer.hasUnsettled) {
      await null
      batches.push(...drain())
      producer.poll()
    }
    expectRecords(batches, sent)
  }
})

test('a staged record gets its own offset, and the timestamp of its batch', async () => {
  const { producer, drain } = fixture().open()
  const value = new Uint8Array(100)
  const acks = [
    producer.append(value),
    producer.append(value, { timestamp: 1_000_000 + Date.now() }),
    producer.append(value),
    producer.append(value),
  ]
  await null
  const [batch] = drain()
  const [first, , ...others] = await Promise.all(acks)
  expect(first.timestamp).toBe(batchTimestampFirst(batch, 0))
  expect(others).toEqual([2, 3].map((offset) => ({ ...first, offset })))
})

test("bytes are still encoded by the topic's codec while encoded bytes are being staged", async () => {
  const { producer, drain } = fixture().open('msgpack')
  const one = Uint8Array.of(1)
  for (let count = 0; count < 3; count++) {
    endTurn()
    expect(producer.sendEncoded(one)).toBe(true)
  }
  expect(send(producer, Buffer.of(1))).toBe(true)
  await null
  expectRecords(
    drain(),
    [one, one, one, Uint8Array.of(0xc4, 1, 1)].map((value) => ({ value })),
  )
})

test('bytes that were transferred are refused in the middle of a staged run', () => {
  const { producer } = fixture().open()
  for (let count = 0; count < 3; count++) send(producer, new Uint8Array(8))
  const gone = new Uint8Array(8)
  structuredClone(gone.buffer, { transfer: [gone.buffer] })
  expect(() => send(producer, gone)).toThrow(/transferred/)
})

test('a sender that was ahead of its writer wakes it early again once the writer has caught up', () => {
  const { open, setWriterAsleep } = fixture()
  const { producer, drain } = open()
  const value = new Uint8Array(KIB - 16)
  const sendSome = (count: number, isAsleep: boolean): number[] => {
    for (let sent = 0; sent < count; sent++) {
      setWriterAsleep(isAsleep)
      expect(send(producer, value)).toBe(true)
    }
    return drain().map((batch) => batchRecordCount(batch, 0))
  }
  expect(sendSome(3 * 63 + 1, false)).toEqual([63, 63, 63])
  // The record that ends the full batch has just woken the writer, so it waits for the next check, after 4 KiB.
  expect(sendSome(62 + 6 + 2, true)).toEqual([63, 6, 1, 1])
})

test('a sender that never polls reuses the acknowledgement slots of settled batches', () => {
  const { open, setWriterAsleep } = fixture()
  const { producer, drain } = open()
  const sent = Array.from({ length: 3000 }, (_, index) => ({ value: Buffer.from(`record ${index}`) }))
  const batches = sent.flatMap(({ value }) => {
    setWriterAsleep(true)
    expect(send(producer, value)).toBe(true)
    return drain()
  })
  expect(batches).toHaveLength(sent.length)
  expectRecords(batches, sent)
})

test('a producer that returns to partition 0 after its topic has grown awaits its record there', () => {
  const { client, setWriterAsleep } = fixture()
  setWriterAsleep(false)
  const growth = { hasGrown: false, take: () => 2 }
  const identity = { producerId: 1, epoch: 1, sequenceNext: 0, level: 0 }
  const records = new RecordWriter({
    topic: 't',
    partitions: 1,
    codec: CODECS.bytes,
    takesSequences: true,
    fixed: undefined,
    batchBytesMax: 64 * KIB,
    openLane: (slot) =>
      client.openLane({ partition: slot, slot, writer: 0, directory: '', skip: false }, identity, () => {}),
    requireOpen: () => {},
    growth: growth as PartitionGrowth,
  })
  const value = new Uint8Array(8)
  for (let count = 0; count < 3; count++) records.send(value, NO_RECORD_OPTIONS)
  growth.hasGrown = true
  records.send(value, { key: 'd' })
  expect(records.lastPartition).toBe(1)
  records.keepSequences()
  records.send(value, NO_RECORD_OPTIONS)
  expect(records.lastLane.partition).toBe(0)
})

test('a batch that waits for room keeps the values that it was given', async () => {
  const { producer, drain } = fixture().open()
  const sent: RawRecord[] = []
  const filler = new Uint8Array(KIB)
  while (send(producer, filler)) sent.push({ value: filler })
  const values = [Buffer.from('one'), null, Buffer.alloc(0), Buffer.alloc(40 * KIB, 7), Buffer.from('five')]
  const key = Buffer.from('k')
  sent.push(...values.map((value) => ({ key, value: value && Buffer.from(value) })))
  const appended = producer.appendBatch(values, { key })
  for (const value of values) value?.fill(0xee)
  const batches = drain()
  producer.poll()
  batches.push(...drain())
  expect(await appended).toHaveLength(values.length)
  expectRecords(batches, sent)
})

test("a dead writer's successor skips a stored batch that follows a rejected one", () => {
  const { open, setWriterAsleep } = fixture()
  const { producer, drain, findLane } = open('utf8')
  for (const value of ['rejected', 'stored', 'untouched']) {
    setWriterAsleep(true)
    expect(send(producer, value)).toBe(true)
  }
  const dead = findLane()!
  dead.poll()
  for (const outcome of [encodeRefusal('write'), 7]) {
    expect(dead.reader.next()).toBeGreaterThanOrEqual(0)
    dead.setOutcome(outcome)
  }
  findLane()!.resume((_, sequence) => (sequence === 1 ? 7 : undefined))
  expect(drain().map((batch) => batchSequenceFirst(batch, 0))).toEqual([2])
})
