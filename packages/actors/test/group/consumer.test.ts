import { getEventListeners } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { CursorTable } from '@walrus-log/core'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Consumer, type ConsumerOptions, type Topic, Walrus, type WalrusEvent } from '#actors/index.js'
import { CursorWriter } from '#actors/log/groups/cursor-writer.js'
import { Walrus as OwnModules } from '#actors/walrus/walrus.js'
import { errorOf, expectRefusal, openInlineLog, openLog, temporaryDirectory } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'

const shared = suiteLog()

/** Creates a topic with the values '0', '1', …, each in partition `index % partitions`. */
async function filled(walrus: Walrus, count: number, partitions = 1, name = 't'): Promise<Topic<string>> {
  const topic = await walrus.topic<string>(name, { codec: 'utf8', partitions })
  await append(topic, 0, count)
  return topic
}

/** Like `filled`, but uses the shared log. */
const newTopic = (count: number, partitions = 1): Promise<Topic<string>> =>
  filled(shared(), count, partitions, newName())

async function append(topic: Topic<string>, from: number, count: number): Promise<void> {
  const { partitions } = topic.config
  const producers = Array.from({ length: partitions }, (_none, partition) => topic.producer({ partition }))
  const values = Array.from({ length: count }, (_none, index) => index + from)
  await Promise.all(values.map((value) => producers[value % partitions].append(String(value))))
  for (const producer of producers) await producer.close()
}

const valuesOf = (records: { value: string }[]): string[] => records.map(({ value }) => value)
const range = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_none, index) => String(index + from))

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** Takes the next `count` values without closing the iterator. */
async function take(records: AsyncIterator<{ value: string }>, count: number): Promise<string[]> {
  const values: string[] = []
  while (values.length < count) {
    const { done, value } = await records.next()
    if (done) break
    values.push(value.value)
  }
  return values
}

