import { describe, expect, it } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import type { ActorRef } from '#actors/system/kernel/ref.js'
import { TestSystem } from '#actors/testkit/test-system.js'

interface Greeter {
  greet(name: string): string
}

const greeter = defineActor<Greeter, ActorRef<{ greeted(name: string): void; mayI(name: string): boolean }>>(
  ({ args: other }) => ({
    async greet(name) {
      if (!(await other.ask.mayI(name))) return 'no'
      other.tell.greeted(name)
      return `hello ${name}`
    },
  }),
)

describe('a probe', () => {
  it('stands in for an actor: it records messages, and replies as the test directs', async () => {
    const system = new TestSystem()
    const probe = system.probe<{ greeted(name: string): void; mayI(name: string): boolean }>()
    const ref = system.spawn(greeter, { args: probe.ref })
    const answer = ref.ask.greet('Ada')
    const question = await probe.expectMessage('mayI', ['Ada'])
    await probe.expectNoMessage(100)
    question.reply(true)
    await probe.expectMessage('greeted')
    expect(await answer).toBe('hello Ada')
    expect(system.nowMs).toBe(100)
  })

  it('does not prevent the system from closing, even with unanswered asks', async () => {
    const system = new TestSystem()
    const probe = system.probe<{ greeted(name: string): void; mayI(name: string): boolean }>()
    const ref = system.spawn(greeter, { args: probe.ref })
    probe.ref.tell.greeted('Bob')
    const refused = ref.ask.greet('Ada').catch((error) => error)
    await probe.expectMessage('greeted')
    await probe.expectMessage('mayI')
    await system.close()
    expect(await refused).toMatchObject({ code: 'ACTOR_FAILED', cause: { code: 'ACTOR_STOPPED' } })
    expect(system.nowMs).toBe(0)
  })

  it('reports the seed and the actual message if an unexpected message arrives', async () => {
    const system = new TestSystem({ seed: 7 })
    const probe = system.probe()
    probe.ref.tell.other(1)
    await expect(probe.expectMessage('wanted')).rejects.toThrow("expected 'wanted', but got 'other' [1] (seed 7)")
    await expect(probe.expectMessage('wanted', undefined, 50)).rejects.toThrow(
      'within 50 ms, but none arrived (seed 7)',
    )
    probe.ref.tell.other(2)
    await expect(probe.expectNoMessage()).rejects.toThrow("but got 'other' [2]")
  })
})

