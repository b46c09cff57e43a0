import { readFile } from 'node:fs/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { defineActor, defineJournaledActor, type TestKit, type Topic, type Walrus, withTestKit } from '#actors/index.js'
import { openLog } from '../log/fixture.js'

const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS
const START_MS = Date.UTC(2030, 0, 1)
const COUNTER = new URL('./counter.actor.js', import.meta.url)

interface Counter {
  add(amount: number): number
  total(): number
  onRecords(records: { value: number }[]): void
}

const counter = defineJournaledActor<Counter, number, number>({
  initial: 0,
  apply: (total, amount) => total + amount,
  commands: (_context, { state, persist }) => ({
    add: (amount) => persist(amount, state),
    total: state,
    onRecords: ([{ value }]) => persist(value),
  }),
})

const counters = (walrus: Walrus) => walrus.entities(counter, { topic: 'counters' })
const jobsOf = (walrus: Walrus) => walrus.topic<string>('jobs', { codec: 'utf8' })

async function valuesOf<Value>(topic: Topic<Value>): Promise<Value[]> {
  const values: Value[] = []
  for await (const batch of topic.read()) for (const { value } of batch) values.push(value)
  return values
}

describe('topics', () => {
  test('records have virtual timestamps, and can be read from a given time', () =>
    withTestKit(async ({ walrus, advance }) => {
      const topic = await jobsOf(walrus)
      const producer = topic.producer()
      expect(await producer.append('a')).toMatchObject({ offset: 0 })
      await advance(DAY_MS)
      await producer.append('b')
      const read: unknown[] = []
      for await (const batch of topic.read({ from: new Date(START_MS + 1) }))
        for (const { value, timestamp } of batch) read.push([value, timestamp])
      expect(read).toEqual([['b', START_MS + DAY_MS]])
    }))

  test('a new producer for each record stores them all', () =>
    withTestKit(async ({ walrus }) => {
      const topic = await walrus.topic<number>('numbers', { codec: 'json', partitions: 2 })
      for (let n = 0; n < 100; n++) await topic.producer().append(n)
      expect(new Set(await valuesOf(topic)).size).toBe(100)
    }))

  test('a record of several megabytes and many small records arrive intact', () =>
    withTestKit(async ({ walrus }) => {
      const topic = await jobsOf(walrus)
      const producer = topic.producer()
      const values = ['x'.repeat(3_000_000), ...Array.from({ length: 20_000 }, (_, index) => `${index}`)]
      await Promise.all(values.map((value) => producer.append(value)))
      expect((await valuesOf(topic)).join()).toBe(values.join())
    }))

  test('a topic can be trimmed, deleted, and created again at the same instant', () =>
    withTestKit(async ({ walrus }) => {
      const first = await jobsOf(walrus)
      await first.producer().appendBatch(['a', 'b', 'c'])
      await first.trim({ before: 2 })
      expect(await valuesOf(first)).toEqual(['c'])
      await expect(walrus.topic('jobs', { partitions: 2 })).rejects.toMatchObject({ code: 'TOPIC_MISMATCH' })
      await walrus.deleteTopic('jobs')
      expect(await walrus.topics()).toEqual([])
      expect(await valuesOf(await jobsOf(walrus))).toEqual([])
      await expect(first.stats()).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
    }))

  test('a named producer continues its sequence after a crash, and fences its predecessor', () =>
    withTestKit(async (kit) => {
      await (await jobsOf(kit.walrus)).producer({ producerId: 'import' }).append('a', { sequence: 0 })
      await kit.crash()
      const topic = await jobsOf(kit.walrus)
      const second = topic.producer({ producerId: 'import' })
      await second.append('a', { sequence: 0 })
      await second.append('b', { sequence: 1 })
      await topic.producer({ producerId: 'import' }).ready()
      await expect(second.append('c', { sequence: 2 })).rejects.toMatchObject({ code: 'PRODUCER_FENCED' })
      expect(await valuesOf(topic)).toEqual(['a', 'b'])
    }))
})

