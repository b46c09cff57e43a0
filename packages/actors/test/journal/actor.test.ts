import { describe, expect, test } from 'vitest'
import { type ActorRef, defineActor, defineJournaledActor, TestLog, TestSystem, WalrusError } from '#actors/index.js'
import { SEED } from '../support/seeded.js'

interface Account {
  deposit(amount: number): number
  transfer(first: number, second: number): number
  withdraw(amount: number): number
  balance(): number
  slowDeposit(amount: number): number
  depositAndTell(amount: number, to: ActorRef<Listener>): void
  forgetful(amount: number): void
  depositAndLook(amount: number): number
  depositAndLookLater(amount: number): number
  depositAndThrow(amount: number): void
  fail(amount: number): void
  change(): void
}

interface Listener {
  heard(balance: number): void
}

interface Deposited {
  deposited: number
}

interface State {
  balance: number
  events: number
}

interface Options {
  snapshotEvery?: number
  keepEvents?: boolean | number
  apply?: (state: State, event: Deposited) => State
  onStart?: (state: State) => void
}

function accountOf({ apply, onStart, ...options }: Options = {}) {
  return defineJournaledActor<Account, State, Deposited>({
    initial: { balance: 0, events: 0 },
    apply: apply ?? (({ balance, events }, { deposited }) => ({ balance: balance + deposited, events: events + 1 })),
    ...options,
    commands(context, { state, persist, whenDurable }) {
      return {
        onStart: () => onStart?.(state()),
        deposit: (amount) => persist({ deposited: amount }, ({ balance }) => balance),
        transfer(first, second) {
          persist({ deposited: first })
          return persist({ deposited: second }, ({ balance }) => balance)
        },
        withdraw(amount) {
          if (amount > state().balance) return -1
          return persist({ deposited: -amount }, ({ balance }) => balance)
        },
        balance: () => state().balance,
        async slowDeposit(amount) {
          await Promise.resolve()
          await persist({ deposited: amount })
          return state().balance
        },
        depositAndTell(amount, to) {
          persist({ deposited: amount })
          whenDurable(({ balance }) => to.tell.heard(balance))
        },
        forgetful(amount) {
          persist({ deposited: amount })
        },
        depositAndLook: (amount) => persist({ deposited: amount }, () => state().balance),
        depositAndLookLater: (amount) =>
          persist({ deposited: amount }, async () => {
            await Promise.resolve()
            return state().balance
          }),
        depositAndThrow(amount) {
          persist({ deposited: amount }, () => {
            throw new RangeError('nobody to tell')
          })
        },
        fail(amount) {
          persist({ deposited: amount })
          throw new RangeError('a bug')
        },
        change() {
          context.become({ deposit: (amount) => persist({ deposited: 2 * amount }, ({ balance }) => balance) })
        },
      }
    },
  })
}

/** These tests use virtual time, and the seed determines the order of events. */
async function open(options: Options = {}, log = new TestLog()) {
  const system = new TestSystem({ threads: 2, seed: SEED, walrus: log })
  const account = system.refIn(0, system.spawnIn(1, accountOf(options), { name: 'a' }))
  await system.run()
  return { system, log, account, journal: () => log.events('journal.a') }
}

/** Exposes a promise's outcome without awaiting it. */
function watched<Value>(promise: Promise<Value>): { value?: Value; error?: Error } {
  const seen: { value?: Value; error?: Error } = {}
  promise.then(
    (value) => {
      seen.value = value
    },
    (error) => {
      seen.error = error
    },
  )
  return seen
}

