import path from 'node:path'
import { describe, expect, test } from 'vitest'
import {
  type Batch,
  defineJournaledActor,
  type Gap,
  type OpenOptions,
  type Topic,
  type TopicOptions,
  Walrus,
} from 'walrus-log'
import { numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { testStore } from '../../packages/store/test/support/s3-server.js'
import { counter, DAY_MS, values } from './calls.js'
import { commonPlaces, compare, outcomeOf, ownPlaces, type Place } from './places.js'

// When calls take effect, what they wait for, and what they refuse. `calls.test.ts` has the situations that concern every call.

const places = commonPlaces()

const open = (walrus: Walrus, name: string, options?: TopicOptions): Promise<Topic<unknown>> =>
  walrus.topic(name, { codec: 'json', ...options })

async function valuesIn(batches: AsyncIterable<Batch<unknown> | Gap>): Promise<unknown[]> {
  const found: unknown[] = []
  for await (const batch of batches) for (const { value } of batch) found.push(value)
  return found
}

describe('once a write has resolved', () => {
  type Write = (place: Place, topic: Topic<unknown>, value: number) => Promise<unknown>
  const WRITES: Record<string, Write> = {
    append: (_place, topic, value) => topic.append(value),
    transaction: ({ walrus }, topic, value) => walrus.transaction((tx) => tx.append(topic, value)),
    'foreign-append': async ({ peer }, topic, value) => {
      // Otherwise the append could reach the owner before this process's earlier calls.
      await topic.stats()
      return (await open(peer, topic.name)).append(value)
    },
  }

  test.for(Object.keys(WRITES))('every call that can wait sees it: %s', async (kind) => {
    const seen = await compare(
      places(),
      async (place, see) => {
        const topic = await open(place.walrus, `visible-${kind}`)
        let count = 0
        const write = () => WRITES[kind](place, topic, count++)
        const afterWrite = (label: string, call: () => unknown) => write().then(() => see(label, call))
        const [following, finite] = [topic.consumer('following'), topic.consumer('finite', { follow: false })]
        await Promise.all([following.lag(), finite.lag()])

        await afterWrite('last known values', () => [topic.offsets()[0].next, following.lagNow])
        await afterWrite('lag', () => following.lag())
        await afterWrite('peek', () => values(following.peek()))
        await afterWrite('consume', () => values(following.read()))
        await afterWrite('consume without follow', () => values(finite.read()))
        await afterWrite('seek to the end', () => following.seek('end').then(() => following.lag()))
        await afterWrite('seek to an offset', () => following.seek(count))
        await afterWrite('stats', async () => [(await topic.stats()).records, topic.offsets()[0].next])
        await afterWrite('describeGroup', async () => (await topic.describeGroup('following')).lag)
        await afterWrite('read', () => valuesOf(topic, { from: count - 1 }))
        await afterWrite('read with positions', () => valuesIn(topic.read({ positions: [] })))
        await Promise.all([following.close(), finite.close()])
        await afterWrite('resetGroup', () => topic.resetGroup('finite', { to: 'end' }))
        await afterWrite('a consumer starts at the end as of its creation', async () => {
          const consumer = topic.consumer('late', { from: 'end' })
          await write()
          return values(consumer.read()).finally(() => consumer.close())
        })
        await afterWrite('a read ends as of its call', async () => {
          const batches = topic.read({ from: count - 1 })
          await write()
          return valuesIn(batches)
        })
        await afterWrite('a read starts at the end as of its call', async () => {
          const batches = topic.read({ from: 'end', follow: true })
          await write()
          const first = batches.next()
          // A read that started too late returns this record, instead of waiting forever.
          await topic.stats().then(write)
          return first.then(({ value }) => value!.baseOffset).finally(() => batches.return())
        })
        await afterWrite('trim', () => topic.trim({ before: 'end' }))
      },
      { shared: kind === 'append' ? {} : { 'last known values': [0, 0] } },
    )
    expect(seen).toMatchObject({
      'last known values': [1, 1],
      stats: [8, 8],
      'a consumer starts at the end as of its creation': [13],
      'a read ends as of its call': [14],
      'a read starts at the end as of its call': 17,
    })
  })

  test('it has the durability that was asked for', async () => {
    const seen = await compare(
      places(),
      async ({ walrus }, see) => {
        for (const setting of ['none', 'os', 'disk', { everyMs: 3_000_000 }] as const) {
          const name = `durable-${typeof setting === 'string' ? setting : 'every'}`
          const topic = await open(walrus, name, { durability: setting })
          await see(name, () => topic.append(0))
          for (const durability of ['none', 'os', 'disk', 'store'] as const)
            await see(`${name} ${durability}`, async () => [await topic.append(0, { durability }), topic.offsets()])
        }
        await see(
          'store',
          async () => (await (await open(walrus, 'stored', { durability: 'store' })).append(0)).durability,
        )
        await see(
          'localRetention',
          async () => void (await open(walrus, 'offloaded', { localRetention: { bytes: 0 } })),
        )
      },
      { kit: { store: 'store', localRetention: 'done' } },
    )
    expect(seen).toMatchObject({ store: 'rejects INVALID_ARGUMENT durability' })
  })

  test("the log's counters include it, in a shared log after up to a second", async () => {
    const seen = await compare(
      places(),
      async ({ walrus }, see) => {
        const topic = await open(walrus, 'counted')
        const before = walrus.stats()
        await topic.appendBatch(numbers(0, 1000))
        const isCounted = () => walrus.stats().records >= before.records + 1000 && walrus.stats().bytes > before.bytes
        await see('at once', isCounted)
        await expect.poll(isCounted).toBe(true)
        await see('syncs', () => walrus.stats().syncs > 0)
        await see('inspect', async () => (await walrus.inspect()).log!.writers[0].records >= 1000)
      },
      { shared: { 'at once': expect.any(Boolean) }, kit: { syncs: false } },
    )
    expect(seen).toEqual({ 'at once': true, syncs: true, inspect: true })
  })
})

test('stored() and close() wait for the object store', { tags: 'deep' }, async () => {
  const stores = new Map<string, OpenOptions>()
  async function withStore(directory: string): Promise<OpenOptions> {
    // No commit happens by itself.
    stores.set(path.basename(directory), { store: { ...(await testStore()).options, everyMs: 3_600_000 } })
    return stores.get(path.basename(directory))!
  }
  const seen = await compare(ownPlaces(withStore), async ({ walrus }, see) => {
    const options = stores.get(path.basename(path.dirname(walrus.directory)))
    // The kit has no bucket to look into.
    async function expectInBucket(expected: number[]): Promise<void> {
      if (options === undefined) return
      const reader = await Walrus.open((options.store as { url: string }).url, { ...options, readOnly: true })
      expect(await valuesOf(await reader.topic('mirrored')).finally(() => reader.close())).toEqual(expected)
    }
    const topic = await open(walrus, 'mirrored')
    await see('append', () => topic.append(0))
    await see('stored', () => walrus.stored())
    await expectInBucket([0])
    await topic.append(1)
    await see('close', () => walrus.close())
    await expectInBucket([0, 1])
  })
  expect(seen).toMatchObject({ stored: 'done', close: 'done' })
})

test("another process's trim or alteration shows in every call that can wait", async () => {
  const seen = await compare(
    places(),
    async ({ walrus, peer }, see) => {
      const [topic, theirs] = [await open(walrus, 'changed'), await open(peer, 'changed')]
      await topic.appendBatch(numbers(0, 8))
      const consumer = topic.consumer('group', { follow: false })
      await consumer.lag()
      const afterTrim = (before: number, label: string, call: () => unknown) =>
        theirs.trim({ before }).then(() => see(label, call))
      await afterTrim(1, 'offsets', () => topic.offsets()[0].first)
      await afterTrim(2, 'read', () => valuesOf(topic))
      await afterTrim(3, 'read what was trimmed', () => valuesOf(topic, { from: 2 }))
      await afterTrim(4, 'consume', () => values(consumer.read(1)))
      await afterTrim(7, 'seek to what was trimmed', () => consumer.seek(6))
      await consumer.close()

      const afterGrowth = (partitions: number, label: string, call: () => unknown) =>
        theirs.alter({ partitions }).then(() => see(label, call))
      await afterGrowth(2, 'config', () => topic.config.partitions)
      await afterGrowth(3, 'stats', async () => (await topic.stats()).partitions.length)
      await afterGrowth(4, 'trim', () => topic.trim({ before: 'end', partition: 3 }))
      await afterGrowth(5, 'describeGroup', async () => (await topic.describeGroup('group')).partitions.length)
      await afterGrowth(6, 'topic', async () => (await open(walrus, 'changed')).producer({ partition: 5 }).append(0))
    },
    { shared: { offsets: 0, config: expect.toBeOneOf([1, 2]) } },
  )
  expect(seen).toMatchObject({ offsets: 1, consume: [4], config: 2, stats: 3 })
})

test("a producer's first record without a key goes to a random partition, and the next ones take turns", async () => {
  const seen = await compare(places(), async ({ walrus }, see) => {
    const topic = await open(walrus, 'spread', { partitions: 4, durability: 'os' })
    const firsts = await Promise.all(numbers(0, 24).map((value) => topic.producer().append(value)))
    await see('starts vary', () => firsts.some(({ partition }) => partition !== firsts[0].partition))
    const used = new Set<number>()
    for (const value of numbers(0, 4)) used.add((await topic.append(value)).partition)
    await see('partitions used', () => used.size)
  })
  expect(seen).toEqual({ 'starts vary': true, 'partitions used': 4 })
})

describe('calls that are not awaited', () => {
  test('take effect in their order, if they are of one kind', async () => {
    const seen = await compare(places(), async ({ walrus }, see) => {
      const topic = await open(walrus, 'ordered')
      const atOnce = (label: string, calls: () => Promise<unknown>[]) =>
        see(label, () => Promise.all(calls().map((call) => outcomeOf(() => call))))
      const schedule = async () => (await topic.schedule(0, { id: 'job', afterMs: DAY_MS })).status
      const partitions = async () => (await topic.stats()).partitions.length

      await Promise.all(numbers(0, 20).map((value) => topic.append(value)))
      await Promise.all(numbers(20, 25).map((value) => walrus.transaction((tx) => tx.append(topic, value))))
      await see('records', () => valuesOf(topic))
      await atOnce('scheduling', () => [schedule(), schedule(), topic.cancelScheduled('job'), schedule()])
      const consumer = topic.consumer('group')
      await atOnce('consuming', () => [
        values(consumer.read(2)),
        consumer.seek(1),
        values(consumer.read(1)),
        consumer.close(),
      ])
      await atOnce('altering', () => [topic.alter({ partitions: 2 }), topic.alter({ partitions: 3 }), partitions()])
      await atOnce('deleting', () => [
        walrus.deleteTopic(topic.name),
        partitions(),
        topic.trim({ before: 1 }),
        walrus.topic(topic.name).then(({ config }) => config.codec),
        walrus.deleteTopic(topic.name),
        walrus.deleteTopic(topic.name),
      ])
    })
    const gone = 'rejects UNKNOWN_TOPIC'
    expect(seen).toMatchObject({
      records: numbers(0, 25),
      scheduling: ['created', 'kept', true, 'created'],
      consuming: [[0, 1], 'done', 'rejects INVALID_ARGUMENT', 'done'],
      altering: [{ partitions: 2 }, { partitions: 3 }, 3],
      deleting: ['done', gone, gone, 'bytes', 'done', gone],
    })
  })

  test('succeed or name the deletion, if a deletion overtakes them', async () => {
    const seen = await compare(places(), async ({ walrus }, see) => {
      const topic = await open(walrus, 'overtaken')
      await topic.append(0)
      const calls = [topic.append(1), topic.trim({ before: 1 }), topic.stats(), topic.groups(), valuesOf(topic)]
      const results = await Promise.allSettled([...calls, walrus.deleteTopic(topic.name)])
      const codes = results.flatMap((result) => (result.status === 'rejected' ? [result.reason.code] : []))
      await see('other errors', () => codes.filter((code) => code !== 'UNKNOWN_TOPIC'))
    })
    expect(seen).toEqual({ 'other errors': [] })
  })

  test('are finished by close() if they write, and ended if they wait for records', async () => {
    const seen = await compare(ownPlaces(), async ({ walrus }, see) => {
      const [topic, idle, doomed] = await Promise.all(['busy', 'idle', 'doomed'].map((name) => open(walrus, name)))
      await topic.schedule(0, { id: 'old', afterMs: DAY_MS })
      await walrus.transaction((tx) => tx.append(topic, 0))
      const [reader, waiter] = [topic.consumer('reader'), idle.consumer('waiter')]
      await Promise.all([reader.read(), waiter.lag()])
      const calls: Record<string, () => unknown> = {
        append: () => topic.append(1),
        commit: () => reader.commit(),
        schedule: () => topic.schedule(2, { afterMs: DAY_MS }),
        cancelScheduled: () => topic.cancelScheduled('old'),
        transaction: () => walrus.transaction((tx) => tx.append(topic, 3)),
        alter: () => topic.alter({ retention: { ms: DAY_MS } }),
        topic: () => open(walrus, 'new'),
        deleteTopic: () => walrus.deleteTopic(doomed.name),
        follow: () => valuesOf(idle, { follow: true }),
        wait: () => waiter.read({ wait: true }),
        close: () => walrus.close(),
      }
      await Promise.all(Object.entries(calls).map(([label, call]) => see(label, async () => void (await call()))))
    })
    const { follow, wait, ...finished } = seen
    expect([follow, wait]).toEqual(['rejects CLOSED', 'rejects CLOSED'])
    expect(new Set(Object.values(finished))).toEqual(new Set(['done']))
  })

  test('end with the reason of their signal, if they wait for records', async () => {
    const seen = await compare(places(), async ({ walrus }, see) => {
      const topic = await open(walrus, 'interrupted')
      const aborter = new AbortController()
      const { signal } = aborter
      const consumer = topic.consumer('read')
      const waits = [
        see('follow', () => valuesOf(topic, { follow: true, signal })),
        see('read', () => consumer.read({ wait: true, signal })),
        see('each', () => topic.consumer('each', { signal }).each(() => {})),
      ]
      await topic.stats()
      aborter.abort(new RangeError())
      await Promise.all(waits)
      await topic.append(0)
      await see('afterwards', () => values(consumer.read()))
      await consumer.close()
    })
    expect(seen).toMatchObject({ follow: 'rejects RangeError', read: 'rejects RangeError', afterwards: [0] })
  })
})

describe('the same error refuses', () => {
  test('a wrong name or setting of a topic', async () => {
    const seen = await compare(places(), async ({ walrus }, see) => {
      const topic = await open(walrus, 'Taken', { partitions: 2, cleanup: 'compact' })
      for (const name of [
        'taken',
        'LOCK',
        'watermarks',
        '.shared',
        'a/b',
        '__cursors',
        '__walrus_staged',
        '__walrus_scheduled',
      ]) {
        await see(`create ${name}`, () => walrus.topic(name))
        await see(`open ${name}`, () => walrus.topic(name, { create: false }))
        await see(`delete ${name}`, () => walrus.deleteTopic(name))
      }
      for (const options of [{ codec: 'utf8' }, { partitions: 1 }, { partitions: 3 }, { partitions: 5000 }] as const) {
        await see(`open with ${JSON.stringify(options)}`, () => walrus.topic(topic.name, options))
        await see(`alter to ${JSON.stringify(options)}`, () => topic.alter(options as object))
      }
      await see('storedEntities', () => walrus.storedEntities(topic.name))
      await see('entities', () => walrus.entities(counter, { topic: topic.name }))
    })
    expect(Object.keys(seen).filter((label) => !String(seen[label]).startsWith('rejects'))).toEqual([])
  })

  test('a wrong offset, partition, group or sequence', async () => {
    const seen = await compare(places(), async ({ walrus }, see) => {
      const topic = await open(walrus, 'misused')
      await topic.appendBatch([0, 1, 2])
      await topic.consumer('idle', { follow: false }).each(() => {})
      await topic.trim({ before: 1 })
      const [active, beyond] = [topic.consumer('active'), topic.consumer('beyond', { from: 9 })]
      await see('consume from 9', () => beyond.read())
      for (const offset of [0, 9]) {
        await see(`read from ${offset}`, () => valuesOf(topic, { from: offset }))
        await see(`seek to ${offset}`, () => active.seek(offset))
        await see(`reset to ${offset}`, () => topic.resetGroup('idle', { to: offset }))
      }
      await see('trim before 9', () => topic.trim({ before: 9 }))
      await see('read from a wrong position', () => valuesIn(topic.read({ positions: ['wrong'] })))

      const partition = 9
      await see('read partition 9', () => topic.read({ partition }))
      await see('trim partition 9', () => topic.trim({ before: 0, partition }))
      await see('produce to partition 9', () => topic.producer({ partition }))
      await see('schedule for partition 9', () => topic.schedule(0, { afterMs: 1, partition }))
      await see('transact with partition 9', () => walrus.transaction((tx) => tx.append(topic, 0, { partition })))

      for (const method of ['describeGroup', 'deleteGroup', 'pauseGroup', 'resumeGroup', 'inFlight'] as const)
        await see(`${method} of an unknown group`, () => topic[method]('unknown'))
      await see('reset an active group', () => topic.resetGroup('active', { to: 'start' }))
      await see('delete an active group', () => topic.deleteGroup('active'))
      await Promise.all([active.close(), beyond.close()])

      const named = topic.producer({ producerId: 'named' })
      await named.append(3, { sequence: 0 })
      await see('skip a sequence', () => named.append(4, { sequence: 5 }))
      await topic.producer({ producerId: 'named' }).ready()
      await see('append when fenced', () => named.append(4))
    })
    expect(Object.keys(seen).filter((label) => !/^(rejects|throws)/.test(String(seen[label])))).toEqual([])
  })

  test('a record that is too large, but only a plain log takes a batch of 80 MiB', { tags: 'deep' }, async () => {
    const refused = { batch: 'rejects RECORD_TOO_LARGE' }
    const seen = await compare(
      ownPlaces(),
      async ({ walrus }, see) => {
        const topic = await walrus.topic('large', { durability: 'os' })
        const mebibytes = (count: number) => new Uint8Array(count << 20)
        await see('record', () => topic.append(mebibytes(65)))
        await see('scheduled record', () => topic.schedule(mebibytes(9), { afterMs: 1 }))
        await see('batch', async () => (await topic.appendBatch([mebibytes(40), mebibytes(40)])).length)
      },
      { shared: refused, kit: refused },
    )
    expect(seen).toEqual({ record: refused.batch, 'scheduled record': refused.batch, batch: 2 })
  })
})

test('entities answer alike, except that their messages are stored where they travel through the log', async () => {
  type Commands = { add(): Promise<number>; echo(value: unknown): unknown; fail(): void }
  const define = (version: number) =>
    defineJournaledActor<Commands, number, number>({
      version,
      ...(version > 1 && { migrate: { state: Number, event: Number } }),
      initial: 0,
      apply: (count, added) => count + added,
      commands: (_context, { persist }) => ({
        add: () => persist(1, (count) => count),
        echo: (value) => value,
        fail() {
          throw Object.assign(new RangeError('refused'), { code: 'MINE' })
        },
      }),
    })
  class Point {}
  const throughLog = {
    'echo a Buffer': 'Uint8Array',
    'echo an instance': 'rejects INVALID_ARGUMENT value[1][0]',
    'echo a function': 'rejects INVALID_ARGUMENT value[1][0]',
    'older code': 'done',
  }
  const seen = await compare(
    places(),
    async ({ walrus }, see) => {
      const entities = await walrus.entities(define(2), { topic: 'things', partitions: 1 })
      const { ask, tell } = entities.get('a')
      await see('an ask after tells', () => {
        tell.add()
        tell.add()
        return ask.add()
      })
      await see('an id', async () => [await ask.with({ id: 'once' }).add(), await ask.with({ id: 'once' }).add()])
      await see('an error', () => ask.fail().catch((error) => [error instanceof RangeError, error.code]))
      await see('an unknown command', () => (ask as unknown as { unknown(): Promise<void> }).unknown())
      const echoed = { 'a Date': new Date(0), 'a Map': new Map(), 'a bigint': 1n, 'a Buffer': Buffer.alloc(1) }
      for (const [label, value] of Object.entries({ ...echoed, 'an instance': new Point(), 'a function': define }))
        await see(`echo ${label}`, async () => ((await ask.echo(value)) as object).constructor.name)
      await see('trim the events', async () => (await walrus.topic('things')).trim({ before: 'end' }))
      tell.add()
      await see('close', () => entities.close())
      await see('events', async () => (await valuesOf(await walrus.topic('things'))).length)
      await see('ask when closed', () => ask.add())
      await see('tell when closed', () => tell.add())
      await see('older code', async () => (await walrus.entities(define(1), { topic: 'things' })).close())
    },
    { shared: throughLog, kit: throughLog },
  )
  expect(seen).toMatchObject({
    'an ask after tells': 3,
    'an id': [4, 4],
    events: 5,
    'echo a Buffer': 'Buffer',
    'echo an instance': 'rejects INVALID_ARGUMENT args[0]',
    'older code': 'rejects FORMAT_VERSION version',
  })
})
