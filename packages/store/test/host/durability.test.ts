import { execFile } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { Worker } from 'node:worker_threads'
import { defineJournaledActor, type StoreOptions, type Topic, Walrus, type WalrusEvent } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { startFaultProxy } from '../support/fault-proxy.js'
import { testStore } from '../support/s3-server.js'

const PROGRAMS = fileURLToPath(new URL('./programs.js', import.meta.url))
/** Long enough that the timer never triggers a commit. */
const everyMs = 3_600_000
const UTF8 = { codec: 'utf8' } as const

async function open(...args: Parameters<typeof Walrus.open>): Promise<Walrus> {
  const walrus = await Walrus.open(...args)
  onTestFinished(() => walrus.close().catch(() => {}))
  return walrus
}

async function valuesOf(topic: Topic<string>): Promise<string[]> {
  const values: string[] = []
  for await (const batch of topic.read({ redriven: true })) for (const { value } of batch) values.push(value!)
  return values
}

/** Inspects the bucket's current content as another machine would. */
async function inBucket<Result>(store: StoreOptions, inspect: (walrus: Walrus) => Promise<Result>): Promise<Result> {
  const reader = await Walrus.open(store.url, { store, readOnly: true })
  return inspect(reader).finally(() => reader.close())
}

const storedValues = (store: StoreOptions, topic: string): Promise<string[]> =>
  inBucket(store, async (walrus) => valuesOf(await walrus.topic(topic)))

/** A store behind a proxy that can stall all requests. */
async function interruptible(options: StoreOptions = {}) {
  const direct = (await testStore()).options
  const proxy = await startFaultProxy(direct.endpoint)
  onTestFinished(() => proxy.close())
  /** Stalls requests until `resume`. `held` resolves when the first request arrives. */
  const interrupt = (): { held: Promise<void>; resume: () => void } => {
    let resume = (): void => {}
    const resumed = new Promise<'pass'>((resolve) => {
      resume = () => resolve('pass')
    })
    const held = new Promise<void>((resolve) => {
      proxy.decide = () => {
        resolve()
        return resumed
      }
    })
    return { held, resume }
  }
  return { direct, store: { ...direct, endpoint: proxy.endpoint, everyMs, ...options }, interrupt }
}

async function named(topic: Topic<string>) {
  const producer = topic.producer({ producerId: 'till' })
  await producer.ready()
  return producer
}

const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'resolved',
    (error) => error.code,
  )

const counter = defineJournaledActor<{ add(): number }, number, number>({
  initial: 0,
  apply: (sum, event) => sum + event,
  commands: (_context, { persist }) => ({ add: () => persist(1, (sum) => sum) }),
})

test.each(['threads', 'inline'] as const)(
  "a 'store' append is invisible until it is in the bucket, and does not block other topics (writers: %s)",
  async (writers) => {
    const { direct, store, interrupt } = await interruptible()
    const directory = temporaryDirectory()
    const walrus = await open(directory, { store, writers, writerThreadsMax: 1 })
    const orders = await walrus.topic('orders', { ...UTF8, durability: 'store' })
    const notes = await walrus.topic('notes', UTF8)
    const { held, resume } = interrupt()
    const append = orders.producer().append('a', { durability: 'store' })
    await held
    expect(await notes.producer().append('n')).toMatchObject({ durability: 'disk' })
    const beside = await open(directory, { readOnly: true, store: direct })
    expect([await valuesOf(orders), await valuesOf(await beside.topic('orders'))]).toEqual([[], []])
    resume()
    expect(await append).toMatchObject({ offset: 0, durability: 'store' })
    expect([await valuesOf(orders), await storedValues(direct, 'orders')]).toEqual([['a'], ['a']])

    const thread = new Worker(PROGRAMS, { workerData: walrus.handle() })
    expect(await once(thread, 'message')).toEqual(['store'])
    expect(await storedValues(direct, 'notes')).toEqual(['n', 'note'])
    expect(walrus.stats().store!.requests.put).toBeGreaterThan(2)
    expect((await walrus.inspect()).log!.store).toMatchObject({ lagBytes: 0 })
  },
)