describe('replies', () => {
  test('are sent in order once the events are durable, and replies to later commands and queries wait as well', async () => {
    const { system, log, account } = await open()
    log.isAutomatic = false
    const first = watched(account.ask.deposit(5))
    const second = watched(account.ask.deposit(6))
    const asked = watched(account.ask.balance())
    await system.run()
    // All three messages were handled, and the second saw a state that included the first one's event.
    expect(log.appends.map(({ values }) => values)).toEqual([[{ deposited: 5 }], [{ deposited: 6 }]])
    expect([first, second, asked]).toEqual([{}, {}, {}])
    const [one, two] = log.appends
    one.complete()
    await system.run()
    expect([first, second, asked]).toEqual([{ value: 5 }, {}, {}])
    two.complete()
    await system.run()
    expect([first, second, asked]).toEqual([{ value: 5 }, { value: 11 }, { value: 11 }])
    expect(watched(account.ask.balance())).toEqual({})
  })

  test('are sent immediately if no append is in flight', async () => {
    const { system, account, log } = await open()
    await system.until(account.ask.deposit(5))
    log.isAutomatic = false
    expect(await system.until(account.ask.balance())).toBe(5)
    expect(await system.until(account.ask.withdraw(6))).toBe(-1)
  })

  test('from an async handler wait for every event that they may reflect', async () => {
    const { system, log, account } = await open()
    log.isAutomatic = false
    const slow = watched(account.ask.slowDeposit(1))
    await system.run()
    const second = watched(account.ask.deposit(10))
    await system.run()
    const [one, two] = log.appends
    one.complete()
    await system.run()
    // The slow command's own event is durable, but the balance that it read also includes the second event.
    expect([slow, second]).toEqual([{}, {}])
    two.complete()
    await system.run()
    expect([slow, second]).toEqual([{ value: 11 }, { value: 11 }])
  })

  test.each(['depositAndLook', 'depositAndLookLater'] as const)(
    'computed from the current state in a persist callback are held until that state is durable: %s',
    async (command) => {
      const { system, log, account } = await open()
      log.isAutomatic = false
      const asks = [account.ask[command](5), account.ask[command](6)].map(watched)
      await system.run()
      const [one, two] = log.appends
      one.complete()
      await system.run()
      expect(asks).toEqual([{}, {}])
      two.complete()
      await system.run()
      expect(asks).toEqual([{ value: 11 }, { value: 11 }])
    },
  )

  test('to other actors are sent once the events that they report are durable', async () => {
    const { system, log, account } = await open()
    const probe = system.probe<Listener>(0)
    log.isAutomatic = false
    account.tell.depositAndTell(7, probe.ref)
    account.tell.deposit(1)
    await probe.expectNoMessage()
    for (const append of [...log.appends]) append.complete()
    await probe.expectMessage('heard', [7])
  })
})

test('the events of one command are appended as one batch', async () => {
  const { system, log, account, journal } = await open()
  log.isAutomatic = false
  const asked = watched(account.ask.transfer(3, 4))
  await system.run()
  expect(log.appends.map(({ values }) => values)).toEqual([[{ deposited: 3 }, { deposited: 4 }]])
  log.appends[0].complete()
  await system.run()
  expect(asked).toEqual({ value: 7 })
  expect(journal()).toEqual([{ deposited: 3 }, { deposited: 4 }])
})

describe('a failed append', () => {
  test('restarts the actor from the log, and rejects every ask that depended on the append', async () => {
    const { system, log, account, journal } = await open()
    await system.until(account.ask.deposit(100))
    log.isAutomatic = false
    const asks = [account.ask.deposit(1), account.ask.deposit(2), account.ask.balance()].map(watched)
    await system.run()
    const [one, two] = log.appends
    two.fail(new WalrusError('DISK_FULL', 'no room'))
    await system.run()
    expect(asks).toEqual([{}, {}, {}])
    one.complete()
    await system.run()
    expect(asks[0]).toEqual({ value: 101 })
    for (const { error } of asks.slice(1)) {
      expect(error).toMatchObject({ code: 'ACTOR_FAILED', cause: { code: 'DISK_FULL' } })
    }
    log.isAutomatic = true
    expect(await system.until(account.ask.balance())).toBe(101)
    expect(journal()).toEqual([{ deposited: 100 }, { deposited: 1 }])
  })

  test('does not use up the restarts if the disk stays full', async () => {
    const { system, log, account } = await open()
    log.isAutomatic = false
    for (let attempt = 0; attempt < 20; attempt++) {
      const refused = watched(account.ask.deposit(1))
      await system.advance(1_000)
      log.appends[0].fail(new WalrusError('DISK_FULL', 'no room'))
      await system.run()
      expect(refused).toMatchObject({ error: { cause: { code: 'DISK_FULL' } } })
    }
    log.isAutomatic = true
    expect(await system.until(account.ask.deposit(5))).toBe(5)
  })

  test('restarts the actor even if no ask is waiting', async () => {
    const { system, log, account } = await open()
    log.isAutomatic = false
    account.tell.forgetful(5)
    await system.run()
    log.appends[0].fail(new WalrusError('SEGMENT_POISONED', 'EIO'))
    log.isAutomatic = true
    await system.run()
    expect(await system.until(account.ask.balance())).toBe(0)
    expect(system.events.some(({ type }) => type === 'restarted')).toBe(true)
  })

  test('keeps later events out of the log if their commands depended on the failed event', async () => {
    const { system, log, account, journal } = await open()
    log.isAutomatic = false
    const asks = [account.ask.deposit(5), account.ask.withdraw(5)].map(watched)
    await system.run()
    const [one, two] = log.appends
    one.fail(new WalrusError('INVALID_ARGUMENT', 'cannot be packed'))
    two.complete()
    await system.run()
    for (const { error } of asks) expect(error).toMatchObject({ code: 'ACTOR_FAILED' })
    expect(journal()).toEqual([])
  })

  test('stops the actor if it was fenced, so that it cannot restart and reclaim the journal', async () => {
    const log = new TestLog()
    const { system, account } = await open({}, log)
    const other = await open({}, log)
    const ended = system.until(system.kernel(0).watch(account))
    await expect(system.until(account.ask.deposit(1))).rejects.toMatchObject({
      code: 'ACTOR_FAILED',
      cause: { code: 'PRODUCER_FENCED' },
    })
    expect(await ended).toMatchObject({ reason: 'failed', error: { code: 'PRODUCER_FENCED' } })
    expect(await other.system.until(other.account.ask.deposit(2))).toBe(2)
  })
})

