// A subscription with `recordsMax`. `crashes.test.ts` has its simulation.

import { expect, test } from 'vitest'
import { SeriesSender } from '#actors/entities/routing/series-sender.js'
import {
  defineJournaledActor,
  type EntitySubscribeOptions,
  NonRetryableError,
  type Walrus,
  WalrusError,
  withTestKit,
} from '#actors/index.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { collectWarnings, FAULTY, inject, numbers, untilHit, valuesOf } from '../transaction/support.js'

type Persist = (event: number) => Promise<unknown>
type Handle = (value: number, persist: Persist) => unknown
type Options = Partial<Pick<EntitySubscribeOptions, 'recordsMax' | 'retryMs' | 'deadLetters' | 'timeoutMs'>>

async function busyKey(walrus: Walrus, count: number) {
  const source = await walrus.topic<number>('source', { codec: 'json' })
  await Promise.all(numbers(count).map((value) => source.append(value, { key: 'busy' })))
  return source
}

/** Subscribes entities that list their events. */
async function subscribeLists(walrus: Walrus, handle: Handle, options: Options = {}, reentrant = true) {
  const calls: number[] = []
  const list = defineJournaledActor<
    { onRecords(records: { value: number }[]): unknown; all(): number[] },
    number[],
    number
  >({
    initial: () => [],
    apply: (values, value) => [...values, value],
    reentrant,
    commands: (_context, { state, persist }) => ({
      onRecords(records) {
        expect(records).toHaveLength(1)
        calls.push(records[0].value)
        return handle(records[0].value, persist)
      },
      all: state,
    }),
  })
  const lists = await walrus.entities(list, { topic: 'lists', partitions: 1 })
  const subscribe = () => walrus.subscribe('source', lists, { group: 'g', recordsMax: 100, ...options })
  return { calls, subscribe, all: () => lists.get('busy').ask.all() }
}

const lettersOf = async (walrus: Walrus) => valuesOf(await walrus.topic<number>('dead'))
/** The batches of the entities' events. Each needs at most one sync. */
const writesOf = async (walrus: Walrus) => (await Array.fromAsync((await walrus.topic('lists')).read(), () => 1)).length
const store: Handle = (value, persist) => persist(value)
const STRICT = { retryMs: [], deadLetters: 'dead' }

const HANDLERS: Record<string, Handle> = {
  'returns its persist': store,
  'awaits its persist': async (value, persist) => void (await persist(value)),
  'awaits before it persists': (value, persist) => Promise.resolve().then(() => persist(value)),
  'skips some records': (value, persist) => (value % 3 === 0 ? undefined : persist(value)),
  'skips some records after an await': async (value, persist) => {
    await undefined
    if (value % 3 !== 0) await persist(value)
  },
}

test.for(Object.keys(HANDLERS))('1,000 records of a key take a write for each hundred if the handler %s', (kind) =>
  withTestKit(async ({ walrus }) => {
    const source = await busyKey(walrus, 1000)
    const { calls, subscribe, all } = await subscribeLists(walrus, HANDLERS[kind])
    const subscription = await subscribe()
    await source.caughtUp('g')
    expect(await all()).toEqual(numbers(1000).filter((value) => !kind.startsWith('skips') || value % 3 !== 0))
    expect(calls).toEqual(numbers(1000))
    expect(subscription.stats()).toMatchObject({ delivered: 1000, handled: 1000, redelivered: 0 })
    expect(await writesOf(walrus)).toBeLessThanOrEqual(20)
  }),
)

test('an entity that is not reentrant gets each record only after the previous one is durable', () =>
  withTestKit(async ({ walrus }) => {
    const source = await busyKey(walrus, 20)
    let durable = 0
    const handle: Handle = async (value, persist) => {
      expect(durable).toBe(value)
      await persist(value)
      durable++
    }
    const { subscribe, all } = await subscribeLists(walrus, handle, STRICT, false)
    await subscribe()
    await source.caughtUp('g')
    expect(await all()).toEqual(numbers(20))
  }))

test.for([0, 1, 7, 19])('only the bad record %i loses an attempt, although it restarts its running neighbours', (bad) =>
  withTestKit(
    async (kit) => {
      const source = await busyKey(kit.walrus, 20)
      const handle: Handle = async (value, persist) => {
        if (value === bad) throw new Error('bad')
        await persist(value)
        await kit.sleep(10)
      }
      const { calls, subscribe, all } = await subscribeLists(kit.walrus, handle, STRICT)
      await subscribe()
      await kit.until(source.caughtUp('g'))
      expect(await all()).toEqual(numbers(20).filter((value) => value !== bad))
      expect(await lettersOf(kit.walrus)).toEqual([bad])
      expect(calls).toEqual(numbers(20).toSpliced(bad, 0, bad))
    },
    { onEvent() {} },
  ),
)

test('a record whose event is refused is not hidden by a later one', () =>
  withTestKit(
    async (kit) => {
      const source = await busyKey(kit.walrus, 6)
      const handle: Handle = (value, persist) => void persist(value === 3 ? (Symbol() as never) : value)
      const { subscribe, all } = await subscribeLists(kit.walrus, handle, STRICT)
      await subscribe()
      await kit.until(source.caughtUp('g'))
      expect([await all(), await lettersOf(kit.walrus)]).toEqual([[0, 1, 2, 4, 5], [3]])
    },
    { onEvent() {} },
  ))