describe('scheduled records', () => {
  test.each(['crash', 'restart'] as const)('each record is appended once when it is due, even across a %s', (end) =>
    withTestKit(async (kit) => {
      const appended: unknown[] = []
      const start = async () => {
        const topic = await jobsOf(kit.walrus)
        const note = ({ value, timestamp }: { value: string; timestamp: number }) =>
          appended.push([value, timestamp - START_MS])
        topic
          .consumer('work')
          .each(note)
          .catch(({ code }) => expect(code).toBe('CLOSED'))
        return topic
      }
      const first = await start()
      await first.schedule('late', { afterMs: 30 * DAY_MS })
      await first.schedule('early', { at: new Date(START_MS + MINUTE_MS) })
      const { id } = await first.schedule('cancelled', { afterMs: DAY_MS })
      await kit.advance(MINUTE_MS - 1)
      expect(appended).toEqual([])
      await kit.advance(1)
      await kit[end]()
      const second = await start()
      expect(await second.cancelScheduled(id)).toBe(true)
      expect((await second.stats()).scheduled).toBe(1)
      await kit.advance(365 * DAY_MS)
      expect(appended).toEqual([
        ['early', MINUTE_MS],
        ['late', 30 * DAY_MS],
      ])
      expect((await kit.walrus.topics()).map(({ name }) => name)).toEqual(['jobs'])
    }),
  )

  test('records scheduled for a deleted topic never reach a new topic of the same name', () =>
    withTestKit(async ({ walrus, advance }) => {
      await (await jobsOf(walrus)).schedule('a', { afterMs: DAY_MS })
      await walrus.deleteTopic('jobs')
      const topic = await jobsOf(walrus)
      await topic.schedule('b', { afterMs: DAY_MS })
      await advance(DAY_MS)
      expect(await valuesOf(topic)).toEqual(['b'])
    }))
})

describe('consumers', () => {
  test('retries run on schedule, even across a crash, and the record finally becomes a dead letter', () =>
    withTestKit(async (kit) => {
      const triesMs: number[] = []
      const fail = (): never => {
        triesMs.push(Date.now() - START_MS)
        throw new Error('down')
      }
      const start = async () =>
        void (await jobsOf(kit.walrus))
          .consumer('work')
          .each(fail, { retryMs: [MINUTE_MS, DAY_MS], deadLetters: 'dead' })
      await start()
      await (await jobsOf(kit.walrus)).producer().append('a')
      await kit.advance(2 * MINUTE_MS)
      await kit.crash()
      await start()
      await kit.advance(30 * DAY_MS)
      expect(triesMs).toEqual([0, MINUTE_MS, MINUTE_MS + DAY_MS])
      expect(await valuesOf(await kit.walrus.topic('dead'))).toEqual(['a'])
    }))

  test('two consumers share the partitions, and a consumer with follow: false ends by itself', () =>
    withTestKit(async ({ walrus, settle }) => {
      const topic = await walrus.topic<number>('numbers', { partitions: 2, codec: 'json' })
      const seen: number[][] = [[], []]
      for (const own of seen) void topic.consumer('pair').each(({ partition }) => void own.push(partition))
      await settle()
      for (const partition of [0, 1]) await topic.producer({ partition }).append(1)
      await settle()
      expect(seen.toSorted()).toEqual([[0], [1]])
      let count = 0
      await topic.consumer('once', { follow: false }).each(() => void count++)
      expect(count).toBe(2)
      expect((await topic.stats()).groups.map(({ group, lag }) => [group, lag])).toEqual([
        ['once', 0],
        ['pair', 0],
      ])
    }))

  test('the timeout and rate limit of each() use virtual time', () =>
    withTestKit(async ({ walrus, advance, sleep }) => {
      const topic = await jobsOf(walrus)
      await topic.producer().appendBatch(['a', 'b', 'slow', 'c'])
      const startsMs: number[] = []
      const handle = async ({ value }: { value: string }): Promise<void> => {
        startsMs.push(Date.now() - START_MS)
        if (value === 'slow') await sleep(DAY_MS)
      }
      void topic
        .consumer('work')
        .each(handle, { ratePerSecond: 1, timeoutMs: MINUTE_MS, retryMs: [], deadLetters: 'dead' })
      await advance(2 * MINUTE_MS)
      expect(startsMs).toEqual([0, 1000, 2000, 2000 + MINUTE_MS])
      expect(await valuesOf(await walrus.topic('dead'))).toEqual(['slow'])
    }))

  test.each(['crash', 'restart'] as const)('a record whose handler is interrupted by a %s is redelivered', (end) =>
    withTestKit(async (kit) => {
      const steps: string[] = []
      const start = async () =>
        void (await jobsOf(kit.walrus))
          .consumer('work')
          .each(async ({ value }) => {
            steps.push(`begin ${value}`)
            await kit.sleep(DAY_MS)
            steps.push(`end ${value}`)
          })
          .catch(({ code }) => steps.push(code))
      await start()
      await (await jobsOf(kit.walrus)).producer().appendBatch(['a', 'b'])
      await kit.advance(DAY_MS + MINUTE_MS)
      await kit[end]()
      await start()
      await kit.advance(2 * DAY_MS)
      expect(steps).toEqual([
        'begin a',
        'end a',
        'begin b',
        ...(end === 'restart' ? ['CLOSED'] : []),
        'begin b',
        'end b',
      ])
    }),
  )
})

