import { describe, expect, test } from 'vitest'
import type { Producer, Topic } from '#actors/index.js'
import { WalrusError } from '../../../core/dist/errors.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { type Fault, Faults } from './faults.js'
import { openLog, randomOf, temporaryDirectory } from './fixture.js'
import { MovableLog } from './movable-log.js'

// Kills the writer while it is handling both records from named producers and batches that are too large for a lane.

/** The largest records are twice this size. */
const LARGE_BYTES = 512 * 1024
const PARTITIONS = 2
/** The memory limit. It is so small that the largest batches never fit in the arena, and other large batches rarely do. */
const LANE_BYTES_MAX = 4 * LARGE_BYTES
const faults = new Faults()

/** Builds a record that holds its sender, number and length, followed by filler derived from the sender and number. */
function recordOf(sender: number, number: number, bytes: number): Uint8Array {
  const record = new Uint8Array(Math.max(bytes, 12)).fill(number * 7 + sender)
  new DataView(record.buffer).setUint32(0, sender)
  new DataView(record.buffer).setUint32(4, number)
  new DataView(record.buffer).setUint32(8, bytes)
  return record
}

interface Sender {
  number: number
  partition: number
  name: string | undefined
  /** The lengths of the sender's records, in order. `offsets` holds the offsets of the acknowledged records. */
  lengths: number[]
  offsets: Map<number, number>
  refused: Set<number>
}

/** Two named senders and one anonymous sender per partition. */
function sendersOf(): Sender[] {
  return Array.from({ length: PARTITIONS * 3 }, (_none, number) => ({
    number,
    partition: number % PARTITIONS,
    name: number < PARTITIONS * 2 ? `name ${number}` : undefined,
    lengths: [],
    offsets: new Map(),
    refused: new Set(),
  }))
}

/** Opens a producer and its lane before large batches use up the memory. */
async function opened(topic: Topic<Uint8Array>, sender: Sender): Promise<Producer<Uint8Array>> {
  const producer = topic.producer({ producerId: sender.name, partition: sender.partition })
  sender.offsets.set(0, (await producer.append(recordOf(sender.number, 0, 12))).offset)
  sender.lengths.push(12)
  return producer
}

/** Issues overlapping appends and batches of all sizes. */
async function work(producer: Producer<Uint8Array>, sender: Sender, random: () => number): Promise<void> {
  const jobs: Promise<void>[] = []
  const make = (bytes: number): Uint8Array => {
    sender.lengths.push(bytes)
    return recordOf(sender.number, sender.lengths.length - 1, bytes)
  }
  const note = (from: number, count: number, appended: Promise<{ offset: number }[]>): void => {
    const settled = appended.then(
      (acks) => acks.forEach(({ offset }, index) => void sender.offsets.set(from + index, offset)),
      (error: WalrusError) => {
        if (!(error instanceof WalrusError)) throw error
        for (let index = 0; index < count; index++) sender.refused.add(from + index)
      },
    )
    jobs.push(settled)
  }
  for (let round = 0; round < 6; round++) {
    const from = sender.lengths.length
    const choice = random()
    if (choice < 0.3)
      note(
        from,
        1,
        producer.append(make(100)).then((ack) => [ack]),
      )
    else if (choice < 0.5) note(from, 3, producer.appendBatch([make(200), make(10), make(5000)]))
    else if (choice < 0.7)
      note(
        from,
        1,
        producer.append(make(LARGE_BYTES + Math.floor(random() * LARGE_BYTES))).then((ack) => [ack]),
      )
    else if (choice < 0.95)
      note(from, 4, producer.appendBatch([make(LARGE_BYTES), make(3), make(2 * LARGE_BYTES), make(70_000)]))
    else note(from, 10, producer.appendBatch(Array.from({ length: 10 }, () => make(2 * LARGE_BYTES + 1))))
    if (random() < 0.3) await Promise.all(jobs.splice(0))
  }
  await Promise.all(jobs)
  // `close` may report the same refusal that an append has already reported.
  await producer.close().catch((error) => expect(error).toBeInstanceOf(WalrusError))
}

