import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import {
  defineActor,
  defineJournaledActor,
  type EntitiesOptions,
  type JournaledOptions,
  type Walrus,
} from '#actors/index.js'
import { errorOf, expectRefusal, openInlineLog, openLog, readAll, temporaryDirectory } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'
import { CUSTOMER, type Customers, openCustomers, PATIENT } from './fixture.js'

interface Tally {
  add(n: unknown): number
  addLater(n: number): number
  addAtGo(n: unknown): number
  go(): void
  sum(): number
  name(): string
  fail(): void
  tick(): void
  hang(): void
}

/** Defines a tally entity that runs in the test's thread, so that the test can observe it. */
function tallyOf(options: Partial<JournaledOptions<Tally, number, number, undefined>> = {}) {
  const awake = new Set<string>()
  const calls: string[] = []
  let goOn = (): void => {}
  const untilGo: (() => void)[] = []
  const eventOf = (n: unknown): number => (n === 'a promise' ? Promise.resolve() : n) as number
  const definition = defineJournaledActor<Tally, number, number>({
    initial: 0,
    apply: (sum, n) => sum + n,
    commands: (context, { state, persist }) => ({
      onStart: () => awake.add(context.name),
      onStop: () => awake.delete(context.name),
      add(n) {
        calls.push(`${context.name} ${n}`)
        return persist(eventOf(n), (sum) => sum)
      },
      async addLater(n) {
        await new Promise((resolve) => setImmediate(resolve))
        return persist(n, (sum) => sum)
      },
      async addAtGo(n) {
        await new Promise<void>((resolve) => untilGo.push(resolve))
        return persist(eventOf(n), (sum) => sum)
      },
      go() {
        for (const resolve of untilGo.splice(0)) resolve()
      },
      sum: () => state(),
      name: () => context.name,
      fail() {
        throw new Error('a bug')
      },
      tick: () => context.timers.every('tick', 3_600_000, () => {}),
      hang() {
        context.pause()
        goOn = context.resume
      },
    }),
    ...options,
  })
  return { definition, awake, calls, goOn: () => goOn() }
}

const SMALL = { topic: 'tallies', partitions: 1, supervision: { pauseMs: 0 } }

const shared = suiteLog()

/** Options for the shared log, with a fresh topic name. */
function small(options: Partial<EntitiesOptions<undefined>> = {}): EntitiesOptions<undefined> {
  return { ...SMALL, topic: newName(), ...options }
}

function captureWarnings(): string[] {
  const warnings: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(String(message)))
  onTestFinished(() => spy.mockRestore())
  return warnings
}

/** Returns a directory that holds the log as a crash would leave it now. */
async function copyOf(walrus: Walrus): Promise<string> {
  const directory = temporaryDirectory()
  await walrus.backup(directory)
  return directory
}

test('each key has its own state, which survives a restart, and the events can be read as a topic', async () => {
  const directory = temporaryDirectory()
  const keys = ['ada@x.org', '', 'a/b $c\n\0', '__proto__', '🐋'.repeat(5_000)]
  const first = await openLog(directory)
  const customers = await openCustomers(first, { partitions: 2 })
  expect(await Promise.all(keys.map((key, index) => customers.get(key).ask.pay(index + 1)))).toEqual(keys.map(() => 1))
  expect(await customers.get('').ask.spend(3)).toBe('too little')
  expect(customers.get('told').tell.pay(7)).toBe(true)
  await first.close()
  await expectRefusal(customers.get('').ask.look(), 'CLOSED')

  const walrus = await openLog(directory)
  const again = await openCustomers(walrus)
  const states = await Promise.all([...keys, 'told', 'new'].map((key) => again.get(key).ask.look()))
  expect(states.map(({ cents }) => cents)).toEqual([1, 2, 3, 4, 5, 7, 0])
  const events = await readAll(await walrus.topic('customers'))
  expect(events.map(({ key }) => key).sort()).toEqual([...keys, 'told'].sort())
  expect(events.find(({ key }) => key === 'told')).toMatchObject({ value: { n: 0, cents: 7 }, headers: null })
})