test.for([100, 900])('timeoutMs limits each record, and not their sum: %i ms each', (ms) =>
  withTestKit(async (kit) => {
    const source = await busyKey(kit.walrus, 30)
    const handle: Handle = async (value, persist) => {
      await (value === 12 ? new Promise(() => {}) : kit.sleep(ms))
      await persist(value)
    }
    const { calls, subscribe, all } = await subscribeLists(kit.walrus, handle, { ...STRICT, timeoutMs: 1000 })
    await subscribe()
    await kit.until(source.caughtUp('g'), 60_000)
    expect(await all()).toEqual(numbers(30).filter((value) => value !== 12))
    expect([calls, await lettersOf(kit.walrus)]).toEqual([numbers(30), [12]])
    await kit.crash()
  }),
)

test('each record counts once and in order when crashes and a second member regroup them', () =>
  withTestKit(async (kit) => {
    await busyKey(kit.walrus, 220)
    const handle: Handle = (value, persist) => kit.sleep(3).then(() => persist(value))
    for (const recordsMax of [7, 50, 13]) {
      const { subscribe } = await subscribeLists(kit.walrus, handle, { recordsMax })
      const [first] = await Promise.all([subscribe(), subscribe()])
      await kit.advance(100)
      await kit.until(first.stop({ deadlineMs: 0 }))
      await kit.advance(100)
      await kit.crash()
    }
    const { subscribe, all } = await subscribeLists(kit.walrus, handle)
    await subscribe()
    await kit.until((await kit.walrus.topic('source')).caughtUp('g'))
    expect(await all()).toEqual(numbers(220))
  }))

test.for([1, 100])(
  'a NonRetryableError ends the retries, and a lack of room costs no attempt: recordsMax %i',
  (recordsMax) =>
    withTestKit(
      async (kit) => {
        collectWarnings()
        const source = await busyKey(kit.walrus, 5)
        const freedMs = Date.now() + 60_000
        const handle: Handle = (value, persist) => {
          if (value === 1) throw new NonRetryableError('never')
          if (value === 2) throw new Error('not yet')
          if (value === 3 && Date.now() < freedMs)
            throw new Error('no room', { cause: new WalrusError('DISK_FULL', 'full') })
          return persist(value)
        }
        const options = { recordsMax, retryMs: [10, 10], deadLetters: 'dead' }
        const { calls, subscribe, all } = await subscribeLists(kit.walrus, handle, options)
        await subscribe()
        await kit.until(source.caughtUp('g'), 120_000)
        expect([await all(), await lettersOf(kit.walrus)]).toEqual([
          [0, 3, 4],
          [1, 2],
        ])
        const free = recordsMax === 1 ? 0 : 1
        expect([1, 2].map((bad) => calls.filter((value) => value === bad).length)).toEqual([1 + free, 3 + free])
      },
      { onEvent() {} },
    ),
)

test('the events of a series stay together although the kernel yields to the event loop', async () => {
  const walrus = await openLog(temporaryDirectory())
  const source = await busyKey(walrus, 1000)
  const { subscribe, all } = await subscribeLists(walrus, store)
  await subscribe()
  await source.caughtUp('g')
  expect(await writesOf(walrus)).toBeLessThanOrEqual(30)
  expect(await all()).toEqual(numbers(1000))
})

test('a full disk costs no attempt, and the records share their syncs again afterwards', async () => {
  collectWarnings()
  const directory = temporaryDirectory()
  const walrus = await openLog(directory, { ...FAULTY, onEvent() {} })
  const source = await busyKey(walrus, 500)
  const { subscribe, all } = await subscribeLists(walrus, store, STRICT)
  inject(directory, { topic: 'lists', call: 'write', action: 'ENOSPC' })
  await subscribe()
  await untilHit(directory)
  inject(directory)
  await source.caughtUp('g')
  expect([await all(), await lettersOf(walrus)]).toEqual([numbers(500), []])
  expect(await writesOf(walrus)).toBeLessThanOrEqual(30)
})

test('a shard of 0.9.0 has handled only the first record, and gets few followers from then on', () => {
  const deliveries = numbers(10).map(() => ({ item: { storedBytes: 10 }, tries: 0, suspicion: 0 })) as never[]
  for (const [at, delivery] of deliveries.entries()) Object.assign(delivery, { follower: deliveries[at + 1] })
  const sender = new SeriesSender(100)
  expect(sender.onAnswer(sender.followersOf(deliveries[0]), undefined)).toBe(1)
  expect(deliveries.some((delivery) => sender.isHandled(delivery))).toBe(false)
  expect(sender.followersOf(deliveries[1])).toHaveLength(1)
})

test.for([{ recordsMax: 0 }, { recordsMax: 1.5 }, { recordsMax: '2' }, { recordsMax: 2, ratePerSecond: 1 }])(
  '%j is refused',
  (options) =>
    withTestKit(async ({ walrus }) => {
      const source = await busyKey(walrus, 1)
      const { subscribe } = await subscribeLists(walrus, store, options as Options)
      await expect(subscribe()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'recordsMax' })
      expect(await source.groups()).toEqual([])
    }),
)
