import fs from 'node:fs'
import path from 'node:path'
import { defineJournaledActor, type OpenOptions } from '@walrus-log/actors'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { KafkaEvent } from '#kafka/index.js'
import { Faults } from '../../../actors/test/log/faults.js'
import { openFilesBelow, openLog, readValues, temporaryDirectory } from '../../../actors/test/log/fixture.js'
import { encodeBatch } from '../support/batches.js'
import { errorName } from '../support/client.js'
import { listening, PartitionClient } from './fixture.js'

const faults = new Faults()
const range = (count: number): number[] => Array.from({ length: count }, (_, index) => index)

async function serve(options: OpenOptions = {}, directory = temporaryDirectory(), events?: KafkaEvent[]) {
  const walrus = await openLog(directory, options)
  const kafka = await listening(walrus, events && { onEvent: (event) => events.push(event) })
  return { walrus, kafka, trips: new PartitionClient(kafka, 'trips') }
}

describe('an embedded partition', () => {
  test("returns Kafka's error codes to an idempotent producer", async () => {
    const { walrus, trips } = await serve()
    await walrus.topic('trips')
    const { producerId } = await trips.newProducer()
    const send = (producerEpoch: number, baseSequence: number) =>
      trips.produce(encodeBatch(['a'], { producerId, producerEpoch, baseSequence }))
    const answers = [send(0, 1), send(0, 0), send(0, 0), send(0, 2), send(1, 0), send(0, 1), send(1, 1)]
    expect(await Promise.all(answers)).toEqual([
      'UNKNOWN_PRODUCER_ID',
      0,
      0,
      'OUT_OF_ORDER_SEQUENCE_NUMBER',
      1,
      'INVALID_PRODUCER_EPOCH',
      2,
    ])
  })

  test('lets a producer reset its sequence once the producer has retried a batch on a recreated topic', async () => {
    const { walrus, trips } = await serve()
    await walrus.topic('trips')
    const { producerId } = await trips.newProducer()
    async function send(producerEpoch: number, baseSequence: number) {
      const records = encodeBatch(['a'], { producerId, producerEpoch, baseSequence })
      const topicData = [{ name: 'trips', partitionData: [{ index: 0, records }] }]
      const { responses } = await trips.client.send('Produce', { acks: -1, topicData })
      const [{ errorCode, logStartOffset }] = responses[0].partitionResponses
      return [errorName(errorCode), logStartOffset]
    }
    expect(await send(0, 0)).toEqual(['NONE', 0])
    await trips.client.send('DeleteTopics', { topicNames: ['trips'], timeoutMs: 600_000 }, 5)
    await walrus.topic('trips')
    // Java's producer retries if logStartOffset is -1, and bumps its epoch otherwise.
    expect(await send(0, 1)).toEqual(['UNKNOWN_PRODUCER_ID', -1])
    expect(await send(0, 2)).toEqual(['UNKNOWN_PRODUCER_ID', -1])
    expect(await send(0, 1)).toEqual(['UNKNOWN_PRODUCER_ID', 0])
    expect(await send(1, 0)).toEqual(['NONE', 0])
  })

  test('accepts the next batch of a producer that has been idle until the age of its id has wrapped', async () => {
    const { walrus, trips } = await serve({ writers: 'inline' })
    await walrus.topic('trips')
    const [idle, busy] = [await trips.newProducer(), await trips.newProducer()]
    onTestFinished(() => void vi.useRealTimers())
    for (const [offset, producer] of [idle, busy, idle].entries()) {
      expect(await trips.produce(encodeBatch(['a'], { ...producer, baseSequence: offset < 2 ? 0 : 1 }))).toBe(offset)
      vi.setSystemTime(Date.now() + 128 * 3600 * 1000)
    }
  })

  test('expires a producer that has been idle for hours while 256 others wrote, and then accepts any sequence number from it', async () => {
    // The inline writer runs in this thread, so it sees the fake system time.
    const { walrus, trips } = await serve({ writers: 'inline' })
    await walrus.topic('trips')
    const [idle, busy] = [await trips.newProducer(), await trips.newProducer()]
    const send = (producer: object, baseSequence: number) =>
      trips.produce(encodeBatch(['a'], { ...producer, baseSequence }))
    expect(await send(idle, 0)).toBe(0)
    await Promise.all(range(256).map(async () => send(await trips.newProducer(), 0)))
    onTestFinished(() => void vi.useRealTimers())
    const passHours = (hours: number) => vi.setSystemTime(Date.now() + hours * 3600 * 1000)
    passHours(4)
    expect([await send(busy, 0), await send(idle, 9)]).toEqual([257, 'OUT_OF_ORDER_SEQUENCE_NUMBER'])
    passHours(4)
    expect([await send(busy, 0), await send(idle, 9)]).toEqual([257, 258])
  })

  test('deduplicates a batch that was split because its timestamps are far apart, and returns offset -1 if the parts are not contiguous', async () => {
    const { walrus, trips } = await serve()
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    const producer = await trips.newProducer()
    const [early, late] = [
      { value: 'early', timestamp: 1000 },
      { value: 'late', timestamp: 2 ** 40 },
    ]
    const send = (baseSequence: number, records: (typeof early)[]) =>
      trips.produce(encodeBatch(records, { ...producer, baseSequence }))
    expect([await send(0, [early, late]), await send(0, [early, late])]).toEqual([0, 0])
    // Simulate an attempt that stored only the first part.
    expect(await send(2, [early])).toBe(2)
    await topic.producer().append('native')
    expect(await send(2, [early, late])).toBe(-1)
    expect(await readValues(topic)).toEqual(['early', 'late', 'early', 'native', 'late'])
  })

  test('deduplicates a batch that is split into more parts than the producer table remembers', async () => {
    const { walrus, trips } = await serve()
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    const producer = await trips.newProducer()
    const records = range(100).map((index) => ({ value: `${index}`, timestamp: (index % 2) * 2 ** 40 }))
    const send = (baseSequence: number, count: number) =>
      trips.produce(encodeBatch(records.slice(0, count), { ...producer, baseSequence }))
    expect([await send(0, 1), await send(1, 100), await send(101, 1)]).toEqual([0, 1, 101])
    expect([await send(0, 1), await send(1, 100), await send(101, 1)]).toEqual([-1, -1, 101])
    expect(await readValues(topic)).toHaveLength(102)
  })

  test('preserves the order of batches of any size while they wait for space in the lane', async () => {
    const { walrus, trips } = await serve({ fileSystem: Faults.fileSystem })
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    const values = range(24).map((index) => `${index} `.padEnd([10, 300_000, 900_000][index % 3], 'x'))
    faults.block(['write'], ['writer'])
    const answers = values.map((value) => trips.produce(encodeBatch([value])))
    await faults.blocked()
    faults.unblock()
    expect(await Promise.all(answers)).toEqual(range(24))
    expect((await readValues(topic)).map((value, index) => value === values[index])).not.toContain(false)
    expect((await trips.fetchAll()).map(([offset, value]) => value === values[offset])).toEqual(values.map(() => true))
  })

  test('can be read from any offset or timestamp, across compressed segments and after a trim', async () => {
    const { walrus, trips } = await serve()
    const topic = await walrus.topic('trips', { codec: 'utf8', segmentEntries: 500, compression: 'lz4' })
    const valueAt = (offset: number): string => `${offset} `.padEnd(300, 'x')
    const producer = topic.producer()
    for (const batch of range(200))
      await producer.appendBatch(
        range(10).map((index) => valueAt(batch * 10 + index)),
        { timestamp: 1000 * batch },
      )
    await topic.trim({ before: 255 })
    for (const [from, bytes] of [
      [255, 1_000_000],
      [1234, 5000],
      [1999, 1],
      [700, 70_000],
    ]) {
      const expected = range(2000 - from).map((index) => [from + index, valueAt(from + index)])
      expect(await trips.fetchAll(from, bytes)).toEqual(expected)
    }
    expect([await trips.fetch(254), await trips.fetch(2001)]).toEqual(['OFFSET_OUT_OF_RANGE', 'OFFSET_OUT_OF_RANGE'])
    const offsets = await Promise.all([-2, -1, 0, 149_001, 200_000].map((time) => trips.offsetAt(time)))
    expect(offsets).toEqual([255, 2000, 255, 1500, -1])
  })

  test('lets a consumer that waits before hidden records continue after a trim has removed their segment, also after a restart', async () => {
    const directory = temporaryDirectory()
    const { walrus, kafka, trips } = await serve({}, directory)
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    await topic.append('x'.repeat(300_000))
    await topic.producer().append('hidden', { headers: { 'walrus-redriven': { topic: 'trips' } } })
    expect(await trips.fetch(1)).toEqual([])
    await topic.trim({ before: 'end' })
    expect(fs.existsSync(path.join(directory, 'default/trips/0', `${'0'.repeat(20)}.log`))).toBe(false)
    await topic.append('next')
    // Another consumer reads the new record first.
    expect(await trips.fetch(2)).toEqual([[2, 'next']])
    expect([await trips.fetch(1), await trips.fetch(0)]).toEqual([[[2, 'next']], 'OFFSET_OUT_OF_RANGE'])

    await kafka.close()
    await walrus.close()
    const again = await serve({}, directory)
    expect([await again.trips.fetch(1), await again.trips.fetch(0)]).toEqual([[[2, 'next']], 'OFFSET_OUT_OF_RANGE'])

    const reopened = await again.walrus.topic('trips')
    await reopened.append('x'.repeat(300_000))
    await reopened.trim({ before: 'end' })
    expect(fs.readdirSync(path.join(directory, 'default/trips/0')).filter((name) => name.endsWith('.hidden'))).toEqual(
      [],
    )
    expect(await again.trips.fetch(3)).toBe('OFFSET_OUT_OF_RANGE')
  })

  test('wakes a pending fetch on an append or when its topic is deleted, and is empty after the topic is recreated', async () => {
    const directory = temporaryDirectory()
    const { walrus, trips } = await serve({}, directory)
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    const waiting = trips.fetch(0, 600_000)
    await topic.producer().append('native')
    expect(await waiting).toEqual([[0, 'native']])
    expect(await trips.produce(encodeBatch(['old']))).toBe(1)
    const doomed = trips.fetch(2, 600_000)
    await walrus.deleteTopic('trips')
    expect(await doomed).toBe('UNKNOWN_TOPIC_OR_PARTITION')
    expect(await trips.produce(encodeBatch(['lost']))).toBe('UNKNOWN_TOPIC_OR_PARTITION')
    expect((openFilesBelow(directory) ?? []).filter((file) => file.includes('trips'))).toEqual([])
    await walrus.topic('trips')
    expect(await trips.produce(encodeBatch(['new']))).toBe(0)
    expect(await trips.fetch(0)).toEqual([[0, 'new']])
  })

  test('accepts writes as soon as it is added to its topic', async () => {
    const { walrus, kafka } = await serve()
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    const added = new PartitionClient(kafka, 'trips', 1)
    const batch = encodeBatch(['a'], { ...(await added.newProducer()), baseSequence: 0 })
    expect(await added.produce(batch)).toBe('UNKNOWN_TOPIC_OR_PARTITION')
    await topic.alter({ partitions: 2 })
    expect([await added.produce(batch), await added.produce(batch)]).toEqual([0, 0])
    expect(await readValues(topic, 1)).toEqual(['a'])
  })

  test('releases its lane when other partitions need the memory', async () => {
    const { walrus, kafka } = await serve({ laneBytesMax: 4 * 1024 * 1024 })
    await walrus.topic('trips', { partitions: 100, durability: 'none' })
    for (const index of range(100))
      expect(await new PartitionClient(kafka, 'trips', index).produce(encodeBatch(['a']))).toBe(0)
  })

  test('refuses writes if it belongs to an entity journal, and reports the offset after the last event as its end', async () => {
    const { walrus, trips } = await serve({ durability: 'disk' })
    const definition = defineJournaledActor<{ add(): void; plan(): void }, number, number>({
      initial: 0,
      apply: (sum, event) => sum + event,
      commands: (_context, { persist, remind }) => ({
        add: () => persist(1, () => {}),
        plan: () => remind('later', { afterMs: 3_600_000 }).add(),
      }),
    })
    const entity = (await walrus.entities(definition, { topic: 'trips', partitions: 1 })).get('a')
    await entity.ask.add()
    const end = await trips.offsetAt(-1)
    await entity.ask.plan()
    expect((await (await walrus.topic('trips')).stats()).partitions[0].next).toBeGreaterThan(end as number)
    expect(await trips.offsetAt(-1)).toBe(end)
    expect(await trips.produce(encodeBatch([{ value: Buffer.of(1) }]))).toBe('INVALID_TOPIC_EXCEPTION')
  })
})