describe('passivation', () => {
  test('evicts the entities that were idle longest, and a message reactivates an entity with its state', async () => {
    const { definition, awake } = tallyOf()
    const tallies = await shared().entities(definition, small({ awakeMax: 2 }))
    tallies.get('never asked')
    for (const key of ['a', 'b', 'a', 'c']) await tallies.get(key).ask.add(1)
    expect([...awake].sort()).toEqual(['a', 'c'])
    expect(await tallies.get('b').ask.add(1)).toBe(2)
    expect(await tallies.get('b').ask.name()).toBe('b')
  })

  test('happens after idleMs, unless the entity has a timer or a pending message', async () => {
    const { definition, awake, goOn } = tallyOf()
    const tallies = await shared().entities(definition, small({ idleMs: 8 }))
    await tallies.get('ticking').ask.tick()
    const hung = tallies.get('hung').ask.hang()
    const queued = tallies.get('hung').ask.with(PATIENT).add(1)
    await Promise.all([hung, tallies.get('idle').ask.add(1)])
    await expect.poll(() => [...awake].sort()).toEqual(['hung', 'ticking'])
    goOn()
    expect(await queued).toBe(1)
  })

  test('neither loses nor reorders messages that arrive in the meantime', async () => {
    const { definition } = tallyOf()
    const tallies = await shared().entities(definition, small({ awakeMax: 1, replayMax: 100 }))
    for (let round = 0; round < 20; round++) {
      const asks = Array.from({ length: 150 }, (_, index) => tallies.get(`key ${index % 50}`).ask.add(1))
      expect(await Promise.all(asks)).toEqual(asks.map((_, index) => 3 * round + Math.floor(index / 50) + 1))
    }
  })
})

test('asks wait for mailbox space, and a paused entity does not block other entities', async () => {
  const { definition, goOn } = tallyOf()
  const tallies = await shared().entities(definition, small())
  await tallies.get('slow').ask.hang()
  const { ask, tell } = tallies.get('slow')
  const asks = Array.from({ length: 10_000 }, () => ask.with(PATIENT).add(1))
  expect(await tallies.get('quick').ask.with(PATIENT).add(1)).toBe(1)
  expect(() => tell.add(1)).toThrow(expect.objectContaining({ code: 'MAILBOX_FULL' }))
  expect(tell.with({ onFull: 'drop' }).add(1)).toBe(false)
  goOn()
  await tallies.get('slow').ready()
  expect(tell.with({ onFull: 'drop' }).add(1)).toBe(true)
  expect((await Promise.all(asks)).every((sum, index) => sum === index + 1)).toBe(true)
})

test.each(['the same thread', 'another thread'])(
  'messages sent together to an entity in %s succeed or fail independently, and arguments and replies are copied',
  async (where) => {
    const definition = where === 'another thread' ? CUSTOMER : (await import('../workers/entity-customer.js')).default
    const customers = (await shared().entities(definition as URL, small())) as unknown as Customers
    const ask = (key: string) => customers.get(key).ask.with(PATIENT)
    const given = { list: [1] }
    const large = 'x'.repeat(100_000)
    const asks = [
      ask('a').pay(1),
      ask('b').echo(given),
      ask('a').unsendable(),
      ask('c').echo(large),
      (ask('b') as unknown as { nothing(): Promise<void> }).nothing(),
      ask('c').echo(new Error('an answer')),
      ask('c').echo(undefined, null, -0),
      ...Array.from({ length: 300 }, () => ask('a').pay(1)),
    ]
    given.list.push(2)
    expect(await Promise.allSettled(asks)).toMatchObject([
      { value: 1 },
      { value: [{ list: [1] }] },
      { reason: { code: 'ACTOR_FAILED', field: 'answer' } },
      { value: [large] },
      { reason: { code: 'UNKNOWN_MESSAGE' } },
      { value: [{ message: 'an answer' }] },
      { value: [undefined, null, -0] },
      ...Array.from({ length: 300 }, (_, index) => ({ value: index + 2 })),
    ])
    Object.assign(await ask('a').look(), { cents: 0 })
    expect(await ask('a').look()).toEqual({ count: 301, cents: 301 })
  },
)

