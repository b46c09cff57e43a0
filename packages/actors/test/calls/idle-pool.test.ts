import { describe, expect, test } from 'vitest'
import { defineActor, transfer } from '#actors/index.js'
import { codeOf } from '../system/fixture.js'
import { PATIENT, range, runOnKit, runScenario, suiteWorlds } from './worlds.js'

const { onBoth, onThreads } = suiteWorlds()

/** Routees that only await need no threads of their own. */
const SHARING = { bulkhead: 'second' }

describe("an 'idle' pool", () => {
  for (const place of ['this thread', 'a third thread'] as const) {
    onBoth(`with a URL and its router in ${place} gives short asks and tells to the free thread`, async (world) => {
      const pool = await world.pool(2, {}, place)
      const gate = world.gate()
      const held = pool.ask.with(PATIENT).hold(gate.ref)
      await gate.reached
      const asks = range(0, 20).map((number) => (number % 2 === 0 ? pool.ask : pool.tell).note(number))
      await Promise.all(asks)
      expect(await pool.ask.seen()).toEqual(range(0, 20))
      const free = await pool.ask.thread()
      gate.open()
      expect(await held).not.toBe(free)
    })
  }

  onBoth('gives waiting messages in order to the first routee that finishes a tell', async (world) => {
    const pool = await world.pool(2, SHARING)
    await world.hold(pool)
    const releaseSecond = await world.hold(pool)
    for (const number of range(0, 10)) pool.tell.note(number)
    const seen = pool.ask.seen()
    releaseSecond()
    expect(await seen).toEqual(range(0, 10))
  })

  onBoth('gives a reentrant routee one message at a time', async (world) => {
    const first = await world.spawn('another thread', {}, 'calls-reentrant')
    const router = world.route('idle', first, await world.spawn('another thread'))
    await world.hold(router)
    await router.ask.note(1)
    expect([await first.ask.seen(), await router.ask.seen()]).toEqual([[], [1]])
  })

  onBoth('counts a routee as busy until its handler settles, although the ask was cancelled', async (world) => {
    const pool = await world.pool(2, SHARING)
    const gate = world.gate()
    const controller = new AbortController()
    const held = codeOf(pool.ask.with({ ...PATIENT, signal: controller.signal, cancel: true }).hold(gate.ref))
    await gate.reached
    controller.abort('enough')
    expect(await held).toBe('enough')
    await pool.ask.note(1)
    expect(await pool.ask.seen()).toEqual([1])
    await world.hold(pool)
    gate.open()
    expect(await pool.ask.seen()).toEqual([])
  })

  onBoth('rejects only the ask whose handler throws, and keeps its state through many errors', async (world) => {
    const pool = await world.pool(1, SHARING)
    const outcomes = range(0, 100).map((number) =>
      (number % 2 === 0 ? pool.ask.fail() : pool.ask.note(number)).catch(({ code, cause }) => [code, cause.code]),
    )
    const expected = range(0, 100).map((number) => (number % 2 === 0 ? ['ACTOR_FAILED', 'BAD'] : undefined))
    expect(await Promise.all(outcomes)).toEqual(expected)
    pool.tell.fail()
    expect(await pool.ask.seen()).toHaveLength(50)
    expect(world.count('restarted')).toBe(0)
  })

  onBoth('restarts a routee after an error if its options say so', async (world) => {
    const pool = await world.pool(1, { ...SHARING, supervision: { onFailure: 'restart', pauseMs: 1 } })
    await pool.ask.note(1)
    expect(await codeOf(pool.ask.fail())).toBe('ACTOR_FAILED')
    expect(await pool.ask.seen()).toEqual([])
  })

  onBoth('rejects only the running ask if a thread crashes, and uses its replacement', async (world) => {
    const pool = await world.pool(2, { supervision: { pauseMs: 1 } })
    const patient = pool.ask.with(PATIENT)
    const crashed = codeOf(patient.exit())
    const others = await Promise.allSettled(range(0, 100).map((number) => patient.note(number)))
    expect(others.filter(({ status }) => status === 'rejected')).toEqual([])
    expect(await crashed).toBe('ACTOR_FAILED')
    const gates = [world.gate(), world.gate()]
    const held = gates.map(({ ref }) => patient.hold(ref))
    await Promise.all(gates.map(({ reached }) => reached))
    for (const gate of gates) gate.open()
    expect(new Set(await Promise.all(held)).size).toBe(2)
  })

  onBoth('keeps its messages while its only thread is replaced', async (world) => {
    const pool = await world.pool(1, { supervision: { pauseMs: 1 } })
    const crashed = codeOf(pool.ask.exit())
    for (const number of range(0, 10)) pool.tell.note(number)
    expect(await pool.ask.with(PATIENT).seen()).toEqual(range(0, 10))
    expect(await crashed).toBe('ACTOR_FAILED')
  })

  test('outlives any number of crashes, and answers the asks behind them within their timeout', () =>
    runOnKit(async (world) => {
      const pool = await world.pool(1)
      for (const _ of range(0, 3)) {
        const outcomes = await Promise.all([...range(0, 10).map(() => codeOf(pool.ask.exit())), pool.ask.seen()])
        expect(outcomes).toEqual([...range(0, 10).map(() => 'ACTOR_FAILED'), []])
      }
    }))

  onBoth('fails when its last actor has used up its restartsMax', async (world) => {
    const pool = await world.pool(1, { supervision: { restartsMax: 0 } })
    expect(await codeOf(pool.ask.exit())).toBe('ACTOR_FAILED')
    await world.when(() => world.count('ended') === 2)
    expect(await world.kill(pool)).toMatchObject({ reason: 'failed', error: expect.any(Error) })
  })

  onBoth('gives its backlog to the other routees while one is ending', async (world) => {
    const gate = world.gate()
    const ending = world.spawnHere(
      defineActor(({ stop }) => ({ onStart: () => stop(), onStop: () => gate.ref.ask.with(PATIENT).arrive() })),
    )
    await gate.reached
    const router = world.route('idle', ending as never, await world.spawn('another thread'))
    await Promise.all(range(0, 50).map((number) => router.ask.note(number)))
    expect(await router.ask.seen()).toEqual(range(0, 50))
  })

  onThreads('ends when it is killed, although a handler blocks its thread', async (world) => {
    const pool = await world.pool(1)
    const begun = transfer(new Int32Array(new SharedArrayBuffer(4)))
    const blocked = codeOf(pool.ask.with(PATIENT).compute(begun, 'aborted'))
    await world.when(() => Atomics.load(begun, 0) === 1)
    expect([await world.kill(pool), await blocked]).toEqual([{ reason: 'killed' }, 'ACTOR_STOPPED'])
  })

  onBoth('answers the calls behind a crash, and those that wait for room, before it is disposed of', async (world) => {
    const pool = await world.pool(1, { supervision: { pauseMs: 1 } })
    const crashed = codeOf(pool.ask.with(PATIENT).exit())
    const waiting = pool.ask.with({ ...PATIENT, onFull: 'wait' })
    const answers = range(0, 8).map((number) => waiting.note(number, new Uint8Array(200_000).fill(number)))
    const seen = waiting.seen()
    await Promise.all([pool[Symbol.asyncDispose](), ...answers])
    expect([await crashed, await seen]).toEqual(['ACTOR_FAILED', range(0, 8)])
  })

  onBoth('answers its calls before await using stops it', async (world) => {
    const pool = await world.pool(2, SHARING)
    const answered: number[] = []
    {
      await using owned = pool
      for (const number of range(0, 20)) void owned.ask.note(number).then(() => answered.push(number))
    }
    expect(answered.sort((one, other) => one - other)).toEqual(range(0, 20))
    expect(await codeOf(pool.ask.seen())).toBe('ACTOR_STOPPED')
    await world.when(() => world.count('ended') === 3)
  })
})

for (const place of ['this thread', 'another thread'] as const) {
  onBoth(`disposing a ref stops its actor in ${place} after its messages, and can be repeated`, async (world) => {
    const actor = await world.spawn(place)
    const release = await world.hold(actor)
    actor.tell.note(1)
    const seen = actor.ask.seen()
    const disposed = actor[Symbol.asyncDispose]()
    release()
    expect([await disposed, await seen]).toEqual([undefined, [1]])
    expect(await codeOf(actor.ask.seen())).toBe('ACTOR_STOPPED')
    await expect(actor[Symbol.asyncDispose]()).resolves.toBeUndefined()
  })
}

test('disposing a ref keeps the process alive until the actor has ended', async () => {
  expect(await runScenario('disposal')).toEqual({ report: 5, code: 0 })
})
