import { Duplex, Readable, Transform, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { ReadableStream, TransformStream, WritableStream } from 'node:stream/web'
import { describe, expect, test } from 'vitest'
import type { Consumer, ConsumerOptions, LogRecord, Topic } from '#actors/index.js'
import { ConsumerStream } from '#actors/log/groups/consumer-stream.js'
import { newName, suiteLog } from '../suite-log.js'
import { collectWarnings } from '../transaction/support.js'

const shared = suiteLog()

/** More records than a stream buffers before it applies backpressure. */
const COUNT = 36

/** Accepts order numbers one at a time, asynchronously, and rejects one of them. */
class Warehouse {
  readonly taken: number[] = []
  readonly #refused: number

  constructor(refused: number) {
    this.#refused = refused
  }

  async take(order: number): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve))
    if (order === this.#refused) throw new Error(`order ${order} is refused`)
    this.taken.push(order)
  }

  writable(): Writable {
    const write = (order: number | LogRecord<number>, _encoding: unknown, done: (error?: Error) => void) =>
      void this.take(typeof order === 'number' ? order : order.value!).then(() => done(), done)
    return new Writable({ objectMode: true, write })
  }

  async takeAll(records: AsyncIterable<LogRecord<number>>): Promise<void> {
    for await (const { value } of records) await this.take(value!)
  }
}

type Way = (consumer: Consumer<number>, warehouse: Warehouse) => Promise<void>

const toValue = () =>
  new Transform({
    objectMode: true,
    transform: (record: LogRecord<number>, _encoding, done) => done(null, record.value),
  })

async function* toValues(records: AsyncIterable<LogRecord<number>>): AsyncGenerator<number> {
  for await (const { value } of records) yield value
}

async function* toValuesLater(records: AsyncIterable<LogRecord<number>>): AsyncGenerator<number> {
  await new Promise((resolve) => setImmediate(resolve))
  yield* toValues(records)
}

/** These pipelines finish a record before they ask for the next, so only the rejected order and later ones are redelivered. */
const exactWays: [string, Way][] = [
  ['pipeline(consumer, writable)', (consumer, warehouse) => pipeline(consumer, warehouse.writable())],
  [
    'pipeline(consumer, function)',
    (consumer, warehouse) => pipeline(consumer, (records) => warehouse.takeAll(records)),
  ],
  [
    'pipeline(consumer, function that awaits first)',
    (consumer, warehouse) =>
      pipeline(consumer, async (records) => {
        await new Promise((resolve) => setImmediate(resolve))
        await warehouse.takeAll(records)
      }),
  ],
  [
    'pipeline(consumer, generator that awaits first, function)',
    (consumer, warehouse) =>
      pipeline(consumer, toValuesLater, async (orders) => {
        for await (const order of orders) await warehouse.take(order)
      }),
  ],
  [
    'a loop over a generator that awaits first',
    async (consumer, warehouse) => {
      for await (const order of toValuesLater(consumer)) await warehouse.take(order)
    },
  ],
]

const bufferedWays: [string, Way][] = [
  ['pipeline(consumer, transform, …)', (consumer, warehouse) => pipeline(consumer, toValue(), warehouse.writable())],
  ['pipeline(consumer, generator, …)', (consumer, warehouse) => pipeline(consumer, toValues, warehouse.writable())],
  [
    'pipeline(consumer, generator that awaits first, …)',
    (consumer, warehouse) => pipeline(consumer, toValuesLater, warehouse.writable()),
  ],
  ['Readable.from(consumer)', (consumer, warehouse) => pipeline(Readable.from(consumer), warehouse.writable())],
  [
    'ReadableStream.from(consumer).pipeThrough(…)',
    (consumer, warehouse) =>
      warehouse.takeAll(ReadableStream.from(consumer).pipeThrough(new TransformStream({}, { highWaterMark: 8 }))),
  ],
  [
    'ReadableStream.from(consumer)',
    (consumer, warehouse) =>
      ReadableStream.from(consumer).pipeTo(new WritableStream({ write: ({ value }) => warehouse.take(value!) })),
  ],
  [
    'a loop over ReadableStream.from(consumer)',
    (consumer, warehouse) => warehouse.takeAll(ReadableStream.from(consumer)),
  ],
]

/** Node ends these pipelines only once their source has yielded again, so they are tested without `follow`. */
const finiteWays: [string, Way][] = [
  ['pipeline(generator(consumer), …)', (consumer, warehouse) => pipeline(toValues(consumer), warehouse.writable())],
  [
    'pipeline(consumer, web stream)',
    (consumer, warehouse) => {
      const write = ({ value }: LogRecord<number>) => warehouse.take(value)
      return pipeline(consumer, new WritableStream({ write }, { highWaterMark: 8 }))
    },
  ],
  [
    'Readable.from(generator(consumer))',
    (consumer, warehouse) => pipeline(Readable.from(toValues(consumer)), warehouse.writable()),
  ],
  [
    'pipeline(generator(consumer) that awaits first, …)',
    (consumer, warehouse) => pipeline(toValuesLater(consumer), warehouse.writable()),
  ],
  [
    'Readable.from(generator(consumer) that awaits first)',
    (consumer, warehouse) => pipeline(Readable.from(toValuesLater(consumer)), warehouse.writable()),
  ],
  [
    'ReadableStream.from(generator(consumer) that awaits first)',
    (consumer, warehouse) =>
      ReadableStream.from(toValuesLater(consumer)).pipeTo(
        new WritableStream({ write: (order) => warehouse.take(order) }, { highWaterMark: 8 }),
      ),
  ],
]