describe('a consumer', () => {
  test.each<ConsumerOptions['checkpoint']>(['each', { every: 3 }, 'manual'])(
    'with checkpoint %j delivers the existing records in order, then follows new ones',
    async (checkpoint) => {
      const topic = await newTopic(5)
      const consumer = topic.consumer('g', { checkpoint })
      const records = consumer[Symbol.asyncIterator]()
      expect(await take(records, 5)).toEqual(range(0, 5))
      const next = take(records, 2)
      await append(topic, 5, 2)
      expect(await next).toEqual(range(5, 7))
    },
  )

  test('resumes after the last handled record when the log is reopened', async () => {
    const directory = temporaryDirectory()
    for (let run = 0; run < 3; run++) {
      const walrus = await openLog(directory)
      const topic = run === 0 ? await filled(walrus, 9) : await walrus.topic<string>('t')
      const values: string[] = []
      for await (const { value } of topic.consumer('loop')) {
        values.push(value)
        if (values.length === 3) break
      }
      // The third record was in flight, so the next run redelivers it.
      expect(values).toEqual(range(run * 2, run * 2 + 3))
      // These consumers are still open when the log closes.
      for (const checkpoint of ['each', { every: 3 }] as const) {
        const consumer = topic.consumer(typeof checkpoint === 'string' ? checkpoint : 'every', { checkpoint })
        expect(valuesOf(await consumer.read(2))).toEqual(range(run * 2, run * 2 + 2))
        expect(valuesOf(await consumer.read(1))).toEqual(range(run * 2 + 2, run * 2 + 3))
      }
      await walrus.close()
    }
  })

  test('commits all handled records before it waits for more', async () => {
    const topic = await newTopic(0)
    await topic.producer().appendBatch(range(0, 3000))
    const consumer = topic.consumer('g', { checkpoint: { every: 1000 } })
    const records = consumer[Symbol.asyncIterator]()
    await take(records, 3000)
    const next = records.next()
    while ((await topic.stats()).groups[0].lag > 0) await turn()
    await consumer.close()
    expect(await next).toEqual({ done: true, value: undefined })
  })

  test('is independent of other groups', async () => {
    const topic = await newTopic(4)
    const [one, other] = [topic.consumer('one'), topic.consumer('other')]
    expect(valuesOf(await one.read(3))).toEqual(range(0, 3))
    expect(valuesOf(await other.read())).toEqual(range(0, 4))
    expect(valuesOf(await one.read())).toEqual(range(3, 4))
  })

  test('reads the available records without waiting, peeks without advancing, and reports its lag', async () => {
    const topic = await newTopic(10)
    const consumer = topic.consumer('g', { checkpoint: 'each' })
    expect(await consumer.lag()).toBe(10)
    expect(valuesOf(await consumer.peek(2))).toEqual(range(0, 2))
    expect(valuesOf(await consumer.peek())).toEqual(range(0, 10))
    const first = await consumer.read(4)
    expect(await consumer.lag()).toBe(6)
    expect(valuesOf(await consumer.peek(1))).toEqual(['4'])
    expect(valuesOf(await consumer.read())).toEqual(range(4, 10))
    expect(await consumer.read(1)).toEqual([])
    expect(await consumer.peek()).toEqual([])
    // Later reads have not overwritten the records returned by the first read.
    expect(valuesOf(first)).toEqual(range(0, 4))
    await append(topic, 10, 1)
    expect(valuesOf(await consumer.read(1))).toEqual(['10'])
  })

  test('peeks at exactly the records that read would return, even after a trim', async () => {
    const topic = await newTopic(20)
    const consumer = topic.consumer('g', { checkpoint: { every: 6 } })
    for (let at = 0; at < 18; at += 6) {
      expect(valuesOf(await consumer.peek())).toEqual(range(at, at + 6))
      expect(valuesOf(await consumer.read(4))).toEqual(range(at, at + 4))
      expect(valuesOf(await consumer.peek())).toEqual(range(at + 4, at + 6))
      expect(valuesOf(await consumer.read(2))).toEqual(range(at + 4, at + 6))
      await consumer.commit()
    }
    expect(valuesOf(await consumer.peek())).toEqual(range(18, 20))
    await append(topic, 20, 20)
    await topic.trim({ before: 30 })
    expect(valuesOf(await consumer.peek(2))).toEqual(valuesOf(await consumer.read(2)))
  })

  test('reads the requested number of records across batches and windows, and the records stay valid', async () => {
    const topic = await shared().topic(newName())
    const producer = topic.producer()
    const value = new Uint8Array(40_000)
    for (let index = 0; index < 100; index++) {
      value.fill(index)
      await producer.append(value)
    }
    const consumer = topic.consumer('g')
    const records = await consumer.read(100)
    await consumer.read()
    expect(records.map((record) => (record.value as Uint8Array)[39_999])).toEqual(
      Array.from({ length: 100 }, (_, at) => at),
    )
  })

  test('can peek repeatedly beyond its buffer, and then reads the same records', async () => {
    const topic = await newTopic(0, 2)
    for (let index = 0; index < 60; index++) {
      await topic.producer({ partition: index % 2 }).append(`${index} ${'x'.repeat(60_000)}`)
    }
    const consumer = topic.consumer('g')
    const read: string[] = []
    for (const count of [1, 7, 30, 60, 5]) {
      const peeked = valuesOf(await consumer.peek(count))
      expect(valuesOf(await consumer.peek(count))).toEqual(peeked)
      const [first] = await consumer.peek(1)
      expect(valuesOf(await consumer.read(count))).toEqual(peeked)
      if (peeked.length > 0) expect(first.value).toBe(peeked[0])
      read.push(...peeked)
    }
    expect(read).toHaveLength(60)
    expect(new Set(read).size).toBe(60)
  })

  test('returns the intact records before a corrupt batch, then rejects with SEGMENT_CORRUPT', async () => {
    const topic = await newTopic(0)
    for (let index = 0; index < 4; index++) await append(topic, index, 1)
    const file = segmentOf(shared().directory, topic.name)
    const descriptor = fs.openSync(file, 'r+')
    fs.writeSync(descriptor, Buffer.from([0xff]), 0, 1, endOfBatch(2) + 96 + 17)
    fs.closeSync(descriptor)
    const consumer = topic.consumer('g')
    expect(valuesOf(await consumer.peek())).toEqual(range(0, 2))
    expect(valuesOf(await consumer.read())).toEqual(range(0, 2))
    await expectRefusal(consumer.peek(), 'SEGMENT_CORRUPT', { file, offset: 2 })
    await expectRefusal(consumer.read(), 'SEGMENT_CORRUPT', { file, offset: 2 })
    await consumer.close()
    expect((await topic.stats()).groups).toMatchObject([{ lag: 2 }])
  })

  test('reads from all its partitions, even if one has a backlog or is corrupt', async () => {
    const topic = await newTopic(400, 2)
    const consumer = topic.consumer('g')
    const read = [...(await consumer.read(10)), ...(await consumer.read(10))]
    expect(new Set(read.map(({ partition }) => partition))).toEqual(new Set([0, 1]))
    await consumer.close()
    const file = segmentOf(shared().directory, topic.name)
    fs.writeFileSync(file, fs.readFileSync(file).fill(0xff, 64))
    const other = topic.consumer('h')
    const outcomes = [await errorOf(other.read(10)), await other.read(10)]
    expect(outcomes).toMatchObject([{ code: 'SEGMENT_CORRUPT' }, Array(10).fill({ partition: 1 })])
  })

  test('limits a read by bytesMax, but returns at least one record', async () => {
    const topic = await newTopic(0)
    const producer = topic.producer()
    for (const length of [10, 10, 10, 3_000_000, 10]) await producer.append('x'.repeat(length))
    const consumer = topic.consumer('g')
    const lengths = async (bytesMax: number): Promise<number[]> =>
      (await consumer.read({ bytesMax })).map(({ value }) => value.length)
    expect(await lengths(25)).toEqual([10, 10])
    expect(await lengths(25)).toEqual([10])
    expect(await lengths(25)).toEqual([3_000_000])
    expect(await lengths(0)).toEqual([10])
    expect(await lengths(0)).toEqual([])
  })

  test('applies the from option only if the group has no cursor yet', async () => {
    const topic = await newTopic(6)
    const end = topic.consumer('end', { from: 'end' })
    expect(await end.lag()).toBe(0)
    await append(topic, 6, 1)
    expect(valuesOf(await end.read())).toEqual(['6'])
    await end.commit()
    await end.close()
    expect(valuesOf(await topic.consumer('end', { from: 'start' }).read())).toEqual([])
    expect(valuesOf(await topic.consumer('offset', { from: 4 }).read())).toEqual(range(4, 7))
    await expectRefusal(topic.consumer('beyond', { from: 8 }).read(), 'OFFSET_OUT_OF_RANGE', { first: 0, next: 7 })
  })

  test('stores its starting position if it joins at the end, even if it delivers nothing', async () => {
    const topic = await newTopic(3)
    const first = topic.consumer('g', { from: 'end' })
    await first.lag()
    await first.close()
    await append(topic, 3, 2)
    expect(valuesOf(await topic.consumer('g', { from: 'end' }).read())).toEqual(range(3, 5))
  })

  test('receives the records appended while it is joining, even if it starts at the end', async () => {
    const topic = await newTopic(3)
    const consumer = topic.consumer('g', { from: 'end' })
    await append(topic, 3, 2)
    expect(valuesOf(await consumer.read())).toEqual(range(3, 5))
  })

  test('excludes trimmed records from its lag', async () => {
    const topic = await newTopic(10)
    const consumer = topic.consumer('g')
    expect(valuesOf(await consumer.read(2))).toEqual(range(0, 2))
    await topic.trim({ before: 7 })
    expect(await consumer.lag()).toBe(3)
  })

  test('continues from the new position if seek is called while it is waiting for records', async () => {
    const topic = await newTopic(3)
    const consumer = topic.consumer('g')
    const records = consumer[Symbol.asyncIterator]()
    expect(await take(records, 3)).toEqual(range(0, 3))
    const next = take(records, 2)
    // After this call, the consumer has found no records and is waiting.
    await consumer.lag()
    await turn()
    await consumer.seek(1)
    expect(await next).toEqual(range(1, 3))
  })

  test('seeks to the start, the end, an offset and a time', async () => {
    const topic = await newTopic(0)
    const producer = topic.producer()
    for (let index = 0; index < 6; index++) await producer.append(String(index), { timestamp: 1000 + index * 10 })
    const consumer = topic.consumer('g')
    expect(valuesOf(await consumer.read())).toEqual(range(0, 6))
    await consumer.seek('start')
    expect(valuesOf(await consumer.read(1))).toEqual(['0'])
    await consumer.seek(4)
    expect(valuesOf(await consumer.read(1))).toEqual(['4'])
    await consumer.seek(new Date(1015))
    expect(valuesOf(await consumer.read(1))).toEqual(['2'])
    await consumer.seek(new Date(5000))
    expect(await consumer.read()).toEqual([])
    await consumer.seek('end')
    expect(await consumer.read()).toEqual([])
    await consumer.seek(3, { partition: 0 })
    await consumer.close()
    expect(valuesOf(await topic.consumer('g').read())).toEqual(range(3, 6))
  })

  test('rejects an invalid position or option, and keeps its position', async () => {
    const topic = await newTopic(6, 2)
    const consumer = topic.consumer('g')
    await expectRefusal(consumer.seek(4), 'OFFSET_OUT_OF_RANGE', { first: 0, next: 3 })
    await expectRefusal(consumer.seek(1, { partition: 2 }), 'INVALID_ARGUMENT', { field: 'partition' })
    await expectRefusal(consumer.seek(-1), 'INVALID_ARGUMENT', { field: 'position' })
    await expectRefusal(consumer.read(0), 'INVALID_ARGUMENT', { field: 'limit' })
    expect(valuesOf(await consumer.read()).sort()).toEqual(range(0, 6))
    await expectRefusal(() => topic.consumer('a/b'), 'INVALID_ARGUMENT', { field: 'group' })
    await expectRefusal(() => topic.consumer('g', { checkpoint: { every: 0 } }), 'INVALID_ARGUMENT')
    await expectRefusal(() => topic.consumer('g', { colour: 1 } as object), 'INVALID_ARGUMENT', { field: 'colour' })
  })

  test('with follow: false ends its loop after the last record', async () => {
    const topic = await newTopic(7, 2)
    const values: string[] = []
    for await (const { value } of topic.consumer('g', { follow: false })) values.push(value)
    expect(values.sort()).toEqual(range(0, 7))
    // All records are handled, and the first consumer is still a member.
    const other = topic.consumer('g', { follow: false })
    for await (const { value } of other) values.push(value)
    expect(values).toHaveLength(7)
  })

  test('with manual checkpoints redelivers exactly the uncommitted records', async () => {
    const topic = await newTopic(6)
    const first = topic.consumer('g', { checkpoint: 'manual' })
    await first.read(2)
    await first.commit()
    await first.read(2)
    await first.close()
    const second = topic.consumer('g', { checkpoint: 'manual' })
    expect(valuesOf(await second.read())).toEqual(range(2, 6))
    await second.commit()
    await second.close()
    expect(await topic.consumer('g', { checkpoint: 'manual' }).read()).toEqual([])
  })

  test('returns at most one checkpoint interval of records per read', async () => {
    const topic = await newTopic(6)
    const consumer = topic.consumer('g', { checkpoint: { every: 4 } })
    expect(valuesOf(await consumer.read(6))).toEqual(range(0, 4))
    expect(valuesOf(await consumer.read(6))).toEqual(range(4, 6))
  })

  test('redelivers records after putBack', async () => {
    const topic = await newTopic(3)
    const consumer = topic.consumer('g')
    expect(valuesOf(await consumer.read(2))).toEqual(range(0, 2))
    await consumer.putBack()
    expect(valuesOf(await consumer.read(1))).toEqual(['0'])
    expect(valuesOf(await consumer.read(1))).toEqual(['1'])
  })

  test('waits in read({ wait: true }) until a record arrives, the consumer is closed, or the signal aborts', async () => {
    const topic = await newTopic(0)
    const consumer = topic.consumer('g', { checkpoint: { every: 10 } })
    const waiting = consumer.read({ limit: 2, wait: true })
    await topic.producer().appendBatch(['a', 'b', 'c'])
    expect((await waiting).map(({ value }) => value)).toEqual(['a', 'b'])
    const stop = new AbortController()
    expect((await consumer.read({ wait: true, signal: stop.signal })).map(({ value }) => value)).toEqual(['c'])
    const aborted = consumer.read({ wait: true, signal: stop.signal })
    stop.abort(new Error('enough'))
    await expect(aborted).rejects.toThrow('enough')
    await expect(consumer.read({ wait: true, signal: stop.signal })).rejects.toThrow('enough')
    const ended = consumer.read({ wait: true })
    await consumer.close()
    expect(await ended).toEqual([])
  })

  test('does not mark the records of a later read as handled when a waiting read is aborted', async () => {
    const topic = await newTopic(3)
    const consumer = topic.consumer('g')
    await consumer.seek('end')
    const stop = new AbortController()
    const aborted = errorOf(consumer.read({ wait: true, signal: stop.signal }))
    // After this call, the consumer has found no records and is waiting.
    await consumer.lag()
    await turn()
    stop.abort(new Error('enough'))
    const [, records] = await Promise.all([consumer.seek(0), consumer.read(2)])
    expect(valuesOf(records)).toEqual(range(0, 2))
    expect((await aborted).message).toBe('enough')
    await consumer.close()
    expect(valuesOf(await topic.consumer('g').read())).toEqual(range(0, 3))
  })

  test('consumes no record if a read is aborted at any point, and rejects an aborted peek', async () => {
    const consumer = (await newTopic(3)).consumer('g', { checkpoint: 'manual' })
    await consumer.lag()
    const outcomes = new Set<string>()
    for (let ticks = 0; !outcomes.has('given'); ticks++) {
      // The peek buffers the records, so the read needs a fixed number of ticks.
      await consumer.peek()
      const stop = new AbortController()
      const read = consumer.read({ limit: 2, signal: stop.signal }).then(valuesOf, ({ message }) => message)
      for (let tick = 0; tick < ticks; tick++) await (tick < 100 ? null : turn())
      stop.abort(new Error('enough'))
      const outcome = await read
      outcomes.add(outcome === 'enough' ? outcome : 'given')
      expect(valuesOf(await consumer.peek())).toEqual(outcome === 'enough' ? range(0, 3) : range(2, 3))
    }
    expect([...outcomes]).toEqual(['enough', 'given'])
    const stop = new AbortController()
    const peeked = consumer.peek({ signal: stop.signal })
    stop.abort(new Error('enough'))
    await expect(peeked).rejects.toThrow('enough')
    await consumer.close()
  })

  test('puts back some of the delivered records and commits the rest', async () => {
    const topic = await shared().topic<number>(newName(), { codec: 'json', partitions: 2 })
    for (const partition of [0, 1]) await topic.producer({ partition }).appendBatch([0, 1, 2, 3])
    const positions = (records: readonly { partition: number; offset: number }[]) =>
      records.map(({ partition, offset }) => `${partition}/${offset}`)
    const consumer = topic.consumer('g', { checkpoint: { every: 100 } })
    const given = await consumer.read()
    expect(given.length).toBe(8)
    const back = given.filter(({ partition, offset }) => offset >= (partition === 0 ? 1 : 3))
    await consumer.putBack(back)
    // The second call has no effect, as the records are no longer in flight.
    await consumer.putBack(back)
    await consumer.commit()
    await consumer.close()
    const next = topic.consumer('g', { checkpoint: 'manual' })
    expect(positions(await next.read())).toEqual(positions(back))
    await next.close()
  })
})

