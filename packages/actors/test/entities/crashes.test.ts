import { setImmediate } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { checkEntitiesOptions } from '#actors/entities/entities-options.js'
import { entityOptionsOf } from '#actors/entities/entity-type.js'
import type { DeduplicationKey, SeriesAnswer } from '#actors/entities/routing/messages.js'
import { PartitionRoutes } from '#actors/entities/routing/partition-routes.js'
import { Senders } from '#actors/entities/routing/senders.js'
import { defineRunner } from '#actors/entities/runner.js'
import { EntityState } from '#actors/entities/storage/entity-state.js'
import { defineJournaledActor } from '#actors/journal/define-journaled-actor.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { below, randomOf } from '../../../core/test/support/random.js'
import { Link, SimulatedEntityLog } from '../journal/simulation/simulated-kind-log.js'
import { settle } from '../journal/simulation/worlds.js'
import type { Definition } from './simulated-type.js'

const PATIENT = { timeoutMs: Number.POSITIVE_INFINITY }
const STEP_MS = 50

/** A cluster with one process that sends, and one that runs the entities and is restarted after each crash. */
function crashingType(seed = 1, idleMs = 60_000) {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const log = new SimulatedEntityLog(randomOf(seed), 2, true)
  const sending = new TestSystem({ settle, seed })
  const senders = new Senders(new PartitionRoutes(sending.kernel(0), log.viewOf(new Link())), async () => {})
  const settings = checkEntitiesOptions({ topic: 'lists', idleMs })
  const seen = { crashes: 0, isCursed: false }
  const start = () => {
    const link = new Link()
    const system = new TestSystem({ settle, seed: seed + seen.crashes })
    const own = new Senders(new PartitionRoutes(system.kernel(0), log.viewOf(link)), async () => {})
    const sleep = (ms: number) => new Promise<void>((resolve) => system.kernel(0).setAlarm(ms, resolve))
    const crash = (): Promise<void> => {
      link.isDead = true
      return new Promise(() => {})
    }
    const definition: Definition = {
      initial: [],
      apply(list, item) {
        if (item === 'cursed' && seen.isCursed) void crash()
        return [...list, item]
      },
      commands: (_context, { state, persist }) => ({
        add: (item: unknown) => persist(item),
        addAfter: (ms: number, item: unknown) => sleep(ms).then(() => persist(item)),
        relay: (key: string, item: unknown) => own.get(key).request('add', [item], undefined, { timeoutMs: 1_000 }),
        explode: (afterMs: number) => (afterMs > 0 ? sleep(afterMs).then(crash) : crash()),
        async onRecords([{ value, kind }]: { value: number; kind: string }[]) {
          if (kind === 'bad') throw new Error('bad')
          if (kind === 'fails late') await sleep(75).then(() => Promise.reject(new Error('late')))
          if (kind === 'explodes') await crash()
          if (kind === 'slow') await sleep(100)
          if (kind !== 'skipped') await persist(value)
          if (kind === 'lingers') await sleep(100)
        },
        all: state,
      }),
    }
    const options = entityOptionsOf(defineJournaledActor(definition))
    const runner = system.spawn(defineRunner<undefined>(() => ({ options, settings, log: log.viewOf(link) })))
    runner.tell.open()
    return { link, system, crash }
  }
  let running = start()
  const pass = async (ms: number): Promise<void> => {
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      for (let hasWork = true; hasWork;) {
        await sending.run()
        if (!running.link.isDead) await running.system.run()
        for (hasWork = false; log.step();) hasWork = true
      }
      // A series keeps its events until the next turn.
      await setImmediate()
      await sending.advance(STEP_MS)
      if (!running.link.isDead) await running.system.advance(STEP_MS)
      if (!running.link.isDead) continue
      seen.crashes++
      log.evict(running.link)
      running = start()
    }
  }
  const send = (mark: DeduplicationKey, key: string, method: string, ...args: unknown[]): Promise<unknown> =>
    senders
      .get(key)
      .request(method, args, mark, PATIENT)
      // ALREADY_DONE means that the handler persisted its event after an `await`, and its reply was lost in a crash.
      .catch(({ code }) => (code === 'ALREADY_DONE' ? undefined : code))
  return {
    log,
    seen,
    warn,
    pass,
    send,
    ask: send.bind(undefined, undefined),
    kill: () => void running.crash(),
    async outcome<Result>(promise: Promise<Result>): Promise<Result | 'no answer'> {
      let result: Result | 'no answer' = 'no answer'
      void promise.then((value) => {
        result = value
      })
      for (let ms = 0; result === 'no answer' && ms < 120_000; ms += STEP_MS) await pass(STEP_MS)
      return result
    },
  }
}