async function orders(): Promise<Topic<number>> {
  const topic = await shared().topic<number>(newName(), { codec: 'json' })
  await topic.producer().appendBatch(Array.from({ length: COUNT }, (_none, order) => order))
  return topic
}

/** Ships orders until one is rejected. Returns the first order that the group's next consumer receives. */
async function nextAfter(
  topic: Topic<number>,
  way: Way,
  refused: number,
  options: ConsumerOptions,
): Promise<number | undefined> {
  const group = `group-${refused}-${options.follow}`
  const consumer = topic.consumer(group, options)
  const shipped = way(consumer, new Warehouse(refused))
  if (refused < COUNT) await expect(shipped).rejects.toThrow(`order ${refused} is refused`)
  else await shipped
  // Commit only if the stream succeeded.
  if (refused === COUNT) await consumer.commit()
  await consumer.close()
  await using next = topic.consumer(group)
  return (await next.read(1))[0]?.value ?? undefined
}

describe('a record that fails in a Node stream', () => {
  test.each(exactWays)('is redelivered first, and no handled record is redelivered: %s', async (_name, way) => {
    const topic = await orders()
    expect(await nextAfter(topic, way, 25, { follow: true })).toBe(25)
    for (const refused of [0, COUNT - 1]) expect(await nextAfter(topic, way, refused, { follow: false })).toBe(refused)
    const consumer = topic.consumer('g', { follow: false })
    await way(consumer, new Warehouse(COUNT))
    await consumer.close()
    expect(await topic.consumer('g').read()).toEqual([])
  })

  test.each(bufferedWays)('is redelivered along with records that may have been buffered: %s', async (_name, way) => {
    const topic = await orders()
    for (const follow of [true, false]) {
      for (const refused of [2, COUNT - 1]) {
        const next = await nextAfter(topic, way, refused, { follow, checkpoint: { every: 5 } })
        expect(next).toBeLessThanOrEqual(refused)
      }
    }
    // An explicit commit marks all records as handled.
    expect(await nextAfter(topic, way, COUNT, { follow: false, checkpoint: 'manual' })).toBe(undefined)
  })

  test.each(finiteWays)('is redelivered along with all uncommitted records: %s', async (_name, way) => {
    const topic = await orders()
    expect(await nextAfter(topic, way, 25, { follow: false })).toBe(0)
    expect(await nextAfter(topic, way, COUNT, { follow: false })).toBe(undefined)
  })

  test('is redelivered with all records since the last commit, no matter how many records a transform stream has buffered', async () => {
    const topic = await orders()
    const collected: number[] = []
    const collect = new Transform({
      objectMode: true,
      highWaterMark: 500,
      transform: (record: LogRecord<number>, _encoding, done) => {
        collected.push(record.value!)
        done(record.value === COUNT - 1 ? new Error('connection lost') : null)
      },
    })
    const consumer = topic.consumer('g', { checkpoint: { every: 5 } })
    expect((await consumer.read(3)).map(({ value }) => value)).toEqual([0, 1, 2])
    await expect(pipeline(consumer, collect, new Warehouse(COUNT).writable())).rejects.toThrow('connection lost')
    expect(collected).toHaveLength(COUNT - 3)
    await consumer.close()
    await using next = topic.consumer('g')
    expect((await next.read(1))[0].value).toBe(3)
  })

  test('is redelivered to the next pipeline on the same consumer', async () => {
    const consumer = (await orders()).consumer('g', { follow: false })
    const taken: number[] = []
    for (const refused of [3, 20, COUNT]) {
      const warehouse = new Warehouse(refused)
      await pipeline(consumer, warehouse.writable()).catch(() => {})
      taken.push(...warehouse.taken)
    }
    expect(taken).toEqual(Array.from({ length: COUNT }, (_none, order) => order))
    await consumer.close()
  })
})

test('after pipelines with generators, a loop on the same consumer commits by itself again', async () => {
  const topic = await orders()
  const consumer = topic.consumer('g', { follow: false })
  for (const refused of [3, 20])
    await expect(pipeline(consumer, toValues, new Warehouse(refused).writable())).rejects.toThrow('is refused')
  const warehouse = new Warehouse(30)
  await expect(warehouse.takeAll(consumer)).rejects.toThrow('is refused')
  await consumer.close()
  expect([warehouse.taken.length, (await topic.describeGroup('g')).lag]).toEqual([30, COUNT - 30])
})

test.each([true, false])('a close after a stream warns unless its records are committed (%s)', async (isCommitted) => {
  const consumer = (await orders()).consumer('g', { follow: false })
  const warnings = collectWarnings()
  await pipeline(consumer, toValues, new Warehouse(COUNT).writable())
  if (isCommitted) await consumer.commit()
  await consumer.close()
  expect(warnings).toEqual(isCommitted ? [] : [expect.stringContaining('call commit()')])
})