test.each([1, 3])(
  'a retry loop that puts back failed records handles each record once (partitions: %i)',
  async (partitions) => {
    const topic = await newTopic(30, partitions)
    const done: string[] = []
    const failed = new Set<string>()
    const bill = async (value: string): Promise<void> => {
      if (Number(value) % 7 === 3 && !failed.has(value)) {
        failed.add(value)
        throw new Error('not now')
      }
      done.push(value)
    }
    for (let runs = 0; done.length < 30; runs++) {
      await using consumer = topic.consumer('g', { checkpoint: { every: 100 } })
      for (let calls = 0; calls < 4; calls++) {
        const records = await consumer.read({ limit: 5 })
        let count = 0
        try {
          for (; count < records.length; count++) await bill(records[count].value)
        } catch {
          await consumer.putBack(records.slice(count))
        }
      }
      await consumer.commit()
      expect(runs).toBeLessThan(10)
    }
    expect(failed.size).toBe(4)
    expect(done.sort((left, right) => Number(left) - Number(right))).toEqual(range(0, 30))
  },
)

describe('leaving a consumer loop', () => {
  async function handle(
    consumer: Consumer<string>,
    until: string,
    how: 'break' | 'throw' | 'return',
  ): Promise<string[]> {
    const values: string[] = []
    for await (const { value } of consumer) {
      values.push(value)
      if (value !== until) continue
      if (how === 'break') break
      if (how === 'return') return values
      throw Object.assign(new Error('handling failed'), { values })
    }
    return values
  }

  test.each(['break', 'return', 'throw'] as const)(
    'with a %s statement causes the record in flight to be redelivered',
    async (how) => {
      const topic = await newTopic(5)
      const consumer = topic.consumer('g')
      const leave = async (until: string): Promise<string[]> => {
        const left = handle(consumer, until, how)
        return how === 'throw' ? Reflect.get(await errorOf(left), 'values') : left
      }
      expect(await leave('2')).toEqual(range(0, 3))
      expect(await leave('2')).toEqual(['2'])
      expect(await leave('3')).toEqual(range(2, 4))
      // The next call gets the record, even if that call is `peek` or `read`.
      expect(await consumer.lag()).toBe(2)
      expect(valuesOf(await consumer.peek())).toEqual(range(3, 5))
      expect(valuesOf(await consumer.read(1))).toEqual(['3'])
      expect(await leave('4')).toEqual(['4'])
      await consumer.close()
      expect(valuesOf(await topic.consumer('g').read())).toEqual(['4'])
    },
  )

  test('keeps the current record in flight, so that a later commit marks it as handled', async () => {
    const topic = await newTopic(5)
    const consumer = topic.consumer('g')
    await handle(consumer, '2', 'break')
    await consumer.commit()
    expect(await handle(consumer, '3', 'return')).toEqual(['3'])
    await consumer.commit()
    await consumer.close()
    expect(valuesOf(await topic.consumer('g').read())).toEqual(['4'])
  })

  test('through a wrapping generator causes the record in flight to be redelivered', async () => {
    const topic = await newTopic(5)
    const consumer = topic.consumer('g')
    async function* numbers(): AsyncGenerator<number> {
      for await (const { value } of consumer) yield Number(value)
    }
    async function first(): Promise<number | undefined> {
      for await (const number of numbers()) return number
    }
    expect(await first()).toBe(0)
    expect(await first()).toBe(0)
    await consumer.commit()
    expect(await first()).toBe(1)
  })

  test.each([false, true])(
    'in a scope that closes the log causes an uncommitted record to be redelivered (consumer disposed: %s)',
    async (disposesOfConsumer) => {
      const directory = temporaryDirectory()
      async function scope(how: 'throw' | 'break' | 'commit'): Promise<string[]> {
        await using scoped = await Walrus.open(directory, { durability: 'os', writers: 'inline' })
        const consumer = (await filled(scoped, how === 'throw' ? 5 : 0)).consumer('g')
        await using _consumer = disposesOfConsumer ? consumer : null
        const values: string[] = []
        for await (const { value } of consumer) {
          values.push(value)
          if (how === 'throw') throw Object.assign(new Error('handling failed'), { values })
          if (values.length === 2) break
        }
        if (how === 'commit') await consumer.commit()
        return values
      }
      expect(await errorOf(scope('throw'))).toMatchObject({ values: ['0'] })
      expect(await scope('break')).toEqual(['0', '1'])
      expect(await scope('commit')).toEqual(['1', '2'])
      expect(await scope('commit')).toEqual(['3', '4'])
    },
  )

  test('by closing the consumer causes the records of the last read to be redelivered', async () => {
    const topic = await newTopic(6)
    for (const checkpoint of ['each', { every: 4 }, 'manual'] as const) {
      const group = JSON.stringify(checkpoint).replaceAll(/\W/g, '')
      const consumer = topic.consumer(group, { checkpoint })
      expect(valuesOf(await consumer.read(2))).toEqual(range(0, 2))
      expect(valuesOf(await consumer.read(2))).toEqual(range(2, 4))
      await consumer.close()
      await using next = topic.consumer(group, { checkpoint })
      expect(valuesOf(await next.read(2))).toEqual(checkpoint === 'manual' ? range(0, 2) : range(2, 4))
    }
  })

  test('after a seek in one partition does not skip the records in flight in another', async () => {
    const topic = await newTopic(4, 2)
    const consumer = topic.consumer('g')
    expect(await consumer.read()).toHaveLength(4)
    await consumer.seek(1, { partition: 0 })
    await consumer.close()
    expect(valuesOf(await topic.consumer('g').read()).sort()).toEqual(range(1, 4))
  })

  test('by closing the log causes the record in flight to be redelivered after a restart', async () => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory)
    const topic = await filled(walrus, 3)
    const consumer = topic.consumer('g')
    await take(consumer[Symbol.asyncIterator](), 2)
    await walrus.close()
    const again = await openInlineLog(directory)
    expect(valuesOf(await (await again.topic<string>('t')).consumer('g').read())).toEqual(range(1, 3))
  })
})