async function runStory(seed: number): Promise<void> {
  const { ask, outcome, warn } = crashingType(seed)
  const random = randomOf(seed)
  const keys = ['a', 'b', 'c', 'd', 'e']
  const added = new Map(keys.map((key) => [key, [] as number[]]))
  const bad = [below(random, 20), 20 + below(random, 20)]
  const answers = Array.from({ length: 40 }, (_, number) => {
    const key = keys[below(random, keys.length)]
    if (bad.includes(number)) return ask(key, 'explode', [0, 300][below(random, 2)])
    if (number % 8 === 0) return ask(`slow ${number}`, 'addAfter', 200 + below(random, 1_000), number)
    if (number % 8 === 1) return ask('relay', 'relay', `target ${number}`, number)
    added.get(key)!.push(number)
    return ask(key, 'add', number)
  })
  expect(await outcome(Promise.all(answers))).toEqual(
    answers.map((_, number) => (bad.includes(number) ? 'HANDLER_CRASHED' : undefined)),
  )
  expect(await outcome(Promise.all(keys.map((key) => ask(key, 'all'))))).toEqual([...added.values()])
  expect(String(warn.mock.calls)).toContain("while only 'explode' was being handled")
}

test('only the messages that crash the process are refused', async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 6, only: 'entities/crashes' }, runStory)
  expect(failed).toEqual([])
})

/** Sends one key's records in series of random lengths, as a subscription does. Some are sent twice, as after a timeout or a rebalance. */
async function runSeriesStory(seed: number): Promise<void> {
  const { log, send, ask, outcome, pass, kill } = crashingType(seed)
  const random = randomOf(seed)
  const KINDS = ['stored', 'stored', 'stored', 'stored', 'skipped', 'skipped', 'slow', 'lingers', 'bad']
  const records = Array.from({ length: 60 }, (_, value) => ({ value, kind: KINDS[below(random, KINDS.length)] }))
  records[below(random, records.length)].kind = 'explodes'
  const sendSeries = (from: number, count: number): Promise<unknown> => {
    const followers = records.slice(from + 1, from + count)
    const more = followers.length === 0 ? [] : [followers, followers.map(({ value }) => [value, 0, 0])]
    return send(['source', from, 0, 0], 'a', 'onRecords', [records[from]], ...more)
  }
  const refused: number[] = []
  let disturbances = 2
  for (let next = 0, isAlone = false; next < records.length;) {
    const count: number = isAlone ? 1 : 1 + below(random, 12)
    const mishap = below(random, 8)
    if (mishap < 3) {
      void sendSeries(next, 1 + below(random, 12))
      await pass(STEP_MS * below(random, 3))
    }
    if (mishap === 0 && disturbances-- > 0) kill()
    log.failureRate = mishap === 1 ? 0.1 : 0
    const answering = sendSeries(next, count)
    await pass(STEP_MS)
    log.failureRate = 0
    const answer = (await outcome(answering)) as SeriesAnswer | string | null | undefined
    expect(answer).not.toBe('no answer')
    if (typeof answer === 'string') refused.push(next)
    const { handled = 1, hasFailed = false } = typeof answer === 'object' && answer !== null ? answer : {}
    next += handled
    isAlone = hasFailed
  }
  const valuesOf = (...kinds: string[]) => records.filter(({ kind }) => kinds.includes(kind)).map(({ value }) => value)
  expect(refused).toEqual(valuesOf('bad', 'explodes'))
  expect(await outcome(ask('a', 'all'))).toEqual(valuesOf('stored', 'slow', 'lingers'))
}

