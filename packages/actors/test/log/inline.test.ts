import { describe, expect, test } from 'vitest'
import { Walrus } from '#actors/index.js'
import { Faults } from './faults.js'
import {
  expectRefusal,
  openLog,
  readAll,
  readValues,
  runProcess,
  sendAll,
  TestThread,
  temporaryDirectory,
} from './fixture.js'
import { writerThreads } from './writer-threads.js'

const faults = new Faults()

describe('a log with inline writers', () => {
  test('syncs once for all appends made in one event loop turn, and keeps their order', async () => {
    const walrus = await openLog(undefined, { writers: 'inline', durability: 'disk' })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const producers = [topic.producer(), topic.producer()]
    await producers[0].append('first')
    const { syncs } = walrus.stats()
    const values = Array.from({ length: 100 }, (_none, index) => `${index}`)
    const acks = await Promise.all(values.map((value, index) => producers[index % 2].append(value)))
    expect(walrus.stats().syncs).toBe(syncs + 1)
    expect(acks.every(({ durability }) => durability === 'disk')).toBe(true)
    const kept = await readValues(topic)
    expect(acks.map(({ offset }) => kept[offset])).toEqual(values)
  })

  test('starts a sync thread but no writer thread', async () => {
    const threads = writerThreads()
    const walrus = await openLog(undefined, { writers: 'inline', writerThreadsMax: 4 })
    for (const name of ['a', 'b', 'c']) {
      const topic = await walrus.topic<string>(name, { codec: 'utf8' })
      await topic.producer().append('record')
    }
    expect(threads.alive()).toHaveLength(1)
    await walrus.close()
    expect(threads.alive()).toEqual([])
  })

  test('does not starve the event loop during back-to-back appends', async () => {
    const walrus = await openLog(undefined, { writers: 'inline' })
    const producer = (await walrus.topic<string>('t', { codec: 'utf8' })).producer()
    let isOver = false
    setTimeout(() => {
      isOver = true
    }, 0)
    while (!isOver) await producer.append('record')
  })

  test('rolls and seals segments while it writes', async () => {
    const walrus = await openLog(undefined, { writers: 'inline', durability: 'disk' })
    const topic = await walrus.topic<string>('t', { codec: 'utf8', segmentBytes: 4096 })
    const producer = topic.producer()
    const values = Array.from({ length: 2000 }, (_none, index) => `${index}`.padEnd(100))
    await sendAll(producer, values)
    await producer.flush()
    expect(await readValues(topic)).toEqual(values)
    expect((await topic.stats()).partitions[0].segments).toBeGreaterThan(3)
  })

  test('accepts records from other threads', async () => {
    const walrus = await openLog(undefined, { writers: 'inline' })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const threads = [0, 1].map((name) => new TestThread('attached', { handle: walrus.handle(), name }))
    const own = topic.producer()
    const sent = threads.map((thread) => thread.ask({ do: 'append', topic: 't', count: 5000 }))
    for (let index = 0; index < 100; index++) await own.append(`own:${index}`)
    await Promise.all(sent)
    const values = await readValues(topic)
    for (const [name, count] of [
      ['0', 5000],
      ['1', 5000],
      ['own', 100],
    ] as const) {
      const ofOne = values.filter((value) => value.startsWith(`${name}:`))
      expect(ofOne).toEqual(Array.from({ length: count }, (_none, index) => `${name}:${index}`))
    }
  })

  test('makes progress while its own thread is blocked waiting for lane space', async () => {
    const directory = temporaryDirectory()
    // The lanes hold only a fraction of the records.
    const options = { writers: 'inline', durability: 'disk', laneBytesMax: 2 ** 21 }
    const thread = new TestThread('attached', { directory, name: 0, options })
    await thread.next()
    await thread.ask({ do: 'topic', topic: 't', options: { codec: 'utf8' } })
    await thread.ask({ do: 'append', topic: 't', count: 50_000 })
    thread.post({ do: 'close' })
    await thread.ended
    expect(await readAll(await (await openLog(directory)).topic('t'))).toHaveLength(50_000)
  })
})