describe('administration', () => {
  test('a running group and a named producer both start to use newly added partitions', () =>
    withTestKit(async ({ walrus, settle }) => {
      await expect(walrus.topic('jobs', { create: false })).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
      const topic = await jobsOf(walrus)
      const partitions = new Set<number>()
      void topic.consumer('work').each(({ partition }) => void partitions.add(partition))
      const producer = topic.producer({ producerId: 'import' })
      await producer.append('a')
      await topic.alter({ partitions: 3 })
      await settle()
      for (const key of 'abcdefghij') await producer.append(key, { key })
      await settle()
      expect([...partitions].sort()).toEqual([0, 1, 2])
      await expect(topic.alter({ partitions: 1 })).rejects.toMatchObject({ field: 'partitions' })
    }))

  test('a group can be reset or deleted once it has no members', () =>
    withTestKit(async (kit) => {
      let topic = await jobsOf(kit.walrus)
      const seen: string[] = []
      const work = (follow: boolean) => topic.consumer('work', { follow }).each(({ value }) => void seen.push(value))
      await topic.producer().appendBatch(['a', 'b'])
      void work(true)
      await kit.settle()
      await expect(topic.resetGroup('work', { to: 1 })).rejects.toMatchObject({ code: 'GROUP_ACTIVE' })
      await kit.crash()
      topic = await jobsOf(kit.walrus)
      await topic.resetGroup('work', { to: 1 })
      await work(false)
      await topic.deleteGroup('work')
      expect(await topic.groups()).toEqual([])
      await work(false)
      expect(seen.join('')).toBe('abbab')
    }))

  test('a pause survives a crash, and a reset during the pause takes effect on resume', () =>
    withTestKit(async (kit) => {
      let topic = await jobsOf(kit.walrus)
      const seen: string[] = []
      const work = () => void topic.consumer('work').each(({ value }) => void seen.push(value))
      await topic.producer().appendBatch(['a', 'b'])
      work()
      await kit.settle()
      expect(await topic.pauseGroup('work')).toMatchObject({ isPaused: true, members: [{ partitions: [] }] })
      await topic.producer().append('c')
      await kit.crash()
      topic = await jobsOf(kit.walrus)
      work()
      await kit.advance(MINUTE_MS)
      expect((await topic.describeGroup('work')).lagSeconds).toBeCloseTo(60, -1)
      await topic.resetGroup('work', { to: 1 })
      await kit.settle()
      expect(seen.join('')).toBe('ab')
      await topic.resumeGroup('work')
      await kit.settle()
      expect(seen.join('')).toBe('abbc')
    }))

  test('each() starts no new call in a paused group, however long a running call takes', () =>
    withTestKit(async (kit) => {
      const topic = await jobsOf(kit.walrus)
      const seen: string[] = []
      let finish = (): void => {}
      const slow = new Promise<void>((resolve) => {
        finish = resolve
      })
      const work = ({ value }: { value: string }) => seen.push(value) === 1 && slow
      void topic.consumer('work').each(work, { parallel: 2, order: 'none' })
      await topic.producer().append('a')
      await kit.settle()
      const paused = topic.pauseGroup('work')
      await kit.settle()
      await topic.producer().append('b')
      await kit.advance(MINUTE_MS)
      expect([seen, (await paused).members]).toMatchObject([['a'], [{ partitions: [0] }]])
      finish()
      await kit.settle()
      expect(await topic.describeGroup('work')).toMatchObject({ lag: 1, members: [{ partitions: [] }] })
      await topic.resumeGroup('work')
      await kit.settle()
      expect(seen).toEqual(['a', 'b'])
    }))

  test('a record that always makes a subscribed actor fail can be skipped by pausing and resetting the group', () =>
    withTestKit(async (kit) => {
      const topic = await jobsOf(kit.walrus)
      const seen: string[] = []
      const onRecords = ([{ value }]: { value: string }[]): void => {
        if (value === 'bad') throw new Error('not this one')
        seen.push(value)
      }
      await topic.producer().appendBatch(['a', 'bad', 'b'])
      const actor = await kit.walrus.spawn(
        defineActor(() => ({ onRecords })),
        { supervision: { onFailure: 'resume' } },
      )
      await kit.walrus.subscribe(topic, actor, { group: 'work', recordsMax: 1, inFlightMax: 1 })
      await kit.advance(1000)
      const paused = topic.pauseGroup('work')
      await kit.advance(MINUTE_MS)
      await paused
      await topic.resetGroup('work', { to: 2 })
      await topic.resumeGroup('work')
      await kit.advance(MINUTE_MS)
      expect(seen).toEqual(['a', 'b'])
    }))
})

