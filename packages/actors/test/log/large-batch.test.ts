import { once } from 'node:events'
import { RECORD_BYTES_MAX } from '@walrus-log/core'
import { expect, test } from 'vitest'
import type { Topic } from '#actors/index.js'
import { connectToHost } from '#actors/log/host/attach/host-connection.js'
import { memoryOf } from '#actors/log/host/attach/log-handle.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { Faults } from './faults.js'
import { openLog, readValues, startProcess, TestThread, temporaryDirectory } from './fixture.js'

const MIB = 1024 * 1024
const faults = new Faults()
/** The minimum lane memory, which is too small for any of these batches. */
const tight = { laneBytesMax: 2 * MIB, writerThreadsMax: 1 }

const filled = (bytes: number, byte: number): Uint8Array => new Uint8Array(bytes).fill(byte)

/** Checks that the values have these lengths, and that each is filled with its index. */
async function expectValues(topic: Topic<Uint8Array>, lengths: number[]): Promise<void> {
  const values = await readValues(topic)
  expect(values.map(({ length }) => length)).toEqual(lengths)
  for (const [index, value] of values.entries()) expect(Buffer.compare(value, filled(lengths[index], index))).toBe(0)
}

test('concurrent batches larger than all lane memory are stored intact and in order', async () => {
  const walrus = await openLog(undefined, tight)
  const topic = await walrus.topic<Uint8Array>('t', { codec: 'bytes' })
  const producer = topic.producer()
  const lengths = [3 * MIB, 10, 4 * MIB, 4 * MIB + 1, 5, 3 * MIB - 7, 3 * MIB]
  const values = lengths.map((length, index) => filled(length, index))
  const acks = await Promise.all([
    producer.append(values[0]),
    producer.append(values[1]),
    producer.appendBatch(values.slice(2, 5)),
    producer.append(values[5]),
    producer.append(values[6]),
  ])
  expect(acks.flat().map(({ offset }) => offset)).toEqual([0, 1, 2, 3, 4, 5, 6])
  await expectValues(topic, lengths)
})

test('large batches on a slow disk leave enough memory for new producers, and failed attempts to attach do not leak client slots', async () => {
  const walrus = await openLog(undefined, { ...tight, laneBytesMax: 32 * MIB, fileSystem: Faults.fileSystem })
  const topic = await walrus.topic<Uint8Array>('t', { codec: 'bytes' })
  faults.block(['write'], ['writer'])
  const large = topic.producer({ onFull: 'drop' })
  while (large.send(filled(MIB, 0)));
  const other = topic.producer()
  expect(other.send(filled(1, 0))).toBe(true)
  const memory = memoryOf(walrus.handle())
  const taken: number[] = []
  for (let at = memory.chunks.take(1); at >= 0; at = memory.chunks.take(1)) taken.push(at)
  for (let attempt = 0; attempt < 300; attempt++)
    expect(() => connectToHost(walrus.handle())).toThrow('the memory for lanes is used up')
  for (const at of taken) memory.chunks.give(at, 1)
  faults.unblock()
  await large.flush()
  await other.flush()
  const { client, connection } = connectToHost(walrus.handle())
  client.close()
  connection.leave()
})

test('large batches waiting for a slow disk are limited to 16 MiB, and the rest are stored afterwards', async () => {
  const walrus = await openLog(undefined, { writerThreadsMax: 1, fileSystem: Faults.fileSystem })
  const topic = await walrus.topic<Uint8Array>('t', { codec: 'bytes' })
  const producer = topic.producer()
  faults.block(['write'], ['writer'])
  let sent = 0
  while (producer.send(filled(MIB, sent))) sent++
  expect(sent).toBe(16)
  faults.unblock()
  for (; sent < 40; sent++) while (!producer.send(filled(MIB, sent))) await producer.ready()
  await producer.flush()
  await expectValues(
    topic,
    Array.from({ length: 40 }, () => MIB),
  )
})