test("a log opened by URL acknowledges an append only once it is in the bucket, unless the durability is 'none'", async () => {
  const { direct, store } = await interruptible()
  const walrus = await open(store.url, { store, durability: 'os' })
  for (const [name, durability] of Object.entries({ a: undefined, b: 'os', c: { everyMs } } as const)) {
    const producer = (await walrus.topic(name, { ...UTF8, durability })).producer()
    const acks = [await producer.append('plain'), await producer.append('synced', { durability: 'disk' })]
    expect(acks.map((ack) => ack.durability)).toEqual(['store', 'store'])
    expect(await storedValues(direct, name)).toEqual(['plain', 'synced'])
  }
  const fleeting = await walrus.topic('fleeting', { ...UTF8, durability: 'none' })
  const producer = fleeting.producer()
  for (const durability of ['os', 'disk'] as const)
    expect(await codeOf(producer.append('refused', { durability }))).toBe('INVALID_ARGUMENT')
  expect(await producer.append('taken', { durability: 'none' })).toMatchObject({ offset: 0, durability: 'none' })

  const letters = await walrus.topic('letters', { ...UTF8, durability: 'none' })
  const consumer = fleeting.consumer('failing', { follow: false })
  await consumer.each(() => Promise.reject(new Error('no')), { deadLetters: 'letters' })
  expect(await storedValues(direct, 'letters')).toEqual(['taken'])
  await letters.redrive()
  expect(await storedValues(direct, 'fleeting')).toEqual(['taken', 'taken'])
})

test('after a takeover, the new host has all acknowledged data, and the fenced host rejects all changes', async () => {
  const { direct, store, interrupt } = await interruptible({ leaseMs: 1000 })
  const events: WalrusEvent['type'][] = []
  const first = await open(store.url, { store, onEvent: ({ type }) => events.push(type) })
  const orders = await first.topic('orders', UTF8)
  const notes = await first.topic('notes', { ...UTF8, durability: 'os' })
  const producer = await named(orders)
  await producer.appendBatch(['a', 'b'])
  const consumer = orders.consumer('billing', { checkpoint: 'manual' })
  await consumer.read({ limit: 1 })
  expect(await (await first.spawn(counter, { name: 'counter' })).ask.add()).toBe(1)
  const entities = { topic: 'counters', partitions: 1 }
  expect(await (await first.entities(counter, entities)).get('a').ask.add()).toBe(1)
  await consumer.commit()

  const { resume } = interrupt()
  const waiting = codeOf(producer.append('lost'))
  const second = await open(store.url, { store: { ...direct, leaseMs: 1000 }, lockWaitMs: 60_000 })
  const restored = await second.topic<string>('orders')
  expect(await valuesOf(restored)).toEqual(['a', 'b'])
  expect((await named(restored)).lastSequence).toBe(1)
  expect((await restored.consumer('billing').read()).map(({ value }) => value)).toEqual(['b'])
  expect(await (await second.spawn(counter, { name: 'counter' })).ask.add()).toBe(2)
  expect(await (await second.entities(counter, entities)).get('a').ask.add()).toBe(2)

  resume()
  expect(await waiting).toBe('UNKNOWN_OUTCOME')
  await consumer.read()
  const refused = [
    notes.producer().append('n'),
    consumer.commit(),
    notes.trim({ before: 'end' }),
    notes.producer({ producerId: 'till' }).ready(),
    first.topic('other'),
    first.topic('notes', { retention: { ms: 1 } }),
    first.deleteTopic('notes'),
    first.stored(),
  ]
  expect(await Promise.all(refused.map(codeOf))).toEqual(refused.map(() => 'STORE_FENCED'))
  expect(await valuesOf(await first.topic('orders', UTF8))).toEqual(['a', 'b'])
  expect(await codeOf(first.close())).toBe('STORE_FENCED')
  expect(events).toContain('store-fenced')
})