describe('a message with an id', () => {
  test('is handled once and always gets the first reply: immediately, after passivation, and after a restart', async () => {
    const directory = temporaryDirectory()
    const walrus = await openInlineLog(directory)
    const customers = await openCustomers(walrus, { partitions: 1, awakeMax: 1 })
    const again = async ({ ask }: ReturnType<typeof customers.get>) =>
      Promise.all([
        ask.with({ id: 'early' }).spend(5),
        ask.with({ id: 'order' }).spend(5),
        ask.with({ id: 'order' }).spend(5),
      ])
    const ada = customers.get('ada')
    expect(await ada.ask.with({ id: 'early' }).spend(5)).toBe('too little')
    await ada.ask.pay(20)
    expect(await again(ada)).toEqual(['too little', 15, 15])
    expect(await customers.get('bob').ask.with({ id: 'order' }).spend(5)).toBe('too little')
    expect(await again(ada)).toEqual(['too little', 15, 15])
    const crashed = await copyOf(walrus)
    await walrus.close()
    for (const next of [directory, crashed]) {
      const later = (await openCustomers(await openInlineLog(next))).get('ada')
      expect(await again(later)).toEqual(['too little', 15, 15])
      expect(await later.ask.look()).toEqual({ count: 2, cents: 15 })
    }
  })

  test('gets its original reply after a crash if its synchronous handler persists the same events again, and ALREADY_DONE otherwise', async () => {
    const { definition } = tallyOf()
    const walrus = await openInlineLog()
    const { ask } = (await walrus.entities(definition, SMALL)).get('a')
    await ask.with({ id: 'first' }).add(1)
    await Promise.all([ask.with({ id: 'later' }).addLater(10), ask.addLater(100)])
    await ask.with({ id: 'changed' }).add(1_000)
    const crashed = await openInlineLog(await copyOf(walrus))
    await crashed.deleteTopic('tallies.answers')
    // Passivate the entity once, so that its stored state must keep the data needed to recover the reply.
    const woken = await crashed.entities(definition, SMALL)
    await woken.get('a').ask.sum()
    await woken.close()
    const after = (await crashed.entities(definition, SMALL)).get('a').ask
    expect(await after.with({ id: 'first' }).add(1)).toBe(1)
    await expectRefusal(after.with({ id: 'later' }).addLater(10), 'ALREADY_DONE')
    await expectRefusal(after.with({ id: 'changed' }).add(2_000), 'ALREADY_DONE')
    expect(await after.sum()).toBe(1_111)
  })

  test('is forgotten once idsMax newer ids have arrived, and is handled again on retry if it failed without persisting an event', async () => {
    const { definition, calls } = tallyOf()
    const { ask } = (await shared().entities(definition, small({ idsMax: 2 }))).get('a')
    await expectRefusal(ask.with({ id: '1' }).fail(), 'ACTOR_FAILED')
    for (const n of [1, 2, 3, 3, 2, 1]) await ask.with({ id: String(n) }).add(n)
    expect(calls).toEqual(['a 1', 'a 2', 'a 3', 'a 1'])
  })
})

