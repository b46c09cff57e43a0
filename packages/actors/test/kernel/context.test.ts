import { describe, expect, it } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import type { ActorRef } from '#actors/system/kernel/ref.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { SEED } from '../support/seeded.js'

const open = (threads = 1) => new TestSystem({ threads, seed: SEED })

describe("an actor's behaviour", () => {
  interface Door {
    open(): string
    close(): string
    knock(): string
  }

  it('is replaced by become() until unbecome() is called', async () => {
    const system = open()
    const door = defineActor<Door>(({ become, unbecome }) => ({
      open() {
        become({
          close() {
            unbecome()
            return 'closed'
          },
          knock: () => 'come in',
        })
        return 'opened'
      },
      close: () => 'it is closed',
      knock: () => 'who is there',
    }))
    const { ask } = system.spawn(door)
    expect(await system.until(ask.knock())).toBe('who is there')
    expect(await system.until(ask.open())).toBe('opened')
    expect(await system.until(ask.knock())).toBe('come in')
    await expect(system.until(ask.open())).rejects.toMatchObject({ code: 'UNKNOWN_MESSAGE' })
    expect(await system.until(ask.close())).toBe('closed')
    expect(await system.until(ask.close())).toBe('it is closed')
  })

  it('can be replaced during setup, and unbecome() then restores the original', async () => {
    const system = open()
    const door = defineActor<Door>(({ become, unbecome }) => {
      become({
        open() {
          unbecome()
          return 'opened'
        },
      })
      return { open: () => 'it is open', close: () => 'closed', knock: () => 'come in' }
    })
    const { ask } = system.spawn(door)
    await expect(system.until(ask.knock())).rejects.toMatchObject({ code: 'UNKNOWN_MESSAGE' })
    expect(await system.until(ask.open())).toBe('opened')
    expect(await system.until(ask.knock())).toBe('come in')
  })

  it('is reset by a restart', async () => {
    const system = open()
    const moody = defineActor<{ turn(): void; say(): string; fail(): void }>(({ become }) => ({
      turn() {
        become({
          say: () => 'other',
          fail() {
            throw new Error('other')
          },
        })
      },
      say: () => 'first',
      fail() {},
    }))
    const { tell, ask } = system.spawn(moody)
    tell.turn()
    expect(await system.until(ask.say())).toBe('other')
    tell.fail()
    expect(await system.until(ask.say())).toBe('first')
  })
})

describe('the stash', () => {
  interface Store {
    open(): void
    get(n: number): number
    fail(): void
  }
  const store = (log: number[]) =>
    defineActor<Store>(({ stash, unstashAll, become }) => ({
      open() {
        become({
          get(n) {
            log.push(n)
            return n
          },
          fail() {},
        })
        unstashAll()
      },
      get(n) {
        stash()
        return -n
      },
      fail() {
        throw new Error('broken')
      },
    }))

  it('holds deferred messages, which are later handled and answered ahead of those in the mailbox', async () => {
    const system = open(2)
    const log: number[] = []
    const { tell, ask } = system.refIn(0, system.spawnIn(1, store(log)))
    const asks = [ask.get(1), ask.get(2)]
    tell.open()
    const last = ask.get(3)
    expect(await system.until(Promise.all([...asks, last]))).toEqual([1, 2, 3])
    expect(log).toEqual([1, 2, 3])
  })

  it('is returned to the mailbox when the actor restarts', async () => {
    const system = open()
    const log: number[] = []
    const { tell, ask } = system.spawn(store(log))
    const asked = ask.get(1)
    tell.fail()
    tell.open()
    expect(await system.until(asked)).toBe(1)
  })

  it('is bounded, and its asks are rejected when the actor stops', async () => {
    const system = open()
    const log: number[] = []
    const ref = system.spawn(store(log), { stashMax: 2, supervision: { onFailure: 'stop' } })
    const asks = Promise.allSettled([ref.ask.get(1), ref.ask.get(2), ref.ask.get(3)])
    const outcomes = await system.until(asks)
    expect(outcomes.map((outcome) => outcome.status === 'rejected' && outcome.reason)).toMatchObject([
      { code: 'ACTOR_STOPPED' },
      { code: 'ACTOR_STOPPED' },
      { code: 'ACTOR_FAILED', cause: { code: 'MAILBOX_FULL' } },
    ])
  })
})