test('during an outage appends and close time out, and the next open uploads their records', async () => {
  const { direct, store, interrupt } = await interruptible({ leaseMs: 1000 })
  const directory = temporaryDirectory()
  // Checking the store and creating the topic may take longer than the limit below.
  const earlier = await open(directory, { store })
  await earlier.topic('orders', { ...UTF8, durability: 'store' })
  await earlier.close()
  const first = await open(directory, { store: { ...store, timeoutMs: 3000 }, lockWaitMs: 60_000 })
  const producer = await named(await first.topic('orders', UTF8))
  interrupt()
  const ends = [producer.append('a'), first.topic('orders', { retention: { ms: 1e9 } })].map(codeOf)
  expect(await Promise.all(ends)).toEqual(['UNKNOWN_OUTCOME', 'UNKNOWN_OUTCOME'])
  expect(await Promise.all([first.stored(), first.close()].map(codeOf))).toEqual([
    'STORE_UNAVAILABLE',
    'STORE_UNAVAILABLE',
  ])

  const second = await open(directory, { store: { ...direct, everyMs, leaseMs: 1000 }, lockWaitMs: 60_000 })
  const orders = await second.topic<string>('orders')
  expect([await valuesOf(orders), await storedValues(direct, 'orders')]).toEqual([['a'], ['a']])
  expect((await named(orders)).lastSequence).toBe(0)
})

const run = (name: string, given: object, cwd: string, env: object = {}) =>
  promisify(execFile)(process.execPath, [PROGRAMS, name, JSON.stringify(given)], {
    cwd,
    env: { AWS_EC2_METADATA_DISABLED: 'true', ...env },
  })

test('a CommonJS process that uses WALRUS_DATA_DIR makes a final commit if it exits without closing the log', async () => {
  const { options } = await testStore()
  const { url, ...store } = options
  const cwd = temporaryDirectory()
  const { stderr } = await run('no-close', { store: { ...store, everyMs } }, cwd, { WALRUS_DATA_DIR: url })
  expect(stderr).not.toContain('WALRUS')
  expect([await storedValues(options, 'orders'), fs.readdirSync(cwd)]).toEqual([['last'], []])
})

test("a log without a store loads none of the store's code", async () => {
  const directory = temporaryDirectory()
  expect((await run('no-store', { directory }, directory)).stdout).toBe('the store was loaded\n')
})

test("a group reset or deletion resolves only once it is in the bucket, if the topic has durability 'store'", async () => {
  const { options } = await testStore()
  const walrus = await open(temporaryDirectory(), { store: { ...options, everyMs } })
  const topic = await walrus.topic<string>('orders', { ...UTF8, durability: 'store' })
  await topic.producer().append('a')
  const consumer = topic.consumer('billing')
  await consumer.read()
  await consumer.close()
  const storedGroups = () => inBucket(options, async (reader) => (await reader.topic('orders')).groups())
  await topic.resetGroup('billing', { to: 'end' })
  expect(await storedGroups()).toMatchObject([{ group: 'billing', lag: 0 }])
  await topic.deleteGroup('billing')
  expect(await storedGroups()).toEqual([])
})

test('a reader of the bucket lists the pending scheduled records, with their ids', async () => {
  const store = { ...(await testStore()).options, everyMs }
  const walrus = await open(temporaryDirectory(), { store })
  const mails = await walrus.topic<string>('mails', { ...UTF8, durability: 'store' })
  const seen = await (await open(store.url, { store, readOnly: true })).topic<string>('mails')
  expect(await seen.scheduled()).toEqual({ count: 0, records: [] })
  const schedule = async (value: string) => {
    const { id, dueAt } = await mails.schedule(value, { afterMs: everyMs })
    return { id, dueAt }
  }
  const first = await schedule('first')
  expect((await seen.scheduled()).records).toMatchObject([{ ...first, value: 'first' }])
  const second = await schedule('second')
  await mails.cancelScheduled(first.id)
  expect([(await seen.stats()).scheduled, (await seen.scheduled()).records]).toMatchObject([1, [second]])
  const cold = await inBucket(store, async (reader) => (await reader.topic('mails')).scheduled())
  expect(cold.records).toMatchObject([{ ...second, value: 'second' }])
})
