// Stories of the relay on a simulated shared log. `actors/entities/routing/messages.ts` describes the protocol.

import { describe, expect, test } from 'vitest'
import { SESSION_TIMEOUT_MS } from '#cluster/groups/session-timeout.js'
import { type Mail, openCounters, relayScene } from './relay-scene.js'
import { LEASE_MS, STORE } from './simulation/scene.js'
import { named } from './two-processes.js'

const MIB = 1024 * 1024
const PATIENT = { timeoutMs: 600_000 }
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1)
/** The shard has announced its epoch. */
const OPENED = { events: 0, inbox: 0, answers: 1 }

describe('records', () => {
  test.each([true, false])(
    'an ask appends its events and its answer, but no message, from the first ask (direct: %s)',
    async (isDirect) => {
      const { a, runner, run, recordsOf, lengths } = await relayScene({ isDirect })
      expect(await run(() => a.ask.add('first'))).toBe(1)
      expect(await runner.run(() => runner.a.ask.count())).toBe(1)
      expect(await lengths()).toEqual({ ...OPENED, events: 1, answers: 3 })
      expect(await run(() => Promise.all(named('next', 50).map((label) => a.ask.add(label))))).toHaveLength(50)
      expect(await run(() => a.ask.count())).toBe(51)
      expect(await lengths()).toEqual({ ...OPENED, events: 51, answers: 54 })
      // The crash guard's mark.
      expect(await recordsOf('counters.states')).toHaveLength(1)
    },
  )

  test('a handler that takes minutes stays with the relay', async () => {
    const { a, host, begin, done, lengths } = await relayScene()
    const startMs = host.clock.nowMs()
    const answered = begin(() => a.ask.with(PATIENT).addAfter(150_000)).then((count) => [count, host.clock.nowMs()])
    await host.pass(149_000)
    const [count, endMs] = await done(answered)
    expect([count, endMs - startMs >= 150_000]).toEqual([1, true])
    expect(await lengths()).toEqual({ ...OPENED, events: 1, answers: 2 })
  })
})

describe('no read is stale', () => {
  // The relay drops a shard that stops polling, so this one polls until it is deposed. Its successor never calls the relay, as in 0.6.0.
  test('from a shard that was deposed and paused', async () => {
    const { a, host, runner, run, begin, done, startWith } = await relayScene()
    await run(() => a.ask.add('old'))
    const next = await startWith(1, false)
    host.suspend([runner.sharer.forwarder])
    await host.pass(SESSION_TIMEOUT_MS + 2000)
    const resume = host.suspend([runner.sharer.main])
    expect(await next.run(() => next.a.ask.add('new'))).toBe(2)
    const read = begin(() => a.ask.count())
    await host.pass(100)
    resume()
    expect(await done(read)).toBe(2)
  })

  test('from a process that was stopped for longer than its membership lasts', async () => {
    const { a, host, runner, run, done, startWith } = await relayScene()
    await run(() => a.ask.add('old'))
    await startWith(1)
    const resume = host.suspend([runner.sharer.main, runner.sharer.forwarder])
    expect(await run(() => a.ask.with(PATIENT).add('new'))).toBe(2)
    const read = runner.begin(() => runner.a.ask.count())
    await host.pass(100)
    resume()
    expect(await done(read)).toBe(2)
  })

  test("from a host whose standby has taken over, with the durability 'store'", async () => {
    const { a, host, run, begin, done } = await relayScene({ options: { store: STORE }, durability: 'store' })
    await run(() => a.ask.add('old'))
    // The answer must reach the bucket first. Otherwise, its failed append would stop the shard before the read.
    await host.pass(1000)
    host.stores.bucket.intercept = ({ client }) => (client === 'host' ? 'failed' : undefined)
    const { opened } = host.openElsewhere('standby', { store: STORE, lockWaitMs: 2 * LEASE_MS, onEvent() {} })
    const written = opened.then(async (walrus) => (await openCounters(walrus)).get('a').ask.add('new'))
    expect(await done(written)).toBe(2)
    expect(await done(begin(() => a.ask.count()).catch((error) => error))).toBeInstanceOf(Error)
  })
})

