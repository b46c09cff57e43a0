import { describe, expect, test } from 'vitest'
import { codeOf } from '../system/fixture.js'
import { bytesOf } from '../workers/actor-calls.js'
import { fill, PATIENT, range, runScenario, suiteWorlds, type World } from './worlds.js'

const { onBoth } = suiteWorlds()

const WAIT = { ...PATIENT, onFull: 'wait' } as const

describe.each(['this thread', 'another thread'] as const)('an ask that waits for room in %s', (place) => {
  async function fullActor(world: World) {
    const actor = await world.spawn(place, { mailbox: { bytesMax: 2048 } })
    const release = await world.hold(actor)
    return { actor, release, accepted: fill(actor) }
  }

  onBoth('stays in order with waiting tells, and messages that do not wait are refused meanwhile', async (world) => {
    const { actor, release, accepted } = await fullActor(world)
    const numbers = range(1000, 1060)
    const sent = numbers.map((number) => {
      const send = number % 3 === 0 ? actor.tell.with({ onFull: 'wait' }) : actor.ask.with(WAIT)
      // Some are moved, and some are copies that exceed the whole mailbox.
      return send.note(number, [undefined, bytesOf(number), bytesOf(number, 8192).slice(), undefined][number % 4])
    })
    expect([actor.tell.with({ onFull: 'drop' }).note(-1), await codeOf(actor.ask.note(-2))]).toEqual([
      false,
      'MAILBOX_FULL',
    ])
    release()
    await Promise.all(sent)
    expect(await actor.ask.with(WAIT).seen()).toEqual([...accepted, ...numbers])
  })

  onBoth('carries its arguments as they were at the call', async (world) => {
    const { actor, release } = await fullActor(world)
    const order = { items: [1] }
    const sent = actor.ask.with(WAIT).keep(order)
    order.items.push(2)
    release()
    await sent
    expect(await actor.ask.kept()).toEqual({ items: [1] })
  })

  onBoth('is never sent if it times out or is aborted first, and those behind it are', async (world) => {
    const { actor, release, accepted } = await fullActor(world)
    const undelivered = await world.countUndelivered()
    const controller = new AbortController()
    const aborted = codeOf(actor.ask.with({ ...WAIT, signal: controller.signal }).note(1000))
    const timedOut = codeOf(actor.ask.with({ ...WAIT, timeoutMs: 1 }).note(1001))
    const cancelled = codeOf(actor.ask.with({ ...WAIT, timeoutMs: 1, cancel: true }).note(1002))
    const seen = actor.ask.with(WAIT).seen()
    expect([await timedOut, await cancelled]).toEqual(['ASK_TIMEOUT', 'ASK_TIMEOUT'])
    controller.abort('enough')
    expect(await aborted).toBe('enough')
    release()
    expect(await seen).toEqual(accepted)
    expect(await undelivered()).toBe(0)
  })

  onBoth('is sent before ready() resolves', async (world) => {
    const { actor, release, accepted } = await fullActor(world)
    const numbers = range(1000, 1100)
    const sent = numbers.map((number) => actor.ask.with(WAIT).note(number))
    const isAccepted = actor.ready().then(() => actor.tell.with({ onFull: 'drop' }).note(2000))
    release()
    expect(await isAccepted).toBe(true)
    await Promise.all(sent)
    expect(await actor.ask.with(WAIT).seen()).toEqual([...accepted, ...numbers, 2000])
  })

  onBoth('does not hold up ready() after it has timed out', async (world) => {
    const { actor, release } = await fullActor(world)
    const timedOut = codeOf(actor.ask.with({ ...WAIT, timeoutMs: 1 }).note(1000))
    const isAccepted = actor.ready().then(() => actor.tell.with({ onFull: 'drop' }).note(2000))
    expect(await timedOut).toBe('ASK_TIMEOUT')
    release()
    expect(await isAccepted).toBe(true)
  })

  onBoth('rejects if the actor is killed', async (world) => {
    const { actor } = await fullActor(world)
    const outcomes = [1000, 1001].map((number) => codeOf(actor.ask.with(WAIT).note(number)))
    await world.kill(actor)
    expect(await Promise.all(outcomes)).toEqual(['ACTOR_STOPPED', 'ACTOR_STOPPED'])
  })
})

test('a process exits once its waiting asks have timed out or been aborted', async () => {
  const report = ['ASK_TIMEOUT', 'AbortError', 'ASK_TIMEOUT', 'AbortError']
  expect(await runScenario('abandoned waits')).toEqual({ report, code: 0 })
})
