import { getEventListeners } from 'node:events'
import { describe, expect, it } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { SEED } from '../support/seeded.js'

interface Tally {
  add(n: number): void
  total(): number
}

const tally = defineActor<Tally, { start: number }>(({ args }) => {
  let n = args.start
  return {
    add(by) {
      n += by
    },
    total: () => n,
  }
})

/** Each test runs with the actor in the sender's thread and in another thread. */
const PLACES = [
  { place: 'in the same thread', from: 0, at: 0 },
  { place: 'in another thread', from: 0, at: 1 },
]

describe.each(PLACES)('an actor $place', ({ from, at }) => {
  const open = () => new TestSystem({ threads: 2, seed: SEED })

  it('handles tells in order, and replies to asks', async () => {
    const system = open()
    const ref = system.refIn(from, system.spawnIn(at, tally, { args: { start: 5 } }))
    expect(ref.tell.add(2)).toBe(true)
    expect(ref.tell.add(3)).toBe(true)
    expect(await system.until(ref.ask.total())).toBe(10)
  })

  it('receives copies of the arguments, and its replies are copied too', async () => {
    const system = open()
    const given: unknown[] = []
    const recorder = defineActor<{ keep(value: unknown): unknown }>(() => ({
      keep(value) {
        given.push(value)
        return value
      },
    }))
    const ref = system.refIn(from, system.spawnIn(at, recorder))
    const sent = { list: [1, 2], when: new Date(5), bytes: new Uint8Array([1]), map: new Map([['a', 1n]]) }
    const answer = ref.ask.keep(sent)
    sent.list.push(3)
    const got = (await system.until(answer)) as typeof sent
    expect(got).toEqual({ ...sent, list: [1, 2] })
    expect(given[0]).not.toBe(got)
    expect(given[0]).not.toBe(sent)
  })

  it('never receives unsendable arguments: the sender gets an error that names the field', async () => {
    const system = open()
    const recorder = defineActor<{ keep(value: unknown): void }>(() => ({ keep() {} }))
    const ref = system.refIn(from, system.spawnIn(at, recorder))
    const unsendable = { options: { onDone: () => {} } }
    expect(() => ref.tell.keep(unsendable)).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT', field: 'args[0].options.onDone' }),
    )
    await expect(system.until(ref.ask.keep(unsendable))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  it('can reply through a ref in a message, and always gets the same ref object for one actor', async () => {
    const system = open()
    const probe = system.probe<{ pong(n: number): void }>(from)
    const echo = defineActor<{ ping(n: number, replyTo: typeof probe.ref): boolean }>(() => {
      let last: unknown
      return {
        ping(n, replyTo) {
          replyTo.tell.pong(n + 1)
          const isSame = last === replyTo
          last = replyTo
          return isSame
        },
      }
    })
    const ref = system.refIn(from, system.spawnIn(at, echo))
    expect(await system.until(ref.ask.ping(1, probe.ref))).toBe(false)
    expect(await system.until(ref.ask.ping(2, probe.ref))).toBe(true)
    await probe.expectMessage('pong', [2])
    await probe.expectMessage('pong', [3])
  })

  it('does not expose prototype methods or hooks as handlers', async () => {
    const system = open()
    const ref = system.refIn(from, system.spawnIn(at, tally, { args: { start: 0 } }))
    const ask = ref.ask as unknown as Record<string, () => Promise<unknown>>
    for (const name of ['constructor', '__proto__', 'toString', 'hasOwnProperty', 'onStop', 'onStart', 'nothing', '']) {
      await expect(system.until(ask[name]())).rejects.toMatchObject({ code: 'UNKNOWN_MESSAGE' })
    }
    expect(system.kernel(at).deadLetters.counts['unknown-message']).toBe(8)
    expect(await system.until(ref.ask.total())).toBe(0)
  })

  it("rejects an ask with an error whose cause is the handler's error, including its stack", async () => {
    const system = open()
    const bad = defineActor<{ work(): void }>(() => ({
      work() {
        throw new RangeError('too much work')
      },
    }))
    const ref = system.refIn(from, system.spawnIn(at, bad))
    const error = await system.until(ref.ask.work().catch((reason) => reason))
    expect(error).toMatchObject({ code: 'ACTOR_FAILED', cause: { name: 'RangeError', message: 'too much work' } })
    expect(error.cause.stack).toContain('messages.test.ts')
  })

  it('fails an unanswered ask exactly when its timeout expires', async () => {
    const system = open()
    const probe = system.probe<{ slow(): number }>(at)
    const ref = system.refIn(from, probe.ref)
    const asked = ref.ask.with({ timeoutMs: 100 }).slow()
    const failed = expect(asked).rejects.toMatchObject({ code: 'ASK_TIMEOUT' })
    await system.advance(99)
    const message = await probe.expectMessage('slow')
    await system.advance(1)
    await failed
    message.reply(1)
    await system.run()
    expect(system.kernel(from).asks.count).toBe(0)
  })

  it("rejects an ask with the signal's reason when the signal aborts", async () => {
    const system = open()
    const probe = system.probe<{ slow(): number }>(at)
    const ref = system.refIn(from, probe.ref)
    const stop = new AbortController()
    const asked = ref.ask.with({ signal: stop.signal }).slow()
    await system.run()
    stop.abort(new Error('enough'))
    await expect(asked).rejects.toThrow('enough')
    await expect(ref.ask.with({ signal: stop.signal }).slow()).rejects.toThrow('enough')
  })

  it('can be asked and watched many times with one abort signal, and the signal gets only one listener', async () => {
    const system = new TestSystem({ seed: SEED })
    const kernel = system.kernel()
    const never = system.spawn(
      defineActor<{ never(): Promise<void>; ping(): number }>(
        () => ({ never: () => new Promise<void>(() => {}), ping: () => 1 }),
        { reentrant: true },
      ),
    )
    const { signal, abort } = ((controller) => ({
      signal: controller.signal,
      abort: (reason: unknown) => controller.abort(reason),
    }))(new AbortController())
    const ask = never.ask.with({ signal })
    for (let round = 0; round < 2; round++) {
      expect(await system.until(ask.ping())).toBe(1)
      expect(getEventListeners(signal, 'abort')).toHaveLength(0)
    }
    const waiting = Array.from({ length: 100 }, () => [ask.never(), kernel.watch(never, { signal })]).flat()
    await system.run()
    expect(getEventListeners(signal, 'abort')).toHaveLength(1)
    const reason = new Error('enough')
    abort(reason)
    const outcomes = await system.until(Promise.allSettled(waiting))
    expect(outcomes.every((outcome) => outcome.status === 'rejected' && outcome.reason === reason)).toBe(true)
    expect(getEventListeners(signal, 'abort')).toHaveLength(0)
    expect([kernel.asks.count, kernel.watches.count]).toEqual([0, 0])
    await system.until(kernel.kill(never))
  })

  it('rejects asks immediately once it has ended', async () => {
    const system = open()
    const ref = system.refIn(from, system.spawnIn(at, tally, { args: { start: 0 } }))
    const asks = [ref.ask.total(), ref.ask.total()]
    void system.kernel(from).kill(ref)
    const outcomes = await system.until(Promise.allSettled(asks))
    for (const outcome of outcomes) {
      if (outcome.status === 'rejected') expect(outcome.reason).toMatchObject({ code: 'ACTOR_STOPPED' })
    }
    await expect(system.until(ref.ask.total())).rejects.toMatchObject({ code: 'ACTOR_STOPPED' })
    expect(system.nowMs).toBe(0)
    expect(system.kernel(at).deadLetters.total).toBeGreaterThan(0)
  })

  it('reports when its mailbox is full, and when it has space again', async () => {
    const system = open()
    const ref = system.refIn(from, system.spawnIn(at, tally, { args: { start: 0 }, mailbox: { bytesMax: 1000 } }))
    let sent = 0
    while (ref.tell.with({ onFull: 'drop' }).add(1)) sent++
    expect(sent).toBeGreaterThan(2)
    expect(sent).toBeLessThan(30)
    for (const tell of [ref.tell, ref.tell.with({ onFull: 'fail' })])
      expect(() => tell.add(1)).toThrow(expect.objectContaining({ code: 'MAILBOX_FULL' }))
    await expect(ref.ask.total()).rejects.toMatchObject({
      code: 'MAILBOX_FULL',
      message: expect.stringMatching(/await ref\.ready\(\).*ask again$/),
    })
    const waited = [ref.tell.with({ onFull: 'wait' }).add(100), ref.tell.with({ onFull: 'wait' }).add(1000)]
    await system.until(ref.ready())
    await system.until(Promise.all(waited))
    expect(await system.until(ref.ask.total())).toBe(sent + 1100)
  })

  it('lets no message overtake one that is waiting for mailbox space', async () => {
    const system = open()
    const got: string[] = []
    const taker = defineActor<{ take(word: string): void }>(() => ({ take: (word) => void got.push(word) }))
    const ref = system.refIn(from, system.spawnIn(at, taker, { mailbox: { bytesMax: 200 } }))
    while (ref.tell.with({ onFull: 'drop' }).take('told')) {}
    const waits = [ref.tell.with({ onFull: 'wait' }).take('first'), ref.tell.with({ onFull: 'wait' }).take('second')]
    let isThird = false
    for (let steps = 0; steps < 200 && !isThird; steps++) {
      system.step()
      isThird = ref.tell.with({ onFull: 'drop' }).take('third')
      if (steps % 10 === 0) await Promise.resolve()
    }
    await system.until(Promise.all(waits))
    if (!isThird) ref.tell.take('third')
    await system.run()
    expect(got.filter((word) => word !== 'told')).toEqual(['first', 'second', 'third'])
  })

  it('is not ready until the messages that wait for space have been sent', async () => {
    const system = open()
    const ref = system.refIn(from, system.spawnIn(at, tally, { args: { start: 0 }, mailbox: { bytesMax: 1000 } }))
    while (ref.tell.with({ onFull: 'drop' }).add(1)) {}
    const waited = ref.tell.with({ onFull: 'wait' }).add(1)
    // These steps free enough mailbox space for a message or two, but not enough to wake the waiting sender.
    let refusals = 0
    const sendNext = async (): Promise<void> => {
      while (!ref.tell.with({ onFull: 'drop' }).add(1)) {
        if (++refusals > 100) throw new Error('ready() keeps resolving, but the mailbox accepts nothing')
        await ref.ready()
      }
    }
    const sent: Promise<void>[] = []
    for (let steps = 0; steps < 20; steps++) {
      system.step()
      sent.push(sendNext())
      for (let turn = 0; turn < 10; turn++) await Promise.resolve()
    }
    await system.until(Promise.all([waited, ...sent]))
  })

  it('rejects invalid send options', () => {
    const ref = open().spawn(tally, { args: { start: 0 } })
    const wrong = (field: string) => expect.objectContaining({ code: 'INVALID_ARGUMENT', field })
    expect(() => ref.tell.with({ onFull: 'ignore' as 'fail' })).toThrow(wrong('onFull'))
    expect(() => ref.ask.with({ timeoutMs: Number.NaN })).toThrow(wrong('timeoutMs'))
    expect(() => ref.ask.with({ timeoutMs: 0 })).toThrow(wrong('timeoutMs'))
    expect(() => ref.ask.with({ signal: {} as AbortSignal })).toThrow(wrong('signal'))
  })

  it('has a ref whose methods are bound, and which is not a thenable', async () => {
    const system = open()
    const ref = system.refIn(from, system.spawnIn(at, tally, { args: { start: 0 } }))
    const { add } = ref.tell
    for (const n of [1, 2, 3]) add(n)
    expect(await (ref.tell as unknown)).toBe(ref.tell)
    expect(ref.tell.add).toBe(add)
    expect(await system.until(ref.ask.total())).toBe(6)
  })
})