describe('ending a consumer', () => {
  test('by deleting its topic makes its calls reject with UNKNOWN_TOPIC, and by closing its log with CLOSED', async () => {
    const walrus = await openLog()
    const [doomed, kept] = [await walrus.topic('doomed'), await walrus.topic('kept')]
    const [first, second] = [doomed.consumer('g'), kept.consumer('g')]
    const waiting = [first, second].map((consumer) => errorOf(consumer[Symbol.asyncIterator]().next()))
    await Promise.all([first.lag(), second.lag()])
    await walrus.deleteTopic('doomed')
    expect(await waiting[0]).toMatchObject({ code: 'UNKNOWN_TOPIC' })
    await expectRefusal(first.read(), 'UNKNOWN_TOPIC')
    await walrus.close()
    expect(await waiting[1]).toMatchObject({ code: 'CLOSED' })
    await expectRefusal(second.read(), 'CLOSED')
    await expectRefusal(second.peek(), 'CLOSED')
  })

  test('with an abort signal rejects with the abort reason and releases its partitions', async () => {
    const topic = await newTopic(3)
    const abort = new AbortController()
    const consumer = topic.consumer('g', { signal: abort.signal })
    const records = consumer[Symbol.asyncIterator]()
    expect(await take(records, 3)).toEqual(range(0, 3))
    const waiting = errorOf(records.next())
    await consumer.lag()
    abort.abort(new Error('enough'))
    expect((await waiting).message).toBe('enough')
    expect((await errorOf(consumer.read())).message).toBe('enough')
    const other = topic.consumer('g', { follow: false })
    await append(topic, 3, 1)
    for await (const { value } of other) expect(value).toBe('3')
    expect(() => topic.consumer('g', { signal: abort.signal })).toThrow('enough')
  })

  test.each([
    {
      first: 'its signal',
      end: (abort: AbortController, consumer: Consumer<string>) => [abort.abort(), consumer.close()],
    },
    { first: 'close', end: (abort: AbortController, consumer: Consumer<string>) => [consumer.close(), abort.abort()] },
  ])('with both an abort and a close releases its partitions (first: $first)', async ({ end }) => {
    const topic = await newTopic(3)
    const abort = new AbortController()
    const consumer = topic.consumer('g', { signal: abort.signal })
    const records = consumer[Symbol.asyncIterator]()
    await take(records, 3)
    const waiting = records.next().catch(() => {})
    await consumer.lag()
    await Promise.all(end(abort, consumer))
    await waiting
    expect((await topic.stats()).groups).toMatchObject([{ members: 0 }])
    await append(topic, 3, 1)
    expect(valuesOf(await topic.consumer('g').read({ wait: true }))).toEqual(['3'])
  })

  test('with close() ends a loop that is waiting for records', async () => {
    const topic = await newTopic(1)
    const consumer = topic.consumer('g')
    const seen: string[] = []
    const loop = (async () => {
      for await (const { value } of consumer) seen.push(value)
    })()
    while ((await consumer.lag()) > 0) await new Promise((resolve) => setImmediate(resolve))
    await consumer.close()
    await loop
    expect(seen).toEqual(['0'])
    await expectRefusal(consumer.read(), 'CLOSED')
    await consumer.close()
  })

  test('with close() during a loop causes the current record to be redelivered to the next consumer', async () => {
    const topic = await newTopic(9)
    const consumer = topic.consumer('g', { checkpoint: { every: 100 } })
    const seen: string[] = []
    for await (const { value } of consumer) {
      seen.push(value)
      if (value === '2') void consumer.close()
    }
    await consumer.close()
    expect(seen).toEqual(range(0, 3))
    expect(valuesOf(await topic.consumer('g').read())).toEqual(range(2, 9))
  })

  test('with an abort signal during a loop takes effect once the current record is handled', async () => {
    const topic = await newTopic(9)
    for (const checkpoint of ['each', { every: 100 }] as const) {
      const group = typeof checkpoint === 'string' ? checkpoint : 'every'
      const stop = new AbortController()
      const consumer = topic.consumer(group, { checkpoint, signal: stop.signal })
      const seen: string[] = []
      const loop = async (): Promise<void> => {
        for await (const { value } of consumer) {
          seen.push(value)
          if (value === '2') stop.abort(new Error('enough'))
          await turn()
        }
      }
      expect((await errorOf(loop())).message).toBe('enough')
      await consumer.close()
      expect(seen).toEqual(range(0, 3))
      await using next = topic.consumer(group)
      expect(valuesOf(await next.read())).toEqual(range(3, 9))
    }
  })

  test('with an abort signal still allows the records in flight to be committed or put back', async () => {
    const topic = await newTopic(6)
    const positions: string[][] = []
    for (const isDone of [true, false]) {
      const stop = new AbortController()
      const consumer = topic.consumer('g', { checkpoint: 'manual', signal: stop.signal })
      positions.push(valuesOf(await consumer.read(2)))
      stop.abort(new Error('enough'))
      await turn()
      await (isDone ? consumer.commit() : consumer.putBack())
      expect((await errorOf(consumer.read())).message).toBe('enough')
      await consumer.close()
    }
    expect(positions).toEqual([range(0, 2), range(2, 4)])
    expect(valuesOf(await topic.consumer('g').read())).toEqual(range(2, 6))
  })

  test('leaves no listener on its signal, even if read is called afterwards', async () => {
    const topic = await newTopic(1)
    const { signal } = new AbortController()
    const consumer = topic.consumer('g', { signal })
    await consumer.close()
    expect(await consumer.read({ wait: true })).toEqual([])
    expect(getEventListeners(signal, 'abort')).toEqual([])
  })

  test('by deleting its topic leaves no cursor for a new topic of the same name', async () => {
    const topic = await newTopic(3)
    await topic.consumer('g').read()
    await shared().deleteTopic(topic.name)
    const again = await filled(shared(), 2, 1, topic.name)
    expect(valuesOf(await again.consumer('g').read())).toEqual(range(0, 2))
  })
})