describe('each message is handled once and in order', () => {
  const MAILS: Mail[] = ['the message', "the message's delivery", 'the answer', "the answer's delivery"]

  test.each(MAILS)('if %s is lost, and nothing follows', async (mail) => {
    const { a, run, lose, labels, expectRelayed } = await relayScene()
    const isLost = lose(mail)
    expect(await run(() => a.ask.add('only'))).toBe(1)
    expect([isLost(), await labels()]).toEqual([true, ['only']])
    await expectRelayed()
  })

  test.each(MAILS)('if %s is lost amid other asks', async (mail) => {
    const { a, host, begin, done, lose, labels } = await relayScene()
    const isLost = lose(mail)
    const answers: unknown[] = []
    const sent = named('ask', 40)
    const asks = []
    for (const [at, label] of sent.entries()) {
      asks.push(begin(async () => answers.splice(at, 0, await a.ask.add(label))))
      await host.pass(100)
    }
    // The first answer must not need a pause in the asks.
    expect([isLost(), answers[0]]).toEqual([true, 1])
    await done(Promise.all(asks))
    expect(await labels()).toEqual(sent)
  })

  type Parts = Awaited<ReturnType<typeof relayScene>>
  const FAULTS: Record<string, (parts: Parts) => unknown> = {
    'a takeover': ({ host, owner }) => host.kill(owner.sharer),
    'a move of the shard': ({ runner }) => runner.begin(() => runner.walrus.close()),
    'a crash of the shard': ({ host, runner }) => host.kill(runner.sharer),
    "a restart of the sender's forwarding thread": ({ sharer }) => sharer.log.killForwarder(),
    "a restart of the shard's forwarding thread": ({ runner }) => runner.sharer.log.killForwarder(),
  }

  test.each(Object.keys(FAULTS).flatMap((name) => [true, false].map((isDirect) => [name, isDirect] as const)))(
    'through %s (direct: %s)',
    async (name, isDirect) => {
      const parts = await relayScene({ isDirect })
      const { a, host, begin, done, labels, startWith, expectRelayed } = parts
      await startWith(1)
      const sent = named('ask', 60)
      const asks = []
      for (const label of sent) {
        asks.push(begin(() => a.ask.with(PATIENT).add(label)))
        if (asks.length === 20) FAULTS[name](parts)
        await host.pass(asks.length < 30 ? 0.5 : 30)
      }
      expect(await done(Promise.all(asks))).toEqual(upTo(60))
      expect(await labels()).toEqual(sent)
      await expectRelayed()
    },
  )

  test('if its sender is blocked for longer than its session lasts', async () => {
    const { a, host, sharer, runner, begin, done, lengths } = await relayScene()
    const asked = begin(() => a.ask.with(PATIENT).addAfter(2000))
    await host.pass(100)
    host.freeze([sharer.main], 20_000)
    await host.pass(10_000)
    const answers = await runner.run(() => runner.walrus.topic('counters.answers'))
    expect(answers.offsets()).toMatchObject([{ next: OPENED.answers + 1 }])
    await runner.run(() => runner.walrus.close())
    expect(await done(asked)).toBe(1)
    expect(await lengths()).toMatchObject({ events: 1 })
  })

  test("if the sender meets the next shard at the relay before it has read the last one's answers", async () => {
    const { a, host, sharer, runner, run, begin, until, done, lose, labels, startWith } = await relayScene()
    await startWith(1)
    await run(() => a.ask.count())
    await host.pass(100)
    // Only its direct connection works.
    const resume = host.suspend([sharer.forwarder])
    const isLost = lose("the answer's delivery")
    const asks = [begin(() => a.ask.with(PATIENT).add('first'))]
    await until(isLost)
    await runner.run(() => runner.walrus.close())
    await host.pass(3500)
    asks.push(begin(() => a.ask.with(PATIENT).add('second')))
    await host.pass(200)
    resume()
    expect(await done(Promise.all(asks))).toEqual([1, 2])
    expect(await labels()).toEqual(['first', 'second'])
  })

  test("in a burst of tells beyond the relay's window", async () => {
    const { a, run, labels, lengths, expectRelayed } = await relayScene()
    const sent = named('tell', 300)
    const padding = new Uint8Array(10_000)
    await run(() => a.ask.count())
    const count = await run(() => {
      for (const label of sent) a.tell.add(label, padding)
      return a.ask.count()
    })
    expect([count, await labels()]).toEqual([300, sent])
    expect((await lengths()).inbox).toBeGreaterThan(0)
    await expectRelayed()
  })

  test('around a large message and a large answer', async () => {
    const { a, run, labels, lengths, expectRelayed } = await relayScene()
    const around = <Result>(ask: () => Promise<Result>) =>
      run(() => Promise.all([a.ask.add('before'), ask(), a.ask.add('after')]))
    expect(await around(() => a.ask.add('large', new Uint8Array(MIB)))).toEqual([1, 2, 3])
    expect((await around(() => a.ask.addAndPad(MIB / 2)))[1].length).toBe(MIB / 2)
    expect(await lengths()).toEqual({ ...OPENED, events: 6, answers: 7 })
    expect((await around(() => a.ask.addAndPad(2 * MIB)))[1].length).toBe(2 * MIB)
    await expectRelayed()
    expect(await around(() => a.ask.add('large', new Uint8Array(3 * MIB)))).toEqual([10, 11, 12])
    expect(await labels()).toEqual(['large', 'padded', 'padded', 'large'].flatMap((one) => ['before', one, 'after']))
    await expectRelayed()
  })
})

test('after a crash, an entity has forgotten the answered calls, and does not repeat one whose answer was lost', async () => {
  const { a, host, runner, run, begin, until, done, lose, labels, recordsOf, startWith } = await relayScene()
  const next = await startWith(1)
  for (const label of named('answered', 100)) await run(() => a.ask.add(label))
  const isLost = lose("the answer's delivery")
  const asked = begin(() => a.ask.with(PATIENT).add('lost'))
  await until(isLost)
  host.kill(runner.sharer)
  expect(await done(asked)).toBe(101)
  expect(await labels()).toHaveLength(101)
  expect(await run(() => a.ask.with(PATIENT).count())).toBe(101)
  await next.run(() => next.walrus.close())
  const state = (await recordsOf('counters.states')).findLast(({ value }) => value === 101)!
  expect(state.headers).not.toHaveProperty('done')
})

test('an answer is appended at once, so a kill does not repeat a finished handler whose sender has no answer yet', async () => {
  const { a, host, runner, run, begin, done, lose, startWith } = await relayScene()
  await startWith(1)
  await run(() => a.ask.count())
  lose("the answer's delivery")
  const asks = begin(() => Promise.all([a.ask.with(PATIENT).countRuns(), a.ask.with(PATIENT).add('later')]))
  await host.pass(30)
  host.kill(runner.sharer)
  expect(await done(asks)).toEqual([1, 1])
})
