import { describe, expect, test } from 'vitest'
import { defineActor, transfer } from '#actors/index.js'
import { codeOf } from '../system/fixture.js'
import { activeTraceId, Sdk } from '../tracing/sdk.js'
import { type CallsRef, PATIENT, range, runOnKit, suiteWorlds, type World } from './worlds.js'

const { onBoth, onThreads } = suiteWorlds()

const REASON = new Error('no longer needed')

/** Returns cancellable asks, and the function that cancels them. */
function cancellable(actor: CallsRef) {
  const controller = new AbortController()
  const { signal } = controller
  return { ask: actor.ask.with({ ...PATIENT, signal, cancel: true }), signal, cancel: () => controller.abort(REASON) }
}

/** `front` gets the asks, and `actor` handles them. */
type Route = (world: World) => Promise<{ front: CallsRef; actor: CallsRef }>

const through =
  (frontOf: (world: World, actor: CallsRef) => CallsRef | Promise<CallsRef>): Route =>
  async (world) => {
    const actor = await world.spawn('another thread')
    return { front: await frontOf(world, actor), actor }
  }

const direct =
  (...options: Parameters<World['spawn']>): Route =>
  async (world) => {
    const actor = await world.spawn(...options)
    return { front: actor, actor }
  }

const ROUTES: Record<string, Route> = {
  'in this thread': direct('this thread'),
  'in another thread': direct('another thread'),
  'in a blocking thread': direct('a blocking thread'),
  "behind a 'round-robin' router": through((world, actor) => world.route('round-robin', actor)),
  "behind a 'least-loaded' router": through((world, actor) => world.route('least-loaded', actor)),
  "behind an 'idle' router in a third thread": through((world, actor) =>
    world.spawn('a third thread', { args: { routees: [actor] } }, 'idle-router'),
  ),
  'behind a forward within a thread': through((world, to) =>
    world.spawn('another thread', { args: { to } }, 'forwarder'),
  ),
  'behind a forward across threads': through((world, to) =>
    world.spawn('a third thread', { args: { to } }, 'forwarder'),
  ),
}

describe('an ask that has not begun', () => {
  for (const [where, route] of Object.entries(ROUTES)) {
    onBoth(`is dropped and counted ${where} if it has cancel, and is handled if not`, async (world) => {
      const { front, actor } = await route(world)
      const cancelled = await world.countUndelivered('cancelled')
      const release = await world.hold(actor)
      const { ask, signal, cancel } = cancellable(front)
      const aborted = [front.ask.with({ signal }).note(1), ask.note(2), ask.note(3)].map(codeOf)
      const timedOut = [
        front.ask.with({ timeoutMs: 1, cancel: true }).note(4),
        front.ask.with({ timeoutMs: 1 }).note(5),
      ]
      const wanted = cancellable(front).ask.note(6)
      expect(await Promise.all(timedOut.map(codeOf))).toEqual(['ASK_TIMEOUT', 'ASK_TIMEOUT'])
      cancel()
      expect(await Promise.all(aborted)).toEqual([REASON, REASON, REASON])
      release()
      await wanted
      expect(await actor.ask.seen()).toEqual([1, 5, 6])
      expect(await cancelled()).toBe(3)
    })
  }

  onBoth('is dropped if it is cancelled while it is stashed', async (world) => {
    const actor = await world.spawn('another thread')
    const cancelled = await world.countUndelivered('cancelled')
    const { ask, cancel } = cancellable(actor)
    actor.tell.setStashing(true)
    const [dropped, wanted] = [codeOf(ask.note(1)), cancellable(actor).ask.note(2)]
    expect(await actor.ask.seen()).toEqual([])
    cancel()
    actor.tell.setStashing(false)
    expect([await dropped, await wanted]).toEqual([REASON, undefined])
    expect(await actor.ask.seen()).toEqual([2])
    expect(await cancelled()).toBe(1)
  })

  onBoth('stays cancelled when later asks are cancellable too', async (world) => {
    const actor = await world.spawn('another thread')
    const release = await world.hold(actor)
    const wanted = []
    for (const number of range(0, 200)) {
      const { ask, cancel } = cancellable(actor)
      wanted.push(codeOf(ask.note(number)))
      if (number % 2 === 1) cancel()
    }
    release()
    await Promise.all(wanted)
    expect(await actor.ask.seen()).toEqual(range(0, 100).map((half) => 2 * half))
  })
})