describe('timers and receive timeouts', () => {
  it('one-shot and periodic timers fire on time, and can be replaced or cancelled', async () => {
    const system = open()
    const log: string[] = []
    const clock = defineActor<{ cancel(key: string): void; has(key: string): boolean }>(({ timers }) => {
      timers.once('once', 50, () => void log.push(`once ${system.nowMs}`))
      timers.every('every', 40, () => void log.push(`every ${system.nowMs}`))
      timers.once('replaced', 10, () => void log.push('never'))
      timers.once('replaced', 60, () => void log.push(`replaced ${system.nowMs}`))
      return { cancel: (key) => timers.cancel(key), has: (key) => timers.has(key) }
    })
    const ref = system.spawn(clock)
    await system.run()
    await system.advance(130)
    expect(log).toEqual(['every 40', 'once 50', 'replaced 60', 'every 80', 'every 120'])
    expect(await system.until(ref.ask.has('once'))).toBe(false)
    expect(await system.until(ref.ask.has('every'))).toBe(true)
    ref.tell.cancel('every')
    await system.advance(100)
    expect(log).toHaveLength(5)
    await system.until(system.kernel().stop(ref))
    expect(system.kernel().timers.nextMs).toBe(Number.POSITIVE_INFINITY)
  })

  it('timers do not fire while the actor is busy, and a timer that throws fails the actor', async () => {
    const system = open()
    const ticks: number[] = []
    const slow = defineActor<{ work(): Promise<void> }>(({ timers }) => {
      timers.every('tick', 10, () => {
        ticks.push(system.nowMs)
        if (ticks.length === 2) throw new Error('tick')
      })
      return { work: () => new Promise((resolve) => timers.once('done', 1, () => resolve())) }
    })
    const stuck = system.spawn(slow)
    await system.run()
    stuck.tell.work()
    await system.advance(100)
    expect(ticks).toEqual([])
    await system.until(system.kernel().kill(stuck))
    system.spawn(slow, { supervision: { onFailure: 'stop' } })
    await system.advance(100)
    expect(ticks).toHaveLength(2)
    expect(system.kernel().cells.count).toBe(1)
  })

  it('onReceiveTimeout is called after a period without messages', async () => {
    const system = open()
    const log: number[] = []
    const idle = defineActor<{ note(): void; off(): void }>(({ receiveTimeout }) => {
      receiveTimeout(100)
      return {
        note() {},
        off: () => receiveTimeout(undefined),
        onReceiveTimeout: () => void log.push(system.nowMs),
      }
    })
    const ref = system.spawn(idle)
    await system.run()
    await system.advance(90)
    ref.tell.note()
    await system.advance(90)
    expect(log).toEqual([])
    await system.advance(20)
    expect(log).toEqual([190])
    await system.advance(100)
    expect(log).toEqual([190, 290])
    ref.tell.off()
    await system.advance(1_000)
    expect(log).toEqual([190, 290])
  })

  it('onReceiveTimeout is called only once if the actor was busy for many periods', async () => {
    const system = open()
    let timeouts = 0
    let finish = () => {}
    const busy = defineActor<{ work(): Promise<void> }>(({ receiveTimeout }) => {
      receiveTimeout(100)
      return {
        work: () =>
          new Promise<void>((resolve) => {
            finish = resolve
          }),
        onReceiveTimeout: () => void timeouts++,
      }
    })
    system.spawn(busy).tell.work()
    await system.advance(10_050)
    finish()
    await system.run()
    expect(timeouts).toBe(1)
  })

  it('a timer does not reset the receive timeout, but a message that arrived while the actor was busy does', async () => {
    const system = open()
    const log: string[] = []
    let finish = () => {}
    const session = defineActor<{ work(): Promise<void>; note(): void }>(({ timers, receiveTimeout }) => {
      timers.every('beat', 30, () => {})
      receiveTimeout(100)
      return {
        work: () =>
          new Promise<void>((resolve) => {
            finish = resolve
          }),
        note: () => void log.push(`note ${system.nowMs}`),
        onReceiveTimeout: () => void log.push(`timeout ${system.nowMs}`),
      }
    })
    const ref = system.spawn(session)
    await system.advance(100)
    expect(log).toEqual(['timeout 100'])
    ref.tell.work()
    await system.advance(90)
    ref.tell.note()
    await system.advance(50)
    finish()
    await system.run()
    expect(log).toEqual(['timeout 100', 'note 240'])
    await system.advance(100)
    expect(log).toEqual(['timeout 100', 'note 240', 'timeout 340'])
  })
})