describe('failure isolation between entities', () => {
  test('if a handler throws or an event cannot be stored, the entity continues from its durable state', async () => {
    const { definition } = tallyOf({ apply: (sum, n) => sum + (typeof n === 'number' ? n : 1_000) })
    const tallies = await shared().entities(definition, small())
    const [a, b] = [tallies.get('a').ask, tallies.get('b').ask]
    const outcomes = await Promise.allSettled([a.add(1), a.fail(), b.add(1), a.add(1)])
    expect(outcomes).toMatchObject([
      { value: 1 },
      { reason: { code: 'ACTOR_FAILED', cause: { message: 'a bug' } } },
      { value: 1 },
      { value: 2 },
    ])
    expect(await errorOf(a.add('a promise'))).toMatchObject({ cause: { code: 'INVALID_ARGUMENT' } })
    // Both handlers resume together, so the second sees the first one's event before the entity restarts.
    const unstorable = await Promise.allSettled([a.addAtGo('a promise'), a.addAtGo(1), b.add(1), a.go()])
    expect(unstorable).toMatchObject([
      { reason: { cause: { code: 'INVALID_ARGUMENT' } } },
      { status: 'rejected' },
      { value: 2 },
      { status: 'fulfilled' },
    ])
    expect(await a.sum()).toBe(2)
    await expectRefusal((a as unknown as { nothing(): Promise<void> }).nothing(), 'UNKNOWN_MESSAGE')
  })

  test('if an entity fails to start, a later message starts it again', async () => {
    let isBroken = true
    const { definition } = tallyOf({
      commands: ({ name }, { state }) => {
        if (isBroken && name === 'a') throw new Error('not now')
        return { sum: () => state() } as Tally
      },
    })
    const tallies = await shared().entities(definition, small())
    expect(await errorOf(tallies.get('a').ask.sum())).toMatchObject({
      code: 'ACTOR_FAILED',
      cause: { message: 'not now' },
    })
    expect(await tallies.get('b').ask.sum()).toBe(0)
    isBroken = false
    await expect.poll(() => tallies.get('a').ask.sum()).toBe(0)
  })

  test('if apply throws on an old event, the checkpoint advances and the event is kept until apply is fixed', async () => {
    const warnings = captureWarnings()
    const options = { ...SMALL, replayMax: 20, segmentBytes: 4_096 }
    const first = await openInlineLog()
    const before = await first.entities(tallyOf().definition, options)
    await before.get('b').ask.add(1)
    await before.get('poisoned').ask.add(13)
    const walrus = await openInlineLog(await copyOf(first))
    const picky = (sum: number, n: number): number => {
      if (n === 13) throw new Error('unlucky')
      return sum + n
    }
    for (const round of [1, 2]) {
      const tallies = await walrus.entities(tallyOf({ apply: picky, keepEvents: false }).definition, options)
      const { cause } = await errorOf(tallies.get('poisoned').ask.sum())
      expect(cause).toMatchObject({ code: 'ACTOR_FAILED', offset: 1, cause: { message: 'unlucky' } })
      for (let count = 0; count < 100; count++) await tallies.get('b').ask.add(1)
      await tallies.close()
      const checkpoint = (await readAll(await walrus.topic('tallies.states'))).at(-1)!.value
      expect(checkpoint).toEqual({
        events: 2 + 100 * round,
        answers: 0,
        behind: [['poisoned', { events: 0, answers: 0 }]],
      })
    }
    expect(warnings).toEqual([expect.stringContaining('"poisoned"')])
    const fixed = await walrus.entities(tallyOf({ keepEvents: false }).definition, options)
    expect(await fixed.get('poisoned').ask.add(1)).toBe(14)
    await fixed.close()
    const events = await walrus.topic('tallies')
    await expect.poll(() => events.offsets()[0].first).toBe(203)
  })

  test('if the state cannot be stored, the entity is rebuilt from its events', async () => {
    const warnings = captureWarnings()
    const { definition } = tallyOf({ snapshot: (sum) => (sum > 100 ? Promise.resolve() : sum), keepEvents: false })
    const options = small({ replayMax: 4, awakeMax: 1 })
    for (const round of [1, 2, 3]) {
      const tallies = await shared().entities(definition, options)
      for (const key of ['large', 'small', 'large', 'small']) await tallies.get(key).ask.add(key === 'large' ? 60 : 1)
      expect([await tallies.get('large').ask.sum(), await tallies.get('small').ask.sum()]).toEqual([
        120 * round,
        2 * round,
      ])
      await tallies.close()
    }
    expect(warnings).toEqual([expect.stringContaining('"large"')])
  })

  test('if restore throws or a stored state is corrupt, the other entities still load', async () => {
    const walrus = await openInlineLog()
    const { definition } = tallyOf({
      snapshot: (sum) => `sum is ${sum}.`,
      restore(text) {
        if (text === 'sum is 2.') throw new Error('an old form')
        return Number.parseInt((text as string).slice(7), 10)
      },
    })
    const tallies = await walrus.entities(definition, { ...SMALL, awakeMax: 1 })
    for (const n of [1, 2, 3, 4]) await tallies.get(`key ${n}`).ask.add(n)
    await tallies.close()
    const again = await walrus.entities(definition, SMALL)
    const file = path.join(walrus.directory, 'tallies.states', '0', `${'0'.repeat(20)}.log`)
    const descriptor = fs.openSync(file, 'r+')
    const bytes = Buffer.alloc(4_096)
    fs.readSync(descriptor, bytes)
    fs.writeSync(descriptor, '7', bytes.indexOf('sum is 4.') + 7)
    fs.closeSync(descriptor)
    expect(await Promise.allSettled([1, 2, 3, 4].map((n) => again.get(`key ${n}`).ask.sum()))).toMatchObject([
      { value: 1 },
      { reason: { cause: { offset: 1, cause: { message: 'an old form' } } } },
      { value: 3 },
      { reason: { cause: { code: 'SEGMENT_CORRUPT' } } },
    ])
  })
})