describe('a handler that throws', () => {
  test('persists no event; earlier messages get their replies, and later ones wait for the restart', async () => {
    const { system, log, account, journal } = await open()
    log.isAutomatic = false
    const before = watched(account.ask.deposit(1))
    const failing = watched(account.ask.fail(50))
    const after = watched(account.ask.deposit(2))
    await system.run()
    expect(log.appends.map(({ values }) => values)).toEqual([[{ deposited: 1 }]])
    log.appends[0].complete()
    log.isAutomatic = true
    await system.run()
    expect(before).toEqual({ value: 1 })
    expect(failing.error).toMatchObject({ code: 'ACTOR_FAILED', cause: { message: 'a bug' } })
    expect(after).toEqual({})
    await system.advance(10_000)
    expect(after).toEqual({ value: 3 })
    expect(journal()).toEqual([{ deposited: 1 }, { deposited: 2 }])
  })

  test('is reported only after earlier async commands have replied, even if it stops the actor', async () => {
    const log = new TestLog()
    const system = new TestSystem({ seed: SEED, walrus: log })
    const account = system.spawn(accountOf(), { name: 'a', supervision: { onFailure: 'stop' } })
    await system.run()
    log.isAutomatic = false
    const before = watched(account.ask.slowDeposit(1))
    await system.run()
    const failing = watched(account.ask.fail(50))
    await system.run()
    expect([before, failing]).toEqual([{}, {}])
    log.appends[0].complete()
    await system.run()
    expect(before).toEqual({ value: 1 })
    expect(failing.error).toMatchObject({ code: 'ACTOR_FAILED', cause: { message: 'a bug' } })
  })

  test('leaves the state intact if the actor is resumed', async () => {
    const log = new TestLog()
    const system = new TestSystem({ seed: SEED, walrus: log })
    const options = { name: 'a', supervision: { onFailure: 'resume' }, mailbox: { bytesMax: 1_000_000 } } as const
    const account = system.spawn(accountOf(), options)
    await system.until(account.ask.deposit(1))
    await expect(system.until(account.ask.fail(5))).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
    expect(await system.until(account.ask.deposit(1))).toBe(2)
    expect(system.nowMs).toBe(0)
    // Exceed the limit on pending appends, which pauses the actor. The actor must resume after that pause too.
    log.isAutomatic = false
    const asks = Array.from({ length: 1_500 }, () => account.ask.deposit(1))
    await system.run()
    expect(log.appends.length).toBeGreaterThanOrEqual(1_000)
    log.isAutomatic = true
    for (const append of [...log.appends]) append.complete()
    expect((await system.until(Promise.all(asks))).at(-1)).toBe(1_502)
  })
})

test('a persist callback that throws fails the actor even if no ask is waiting, and the events are kept', async () => {
  const { system, account, journal } = await open()
  account.tell.depositAndThrow(5)
  await system.run()
  expect(system.events.filter(({ type }) => type === 'failed')).toMatchObject([
    { error: { message: 'nobody to tell' } },
  ])
  expect(await system.until(account.ask.balance())).toBe(5)
  expect(journal()).toEqual([{ deposited: 5 }])
})