describe('entities and actors', () => {
  test.each([1, 2, 3, 4, 5])('a subscription counts each record once across crashes (seed %i)', (seed) =>
    withTestKit(
      async (kit) => {
        const start = async () => {
          const entities = await counters(kit.walrus)
          const topic = await kit.walrus.topic<number>('amounts', { codec: 'json' })
          await kit.walrus.subscribe(topic, entities, { group: 'count' })
          return { entities, producer: topic.producer() }
        }
        for (let round = 0; round < 3; round++) {
          const { producer } = await start()
          for (let count = 0; count < 4; count++) await producer.append(1, { key: 'a' })
          await kit.crash()
        }
        const { entities } = await start()
        await kit.settle()
        expect(await entities.get('a').ask.total()).toBe(12)
      },
      { seed },
    ),
  )

  test('reminders run when due, and those missed during an outage run afterwards', () =>
    withTestKit(async (kit) => {
      const rungMs: number[] = []
      const alarm = defineJournaledActor<{ set(days: number): void; ring(): void }, null, never>({
        initial: null,
        apply: (state) => state,
        commands: (_context, { remind }) => ({
          set: (days) => void remind(`${days}`, { afterMs: days * DAY_MS }).ring(),
          ring: () => void rungMs.push(Date.now() - START_MS),
        }),
      })
      const start = () => kit.walrus.entities(alarm, { topic: 'alarms' })
      const alarms = await start()
      for (const days of [30, 40, 365]) await alarms.get('a').ask.set(days)
      await kit.advance(35 * DAY_MS)
      await kit.crash()
      await kit.advance(15 * DAY_MS)
      await start()
      await kit.advance(400 * DAY_MS)
      expect(rungMs).toEqual([30 * DAY_MS, 50 * DAY_MS, 365 * DAY_MS])
    }))

  test('modules run in the test thread, and their actors use the same log and clock', () =>
    withTestKit(async (kit) => {
      const entities = await kit.walrus.entities<{ default: typeof counter }>(COUNTER, { topic: 'counters' })
      expect(await entities.get('a').ask.add(2)).toBe(2)
      const start = () => kit.walrus.spawn<{ default: typeof counter }>(COUNTER, { name: 'one' })
      await (await start()).ask.add(3)
      await kit.restart()
      expect(await (await start()).ask.total()).toBe(3)
      expect((await kit.walrus.inspect()).threads).toHaveLength(1)
    }))

  test('entity topics cannot be trimmed', () =>
    withTestKit(async ({ walrus }) => {
      await (await counters(walrus)).get('a').ask.add(1)
      await expect((await walrus.topic('counters')).trim({ before: 'end' })).rejects.toThrow('could destroy state')
    }))

  test('a crash runs no hooks and settles no promises, and the old log refuses new calls', () =>
    withTestKit(async (kit) => {
      const ends: string[] = []
      const old = kit.walrus
      const hooked = defineJournaledActor<{ wait(): void }, number, number>({
        initial: 0,
        apply: (state) => state,
        commands: () => ({ wait: () => kit.sleep(1), onStop: () => void ends.push('hook') }),
      })
      const note = (): void => void ends.push('promise')
      ;(await old.entities(hooked, { topic: 'hooked' })).get('a').ask.wait().then(note, note)
      ;(await jobsOf(old)).consumer('work').each(note).then(note, note)
      await kit.settle()
      await kit.crash()
      await kit.advance(DAY_MS)
      expect(ends).toEqual([])
      await expect(old.topics()).rejects.toMatchObject({ code: 'CLOSED' })
    }))

  test.each([1, 2, 3, 4, 5])("a crashed process is not woken by the next process's records (seed %i)", (seed) =>
    withTestKit(
      async (kit) => {
        const counter = defineJournaledActor<{ add(): Promise<void> }, number, number>({
          initial: 0,
          apply: (count) => count + 1,
          commands: (_context, { persist }) => ({ add: () => persist(1) }),
        })
        const errors: unknown[] = []
        const note = (error: unknown): void => void errors.push(error)
        for (let incarnation = 0; incarnation < 4; incarnation++) {
          const jobs = await kit.walrus.topic('jobs', { codec: 'json', partitions: 4 })
          jobs
            .consumer('work')
            .each(async () => {})
            .catch(note)
          const counters = await kit.walrus.entities(counter, { topic: 'counters' })
          for (let n = 0; n < 20; n++) counters.get('a').ask.add().catch(note)
          for (let n = 0; n < 2; n++) await jobs.producer().append(n, { key: 'a' })
          await kit.crash()
        }
        expect(errors).toEqual([])
      },
      { seed },
    ),
  )
})