describe('opening an entity type', () => {
  test('rebuilds the states from the events if the states topic was deleted', async () => {
    const { definition } = tallyOf()
    const walrus = shared()
    const options = small({ replayMax: 10 })
    const tallies = await walrus.entities(definition, options)
    for (let index = 0; index < 90; index++)
      await tallies
        .get(`key ${index % 3}`)
        .ask.with({ id: `${index}` })
        .add(1)
    await tallies.close()
    await walrus.deleteTopic(`${options.topic}.states`)
    const again = (await walrus.entities(definition, options)).get('key 1').ask
    expect([await again.with({ id: '4' }).add(1), await again.sum()]).toEqual([2, 30])
  })

  test('does not apply an event twice after a consumer has dead-lettered and redriven it', async () => {
    const { definition } = tallyOf()
    const walrus = await openInlineLog()
    await (await walrus.entities(definition, SMALL)).get('a').ask.add(1)
    const consumer = (await walrus.topic('tallies')).consumer('reader', { follow: false })
    await consumer.each(() => Promise.reject(new Error('not now')), { deadLetters: 'dead' })
    expect(await (await walrus.topic('dead')).redrive()).toMatchObject({ redriven: 1 })
    const crashed = await openInlineLog(await copyOf(walrus))
    expect(await (await crashed.entities(definition, SMALL)).get('a').ask.sum()).toBe(1)
  })

  test('does not skip new events as already applied if the events topic was deleted but the stored states remain', async () => {
    const { definition } = tallyOf()
    const walrus = await openInlineLog()
    const tallies = await walrus.entities(definition, SMALL)
    for (let count = 0; count < 5; count++) await tallies.get('a').ask.add(1)
    await tallies.close()
    await walrus.deleteTopic('tallies')
    expect(await (await walrus.entities(definition, SMALL)).get('a').ask.add(1)).toBe(6)
    const crashed = await openInlineLog(await copyOf(walrus))
    expect(await (await crashed.entities(definition, SMALL)).get('a').ask.sum()).toBe(6)
  })
})