test('a handler can catch an error from a persist callback, and the actor continues', async () => {
  const careful = defineJournaledActor<{ pay(cents: number): string; look(): string }, number, number>({
    initial: 0,
    apply: (sum, cents) => sum + cents,
    commands: (_context, { persist, whenDurable }) => ({
      async pay(cents) {
        try {
          await persist(cents, () => Promise.reject(new RangeError('no such account')))
          return 'paid'
        } catch (error) {
          return persist(-cents, (sum) => `${(error as Error).message}: ${sum}`)
        }
      },
      async look() {
        await undefined
        try {
          // No append is in flight, so the callback runs immediately.
          await whenDurable(() => {
            throw new RangeError('nothing to see')
          })
          return 'seen'
        } catch (error) {
          return (error as Error).message
        }
      },
    }),
  })
  const system = new TestSystem({ seed: SEED, walrus: new TestLog() })
  const ref = system.spawn(careful, { name: 'careful' })
  expect(await system.until(ref.ask.pay(5))).toBe('no such account: 0')
  expect(await system.until(ref.ask.look())).toBe('nothing to see')
  await system.advance(1_000)
  expect(system.events.map(({ type }) => type)).toEqual(['spawned'])
})

test('an event with several circular references is refused like any other event that cannot be stored', async () => {
  interface Branch {
    parent?: Branch
    children: Branch[]
  }
  const tree = defineJournaledActor<{ grow(): void; count(): number }, number, Branch>({
    initial: 0,
    apply: (count) => count + 1,
    commands: (_context, { state, persist }) => ({
      grow() {
        const parent: Branch = { children: [] }
        parent.children.push({ parent, children: [] }, { parent, children: [] })
        return persist(parent)
      },
      count: () => state(),
    }),
  })
  const system = new TestSystem({ seed: SEED, walrus: new TestLog() })
  const ref = system.spawn(tree, { name: 'tree' })
  await expect(system.until(ref.ask.grow())).rejects.toMatchObject({
    code: 'ACTOR_FAILED',
    cause: { code: 'INVALID_ARGUMENT' },
  })
  expect(await system.until(ref.ask.count())).toBe(0)
})

test('an event that would decode as a different type is refused, and is not applied to the state', async () => {
  class Frame extends Uint8Array {}
  const values: Record<string, () => unknown> = {
    promise: () => Promise.resolve(1),
    url: () => new URL('http://x/'),
    frame: () => new Frame(3),
  }
  const notes = defineJournaledActor<{ note(what: string): void; count(): number }, number, { what: unknown }>({
    initial: 0,
    apply: (count) => count + 1,
    commands: (_context, { state, persist }) => ({
      note: (what) => persist({ what: values[what]?.() }),
      count: () => state(),
    }),
  })
  const system = new TestSystem({ seed: SEED, walrus: new TestLog() })
  const ref = system.spawn(notes, { name: 'notes' })
  for (const what of Object.keys(values)) {
    await expect(system.until(ref.ask.note(what))).rejects.toMatchObject({
      code: 'ACTOR_FAILED',
      cause: { code: 'INVALID_ARGUMENT', field: 'value.what' },
    })
    expect(await system.until(ref.ask.count())).toBe(0)
  }
})

describe('recovery', () => {
  test('completes before the first message and before onStart', async () => {
    const { system, log, account } = await open()
    for (let amount = 1; amount <= 10; amount++) await system.until(account.ask.deposit(amount))
    await system.close()
    const started: State[] = []
    const again = new TestSystem({ walrus: log, seed: SEED })
    const ref = again.spawn(accountOf({ onStart: (state) => started.push(state) }), { name: 'a' })
    const balance = ref.ask.balance()
    expect(await again.until(balance)).toBe(55)
    expect(started).toEqual([{ balance: 55, events: 10 }])
  })

  test('reports the offset of an event on which apply throws', async () => {
    const { system, log, account } = await open()
    for (let amount = 1; amount <= 3; amount++) await system.until(account.ask.deposit(amount))
    const apply = (state: State, { deposited }: Deposited): State => {
      if (deposited === 2) throw new RangeError('two')
      return state
    }
    const again = new TestSystem({ walrus: log, seed: SEED })
    const url = again.define(accountOf({ apply }))
    const refused = again.until(again.kernel(0).spawn(url, { name: 'a' }))
    await expect(refused).rejects.toMatchObject({ code: 'SPAWN_FAILED' })
    const reason = await refused.catch((error) => error)
    expect(reason.cause).toMatchObject({ message: expect.stringContaining('offset 1 of journal journal.a') })
    expect(reason.cause.cause).toMatchObject({ message: 'two' })
  })

  test('from a snapshot yields the same state as replaying all events, at any snapshot interval', async () => {
    for (const snapshotEvery of [1, 2, 3, 7, Number.POSITIVE_INFINITY]) {
      const log = new TestLog()
      let balance = 0
      let events = 0
      for (let incarnation = 0; incarnation < 4; incarnation++) {
        const { system, account } = await open({ snapshotEvery }, log)
        for (let amount = 1; amount <= 5; amount++) {
          balance += amount + incarnation
          expect(await system.until(account.ask.deposit(amount + incarnation))).toBe(balance)
          events++
        }
        await system.close()
      }
      const { records } = log.topics.get('journal.a')!
      expect(log.events('journal.a').length).toBe(events)
      expect(records.length - events).toBe(Number.isFinite(snapshotEvery) ? Math.floor(events / snapshotEvery) : 0)
      const started: State[] = []
      await open({ onStart: (state) => started.push(state) }, log)
      expect(started).toEqual([{ balance, events }])
    }
  })
})