test('the records of a series count once and in order, and only the bad ones are refused', async () => {
  const { failed } = await runSeeds({ from: 1, seeds: 6, only: 'entities/crashes' }, runSeriesStory)
  expect(failed).toEqual([])
})

test('a stored record that is sent again while its series runs does not fail with a later record', async () => {
  const { send, ask, pass, outcome } = crashingType()
  const first = [{ value: 0, kind: 'lingers' }]
  const series = send(['source', 0, 0, 0], 'a', 'onRecords', first, [{ value: 1, kind: 'fails late' }], [[1, 0, 0]])
  await pass(STEP_MS)
  const alone = send(['source', 0, 0, 0], 'a', 'onRecords', first)
  expect(await outcome(Promise.all([series, alone]))).toEqual([{ handled: 1, hasFailed: true }, undefined])
  expect(await outcome(ask('a', 'all'))).toEqual([0])
})

test("a subscription's record is refused after it has crashed the process four times, and a later retry is refused after one more crash", async () => {
  const { send, outcome, seen } = crashingType()
  const attempt = () => outcome(send(['source', 7], 'a', 'explode', 0))
  expect([await attempt(), seen.crashes]).toEqual(['HANDLER_CRASHED', 4])
  expect([await attempt(), seen.crashes]).toEqual(['HANDLER_CRASHED', 5])
})

test('a key is excluded from checkpoints if replaying its events crashes the process', async () => {
  const { ask, pass, kill, outcome, seen, warn } = crashingType(1, 1_000)
  await outcome(Promise.all([ask('a', 'add', 'cursed'), ask('b', 'add', 'sound')]))
  seen.isCursed = true
  kill()
  await pass(15_000)
  expect(String(warn.mock.calls)).toContain("'restore or apply' is refused")
  expect([seen.crashes, await outcome(ask('b', 'all'))]).toEqual([4, ['sound']])
})

test('a slow message is still handled after the process is killed three times while handling it', async () => {
  const { ask, pass, kill, outcome } = crashingType()
  const answer = ask('a', 'addAfter', 3_000, 'slow')
  for (let kills = 0; kills < 3; kills++) {
    await pass(2_000)
    kill()
  }
  expect([await outcome(answer), await outcome(ask('a', 'all'))]).toEqual([undefined, ['slow']])
})

test("a message is not refused as the cause of crashes when it is the partition's storage that keeps failing", async () => {
  const { log, ask, pass, outcome } = crashingType()
  await outcome(ask('a', 'add', 'first'))
  const answer = ask('a', 'addAfter', 200, 'second')
  log.failureRate = 0.15
  await pass(20_000)
  log.failureRate = 0
  expect([await outcome(answer), await outcome(ask('a', 'all'))]).toEqual([undefined, ['first', 'second']])
})

test('a healthy shard writes its crash marks once and removes them once, however many messages it handles', async () => {
  const { log, ask, pass, outcome } = crashingType()
  const marks = () =>
    log.partitions.flatMap(({ states }) =>
      states.records.filter(({ key }) => key![0] === 0xff).map(({ value }) => 'marks' in (value as object)),
    )
  for (let count = 0; count < 20; count++) await outcome(ask('a', 'add', count))
  expect(marks()).toEqual([true])
  await pass(60_000)
  for (let count = 0; count < 20; count++) await outcome(ask('a', 'add', count))
  expect(marks()).toEqual([true, false])
})

test('deleting an entity keeps the ids of its recent messages, which a sender may still resend, and forgets older ids', () => {
  const memory = new EntityState([])
  memory.noteEvents({ id: 'old' }, [], ['old'], 0)
  memory.noteEvents({ id: 'recent' }, [], ['old', 'recent'], 3_600_000)
  memory.forget([], 3_601_000)
  expect([memory.begunOf('old'), memory.begunOf('recent')]).toEqual([undefined, { timeMs: 3_600_000, past: undefined }])
})