describe('entities on several threads', () => {
  test('threads divide the partitions and take over from a thread that leaves or dies, and messages stay in order', async () => {
    const walrus = await openLog(undefined, { actors: { sharedThreadsMax: 2 } })
    const customers = await openCustomers(walrus, { threads: 2, partitions: 6 })
    const keys = Array.from({ length: 30 }, (_, index) => `key ${index}`)
    const threads = async () =>
      new Set(await Promise.all(keys.map((key) => customers.get(key).ask.with(PATIENT).where())))
    expect((await threads()).size).toBe(2)
    let rounds = 0
    const payWhile = async (change: Promise<unknown>): Promise<void> => {
      let isChanging = true
      void change.finally(() => {
        isChanging = false
      })
      const asks: Promise<unknown>[] = []
      while (isChanging) {
        const count = ++rounds
        for (const key of keys) asks.push(expect(customers.get(key).ask.with(PATIENT).pay(1)).resolves.toBe(count))
        await asks.at(-1)
      }
      await Promise.all(asks)
    }
    const joining = walrus.entities((await import('../workers/entity-customer.js')).default, { topic: 'customers' })
    await payWhile(
      expect
        .poll(async () => (await threads()).size)
        .toBe(3)
        .then(() => joining),
    )
    await payWhile((await joining).close())
    expect((await threads()).size).toBe(2)

    await expectRefusal(customers.get('key 0').ask.with(PATIENT).exit(), 'ACTOR_FAILED')
    const states = await Promise.all(keys.map((key) => customers.get(key).ask.with(PATIENT).look()))
    expect(states).toEqual(keys.map(() => ({ count: rounds, cents: rounds })))
  })

  test('an actor on another thread can reach the entities without starting a second runner', async () => {
    const walrus = await openInlineLog()
    await openCustomers(walrus, { threads: 1 })
    const shop = await walrus.spawn(
      defineActor((context) => ({
        sell: async (key: string) => (await openCustomers(context.walrus, { threads: 1 })).get(key).ask.pay(1),
      })),
    )
    expect([await shop.ask.sell('ada'), await shop.ask.sell('ada')]).toEqual([1, 2])
    expect((await (await walrus.topic('customers.inbox')).stats()).groups).toMatchObject([
      { group: 'entities', members: 1 },
    ])
  })
})

test('invalid options, definitions and keys are rejected, and the error names the field', async () => {
  const walrus = await openInlineLog()
  const { definition } = tallyOf()
  const bad = { topic: '../a', partitions: 0, threads: -1, idleMs: 0, durability: 'none', segmentBytes: 1, other: 1 }
  for (const [field, value] of Object.entries(bad))
    await expectRefusal(walrus.entities(definition, { ...SMALL, [field]: value }), 'INVALID_ARGUMENT', { field })
  await expectRefusal(
    walrus.entities(definition, { ...SMALL, supervision: { onFailure: 'escalate' } }),
    'INVALID_ARGUMENT',
  )
  await expectRefusal(
    walrus.entities(
      defineActor(() => ({})),
      SMALL,
    ),
    'INVALID_ARGUMENT',
    { field: 'definition' },
  )
  await expectRefusal(
    walrus.entities(tallyOf({ snapshotEvery: Number.POSITIVE_INFINITY }).definition, SMALL),
    'INVALID_ARGUMENT',
  )
  await expectRefusal(walrus.entities(new URL('./nothing.js', CUSTOMER), SMALL), 'SPAWN_FAILED')
  await expectRefusal(walrus.entities(new URL('./actor-tally.js', CUSTOMER), SMALL), 'INVALID_ARGUMENT', {
    field: 'definition',
  })
  expect(await walrus.topics()).toEqual([])

  const tallies = await walrus.entities(definition, SMALL)
  await expectRefusal(walrus.entities(definition, { ...SMALL, partitions: 2 }), 'TOPIC_MISMATCH')
  for (const key of [1, '\ud800'])
    await expectRefusal(() => tallies.get(key as string), 'INVALID_ARGUMENT', { field: 'key' })
  await expectRefusal(() => tallies.get('a').ask.with({ id: '' }), 'INVALID_ARGUMENT', { field: 'id' })
  await expectRefusal(
    tallies.get('a').ask.add(() => {}),
    'INVALID_ARGUMENT',
  )
  await tallies.close()
  await expectRefusal(() => tallies.get('a').tell.add(1), 'CLOSED')
  const senderOnly = await walrus.entities(definition, { ...SMALL, threads: 0 })
  await expectRefusal(senderOnly.get('a').ask.with({ timeoutMs: 1 }).sum(), 'ASK_TIMEOUT')
})
