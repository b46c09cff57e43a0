import { describe, expect, test } from 'vitest'
import { Walrus } from '#actors/index.js'
import { measured } from '../../../core/test/support/measured.js'
import { type CallKind, Faults } from './faults.js'
import { openLog, othersAsleep, readValues, sendAll, TestThread, temporaryDirectory } from './fixture.js'
import { MovableLog } from './movable-log.js'

const faults = new Faults()
const KIB = 1024
/** A producer buffers at most the lane's ring and one open batch. */
const LANE_BYTES = KIB * KIB

const turns = async (count: number): Promise<void> => {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve))
}

/**
 * Sends until the lane stays full while one thread is blocked and all others are idle. A single refusal is not enough, because it may only
 * mean that the turn has ended or that the writer has not yet reached the disk.
 */
async function fill(producer: { send(value: string): boolean }, prefix: string): Promise<string[]> {
  const sent: string[] = []
  for (let refusals = 0; refusals < 3;) {
    const value = `${prefix} ${String(sent.length).padStart(6, '0')}`.padEnd(1000)
    if (producer.send(value)) {
      sent.push(value)
      refusals = 0
    } else {
      await faults.blocked()
      await othersAsleep()
      refusals++
    }
  }
  return sent
}

describe('with a stalled disk', () => {
  for (const kind of ['write', 'sync'] as CallKind[]) {
    test(`send() returns false after a bounded number of bytes, ready() waits, and the event loop keeps running (stalled call: ${kind})`, async () => {
      const walrus = await openLog(undefined, { fileSystem: Faults.fileSystem, durability: 'disk' })
      const topic = await walrus.topic<string>('t', { codec: 'utf8' })
      const producer = topic.producer({ onFull: 'drop' })
      await producer.append('first')
      faults.block([kind])
      const sent = await fill(producer, 'x')
      await faults.blocked()
      expect(sent.length).toBeGreaterThan(0)
      // If only the sync is stalled, written batches leave the lane, so this byte limit applies only to a stalled write.
      if (kind === 'write') expect(sent.length * 1000).toBeLessThan(2 * LANE_BYTES)
      expect(producer.send('one more'.padEnd(1000))).toBe(false)
      let isReady = false
      const ready = producer.ready().then(() => {
        isReady = true
      })
      const waiting = Array.from({ length: 100 }, (_none, index) => producer.append(`waiting ${index}`))
      const { rss } = process.memoryUsage()
      await turns(2000)
      expect(isReady).toBe(false)
      measured(`bytes that waiting for a ${kind} adds`, process.memoryUsage().rss - rss, 64 * KIB * KIB)
      expect(await readValues(topic)).toEqual(['first'])
      faults.unblock()
      await ready
      const acks = await Promise.all(waiting)
      await producer.flush()
      expect(acks.map(({ offset }) => offset)).toEqual(acks.map((_ack, index) => sent.length + 1 + index))
      expect(await readValues(topic)).toEqual([
        'first',
        ...sent,
        ...waiting.map((_append, index) => `waiting ${index}`),
      ])
    })
  }

  test('close() waits without blocking the main thread, and settles everything once the disk responds', async () => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory, { fileSystem: Faults.fileSystem })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const producer = topic.producer({ onFull: 'drop' })
    await producer.append('first')
    faults.block(['write'])
    const sent = await fill(producer, 'x')
    const appended = producer.append('appended')
    await faults.blocked()
    let isClosed = false
    const closing = walrus.close().then(() => {
      isClosed = true
    })
    await turns(2000)
    expect(isClosed).toBe(false)
    faults.unblock()
    await closing
    expect(await appended).toMatchObject({ offset: sent.length + 1 })
    const again = await openLog(directory)
    expect(await readValues(await again.topic<string>('t'))).toEqual(['first', ...sent, 'appended'])
  })

  test('a producer that is closed while another thread closes the log waits for its sent records', async () => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory, { fileSystem: Faults.fileSystem })
    await walrus.topic('t', { codec: 'utf8' })
    const attached = await Walrus.attach(walrus.handle())
    const topic = await attached.topic<string>('t')
    const producer = topic.producer()
    await producer.append('first')
    faults.block(['write'])
    expect(producer.send('last')).toBe(true)
    await faults.blocked()
    const closing = walrus.close()
    const isOpen = (): boolean => {
      try {
        return topic.offsets().length > 0
      } catch {
        return false
      }
    }
    while (isOpen()) await turns(1)
    let isClosed = false
    const closed = producer.close().then(() => {
      isClosed = true
    })
    await turns(100)
    expect(isClosed).toBe(false)
    faults.unblock()
    await Promise.all([closing, closed])
    await attached.close()
    const again = await openLog(directory)
    expect(await readValues(await again.topic<string>('t'))).toEqual(['first', 'last'])
  })

  test('a thread sends its queued appends before it blocks to wait for lane space', async () => {
    const walrus = await openLog(undefined, { fileSystem: Faults.fileSystem })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const thread = new TestThread('attached', { handle: walrus.handle(), name: 0 })
    faults.block(['write'])
    // The records add up to three times the capacity of a lane.
    thread.post({ do: 'append and send', topic: 't', count: 3000 })
    expect(await thread.next()).toBe('appended')
    faults.unblock()
    expect(await thread.next()).toEqual({ appended: 3000 })
    const values = await readValues(topic)
    expect(values.map((value) => value.trim())).toEqual([...Array(3000).keys(), 'last'].map(String))
  })

  test('a partition on another writer is not delayed', async () => {
    const log = await MovableLog.open(undefined, { fileSystem: Faults.fileSystem })
    const { walrus } = log
    const slow = await walrus.topic<string>('slow', { codec: 'utf8' })
    const fast = await walrus.topic<string>('fast', { codec: 'utf8' })
    await log.move('fast/0', 1)
    const producer = fast.producer()
    await producer.append('before')
    faults.block(['write'])
    const stuck = slow.producer().append('stuck')
    await faults.blocked()
    faults.count()
    // One writer is already blocked. Stop blocking further writes, so that the other writer can continue.
    faults.count(['remove'])
    await producer.append('after')
    expect(await readValues(fast)).toEqual(['before', 'after'])
    faults.unblock()
    expect(await stuck).toMatchObject({ offset: 0 })
  })
})