describe('a snapshot', () => {
  test('includes earlier events that are not yet durable, and is appended in order with them', async () => {
    const { system, log, account } = await open({ snapshotEvery: 2 })
    log.isAutomatic = false
    for (const amount of [1, 2, 3]) account.tell.deposit(amount)
    await system.run()
    expect(log.appends.map(({ values, isSnapshot }) => (isSnapshot ? values[0] : values.length))).toEqual([
      1,
      1,
      { balance: 3, events: 2 },
      1,
    ])
  })

  test('causes earlier events to be trimmed according to keepEvents once the snapshot is durable', async () => {
    for (const [keepEvents, trims] of [
      [true, []],
      [false, [2, 5]],
      [3, [1]],
    ] as const) {
      const { system, log, account } = await open({ snapshotEvery: 2, keepEvents })
      for (const amount of [1, 2, 3, 4]) await system.until(account.ask.deposit(amount))
      await system.run()
      expect(log.topics.get('journal.a')!.trims).toEqual(trims)
      const started: State[] = []
      await open({ onStart: (state) => started.push(state) }, log)
      expect(started).toEqual([{ balance: 10, events: 4 }])
    }
  })

  test('that cannot be stored is skipped with a warning', async () => {
    const log = new TestLog()
    const system = new TestSystem({ seed: SEED, walrus: log })
    const warned = new Promise<Error>((resolve) => process.once('warning', resolve))
    const definition = defineJournaledActor<{ add(): number }, { count: number }, string>({
      initial: { count: 0 },
      apply: ({ count }) => ({ count: count + 1 }),
      snapshotEvery: 1,
      snapshot: () => () => {},
      commands: (_context, { persist }) => ({ add: () => persist('added', ({ count }) => count) }),
    })
    const ref = system.spawn(definition, { name: 'a' })
    expect(await system.until(ref.ask.add())).toBe(1)
    expect(await system.until(ref.ask.add())).toBe(2)
    expect((await warned).message).toContain('no snapshot of journal journal.a')
  })
})

test('maps in states and events are restored as maps, also by TestLog', async () => {
  const cart = defineJournaledActor<
    { add(sku: string): void; items(): Map<string, number> },
    Map<string, number>,
    Map<string, number>
  >({
    snapshotEvery: 2,
    initial: () => new Map(),
    apply: (items, added) => new Map([...items, ...added]),
    commands: (_context, { state, persist }) => ({
      add: (sku) => void persist(new Map([[sku, 1]])),
      items: () => state(),
    }),
  })
  const log = new TestLog()
  for (const [incarnation, skus] of [['a', 'b', 'c'], ['d']].entries()) {
    const system = new TestSystem({ seed: SEED, walrus: log })
    const ref = system.spawn(cart, { name: 'cart' })
    for (const sku of skus) await system.until(ref.ask.add(sku))
    const all = ['a', 'b', 'c', 'd'].slice(0, incarnation + 3)
    expect(await system.until(ref.ask.items())).toEqual(new Map(all.map((sku) => [sku, 1])))
    expect(log.events('journal.cart').at(-1)).toEqual(new Map([[all.at(-1), 1]]))
    await system.close()
  }
})

