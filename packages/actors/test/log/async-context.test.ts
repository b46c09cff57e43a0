// No callback of the application sees the `AsyncLocalStorage` of a request that it does not belong to.

import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, test } from 'vitest'
import { defineActor, defineJournaledActor } from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { openLog } from './fixture.js'

const request = new AsyncLocalStorage<string>()

/** Notes which callbacks have run, and the requests that they saw. */
class Witness {
  readonly called = new Set<string>()
  readonly leaks = new Set<string>()

  note<Result>(callback: string, result?: Result): Result {
    this.called.add(callback)
    if (request.getStore() !== undefined) this.leaks.add(`${callback} saw ${request.getStore()}`)
    return result!
  }
}

interface Counter {
  add(): void
  plan(): void
  ring(): void
  onRecords(): void
}

const counter = (witness: Witness) =>
  defineJournaledActor<Counter, number, number>({
    initial: () => witness.note('initial', 0),
    apply: (count: number, step: number) => witness.note('apply', count + step),
    snapshot: (count) => witness.note('snapshot', count),
    restore: (count) => witness.note('restore', count as number),
    snapshotEvery: 2,
    commands: ({ timers }, { persist, whenDurable, remind }) =>
      witness.note('commands', {
        onStart: () => witness.note<void>('onStart'),
        onStop: () => witness.note<void>('onStop'),
        async add(): Promise<void> {
          witness.note('command')
          timers.once('soon', 1, () => witness.note<void>('timer'))
          await persist(1, () => witness.note('then'))
          witness.note('after persist')
          await whenDurable(() => witness.note('whenDurable'))
        },
        plan: (): void => void remind('soon', { afterMs: 1 }).ring(),
        ring: () => witness.note<void>('reminder'),
        onRecords: () => witness.note<void>('onRecords'),
      }),
  })

test.each([false, true])('entities, reminders and subscriptions run in no request (shared: %s)', async (shared) => {
  const witness = new Witness()
  const walrus = await request.run('open', () => openLog(undefined, { shared, onEvent: () => witness.note('onEvent') }))
  const topic = await request.run('topic', () => walrus.topic('t', { codec: 'json' }))
  await request.run('append', () => topic.append(1, { key: 'a' }))
  for (const round of [1, 2]) {
    const counters = await request.run('entities', () =>
      walrus.entities(counter(witness), { topic: 'counters', partitions: 1 }),
    )
    await Promise.all(['a', 'b', 'a'].map((key) => request.run(`ask ${key}`, () => counters.get(key).ask.add())))
    await request.run('plan', () => counters.get('a').ask.plan())
    const subscription = await request.run('subscribe', () => walrus.subscribe('t', counters, { group: `g${round}` }))
    await until(() => ['timer', 'reminder', 'onRecords'].every((name) => witness.called.has(name)))
    await request.run('close', () => subscription.stop().then(() => counters.close()))
  }
  expect([...witness.called]).toEqual(expect.arrayContaining(['snapshot', 'restore', 'onStop', 'onEvent']))
  expect([...witness.leaks]).toEqual([])
})

test('a journaled actor, a subscribed actor and a subscriber of a name run in no request', async () => {
  const witness = new Witness()
  const walrus = await request.run('open', () => openLog())
  const topic = await request.run('topic', () => walrus.topic('t', { codec: 'json' }))
  await request.run('append', () => topic.append(1))
  for (let round = 0; round < 2; round++) {
    const ref = await request.run('spawn', () => walrus.spawn(counter(witness), { name: 'c' }))
    await Promise.all(['a', 'b', 'c'].map((name) => request.run(name, () => ref.ask.add())))
    await request.run('stop', () => walrus.stop(ref))
  }
  const reading = defineActor(() => ({ onRecords: () => witness.note<void>('onRecords') }))
  const reader = await walrus.spawn(reading)
  const subscription = await request.run('subscribe', () => walrus.subscribe('t', reader, { group: 'g' }))
  const system = await walrus.actors()
  request.run('watch', () => system.subscribe('reader', (ref) => witness.note(ref ? 'named' : 'unnamed')))
  request.run('register', () => system.spawn(reading, { name: 'reader' }))
  await until(() => ['onRecords', 'named'].every((name) => witness.called.has(name)))
  await subscription.stop()
  expect([...witness.called]).toEqual(expect.arrayContaining(['snapshot', 'restore', 'onStop', 'then']))
  expect([...witness.leaks]).toEqual([])
})

test('a store that a handler sets with enterWith does not outlast its turn', async () => {
  const walrus = await openLog()
  const tenants = defineActor(() => ({ enter: () => request.enterWith('tenant'), look: () => request.getStore() }))
  const [one, other] = [await walrus.spawn(tenants), await walrus.spawn(tenants)]
  await one.ask.enter()
  expect(await other.ask.look()).toBeUndefined()
})