describe('a reassigned partition', () => {
  test('is read at once by its new consumer, even if that consumer was about to wait for records', async () => {
    const topic = await filled(await openLog(undefined, {}, OwnModules), 2, 2)
    const first = topic.consumer('g')
    await first.lag()
    const second = topic.consumer('g')
    while ((await second.lag()) < 1) await turn()
    const records = first[Symbol.asyncIterator]()
    expect(await take(records, 1)).toEqual(['0'])
    // The first consumer asks for more records. Delay its commit until it learns that the second consumer has released a partition.
    let release = (): void => {}
    const isHeld = new Promise<void>((resolve) => {
      release = resolve
    })
    const { write } = CursorWriter.prototype
    const writes = vi.spyOn(CursorWriter.prototype, 'write')
    onTestFinished(() => writes.mockRestore())
    writes.mockImplementation(async function (this: CursorWriter, cursors) {
      await write.call(this, cursors)
      if (cursors.some(({ partition }) => partition === 0)) await isHeld
    })
    const notices = vi.spyOn(first, 'notice')
    const next = take(records, 1)
    await second.close()
    while (notices.mock.calls.length === 0) await turn()
    release()
    expect(await next).toEqual(['1'])
  })

  test('can be repositioned with seek only by the consumer that owns it', async () => {
    const topic = await newTopic(4, 2)
    const first = topic.consumer('g')
    await first.lag()
    const second = topic.consumer('g')
    while ((await second.lag()) < 1) await turn()
    await expectRefusal(first.seek('end', { partition: 1 }), 'INVALID_ARGUMENT', { field: 'partition' })
    await expectRefusal(second.seek('end', { partition: 0 }), 'INVALID_ARGUMENT', { field: 'partition' })
    await first.seek(1, { partition: 0 })
    expect(valuesOf(await first.read())).toEqual(['2'])
    expect(valuesOf(await second.read())).toEqual(['1', '3'])
  })

  test("is released when its old consumer leaves a loop that had one of the partition's records in flight", async () => {
    const topic = await newTopic(2, 2)
    const first = topic.consumer('g')
    const others: Consumer<string>[] = []
    for await (const { partition } of first) {
      if (partition === 0) continue
      others.push(topic.consumer('g'))
      await others[0].lag()
      // After this call, the first consumer knows which partition it must release.
      await first.lag()
      break
    }
    await append(topic, 2, 2)
    while ((await others[0].lag()) < 2) await turn()
    expect(valuesOf(await others[0].read())).toEqual(['1', '3'])
    // Later commits do not include the released partition.
    expect(valuesOf(await first.read())).toEqual(['0', '2'])
    await first.commit()
  })
})