describe('async handlers', () => {
  const working = (log: string[], gates: Map<string, () => void>, reentrant: boolean) =>
    defineActor<{ work(name: string): Promise<string> }>(
      () => ({
        async work(name) {
          log.push(`begin ${name}`)
          await new Promise<void>((resolve) => gates.set(name, resolve))
          log.push(`end ${name}`)
          return name
        },
      }),
      { reentrant },
    )

  it('run one at a time', async () => {
    const system = open()
    const log: string[] = []
    const gates = new Map<string, () => void>()
    const { ask } = system.spawn(working(log, gates, false))
    const asks = [ask.work('a'), ask.work('b')]
    await system.run()
    expect(log).toEqual(['begin a'])
    gates.get('a')!()
    await system.run()
    expect(log).toEqual(['begin a', 'end a', 'begin b'])
    gates.get('b')!()
    expect(await system.until(Promise.all(asks))).toEqual(['a', 'b'])
  })

  it('overlap if the actor is reentrant', async () => {
    const system = open()
    const log: string[] = []
    const gates = new Map<string, () => void>()
    const { ask } = system.spawn(working(log, gates, true))
    const asks = [ask.work('a'), ask.work('b')]
    await system.run()
    gates.get('b')!()
    await system.run()
    gates.get('a')!()
    expect(await system.until(Promise.all(asks))).toEqual(['a', 'b'])
    expect(log).toEqual(['begin a', 'begin b', 'end b', 'end a'])
  })

  it('run at most overlapMax at a time', async () => {
    const system = open()
    let most = 0
    let now = 0
    const gates: (() => void)[] = []
    const wide = defineActor<{ work(): Promise<void> }>(
      () => ({
        async work() {
          most = Math.max(most, ++now)
          await new Promise<void>((resolve) => gates.push(resolve))
          now--
        },
      }),
      { reentrant: true, overlapMax: 3 },
    )
    const { ask } = system.spawn(wide)
    const asks = Promise.all(Array.from({ length: 10 }, () => ask.work()))
    for (let rounds = 0; rounds < 10; rounds++) {
      await system.run()
      for (const gate of gates.splice(0)) gate()
    }
    await system.until(asks)
    expect(most).toBe(3)
  })

  it('that are running concurrently all have their asks rejected when one of them fails and the actor restarts', async () => {
    const system = open()
    const gates: ((error?: Error) => void)[] = []
    const ref = system.spawn(
      defineActor<{ work(): Promise<void> }>(
        () => ({
          work: () =>
            new Promise<void>((resolve, reject) => gates.push((error) => (error ? reject(error) : resolve()))),
        }),
        { reentrant: true },
      ),
    )
    const asks = Promise.allSettled([ref.ask.work(), ref.ask.work()])
    await system.run()
    gates[1](new Error('broken'))
    const outcomes = await system.until(asks)
    for (const outcome of outcomes) {
      expect(outcome).toMatchObject({
        status: 'rejected',
        reason: { code: 'ACTOR_FAILED', cause: { message: 'broken' } },
      })
    }
    gates[0]()
    await system.run()
    expect(system.kernel().asks.count).toBe(0)
  })

  it('have their signal aborted when the actor ends', async () => {
    const system = open()
    const reasons: unknown[] = []
    const waiting = defineActor<{ wait(): Promise<void> }>(({ signal }) => ({
      wait: () =>
        new Promise((_resolve, reject) => {
          signal.addEventListener('abort', () => {
            reasons.push(signal.reason)
            reject(signal.reason)
          })
        }),
    }))
    const ref = system.spawn(waiting)
    ref.tell.wait()
    await system.run()
    await system.until(system.kernel().kill(ref))
    expect(reasons).toMatchObject([{ code: 'ACTOR_STOPPED' }])
  })
})