test('a loop that begins in the callback of an unrelated stream commits by itself', async () => {
  const topic = await orders()
  const consumer = topic.consumer('g', { follow: false })
  await new Promise((resolve) => Readable.from([0]).on('data', () => resolve(new Warehouse(COUNT).takeAll(consumer))))
  await consumer.close()
  expect((await topic.describeGroup('g')).lag).toBe(0)
})

describe('a consumer has one reader at a time', () => {
  const REFUSED = { code: 'INVALID_ARGUMENT', message: expect.stringContaining('already taking') }
  const seconds: [string, (consumer: Consumer<number>) => Promise<unknown>][] = [
    ['loop', (consumer) => new Warehouse(COUNT).takeAll(consumer)],
    ['read', (consumer) => consumer.read()],
    ['each', (consumer) => consumer.each(() => {})],
    ['eachBatch', (consumer) => consumer.eachBatch(() => {})],
    ['pipeline', (consumer) => pipeline(consumer, new Warehouse(COUNT).writable())],
  ]

  test.each(seconds)("so a second %s does not commit a loop's failing record", async (_name, second) => {
    const topic = await orders()
    const consumer = topic.consumer('g', { follow: false })
    for await (const { value } of consumer) {
      if (value < 2) continue
      await expect(second(consumer)).rejects.toMatchObject(REFUSED)
      break
    }
    await consumer.close()
    expect((await topic.describeGroup('g')).lag).toBe(COUNT - 2)
  })

  test('so a read and a call of next are refused while another waits', async () => {
    await using consumer = (await orders()).consumer('g')
    const reading = consumer.read(1)
    await expect(consumer.read(1)).rejects.toMatchObject(REFUSED)
    expect(await reading).toMatchObject([{ value: 0 }])
    const records = consumer[Symbol.asyncIterator]()
    const next = records.next()
    await expect(records.next()).rejects.toMatchObject(REFUSED)
    expect(await next).toMatchObject({ value: { value: 1 } })
  })

  test('and a loop that is left while it waits takes no further record', async () => {
    const topic = await orders()
    await using consumer = topic.consumer('g', { from: 'end' })
    const records = consumer[Symbol.asyncIterator]()
    const next = records.next()
    await records.return!()
    await topic.append(COUNT)
    expect([await next, await consumer.read({ wait: true })]).toMatchObject([{ done: true }, [{ value: COUNT }]])
  })
})

test('when a write finishes after its pipeline was aborted, it does not mark the record as handled if a new loop has already received that record', async () => {
  const topic = await orders()
  const consumer = topic.consumer('g')
  const stop = new AbortController()
  let finishWrite = (): void => {}
  const isWriting = new Promise<void>((resolve) => {
    const writable = new Writable({
      objectMode: true,
      write(_record, _encoding, done) {
        finishWrite = done
        resolve()
      },
    })
    pipeline(consumer, writable, { signal: stop.signal }).catch(() => {})
  })
  await isWriting
  stop.abort()
  const records = consumer[Symbol.asyncIterator]()
  expect((await records.next()).value?.value).toBe(0)
  finishWrite()
  await new Promise((resolve) => setImmediate(resolve))
  await consumer.close()
  expect((await topic.consumer('g').read(1))[0].value).toBe(0)
})

test('a pipeline over a consumer waits for more records, and ends when the consumer is closed', async () => {
  const topic = await orders()
  const consumer = topic.consumer('g')
  const warehouse = new Warehouse(-1)
  const shipped = pipeline(consumer, warehouse.writable())
  while (warehouse.taken.length < COUNT) await new Promise((resolve) => setImmediate(resolve))
  await topic.producer().append(COUNT)
  while (warehouse.taken.length <= COUNT) await new Promise((resolve) => setImmediate(resolve))
  await consumer.close()
  await shipped
  expect(await topic.consumer('g').read()).toEqual([])
})

test('a pipeline over a consumer leaves no listeners behind, however it ends', async () => {
  const { signal } = new AbortController()
  const orders = ['a', 'b'].map((value) => ({ value }) as LogRecord<string>)
  for (const refused of [undefined, 'a', 'b']) {
    const left = [...orders]
    const stream = new ConsumerStream<string>({ begin: () => () => {}, take: async () => left.shift(), end: () => {} })
    const writable = new Writable({
      objectMode: true,
      write: ({ value }, _encoding, done) => done(value === refused ? new Error('refused') : null),
    })
    await pipeline(stream as unknown as NodeJS.ReadableStream, writable, { signal }).catch(() => {})
    expect(stream.eventNames()).toEqual([])
  }
})

test('using a consumer as an unsupported kind of stream throws an error that suggests a "for await" loop', async () => {
  const consumer = (await orders()).consumer('g')
  expect(() => Duplex.from(consumer)).toThrow(/for await/)
  expect(() => Reflect.get(consumer, 'on').call(consumer, 'data', () => {})).toThrow(/for await/)
})