describe('the cursor log', () => {
  test('is hidden from the topic list, and cannot be opened or deleted', async () => {
    const walrus = await openLog()
    const topic = await filled(walrus, 2)
    await topic.consumer('g').read()
    expect((await walrus.topics()).map(({ name }) => name)).toEqual(['t'])
    await expectRefusal(walrus.topic('__cursors'), 'INVALID_ARGUMENT', { field: 'topic' })
    await expectRefusal(walrus.deleteTopic('__cursors'), 'INVALID_ARGUMENT', { field: 'topic' })
  })

  test('is scanned once to compute the lag of all groups on all topics', async () => {
    const walrus = await openLog(undefined, {}, OwnModules)
    const entries = vi.spyOn(CursorTable.prototype, 'entries')
    onTestFinished(() => entries.mockRestore())
    for (let number = 0; number < 4; number++) {
      const topic = await filled(walrus, 3, 2, `topic-${number}`)
      for (const group of ['a', 'b']) await topic.consumer(group).lag()
    }
    entries.mockClear()
    const { log } = await walrus.inspect()
    expect(log?.groups).toHaveLength(8)
    expect(log?.groups).toContainEqual({ group: 'b', topic: 'topic-3', lag: 3 })
    expect(entries).toHaveBeenCalledTimes(1)
  })

  test('provides the cursors and lag of every group', async () => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory)
    const topic = await filled(walrus, 6, 2)
    expect((await topic.stats()).groups).toEqual([])
    const consumer = topic.consumer('b')
    await consumer.read()
    await consumer.commit()
    await consumer.seek(1, { partition: 1 })
    await topic.consumer('a', { from: 'end' }).lag()
    const groups = [
      { group: 'a', members: 1, lag: 0, partitions: [0, 1].map((partition) => ({ partition, cursor: 3, lag: 0 })) },
      {
        group: 'b',
        members: 1,
        lag: 2,
        partitions: [
          { partition: 0, cursor: 3, lag: 0 },
          { partition: 1, cursor: 1, lag: 2 },
        ],
      },
    ]
    expect((await topic.stats()).groups).toEqual(groups)
    await walrus.close()
    const again = await (await openInlineLog(directory)).topic('t')
    expect((await again.stats()).groups).toEqual(groups.map((group) => ({ ...group, members: 0 })))
  })

  test('rewinds a cursor that is past the end of the data and emits an event, before anything new is appended', async () => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory)
    const topic = await filled(walrus, 0)
    for (let index = 0; index < 9; index++) await append(topic, index, 1)
    const consumer = topic.consumer('g')
    await consumer.read()
    await consumer.commit()
    await walrus.close()
    // Simulate a power failure with durability 'os': only the first records survive.
    fs.truncateSync(segmentOf(path.join(directory, 'default'), 't'), endOfBatch(4))
    const events: WalrusEvent[] = []
    const again = await Walrus.open(directory, { durability: 'os', onEvent: (event) => events.push(event) })
    const shorter = await again.topic<string>('t')
    expect(events).toEqual([
      { type: 'cursor-moved', reason: 'data-loss', topic: 't', partition: 0, group: 'g', from: 9, to: 4 },
      { type: 'log-diverged', reason: 'damage', topic: 't', offsets: [4] },
    ])
    await append(shorter, 100, 20)
    expect(valuesOf(await shorter.consumer('g').read())).toEqual(range(100, 120))
    await again.close()
  })
})

/** The path of a topic's first segment. `directory` is the namespace directory. */
const segmentOf = (directory: string, name: string): string => path.join(directory, name, '0', `${'0'.repeat(20)}.log`)

/** The file position after `count` batches. The segment header has 64 bytes, and a batch with a one-digit record has 96 + 16 + 8. */
const endOfBatch = (count: number): number => 64 + count * 120