describe('the clock', () => {
  test('dates are virtual inside the test and real outside it', async () => {
    const real = { Date, now: Date.now, random: Math.random, notify: Atomics.notify }
    const listeners = process.listenerCount('beforeExit')
    const outside = new Promise<number>((resolve) => setImmediate(() => resolve(Date.now())))
    const now = new Date('2001-02-03')
    await withTestKit(
      async (kit) => {
        await kit.advance(DAY_MS)
        expect([new Date().toISOString(), Date.now()]).toEqual(['2001-02-04T00:00:00.000Z', +now + DAY_MS])
        expect(Date()).toBe(new Date(+now + DAY_MS).toString())
        expect(await outside).toBeGreaterThan(Date.UTC(2020, 0))
        await kit.crash()
      },
      { now },
    )
    expect({ Date, now: Date.now, random: Math.random, notify: Atomics.notify }).toEqual(real)
    expect(process.listenerCount('beforeExit')).toBe(listeners)
  })

  /** Returns a result that depends on random ids and on the order of events. */
  async function story(kit: TestKit): Promise<unknown[]> {
    const entities = await counters(kit.walrus)
    const order: unknown[] = []
    const add = async (key: string) => order.push([key, await entities.get(key).ask.add(1), Date.now()])
    for (let round = 0; round < 3; round++) {
      await Promise.all([...'abcdefgh'].map(add))
      await kit.advance(kit.seed * MINUTE_MS)
    }
    return order
  }

  test('the same seed gives the same run, even while another kit is running', async () => {
    const alone = [await withTestKit(story, { seed: 1 }), await withTestKit(story, { seed: 3 })]
    expect(await Promise.all([1, 3].map((seed) => withTestKit(story, { seed })))).toEqual(alone)
    const [one, other] = alone.map((order) => order.slice(0, 8))
    expect(one).not.toEqual(other)
  })

  test('a real log works while a kit is running', async () => {
    const topic = await jobsOf(await openLog())
    const appended = topic.producer().append('a')
    const real = appended.then(() => topic.producer().append('b')).then(() => valuesOf(topic))
    expect(await withTestKit(({ hold }) => hold(real))).toEqual(['a', 'b'])
  })

  test("the test framework's fake timers do not affect the kit", async () => {
    vi.useFakeTimers()
    onTestFinished(() => void vi.useRealTimers())
    expect((await withTestKit(story)).at(-1)).toEqual([expect.any(String), 3, START_MS + 2 * MINUTE_MS])
  })

  test('time does not advance while I/O that was passed to hold() is running', () =>
    withTestKit(async (kit) => {
      const topic = await jobsOf(kit.walrus)
      const endsMs: number[] = []
      void topic.consumer('work').each(async () => {
        await kit.hold(readFile(new URL(import.meta.url)))
        endsMs.push(Date.now())
      })
      await topic.producer().appendBatch(['a', 'b'])
      await kit.advance(DAY_MS)
      expect(endsMs).toEqual([START_MS, START_MS])
      await expect(kit.hold(Promise.reject(new Error('refused')))).rejects.toThrow('refused')
    }))

  test('until() advances only as far as needed, and reports a promise that stays pending', () =>
    withTestKit(async ({ until, sleep }) => {
      expect(await until(sleep(MINUTE_MS).then(Date.now))).toBe(START_MS + MINUTE_MS)
      expect(Date.now()).toBe(START_MS + MINUTE_MS)
      await expect(until(sleep(DAY_MS))).rejects.toThrow('has not settled within 3600000 ms (seed 1)')
    }))
})