describe('context.forward()', () => {
  it.each([
    { to: 0, by: 0 },
    { to: 1, by: 0 },
    { to: 0, by: 1 },
    { to: 2, by: 1 },
  ])(
    'passes a message from an actor in thread $by to an actor in thread $to, which replies to the original sender',
    async ({ to, by }) => {
      const system = open(3)
      interface Worker {
        work(n: number): number
        fail(): void
      }
      const worker = system.spawnIn(
        to,
        defineActor<Worker>(() => ({
          work: (n) => n * 2,
          fail() {
            throw new Error('broken')
          },
        })),
      )
      const front = system.spawnIn(
        by,
        defineActor<Worker, ActorRef<Worker>>(({ args, forward }) => ({
          work(n) {
            forward(args)
            return -n
          },
          async fail() {
            await Promise.resolve()
            forward(args)
          },
        })),
        { args: system.refIn(by, worker) },
      )
      const ref = system.refIn(0, front)
      expect(await system.until(ref.ask.work(4))).toBe(8)
      await expect(system.until(ref.ask.fail())).rejects.toMatchObject({
        code: 'ACTOR_FAILED',
        cause: { message: 'broken' },
      })
    },
  )

  it('lets the new recipient reply even after the forwarding actor and its thread have ended', async () => {
    interface Worker {
      work(n: number): Promise<number> | void
    }
    const system = open()
    let finish!: (n: number) => void
    const worker = system.spawn(
      defineActor<Worker>(() => ({
        work: () =>
          new Promise((resolve) => {
            finish = resolve
          }),
      })),
    )
    const front = defineActor<Worker, ActorRef<Worker>>(({ args, forward, stop }) => ({
      work() {
        forward(args)
        stop()
      },
    }))
    const spawned = system.kernel().spawn(system.define(front), { args: worker, placement: 'pinned' })
    const ref = (await system.until(spawned)) as unknown as ActorRef<Worker>
    const { thread } = ref.address
    const answer = ref.ask.work(1)
    expect(await system.until(system.kernel().watch(ref))).toEqual({ reason: 'stopped' })
    await system.run()
    finish(5)
    expect(await system.until(answer)).toBe(5)
    expect(() => system.kernel(thread)).toThrow(`there is no thread ${thread}`)
  })

  it('does not overtake a message from the same thread that is waiting for mailbox space', async () => {
    const system = open()
    interface Worker {
      take(n: number): void
    }
    const taken: number[] = []
    const forwarded: boolean[] = []
    const worker: ActorRef<Worker> = system.spawn(
      defineActor<Worker>(() => ({
        take(n) {
          taken.push(n)
          if (n === 0) front.tell.take(2)
        },
      })),
      { mailbox: { bytesMax: 1 } },
    )
    const front = system.spawn(
      defineActor<Worker & { wait(n: number): void }>(({ forward }) => ({
        wait: (n) => void worker.tell.with({ onFull: 'wait' }).take(n),
        take() {
          expect(() => forward(worker)).toThrow(expect.objectContaining({ code: 'MAILBOX_FULL' }))
          forwarded.push(forward(worker, { onFull: 'drop' }))
        },
      })),
    )
    await system.run()
    front.tell.wait(1)
    worker.tell.take(0)
    await system.run()
    expect(forwarded).toEqual([false])
    expect(taken).toEqual([0, 1])
  })
})

