import { describe, expect, it } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import type { ActorRef } from '#actors/system/kernel/ref.js'
import { defineRouter } from '#actors/system/kernel/router.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { SEED } from '../support/seeded.js'

interface Worker {
  work(key: string): string
  slow(key: string): Promise<string>
}

const THREADS = 3

/** One worker per thread. Each replies with its name, immediately (`work`) or when its gate is opened (`slow`). */
function setUp() {
  const system = new TestSystem({ threads: THREADS, seed: SEED })
  const gates: (() => void)[] = []
  const worker = defineActor<Worker, undefined>(({ name }) => ({
    work: () => name,
    slow: () => new Promise((resolve) => gates.push(() => resolve(name))),
  }))
  const workers = Array.from({ length: THREADS }, (_, thread) =>
    system.refIn(0, system.spawnIn(thread, worker, { name: `w${thread}`, mailbox: { bytesMax: 100 } })),
  )
  return { system, gates, worker, workers }
}

const work = async (system: TestSystem, ref: ActorRef<Worker>, keys: string[]): Promise<string[]> => {
  const names: string[] = []
  for (const key of keys) names.push(await system.until(ref.ask.work(key)))
  return names
}

describe('a router', () => {
  it('distributes messages round-robin, including those from senders in other threads', async () => {
    const { system, workers } = setUp()
    const router = system.refIn(
      1,
      system.spawn(defineRouter<Worker>({ by: 'round-robin' }), { args: { routees: workers } }),
    )
    expect(await work(system, router, ['a', 'b', 'c', 'd'])).toEqual(['w0', 'w1', 'w2', 'w0'])
  })

  it("sends a key's messages to the same routee while that routee lives, even if other routees end", async () => {
    const { system, workers } = setUp()
    const by = { key: (_method: string, [key]: readonly unknown[]) => String(key) }
    const router = system.spawn(defineRouter<Worker>({ by }), { args: { routees: workers } })
    const keys = Array.from({ length: 30 }, (_, n) => `key ${n}`)
    const before = await work(system, router, keys)
    expect(new Set(before).size).toBe(THREADS)
    expect(await work(system, router, keys)).toEqual(before)
    await system.until(system.kernel().kill(workers[1]))
    await system.run()
    const after = await work(system, router, keys)
    for (const [index, name] of before.entries()) {
      if (name === 'w1') expect(after[index]).not.toBe('w1')
      else expect(after[index]).toBe(name)
    }
  })

  it('sends messages to the routee with the fewest unanswered messages', async () => {
    const { system, gates, workers } = setUp()
    const router = system.spawn(defineRouter<Worker>({ by: 'least-loaded' }), { args: { routees: workers } })
    const slow = [router.ask.slow('a'), router.ask.slow('b')]
    await system.run()
    expect(gates).toHaveLength(2)
    expect(await work(system, router, ['c', 'd', 'e'])).toEqual(['w2', 'w2', 'w2'])
    for (const gate of gates) gate()
    expect(await system.until(Promise.all(slow))).toEqual(['w0', 'w1'])
  })

  it('buffers messages while all routees are full, and loses none', async () => {
    const { system, gates, workers } = setUp()
    const router = system.spawn(defineRouter<Worker>({ by: 'round-robin' }), {
      args: { routees: workers },
      mailbox: { bytesMax: 1_000 },
    })
    let sent = 0
    for (let rounds = 0; rounds < 20; rounds++) {
      while (router.tell.with({ onFull: 'drop' }).slow('x')) sent++
      await system.run()
    }
    expect(router.tell.with({ onFull: 'drop' }).slow('x')).toBe(false)
    for (let done = 0; done < sent;) {
      await system.run()
      const open = gates.splice(0)
      done += open.length
      for (const gate of open) gate()
    }
    await system.run()
    expect(system.kernel().deadLetters.total).toBe(0)
    expect(await work(system, router, ['y'])).toHaveLength(1)
  })

  it.each(['round-robin', 'least-loaded'] as const)(
    'keeps using the routees that have space while another stays full: %s',
    async (by) => {
      const system = new TestSystem({ threads: THREADS, seed: SEED })
      const gates: (() => void)[] = []
      let done = 0
      const worker = defineActor<{ work(): Promise<void> }, undefined>(({ name }) => ({
        work: () =>
          new Promise((resolve) => {
            if (name === 'w0') return
            gates.push(() => {
              done++
              resolve()
            })
          }),
      }))
      const routees = Array.from({ length: THREADS }, (_, thread) =>
        system.refIn(0, system.spawnIn(thread, worker, { name: `w${thread}`, mailbox: { bytesMax: 100 } })),
      )
      const router = system.spawn(defineRouter<{ work(): Promise<void> }>({ by }), { args: { routees } })
      for (let count = 0; count < 100; count++) router.tell.work()
      for (let rounds = 0; rounds < 200; rounds++) {
        await system.run()
        for (const gate of gates.splice(0)) gate()
      }
      // Only the stuck routee's current message and mailbox remain unhandled.
      expect(done).toBeGreaterThan(90)
    },
  )

  it('spawns and supervises its own pool across threads', async () => {
    const { system, worker } = setUp()
    const of = system.define(worker)
    const options = { placement: 'shared', spread: true } as const
    const router = system.spawn(defineRouter<Worker>({ by: 'round-robin' }), {
      args: { pool: { of, size: 4, options } },
    })
    expect(new Set(await work(system, router, ['a', 'b', 'c', 'd'])).size).toBe(4)
    system.killThread(1)
    await system.advance(1_000)
    expect(new Set(await work(system, router, ['a', 'b', 'c', 'd'])).size).toBe(4)
    await system.until(system.kernel().stop(router))
    expect(system.kernel(2).cells.count).toBe(2)
  })

  it("can run its pool in a bulkhead, where the routees' children also run by default", async () => {
    const system = new TestSystem({ threads: THREADS, seed: SEED })
    const leaf = system.define(defineActor<{ where(): number }>(({ self }) => ({ where: () => self.address.thread })))
    const of = system.define(
      defineActor<{ where(): Promise<number[]> }>(({ self, spawn }) => ({
        async where() {
          const local = (await spawn(leaf, { placement: 'shared' })) as unknown as ActorRef<{ where(): number }>
          const remote = (await spawn(leaf, { bulkhead: 'other' })) as unknown as ActorRef<{ where(): number }>
          return [self.address.thread, await local.ask.where(), await remote.ask.where()]
        },
      })),
    )
    const router = system.spawn(defineRouter<{ where(): Promise<number[]> }>({ by: 'round-robin' }), {
      args: { pool: { of, size: 2, options: { bulkhead: 'slow' } } },
    })
    const places = [await system.until(router.ask.where()), await system.until(router.ask.where())]
    expect(places).toEqual([
      [THREADS, THREADS, THREADS + 1],
      [THREADS, THREADS, THREADS + 1],
    ])
    system.killThread(THREADS)
    await system.advance(1_000)
    expect((await system.until(router.ask.where())).slice(0, 2)).toEqual([THREADS, THREADS])
  })

  it.each([
    { by: 'an empty pool', pool: { size: 0 }, cause: { field: 'size' } },
    { by: 'a missing module', pool: { of: 'test:none', size: 2 }, cause: { code: 'SPAWN_FAILED' } },
  ])('rejects asks immediately if its pool cannot be spawned: $by', async ({ pool, cause }) => {
    const { system, worker } = setUp()
    const router = defineRouter<Worker>({ by: 'round-robin' })
    const args = { pool: { of: system.define(worker), ...pool } }
    const asked = system.until(system.spawn(router, { args }).ask.work('a'))
    await expect(asked).rejects.toMatchObject({ code: 'ACTOR_STOPPED', cause })
    expect(system.nowMs).toBe(0)
    const spawned = system.until(system.kernel(0).spawn(system.define(router), { args }))
    await expect(spawned).rejects.toMatchObject({ code: 'SPAWN_FAILED', cause })
    await system.run()
    expect(
      system
        .kernel(0)
        .snapshot()
        .actors.map(({ path }) => path),
    ).toEqual(['/w0'])
  })

  it("buffers only the affected keys' messages while a routee restarts in another thread", async () => {
    for (const routerThread of [0, 2]) {
      const system = new TestSystem({ threads: THREADS, seed: SEED })
      const got: string[] = []
      interface Log {
        write(key: string, n: number): void
      }
      const log = system.define(
        defineActor<Log>(({ name }) => ({ write: (key, n) => void got.push(`${key} ${n} at ${name}`) })),
      )
      const routees: ActorRef<Log>[] = []
      for (const [name, bulkhead] of Object.entries({ left: 'one', right: 'other' })) {
        const spawned = await system.until(system.kernel(0).spawn(log, { name, bulkhead }))
        routees.push(system.refIn(routerThread, spawned as unknown as ActorRef<Log>))
      }
      const by = { key: (_method: string, [key]: readonly unknown[]) => String(key) }
      const router = system.spawnIn(routerThread, defineRouter<Log>({ by }), { args: { routees } })
      const write = async (n: number) => {
        for (const key of ['a', 'b']) router.tell.write(key, n)
        await system.run()
        return got.splice(0)
      }
      const before = await write(0)
      const routeeOf = Object.fromEntries(before.map((line) => [line[0], line.slice(' 0 at '.length + 1)]))
      expect(new Set(Object.values(routeeOf))).toEqual(new Set(['left', 'right']))
      system.killThread(routees[0].address.thread)
      const [lost, other] = routeeOf['a'] === 'left' ? ['a', 'b'] : ['b', 'a']
      for (const n of [1, 2]) expect(await write(n)).toEqual([`${other} ${n} at right`])
      await system.advance(1_000)
      expect(got.splice(0)).toEqual([1, 2].map((n) => `${lost} ${n} at left`))
      // Once the routee is stopped for good, its keys move to the other routee.
      system.killThread(routees[0].address.thread)
      await write(3)
      await system.until(system.kernel(0).stop(system.refIn(0, routees[0])))
      await system.run()
      expect(got).toEqual([`${lost} 3 at right`])
    }
  })

  it("keeps each key's messages in order while threads die", async () => {
    for (let run = 0; run < 30; run++) {
      const system = new TestSystem({ threads: THREADS, seed: SEED + run })
      const last = new Map<string, [place: string, n: number]>()
      const wrong: string[] = []
      let handled = 0
      interface Log {
        write(key: string, n: number): void
      }
      const log = defineActor<Log>(({ name }) => ({
        write(key, n) {
          const [lastRoutee = name, lastN = 0] = last.get(key) ?? []
          if (lastRoutee !== name || lastN >= n) wrong.push(`${key} ${n} at ${name} after ${lastN} at ${lastRoutee}`)
          last.set(key, [name, n])
          handled++
        },
      }))
      const by = { key: (_method: string, [key]: readonly unknown[]) => String(key) }
      const options = { placement: 'shared', spread: true, supervision: { pauseMs: 5, restartsMax: 1_000 } } as const
      const router = system.spawn(defineRouter<Log>({ by }), {
        args: { pool: { of: system.define(log), size: 4, options } },
      })
      await system.run()
      let n = 0
      for (; n < 300; n++) {
        router.tell.write(`key ${n % 7}`, n + 1)
        for (let steps = n % 5; steps > 0; steps--) system.step()
        if (n % 40 === 20) system.killThread(1 + (((n / 20) >> 1) % 2))
        if (n % 10 === 0) await system.advance(2)
      }
      await system.advance(10_000)
      for (let key = 0; key < 7; key++) router.tell.write(`key ${key}`, n + 1)
      await system.run()
      expect([run, wrong]).toEqual([run, []])
      expect([...last.values()].map(([, at]) => at)).toEqual(Array(7).fill(n + 1))
      expect(handled).toBeGreaterThan(n / 2)
    }
  })

  it('counts dead letters and rejects asks when no routee is left', async () => {
    const { system, workers } = setUp()
    const router = system.spawn(defineRouter<Worker>({ by: 'round-robin' }), { args: { routees: [workers[0]] } })
    await system.run()
    await system.until(system.kernel().kill(workers[0]))
    await system.run()
    await expect(system.until(router.ask.work('a'))).rejects.toMatchObject({ code: 'ACTOR_STOPPED' })
    expect(system.kernel().deadLetters.counts['no-routee']).toBe(1)
  })

  it('reports a failure if its key function throws, and keeps routing', async () => {
    const { system, workers } = setUp()
    const key = (_method: string, [word]: readonly unknown[]) => {
      if (word === 'bad') throw new Error('no key')
      return String(word)
    }
    const router = system.spawn(defineRouter<Worker>({ by: { key } }), { args: { routees: workers } })
    await expect(system.until(router.ask.work('bad'))).rejects.toMatchObject({ code: 'ACTOR_STOPPED' })
    expect(await work(system, router, ['good'])).toHaveLength(1)
    expect(system.events.filter((event) => event.type === 'failed')).toHaveLength(1)
  })

  it('rejects an unknown routing strategy', () => {
    expect(() => defineRouter({ by: 'random' as 'round-robin' })).toThrow(expect.objectContaining({ field: 'by' }))
  })
})