describe('a system of simulated threads', () => {
  /** Returns the order in which messages from three other threads arrive with this seed. */
  const orderOf = async (seed: number): Promise<string[]> => {
    const system = new TestSystem({ threads: 4, seed })
    const got: string[] = []
    const receiver = system.spawn(
      defineActor<{ take(word: string): void }>(() => ({ take: (word) => void got.push(word) })),
    )
    const sender = defineActor<{ go(): void }, { name: number; to: typeof receiver }>(({ args }) => ({
      go() {
        for (let n = 0; n < 20; n++) args.to.tell.take(`${args.name}:${n}`)
      },
    }))
    for (const thread of [1, 2, 3]) {
      system.spawnIn(thread, sender, { args: { name: thread, to: system.refIn(thread, receiver) } }).tell.go()
    }
    await system.run()
    return got
  }

  it('delivers messages in the same order for the same seed, and in different orders for different seeds', async () => {
    const first = await orderOf(1)
    expect(first).toHaveLength(60)
    expect(await orderOf(1)).toEqual(first)
    const others = await Promise.all([2, 3, 4].map(orderOf))
    expect(new Set([first, ...others].map((order) => order.join())).size).toBeGreaterThan(1)
    for (const order of [first, ...others]) {
      for (const thread of ['1', '2', '3']) {
        const numbers = order.filter((word) => word[0] === thread).map((word) => Number(word.slice(2)))
        expect(numbers).toEqual([...numbers].sort((a, b) => a - b))
      }
    }
  })

  /** Returns the result of two racing increments: actors in separate threads each read the value and then set it. */
  const sumOf = async (seed: number): Promise<number> => {
    const system = new TestSystem({ threads: 3, seed })
    let value = 0
    const store = system.spawn(
      defineActor<{ get(): number; set(next: number): void }>(() => ({
        get: () => value,
        set(next) {
          value = next
        },
      })),
    )
    const counter = defineActor<{ add(): Promise<void> }, typeof store>(({ args }) => ({
      add: async () => args.ask.set((await args.ask.get()) + 1),
    }))
    const counters = [1, 2].map((at) => system.spawnIn(at, counter, { args: system.refIn(at, store) }))
    await system.until(Promise.all(counters.map(({ ask }) => ask.add())))
    await system.close()
    return value
  }

  it('reproducibly exposes a race between two async handlers for some seeds', async () => {
    const seeds = Array.from({ length: 200 }, (_, seed) => seed)
    const sums: number[] = []
    for (const seed of seeds) sums.push(await sumOf(seed))
    for (const sum of [1, 2]) expect(sums.filter((each) => each === sum).length).toBeGreaterThan(10)
    // Running the seeds concurrently gives the same results.
    expect(await Promise.all(seeds.map(sumOf))).toEqual(sums)
  })

  it('for some seeds, delays an async handler for a long time while other threads continue', async () => {
    const winners = new Set<string>()
    for (let seed = 0; seed < 300; seed++) {
      const system = new TestSystem({ threads: 3, seed })
      const probe = system.probe<{ done(who: string): void }>()
      const args = [1, 2].map((at) => system.refIn(at, probe.ref))
      const brief = defineActor<{ go(): Promise<void> }, typeof probe.ref>(({ args: to }) => ({
        async go() {
          await null
          to.tell.done('brief')
        },
      }))
      const long = defineActor<{ go(hops: number): void }, typeof probe.ref>(({ args: to, self }) => ({
        go: (hops) => void (hops === 0 ? to.tell.done('long') : self.tell.go(hops - 1)),
      }))
      system.spawnIn(1, brief, { args: args[0] }).tell.go()
      system.spawnIn(2, long, { args: args[1] }).tell.go(200)
      winners.add((await probe.expectMessage('done')).args[0] as string)
    }
    expect([...winners].sort()).toEqual(['brief', 'long'])
  })

  it("resumes a thread's async handlers before giving it another turn", async () => {
    for (let seed = 0; seed < 100; seed++) {
      const system = new TestSystem({ threads: 2, seed })
      const order: string[] = []
      const echo = system.spawn(
        defineActor<{ call(back: ActorRef<{ heard(): void }>): void }>(() => ({
          call: (back) => void back.tell.heard(),
        })),
      )
      const listener = system.spawnIn(
        1,
        defineActor<{ heard(): void }>(() => ({ heard: () => void order.push('heard') })),
      )
      const caller = defineActor<{ go(): Promise<void> }, typeof echo>(({ args }) => ({
        async go() {
          args.tell.call(listener)
          await null
          order.push('went on')
        },
      }))
      system.spawnIn(1, caller, { args: system.refIn(1, echo) }).tell.go()
      await system.run()
      expect([seed, ...order]).toEqual([seed, 'went on', 'heard'])
    }
  })

  it('drops messages from a thread that has died, even though its async handlers continue', async () => {
    const system = new TestSystem({ threads: 2 })
    const probe = system.probe<{ say(word: string): void }>()
    const talker = defineActor<{ go(): Promise<void> }, typeof probe.ref>(({ args }) => ({
      async go() {
        args.tell.say('before')
        await null
        args.tell.say('after')
      },
    }))
    system.spawnIn(1, talker, { args: system.refIn(1, probe.ref) }).tell.go()
    while (system.step());
    system.killThread(1)
    await probe.expectMessage('say', ['before'])
    await probe.expectNoMessage()
  })

  it.each([0, 1])('copies and validates messages to thread %i as real threads would', async (at) => {
    const system = new TestSystem({ threads: 2 })
    const probe = system.probe<{ take(value: unknown): void }>(at)
    const { tell } = system.refIn(0, probe.ref)
    const twice = { n: 1 }
    tell.take([twice, twice, Buffer.from('text'), Object.assign(new RangeError('no'), { code: 'E_NO' })])
    const { args } = await probe.expectMessage('take')
    const [first, second, bytes, error] = args[0] as [object, object, Buffer, Error]
    expect([first, second]).toEqual([twice, twice])
    expect(first).not.toBe(second)
    expect(bytes.toString()).toBe('text')
    expect(error).toMatchObject({ name: 'RangeError', code: 'E_NO' })
    class List extends Array {}
    const cyclic: object[] = []
    cyclic.push(cyclic)
    for (const value of [new List(), cyclic]) {
      expect(() => tell.take(value)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
    }
  })

  it('finds actors by the names that they were spawned with', async () => {
    const system = new TestSystem({ threads: 2 })
    const idle = defineActor<object>(() => ({}))
    const refs = [system.spawn(idle, { name: 'zero' }), system.spawnIn(1, idle, { name: 'one' })]
    await system.run()
    for (const [index, name] of ['zero', 'one'].entries()) {
      const found = await system.until(system.kernel(1).registry.find(name))
      expect(found?.equals(refs[index])).toBe(true)
    }
  })

  it('rejects every ask that follows a stop with ACTOR_STOPPED', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const system = new TestSystem({ seed })
      const url = system.define(defineActor<{ ping(): string }>(() => ({ ping: () => 'pong' })))
      const ref = (await system.until(system.kernel().spawn(url))) as unknown as ActorRef<{ ping(): string }>
      const ended = system.kernel().stop(ref)
      const refusals: Promise<unknown>[] = []
      for (let step = 0; step < 20; step++) {
        refusals.push(ref.ask.ping().catch(({ code }) => code))
        system.step()
      }
      expect(await system.until(ended)).toEqual({ reason: 'stopped' })
      expect([seed, new Set(await system.until(Promise.all(refusals)))]).toEqual([seed, new Set(['ACTOR_STOPPED'])])
    }
  })

  it('reports which actors prevent it from closing, and what they are running', async () => {
    const never = () => new Promise<void>(() => {})
    const idle = defineActor<object>(() => ({}))
    const endless = defineActor<object>(() => ({ onStop: never }))
    const parent = defineActor<object>(({ spawn }) => {
      void spawn(endless, { name: 'child' })
      return {}
    })
    const pausing = defineActor<{ wait(): void }>(({ pause }) => ({ wait: pause }))
    const overlapping = defineActor<{ load(): void; save(): void }>(() => ({ load: never, save: never }), {
      reentrant: true,
    })
    const system = new TestSystem({ seed: 7 })
    system.spawn(idle, { name: 'idle' })
    system.spawn(parent, { name: 'parent' })
    const paused = system.spawn(pausing, { name: 'paused' })
    for (let count = 0; count < 2; count++) paused.tell.wait()
    const both = system.spawn(overlapping, { name: 'both' })
    both.tell.load()
    both.tell.save()
    await expect(system.close()).rejects.toThrow(
      'not settled, and nothing is left to do (seed 7): /paused is paused, /both has not finished load and save, /parent/child has not finished onStop',
    )
  })

  it('reports which actors are busy when a promise has not settled in time', async () => {
    const system = new TestSystem({ threads: 2, seed: 7 })
    const definition = defineActor<{ hang(): void }>(() => ({ hang: () => new Promise<void>(() => {}) as never }))
    const hanging = system.spawnIn(1, definition, { name: 'hanging' })
    await expect(system.until(hanging.ask.hang(), 1_000)).rejects.toThrow(
      'not settled within 1000 ms (seed 7): /hanging has not finished hang',
    )
  })

  it('advances time only on request', async () => {
    const system = new TestSystem()
    let ticks = 0
    const clock = defineActor(({ timers }) => {
      timers.every('tick', 1_000, () => ticks++)
      return {}
    })
    system.spawn(clock)
    await system.run()
    expect(ticks).toBe(0)
    await system.advance(3_600_000)
    expect(ticks).toBe(3_600)
    await system.close()
  })
})