describe('the registry', () => {
  it('finds actors by name from any thread, and notifies subscribers of changes', async () => {
    const system = open(3)
    const named = defineActor<{ hello(): string }, string>(({ args, registry }) => ({
      onStart: () => registry.register(args),
      hello: () => args,
    }))
    const seen: (boolean | undefined)[] = []
    const watching = defineActor<{ stop(): void }>(({ registry }) => {
      const end = registry.subscribe('greeter', (ref) => void seen.push(ref !== undefined))
      return { stop: end }
    })
    const watcher = system.spawnIn(2, watching)
    await system.run()
    const ref = system.spawnIn(1, named, { args: 'greeter' })
    await system.run()
    const found = await system.until(system.kernel(2).registry.find('greeter'))
    expect(await system.until((found as unknown as typeof ref).ask.hello())).toBe('greeter')
    const other = system.spawnIn(2, named, { args: 'greeter', supervision: { onFailure: 'stop' } })
    expect(await system.until(system.kernel(2).watch(other))).toMatchObject({
      reason: 'failed',
      error: { code: 'INVALID_ARGUMENT', field: 'name' },
    })
    await system.until(system.kernel(0).stop(system.refIn(0, ref)))
    await system.run()
    expect(await system.until(system.kernel(0).registry.find('greeter'))).toBeUndefined()
    expect(seen).toEqual([false, true, false])
    watcher.tell.stop()
    await system.run()
    system.spawnIn(0, named, { args: 'greeter' })
    await system.run()
    expect(seen).toHaveLength(3)
  })

  it("keeps an actor's name when the actor is restarted after its thread dies", async () => {
    const system = open(2)
    const url = system.define(defineActor<{ hello(): string }>(() => ({ hello: () => 'hello' })))
    const ref = await system.until(system.kernel(0).spawn(url, { name: 'greeter', placement: 'shared' }))
    system.killThread(1)
    await system.advance(1_000)
    const found = await system.until(system.kernel(0).registry.find('greeter'))
    expect(found).toBe(ref)
    expect(await system.until((found as unknown as ActorRef<{ hello(): string }>).ask.hello())).toBe('hello')
    await system.until(system.kernel(0).kill(ref))
    await system.run()
    expect(await system.until(system.kernel(0).registry.find('greeter'))).toBeUndefined()
  })
})