describe('a main thread with inline writers', () => {
  test('can repeatedly block to wait for lane space', async () => {
    const walrus = await openLog(undefined, { writers: 'inline' })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const producer = topic.producer()
    const values = Array.from({ length: 5000 }, (_none, index) => `${index}`.padEnd(1000))
    // Send everything in one turn of the event loop.
    for (const value of values) while (!producer.send(value)) producer.readySync()
    await producer.flush()
    expect(await readValues(topic)).toEqual(values)
  })

  test('frees space for a record that does not fit in the rest of its lane', async () => {
    const walrus = await openLog(undefined, { writers: 'inline' })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const producer = topic.producer()
    const appended = Array.from({ length: 640 }, () => producer.append('x'.repeat(1000)))
    expect(producer.appendSync('y'.repeat(480_000)).offset).toBe(640)
    await Promise.all(appended)
  })

  test('also allows appendSync on a log attached in the same thread', async () => {
    const walrus = await openLog(undefined, { writers: 'inline' })
    await walrus.topic('t', { codec: 'utf8' })
    const attached = await Walrus.attach(structuredClone(walrus.handle()))
    const producer = (await attached.topic<string>('t')).producer()
    expect([producer.appendSync('a').offset, producer.appendSync('b').offset]).toEqual([0, 1])
    await attached.close()
    expect((await walrus.topic<string>('t')).producer().appendSync('c').offset).toBe(2)
  })
})

describe('appendSync', () => {
  test('returns once the record is on disk, after all earlier appends', async () => {
    const walrus = await openLog(undefined, { writers: 'inline', durability: 'disk', laneBytesMax: 2 ** 21 })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const producer = topic.producer()
    // Append more records than the lane holds, so that some of them wait for room.
    const values = Array.from({ length: 3000 }, (_none, index) => `${index}`.padEnd(1000))
    const before = values.map((value) => producer.append(value))
    expect(producer.appendSync('last')).toMatchObject({ offset: 3000, durability: 'disk' })
    expect((await Promise.all(before)).map(({ offset }) => offset)).toEqual(values.map((_value, index) => index))
    expect(await readValues(topic)).toEqual([...values, 'last'])
  })

  test('throws the same errors as append, and works again once the disk recovers', async () => {
    const walrus = await openLog(undefined, { writers: 'inline', durability: 'disk', fileSystem: Faults.fileSystem })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const producer = topic.producer()
    producer.appendSync('kept')
    faults.inject({ action: 'EIO', at: 1, kinds: ['sync'] })
    await expectRefusal(() => producer.appendSync('lost'), 'SEGMENT_POISONED')
    faults.heal()
    expect(producer.appendSync('after').offset).toBe(1)
    expect(await readValues(topic)).toEqual(['kept', 'after'])
    await expectRefusal(producer.flush(), 'SEGMENT_POISONED')
    await producer.close()
    await expectRefusal(() => producer.appendSync('late'), 'CLOSED')
  })

  test.each(['threads', 'inline'] as const)(
    'blocks a worker until another thread has written the record (%s)',
    async (writers) => {
      const walrus = await openLog(undefined, { writers, durability: 'disk' })
      const topic = await walrus.topic<string>('t', { codec: 'utf8' })
      const thread = new TestThread('attached', { handle: walrus.handle(), name: 0 })
      const offsets = await thread.ask({ do: 'append one by one', topic: 't', count: 50 })
      expect(offsets).toEqual(Array.from({ length: 50 }, (_none, index) => index))
      expect(await readValues(topic)).toHaveLength(50)
    },
  )

  test('is refused on the main thread unless writers are inline', async () => {
    const producer = (await (await openLog()).topic('t')).producer()
    await expectRefusal(() => producer.appendSync(Buffer.from('record')), 'INVALID_ARGUMENT', { field: 'thread' })
  })

  test('stores a record appended just before the process exits', async () => {
    const directory = temporaryDirectory()
    expect((await runProcess('process', { directory, mode: 'last words', writers: 'inline' })).code).toBe(0)
    expect(await readValues(await (await openLog(directory)).topic('t'))).toEqual(['appended', 'last words'])
  })
})