/** Checks that every record that was not refused is stored once, intact, at its offset and in its sender's order. */
async function expectIntact(topic: Topic<Uint8Array>, senders: Sender[]): Promise<void> {
  const next = senders.map(() => 0)
  const nextOffsets = new Map<number, number>()
  for await (const batch of topic.read()) {
    for (const { partition, offset, value } of batch) {
      expect(offset).toBe(nextOffsets.get(partition) ?? 0)
      nextOffsets.set(partition, offset + 1)
      const view = new DataView(value.buffer, value.byteOffset)
      const sender = senders[view.getUint32(0)]
      const number = view.getUint32(4)
      while (sender.refused.has(next[sender.number])) next[sender.number]++
      expect([sender.number, partition, number]).toEqual([sender.number, sender.partition, next[sender.number]])
      expect(Buffer.compare(value, recordOf(sender.number, number, sender.lengths[number]))).toBe(0)
      expect(sender.offsets.get(number)).toBe(offset)
      next[sender.number]++
    }
  }
  for (const sender of senders) {
    while (sender.refused.has(next[sender.number])) next[sender.number]++
    expect([sender.number, next[sender.number]]).toEqual([sender.number, sender.lengths.length])
  }
}

/** Checks that reopened producers report their last sequence, and that resent records are detected as duplicates. */
async function expectNamesKnown(topic: Topic<Uint8Array>, senders: Sender[]): Promise<void> {
  for (const sender of senders) {
    if (sender.name === undefined) continue
    const producer = topic.producer({ producerId: sender.name, partition: sender.partition })
    await producer.ready()
    const kept = [...sender.offsets.keys()].sort((left, right) => left - right)
    expect(producer.lastSequence).toBe(kept.length - 1)
    const last = kept.at(-1)!
    const again = recordOf(sender.number, last, sender.lengths[last])
    const ack = await producer.append(again, { sequence: kept.length - 1 })
    expect(ack).toMatchObject({ duplicate: true })
    expect([sender.offsets.get(last), -1]).toContain(ack.offset)
    const fresh = await producer.append(recordOf(sender.number, sender.lengths.length, 12))
    sender.lengths.push(12)
    sender.offsets.set(sender.lengths.length - 1, fresh.offset)
    expect(producer.lastSequence).toBe(kept.length)
    await producer.close()
  }
}

async function dieWith(fault: Fault, durability: 'os' | 'disk', isMoving = false): Promise<void> {
  const directory = temporaryDirectory()
  const random = randomOf(`mixed ${JSON.stringify(fault)}`)
  const options = { laneBytesMax: LANE_BYTES_MAX, durability, fileSystem: Faults.fileSystem, writerThreadsMax: 1 }
  const log = await MovableLog.open(directory, options)
  let { walrus } = log
  let topic = await walrus.topic<Uint8Array>('t', { partitions: PARTITIONS, segmentBytes: 4 * LARGE_BYTES })
  // With durability 'disk', the other partition has its own writer, which survives.
  if (durability === 'disk' || isMoving) await log.move('t/1', 1)
  const senders = sendersOf()
  const producers = await Promise.all(senders.map((sender) => opened(topic, sender)))
  faults.inject(fault)
  const working = Promise.all(senders.map((sender, index) => work(producers[index], sender, random)))
  await (isMoving ? log.moveDuring(working) : working)
  faults.heal()
  expect(faults.fired).toBeGreaterThan(0)
  if (fault.action !== 'throw') expect(senders.flatMap(({ refused }) => [...refused])).toEqual([])
  await expectIntact(topic, senders)
  await walrus.close().catch((error) => expect(error).toBeInstanceOf(WalrusError))
  walrus = await openLog(directory, options)
  topic = await walrus.topic<Uint8Array>('t')
  await expectNamesKnown(topic, senders)
  await expectIntact(topic, senders)
  await walrus.close()
}

describe('with named producers and large batches in flight, no record is lost, duplicated or reordered', () => {
  const deaths = [
    ['os', 'before'],
    ['disk', 'after'],
    ['os', 'after'],
    ['disk', 'before'],
  ] as const
  test.each(deaths.slice(0, timesOf(2, 4)))(
    'when the writer exits (durability %s, %s a file system call)',
    async (durability, when) => {
      const at = Math.floor(randomOf(`death ${durability} ${when}`)() * 20) + 1
      await dieWith({ action: 'exit 1', at, when, times: 3, roles: ['writer'] }, durability)
    },
  )

  test.each(['os', 'disk'] as const)('when a writer exits while the partitions move (durability %s)', (durability) =>
    dieWith({ action: 'exit 1', at: 30, roles: ['writer'] }, durability, true),
  )

  test('when the writer throws an unexpected error', async () => {
    await dieWith({ action: 'throw', at: 5, roles: ['writer'], kinds: ['write', 'create', 'truncate'] }, 'os')
  })

  test('when the sync thread dies', async () => {
    await dieWith({ action: 'exit 1', at: 2, roles: ['sync'] }, 'disk')
  })
})