describe('spawning by URL', () => {
  it('gives a pinned actor its own thread, which ends with the actor', async () => {
    const system = open(1)
    const url = system.define(
      defineActor<{ fail(): void }>(() => ({
        fail() {
          throw new Error('broken')
        },
      })),
    )
    const ref = await system.until(system.kernel(0).spawn(url))
    expect(ref.address.thread).toBe(1)
    await system.until(system.kernel(0).stop(ref))
    await system.run()
    expect(() => system.kernel(1)).toThrow('no thread 1')
    expect(system.kernel(0).deadLetters.total).toBe(0)
  })

  it('works from any thread, and makes the actor a child of the root actor of thread 0', async () => {
    const system = open(2)
    const url = system.define(defineActor<{ where(): string }>(({ path }) => ({ where: () => path })))
    const ref = (await system.until(system.kernel(1).spawn(url, { name: 'x', placement: 'shared' }))) as ActorRef<{
      where(): string
    }>
    expect(await system.until(ref.ask.where())).toBe('/x')
    expect(system.kernel(0).childrenOf(system.kernel(0).root)).toHaveLength(1)
  })

  it.each(['pinned', 'shared'] as const)(
    'rejects if a %s actor fails to start, and leaks nothing',
    async (placement) => {
      const system = open(2)
      const throwing = system.define(
        defineActor(() => {
          throw new Error('no way')
        }),
      )
      const rejecting = system.define(
        defineActor<object>(() => ({ onStart: () => Promise.reject(new Error('no way')) })),
      )
      const nothing = system.define({ some: 'object' })
      for (const url of [throwing, rejecting]) {
        await expect(system.until(system.kernel(0).spawn(url, { placement, name: 'one' }))).rejects.toMatchObject({
          code: 'SPAWN_FAILED',
          file: url,
          cause: { message: 'no way' },
        })
      }
      for (const url of [nothing, 'test:none']) {
        await expect(system.until(system.kernel(0).spawn(url, { placement, name: 'one' }))).rejects.toMatchObject({
          code: 'SPAWN_FAILED',
          file: url,
        })
      }
      await system.run()
      expect(system.kernel(0).remoteChildren.size).toBe(0)
      expect(system.kernel(0).childrenOf(system.kernel(0).root)).toEqual([])
      expect(system.kernel(1).cells.count).toBe(1)
      for (const thread of [2, 3, 4, 5]) expect(() => system.kernel(thread)).toThrow(`no thread ${thread}`)
      await system.until(system.kernel(0).stopAll())
    },
  )

  it.each(['pinned', 'shared'] as const)(
    'does not block a system stop that begins just as a %s actor fails to start',
    async (placement) => {
      const system = open(2)
      const url = system.define(defineActor<object>(() => ({ onStart: () => Promise.reject(new Error('no way')) })))
      const kernel = system.kernel(0)
      const { spawner } = kernel
      const onSpawnFailed = spawner.onSpawnFailed.bind(spawner)
      let stopped: Promise<void> | undefined
      spawner.onSpawnFailed = (...given) => {
        onSpawnFailed(...given)
        stopped = kernel.stopAll()
      }
      // The error depends on whether the failed start or the parent's termination is reported first.
      const expectedCode = expect.stringMatching(/^(SPAWN_FAILED|ACTOR_STOPPED)$/)
      await expect(system.until(kernel.spawn(url, { placement }))).rejects.toMatchObject({ code: expectedCode })
      await system.until(stopped!)
      expect(kernel.childrenOf(kernel.root)).toEqual([])
    },
  )

  it('leaves no actor running if the name is already registered', async () => {
    const system = open(2)
    system.spawn(defineActor(({ registry }) => ({ onStart: () => registry.register('taken') })))
    await system.run()
    const url = system.define(defineActor(() => ({})))
    const spawned = system.kernel(0).spawn(url, { name: 'taken', placement: 'shared' })
    await expect(system.until(spawned)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'name' })
    expect(system.kernel(1).cells.count).toBe(1)
  })

  it('starts a named actor outside thread 0 only if its name is free', async () => {
    const system = open(3)
    const begun: string[] = []
    const one = (id: string) =>
      defineActor<{ id(): string }>(() => ({ onStart: () => void begun.push(id), id: () => id }))
    const first = system.kernel(1).spawnNamedHere(one('first'), { name: 'alice' })
    expect(await system.until(first.ask.id())).toBe('first')
    const second = system.kernel(2).spawnNamedHere(one('second'), { name: 'alice' })
    await expect(system.until(second.ask.id())).rejects.toMatchObject({ code: 'ACTOR_STOPPED' })
    expect(begun).toEqual(['first'])
  })

  it('rejects invalid options', () => {
    const system = open()
    const one = defineActor(() => ({}))
    const spawn = (options: object) => () => system.spawn(one, options)
    expect(spawn({ nam: 'x' })).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT', field: 'nam' }))
    expect(spawn({ name: 'a/b' })).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT', field: 'name' }))
    expect(spawn({ mailbox: { bytesMax: 0 } })).toThrow(expect.objectContaining({ field: 'mailbox.bytesMax' }))
    expect(spawn({ supervision: { onFailure: 'retry' } })).toThrow(
      expect.objectContaining({ field: 'supervision.onFailure' }),
    )
    expect(spawn({ placement: 'pinned' })).toThrow(expect.objectContaining({ field: 'placement' }))
    system.spawn(one, { name: 'taken' })
    expect(spawn({ name: 'taken' })).toThrow(expect.objectContaining({ field: 'name' }))
  })
})