test('the largest record can be appended with the minimum lane memory', async () => {
  const walrus = await openLog(undefined, tight)
  const topic = await walrus.topic<Uint8Array>('t', { codec: 'bytes' })
  const producer = topic.producer()
  while (!producer.send(filled(RECORD_BYTES_MAX, 0))) await producer.ready()
  await producer.flush()
  expect(await producer.append(filled(3, 1))).toMatchObject({ offset: 1 })
  await expectValues(topic, [RECORD_BYTES_MAX, 3])
})

test('a batch can exceed 100 MiB', async () => {
  const walrus = await openLog()
  const topic = await walrus.topic<Uint8Array>('t', { codec: 'bytes', segmentBytes: 64 * MIB })
  const value = filled(MIB, 9)
  const acks = await topic.producer().appendBatch(Array.from({ length: 130 }, () => value))
  expect(acks.at(-1)).toMatchObject({ offset: 129 })
  let count = 0
  for await (const batch of topic.read())
    for (const { value: read } of batch) if (Buffer.compare(read, value) === 0) count++
  expect(count).toBe(130)
})

test('large batches can be appended from a worker thread', async () => {
  const walrus = await openLog(undefined, tight)
  const topic = await walrus.topic<Uint8Array>('t', { codec: 'bytes' })
  const thread = new TestThread('large', { handle: walrus.handle(), lengths: [3 * MIB, 4 * MIB] })
  expect(await thread.next()).toEqual([0, 1])
  await expectValues(topic, [3 * MIB, 4 * MIB])
})

test('each large batch is stored once when its writer dies and restarts', { tags: 'deep' }, async () => {
  const walrus = await openLog(undefined, { ...tight, fileSystem: Faults.fileSystem, durability: 'disk' })
  for (const [at, when] of [
    [1, 'before'],
    [1, 'after'],
    [2, 'before'],
    [2, 'after'],
  ] as const) {
    const topic = await walrus.topic<Uint8Array>(`t${at}${when}`, { codec: 'bytes', segmentBytes: 4 * MIB })
    const producers = [topic.producer(), topic.producer({ producerId: 'named' })]
    await producers[1].ready()
    faults.inject({ action: 'exit 1', at, when, kinds: ['write'], roles: ['writer'] })
    const lengths = [3 * MIB, 3 * MIB + 100, 20]
    const appends = lengths.map((length, index) => producers[index % 2].append(filled(length, length % 251)))
    const acks = await Promise.all(appends)
    expect(faults.fired).toBe(1)
    faults.heal()
    const values = await readValues(topic)
    expect(values).toHaveLength(3)
    for (const [index, { offset }] of acks.entries()) {
      expect(Buffer.compare(values[offset], filled(lengths[index], lengths[index] % 251))).toBe(0)
    }
  }
})

test('kill -9 during a write stores a large batch completely or not at all', { tags: 'deep' }, async () => {
  const directory = temporaryDirectory()
  for (let kill = 0; kill < timesOf(2, 6); kill++) {
    const child = startProcess('large-batches', { directory, ...tight })
    let acknowledged = 0
    child.on('message', (offset) => {
      acknowledged = offset as number
    })
    await once(child, 'message')
    await new Promise((resolve) => setTimeout(resolve, (kill * 7) % 20))
    child.kill('SIGKILL')
    await once(child, 'close')
    const walrus = await openLog(directory)
    const topic = await walrus.topic<Uint8Array>('t', { codec: 'bytes' })
    const bytes: number[] = []
    for await (const batch of topic.read()) for (const { value } of batch) bytes.push(value[0], value[value.length - 1])
    expect(bytes.length % 8).toBe(0)
    expect(bytes.length / 2).toBeGreaterThan(acknowledged)
    expect(bytes).toEqual(bytes.map((_byte, index) => Math.floor(index / 2) % 4))
    await walrus.close()
  }
})