describe('a handler that awaits', () => {
  const routes = { ...ROUTES, 'in a reentrant actor': direct('another thread', {}, 'calls-reentrant') }
  for (const [where, route] of Object.entries(routes)) {
    onBoth(`is aborted ${where}, and its actor keeps its state`, async (world) => {
      const { front, actor } = await route(world)
      await front.ask.note(1)
      const gate = world.gate()
      const { ask, cancel } = cancellable(front)
      const outcome = codeOf(ask.awaitAbort(gate.ref))
      await gate.reached
      cancel()
      expect([await outcome, await gate.reported]).toEqual([REASON, 'AbortError'])
      expect([await front.ask.seen(), await actor.ask.seen()]).toEqual([[1], [1]])
      expect(world.count('failed')).toBe(0)
    })
  }

  test("is aborted by its ask's timeout (TestSystem)", () =>
    runOnKit(async (world) => {
      const actor = await world.spawn('another thread')
      const gate = world.gate()
      expect(await codeOf(actor.ask.with({ cancel: true }).awaitAbort(gate.ref))).toBe('ASK_TIMEOUT')
      expect(await gate.reported).toBe('AbortError')
    }))

  onBoth("does not fail its actor by an error whose cause is the signal's reason", async (world) => {
    const actor = await world.spawn('another thread')
    await actor.ask.note(1)
    const gate = world.gate()
    const { ask, cancel } = cancellable(actor)
    const outcome = codeOf(ask.awaitTimer(gate.ref))
    await gate.reached
    cancel()
    expect([await outcome, await actor.ask.seen(), world.count('failed')]).toEqual([REASON, [1], 0])
  })

  onBoth('is aborted alone, while the other handlers of a reentrant actor go on', async (world) => {
    const actor = await world.spawn('another thread', {}, 'calls-reentrant')
    const [first, second] = [world.gate(), world.gate()]
    const { ask, cancel } = cancellable(actor)
    const outcomes = [codeOf(ask.awaitAbort(first.ref)), cancellable(actor).ask.holdWithSignal(second.ref)]
    await Promise.all([first.reached, second.reached])
    cancel()
    await first.reported
    second.open()
    expect([await second.reported, ...(await Promise.all(outcomes))]).toEqual([false, REASON, undefined])
  })

  onBoth('is not aborted if its ask has a signal but no cancel', async (world) => {
    const actor = await world.spawn('another thread')
    const gate = world.gate()
    const { signal, cancel } = cancellable(actor)
    const outcome = codeOf(actor.ask.with({ ...PATIENT, signal }).holdWithSignal(gate.ref))
    await gate.reached
    cancel()
    expect(await outcome).toBe(REASON)
    gate.open()
    expect(await gate.reported).toBe(false)
  })

  test('is aborted although the lane to its thread is full (TestSystem)', () =>
    runOnKit(async (world, kit) => {
      const actor = await world.spawn('another thread', { mailbox: { bytesMax: 2 ** 26 } })
      const gate = world.gate()
      const { ask, cancel } = cancellable(actor)
      const outcome = codeOf(ask.awaitAbort(gate.ref))
      await gate.reached
      while (actor.tell.with({ onFull: 'drop' }).keep(new Uint8Array(2 ** 16)));
      cancel()
      expect(kit.kernel(0).outbox.bytesWaiting(actor.address)).toBeLessThan(2 ** 25)
      expect([await outcome, await gate.reported]).toEqual([REASON, 'AbortError'])
    }))
})