test('invalid and unsupported calls are rejected with an explanation', async () => {
  const invalid = (field: string) => ({ code: 'INVALID_ARGUMENT', field })
  await expect(withTestKit(() => {}, { seed: 0.5 })).rejects.toMatchObject(invalid('seed'))
  await expect(withTestKit({} as never)).rejects.toMatchObject(invalid('test'))
  await expect(withTestKit(() => Promise.reject(new Error('its own')))).rejects.toThrow('its own')
  const ended = await withTestKit(async (kit) => {
    await expect(kit.advance('15 minutes' as never)).rejects.toMatchObject(invalid('ms'))
    await expect(kit.advance(-1)).rejects.toMatchObject(invalid('ms'))
    const advancing = kit.advance(1)
    await expect(kit.crash()).rejects.toThrow('await that call first')
    await advancing
    await expect(kit.walrus.backup('nowhere')).rejects.toThrow('the test kit does not support backup()')
    await expect(kit.walrus.scan('jobs', COUNTER, { reduce: () => 0 })).rejects.toThrow('does not support scan()')
    return kit
  })
  await expect(ended.settle()).rejects.toMatchObject({ code: 'CLOSED' })
})

test.each([undefined, 500])('a retry loop that never pauses is reported quickly (eventsMax: %s)', async (eventsMax) => {
  let attempts = 0
  const fail = (): never => {
    attempts++
    throw new Error('not yet')
  }
  const run = withTestKit(
    async ({ walrus, settle }) => {
      const topic = await jobsOf(walrus)
      await topic.producer().append('a')
      void topic.consumer('work').each(fail, { retryMs: () => 0 })
      await settle()
    },
    { eventsMax },
  )
  await expect(run).rejects.toThrow('look for a retry or a loop without a pause')
  expect(attempts).toBeLessThan((eventsMax ?? 20_000) / 2)
})

test('a topic of the kit appends without a producer', () =>
  withTestKit(async ({ walrus }) => {
    const jobs = await jobsOf(walrus)
    await jobs.append('one', { key: 'a' })
    await jobs.appendBatch(['two', 'three'])
    expect(await valuesOf(jobs)).toEqual(['one', 'two', 'three'])
  }))

test("Temporal.Now follows the kit's clock inside the test, and the real one outside it", async () => {
  const { Now } = Temporal
  const before = { ...Object.getOwnPropertyDescriptors(Now) }
  const isRunning = Promise.withResolvers<void>()
  const outside = isRunning.promise.then(() => Now.instant().epochMilliseconds - Date.now())
  await withTestKit(async ({ advance }) => {
    isRunning.resolve()
    await advance(DAY_MS + MINUTE_MS)
    expect(Now.instant().epochMilliseconds).toBe(Date.now())
    expect(Now.zonedDateTimeISO()).toMatchObject({ epochMilliseconds: Date.now(), timeZoneId: Now.timeZoneId() })
    const inTokyo = [Now.plainDateTimeISO, Now.plainDateISO, Now.plainTimeISO].map((now) => String(now('Asia/Tokyo')))
    expect(inTokyo).toEqual(['2030-01-02T09:01:00', '2030-01-02', '09:01:00'])
  })
  expect(Math.abs(await outside)).toBeLessThan(MINUTE_MS)
  expect(Object.getOwnPropertyDescriptors(Now)).toEqual(before)
})

test("a position survives a crash, and another kit's position is refused", async () => {
  async function read(walrus: Walrus, positions: string[]) {
    const topic = await jobsOf(walrus)
    await topic.append('a job')
    const batches = await Array.fromAsync(topic.read({ positions }))
    return { offsets: batches.map(({ baseOffset }) => baseOffset), positions: batches.at(-1)!.positions }
  }
  const positions = await withTestKit(async (kit) => {
    const { positions } = await read(kit.walrus, [])
    await kit.crash()
    expect((await read(kit.walrus, positions)).offsets).toEqual([1])
    return positions
  })
  await withTestKit(async ({ walrus }) => {
    await (await jobsOf(walrus)).append('would be skipped')
    await expect(read(walrus, positions)).rejects.toMatchObject({ code: 'LOG_DIVERGED' })
  })
})