test('handlers installed with become() also reply only once their events are durable', async () => {
  const { system, log, account } = await open()
  account.tell.change()
  log.isAutomatic = false
  const asked = watched(account.ask.deposit(2))
  await system.run()
  expect(asked).toEqual({})
  log.appends[0].complete()
  await system.run()
  expect(asked).toEqual({ value: 4 })
})

test('a slow disk causes backpressure in the mailbox instead of unbounded memory use', async () => {
  const { system, log, account } = await open({ snapshotEvery: Number.POSITIVE_INFINITY })
  log.isAutomatic = false
  const COUNT = 5_000
  const done = watched(
    (async () => {
      for (let index = 0; index < COUNT; index++) await account.tell.with({ onFull: 'wait' }).deposit(1)
    })(),
  )
  await system.run()
  expect(log.appends.length).toBe(1_000)
  log.isAutomatic = true
  for (const append of [...log.appends]) append.complete()
  await system.run()
  expect(done).toEqual({ value: undefined })
  expect(await system.until(account.ask.balance())).toBe(COUNT)
})

test('a stop waits until all earlier asks are durable and answered', async () => {
  const { system, log, account } = await open()
  log.isAutomatic = false
  const asked = watched(account.ask.deposit(1))
  const ended = watched(system.kernel(0).stop(account))
  await system.run()
  expect([asked, ended]).toEqual([{}, {}])
  log.appends[0].complete()
  await system.run()
  expect(asked).toEqual({ value: 1 })
  expect(ended.value).toMatchObject({ reason: 'stopped' })
})

test('an actor closes its journal even if onStop throws', async () => {
  const log = new TestLog()
  const system = new TestSystem({ seed: SEED, walrus: log })
  const failing = defineJournaledActor<{ add(): void }, number, number>({
    initial: 0,
    apply: (sum, added) => sum + added,
    commands: (_context, { persist }) => ({
      add: () => void persist(1),
      onStop() {
        throw new Error('a bug')
      },
    }),
  })
  const ref = system.spawn(failing, { name: 'a' })
  await system.run()
  expect(await system.until(system.kernel().stop(ref))).toMatchObject({ reason: 'failed', error: { message: 'a bug' } })
  const { owner } = log.topics.get('journal.a')!
  await expect(owner!.append(1, { sequence: 0 })).rejects.toMatchObject({ code: 'CLOSED' })
})

test('spawning fails without an actor name or without a log, and the error says which is missing', async () => {
  for (const [walrus, name] of [
    [new TestLog(), undefined],
    [undefined, 'a'],
  ] as const) {
    const system = new TestSystem({ seed: SEED, walrus })
    const spawned = system.until(system.kernel(0).spawn(system.define(accountOf()), { name }))
    await expect(spawned).rejects.toMatchObject({
      code: 'SPAWN_FAILED',
      cause: { message: expect.stringContaining(name === undefined ? 'name' : 'log') },
    })
  }
})

test('an actor whose name is not a valid topic name is refused, as it is by a real log', async () => {
  const system = new TestSystem({ seed: SEED, walrus: new TestLog() })
  const spawned = system.until(system.kernel(0).spawn(system.define(accountOf()), { name: 'alice & bob' }))
  await expect(spawned).rejects.toMatchObject({
    code: 'SPAWN_FAILED',
    cause: { code: 'INVALID_ARGUMENT', field: 'topic' },
  })
})

test('invalid options are rejected when the actor is defined', () => {
  const good = { initial: 0, apply: (n: number) => n, commands: () => ({}) }
  for (const [field, bad] of Object.entries({
    apply: 1,
    commands: undefined,
    journal: {},
    snapshot: 'all',
    restore: 1,
    snapshotEvery: 0,
    keepEvents: -1,
  })) {
    expect(() => defineJournaledActor({ ...good, [field]: bad } as never)).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT', field }),
    )
  }
})

test('children and refs work in a journaled actor as in any other actor', async () => {
  const system = new TestSystem({ seed: SEED, walrus: new TestLog() })
  const child = defineActor<{ twice(n: number): number }>(() => ({ twice: (n) => 2 * n }))
  const parent = defineJournaledActor<{ add(n: number): number }, number, number>({
    initial: 0,
    apply: (sum, n) => sum + n,
    commands(context, { persist }) {
      const twice = context.spawn(child)
      return { add: async (n) => persist(await twice.ask.twice(n), (sum) => sum) }
    },
  })
  const ref = system.spawn(parent, { name: 'sum' })
  expect(await system.until(ref.ask.add(4))).toBe(8)
  expect(await system.until(ref.ask.add(1))).toBe(10)
})