describe('a handler that computes', () => {
  async function beginComputing(world: World, front: CallsRef, by: 'aborted' | 'throwIfAborted') {
    const begun = transfer(new Int32Array(new SharedArrayBuffer(4)))
    const { ask, cancel } = cancellable(front)
    const outcome = codeOf(ask.compute(begun, by))
    await world.when(() => Atomics.load(begun, 0) === 1)
    return { outcome, cancel }
  }

  for (const where of ['in another thread', 'in a blocking thread', "behind an 'idle' router in a third thread"]) {
    onThreads(`sees its cancellation ${where}, and its actor keeps its state`, async (world) => {
      const { front } = await ROUTES[where](world)
      await front.ask.note(1)
      for (const by of ['aborted', 'throwIfAborted'] as const) {
        const { outcome, cancel } = await beginComputing(world, front, by)
        cancel()
        expect([await outcome, await front.ask.seen(), world.count('failed')]).toEqual([REASON, [1], 0])
      }
    })
  }

  onThreads('sees its cancellation although the lane to its thread is full', async (world) => {
    const bytesMax = 2 ** 26
    const actor = await world.spawn('another thread', { mailbox: { bytesMax } })
    const { outcome, cancel } = await beginComputing(world, actor, 'throwIfAborted')
    const filler = new Uint8Array(1024)
    let bytes = 0
    while (actor.tell.with({ onFull: 'drop' }).keep(filler)) bytes += filler.length
    cancel()
    expect(bytes).toBeLessThan(bytesMax / 2)
    expect(await outcome).toBe(REASON)
    expect(await actor.ask.with({ ...PATIENT, onFull: 'wait' }).keptBytes()).toBe(1024)
  })
})

describe("a handler's signal", () => {
  for (const place of ['this thread', 'another thread'] as const) {
    onBoth(`does not abort after a normal answer from ${place}`, async (world) => {
      const actor = await world.spawn(place)
      const gate = world.gate()
      gate.open()
      const { ask, cancel } = cancellable(actor)
      await ask.keepSignal()
      await ask.keepSignal(gate.ref)
      cancel()
      expect(await actor.ask.aborted()).toEqual([false, false])
    })

    for (const kind of ['a tell', 'a plain ask', 'a cancellable ask'] as const) {
      const send = (actor: CallsRef, gate: ReturnType<World['gate']>): unknown =>
        kind === 'a tell'
          ? actor.tell.awaitAbort(gate.ref)
          : codeOf(actor.ask.with({ ...PATIENT, cancel: kind === 'a cancellable ask' }).awaitAbort(gate.ref))

      onBoth(`for ${kind} aborts if its actor in ${place} restarts or is killed`, async (world) => {
        const actor = await world.spawn(place, { supervision: { pauseMs: 1 } }, 'calls-reentrant')
        const ends = { ACTOR_FAILED: () => codeOf(actor.ask.fail()), ACTOR_STOPPED: () => world.kill(actor) }
        for (const [code, end] of Object.entries(ends)) {
          const gate = world.gate()
          const outcome = send(actor, gate)
          await gate.reached
          await end()
          expect([await gate.reported, await outcome]).toEqual([code, kind === 'a tell' ? true : code])
        }
      })
    }
  }
})

onBoth('ask.with refuses a cancel that is not a boolean, and an onFull that would block', async (world) => {
  const { ask } = await world.spawn('this thread')
  for (const options of [{ cancel: 'yes' }, { onFull: 'block' }]) {
    const refusal = { code: 'INVALID_ARGUMENT', field: Object.keys(options)[0] }
    expect(() => ask.with(options as never)).toThrow(expect.objectContaining(refusal))
  }
})

onThreads('a cancellable ask keeps its trace and its arguments on its way through another thread', async (world) => {
  const sdk = new Sdk()
  const tracer = world.spawnHere(defineActor(() => ({ note: (...args: unknown[]) => [activeTraceId(), ...args] })))
  const front = await world.spawn('another thread', { args: { to: tracer } }, 'forwarder')
  let answer: unknown
  const id = await sdk.request('request', async () => {
    answer = await cancellable(front).ask.note(7)
  })
  expect(answer).toEqual([id, 7])
})