describe('when the disk or the writer fails, an embedded partition', () => {
  test('refuses a batch while the disk is full, and stores the retried batch exactly once', async () => {
    const events: KafkaEvent[] = []
    const { walrus, trips } = await serve({ fileSystem: Faults.fileSystem }, undefined, events)
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    const producer = await trips.newProducer()
    const send = (baseSequence: number) =>
      trips.produce(encodeBatch([`${baseSequence}`], { ...producer, baseSequence }))
    expect(await send(0)).toBe(0)
    faults.inject({ action: 'ENOSPC', at: 1, kinds: ['write'], roles: ['writer'] })
    expect(await send(1)).toBe('KAFKA_STORAGE_ERROR')
    await expect.poll(() => events).toMatchObject([{ type: 'error', error: { code: 'DISK_FULL' } }])
    faults.heal()
    expect([await send(0), await send(1), await send(1)]).toEqual([0, 1, 1])
    expect(await readValues(topic)).toEqual(['0', '1'])
  })

  test('stores idempotent and plain batches exactly once if the writer dies after writing them', async () => {
    const { walrus, kafka, trips } = await serve({ fileSystem: Faults.fileSystem, writerThreadsMax: 1 })
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    const producer = await trips.newProducer()
    await trips.produce(encodeBatch(['first']))
    // Block the writer during one write, so that the following batches accumulate for the next write.
    faults.block(['write'], ['writer'])
    const answers = [trips.produce(encodeBatch(['held']))]
    await faults.blocked()
    for (const baseSequence of range(2)) {
      answers.push(trips.produce(encodeBatch([`idempotent ${baseSequence}`], { ...producer, baseSequence })))
      answers.push(trips.produce(encodeBatch([`plain ${baseSequence}`])))
    }
    for (const _ of range(2)) await new PartitionClient(kafka, 'trips').offsetAt(-1)
    faults.inject({ action: 'exit 1', at: 2, when: 'after', kinds: ['write'], roles: ['writer'] })
    faults.unblock()
    expect(await Promise.all(answers)).toEqual([1, 2, 3, 4, 5])
    expect(faults.fired).toBe(1)
    expect(await readValues(topic)).toEqual(['first', 'held', 'idempotent 0', 'plain 0', 'idempotent 1', 'plain 1'])
  })

  test('reports corruption as a storage error without affecting other topics, and recovers after a repair', async () => {
    const directory = temporaryDirectory()
    const before = await openLog(directory)
    for (const name of ['trips', 'healthy'])
      await (await before.topic(name, { codec: 'utf8' })).producer({ producerId: 'p' }).append('a')
    await before.close()
    const file = path.join(before.directory, 'trips', 'producers.json')
    const intact = fs.readFileSync(file)
    fs.writeFileSync(file, 'damaged')
    const events: KafkaEvent[] = []
    const { kafka, trips } = await serve({}, directory, events)
    expect(await new PartitionClient(kafka, 'healthy').fetch(0)).toEqual([[0, 'a']])
    expect(await trips.produce(encodeBatch(['b']))).toBe('KAFKA_STORAGE_ERROR')
    await expect.poll(() => events).toMatchObject([{ type: 'error', error: { code: 'SEGMENT_CORRUPT', file } }])
    fs.writeFileSync(file, intact)
    expect(await Promise.all(['b', 'c', 'd'].map((value) => trips.produce(encodeBatch([value]))))).toEqual([1, 2, 3])
  })
})