describe('record order', () => {
  test('is preserved when a producer mixes send, append and appendBatch on full lanes', async () => {
    const walrus = await openLog(undefined, { laneBytesMax: 4 * KIB * KIB })
    const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 2 })
    const producers = [
      topic.producer({ partition: 0 }),
      topic.producer({ partition: 1 }),
      topic.producer({ partition: 0 }),
    ]
    const expected: string[][] = [[], [], []]
    const jobs = producers.map(async (producer, number) => {
      const acks: Promise<unknown>[] = []
      for (let index = 0; index < 3000; index++) {
        const value = `${number}:${index}:`.padEnd(20 + ((index * 37) % 3000), 'x')
        const how = index % 3
        if (how === 0) acks.push(producer.append(value))
        else if (how === 1) acks.push(producer.appendBatch([value, `${value}'`]))
        else await sendAll(producer, [value])
        expected[number].push(value)
        if (how === 1) expected[number].push(`${value}'`)
      }
      await producer.flush()
      await Promise.all(acks)
    })
    await Promise.all(jobs)
    const first = await readValues(topic, 0)
    expect(first.filter((value) => value.startsWith('0'))).toEqual(expected[0])
    expect(first.filter((value) => value.startsWith('2'))).toEqual(expected[2])
    expect(await readValues(topic, 1)).toEqual(expected[1])
    for (const [at, value] of first.entries()) if (value.endsWith("'")) expect(first[at - 1]).toBe(value.slice(0, -1))
  })
})

test('a lane can be reused while a sync still tracks its previous owner, and both producers stay correct', async () => {
  const walrus = await openLog(undefined, { fileSystem: Faults.fileSystem, durability: 'disk' })
  const slow = await walrus.topic<string>('slow', { codec: 'utf8' })
  const other = await walrus.topic<string>('other', { codec: 'utf8', durability: 'os' })
  const leaving = slow.producer()
  await leaving.append('leaving')
  const busy = slow.producer()
  await busy.append('busy')
  faults.block(['sync'], ['sync'])
  // This is too much data for the writer to sync inline, so the sync thread takes over: it notes the lanes' counts and then blocks.
  const values = Array.from({ length: 600 }, (_none, index) => `${index}`.padEnd(1000))
  await sendAll(busy, values)
  await faults.blocked()
  await leaving.close()
  const successor = other.producer()
  for (let index = 0; index < 20; index++) expect(await successor.append(`${index}`)).toMatchObject({ offset: index })
  faults.unblock()
  await busy.flush()
  expect(await successor.append('20')).toMatchObject({ offset: 20 })
  expect(await readValues(slow)).toEqual(['leaving', 'busy', ...values])
  expect(await readValues(other)).toHaveLength(21)
})
