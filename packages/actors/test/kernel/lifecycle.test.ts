import { WalrusError } from '@walrus-log/core'
import { describe, expect, it } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import type { End } from '#actors/system/kernel/definition.js'
import type { ActorRef } from '#actors/system/kernel/ref.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { SEED } from '../support/seeded.js'

interface Node {
  note(word: string): void
  fail(word: string): void
  later(word: string): Promise<string>
}

/** An actor that logs its lifecycle, and spawns a binary tree of children that is `args` levels deep. */
const logging = (log: string[]) => {
  const definition = defineActor<Node, number | undefined>(({ name, args: levels = 0, spawn, signal }) => {
    for (const child of levels === 0 ? [] : ['a', 'b']) {
      void spawn(definition, { name: name === 'root' ? child : name + child, args: levels - 1 })
    }
    log.push(`set up ${name}`)
    signal.addEventListener('abort', () => log.push(`abort ${name}`))
    return {
      note: (word) => void log.push(`${name} ${word}`),
      fail(word) {
        throw new Error(word)
      },
      async later(word) {
        await Promise.resolve()
        log.push(`${name} ${word}`)
        return word
      },
      onStart: () => void log.push(`start ${name}`),
      onRestart: (error) => void log.push(`restart ${name}: ${error.message}`),
      onStop: (end) => void log.push(`stop ${name}: ${end.reason}`),
    }
  })
  return definition
}

describe('an actor that is stopped', () => {
  it('drains its mailbox, then stops, and accepts no further messages', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const ref = system.spawn(logging(log), { name: 'one' })
    ref.tell.note('first')
    const ended = system.kernel().stop(ref)
    ref.tell.note('late')
    expect(await system.until(ended)).toEqual({ reason: 'stopped' })
    ref.tell.note('later')
    expect(log).toEqual(['set up one', 'start one', 'one first', 'stop one: stopped', 'abort one'])
    expect(system.kernel().deadLetters.counts).toMatchObject({ stopped: 1, 'no-actor': 1 })
  })

  it('waits for its children, which stop first', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const ref = system.spawn(logging(log), { name: 'root', args: 2 })
    await system.run()
    await system.until(system.kernel().stop(ref))
    const stops = log.filter((line) => line.startsWith('stop')).map((line) => line.split(/[ :]/)[1])
    expect(stops).toHaveLength(7)
    for (const name of stops) {
      for (const other of stops) {
        if (other.startsWith(name) && other !== name) expect(stops.indexOf(other)).toBeLessThan(stops.indexOf(name))
      }
    }
    expect(stops.at(-1)).toBe('root')
    expect(system.kernel().cells.count).toBe(1)
  })

  it('waits for its running async handler', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const ref = system.spawn(logging(log), { name: 'one' })
    const answer = ref.ask.later('slow')
    await system.until(system.kernel().stop(ref))
    expect(await answer).toBe('slow')
    expect(log).toEqual(['set up one', 'start one', 'one slow', 'stop one: stopped', 'abort one'])
  })

  it('waits for all running handlers if it is reentrant', async () => {
    const system = new TestSystem({ seed: SEED })
    const gates: (() => void)[] = []
    const open = defineActor<{ wait(): Promise<number>; open(): void }>(
      () => ({
        wait: () => new Promise<number>((resolve) => gates.push(() => resolve(7))),
        open() {
          for (const gate of gates.splice(0)) gate()
        },
      }),
      { reentrant: true },
    )
    const ref = system.spawn(open)
    const answers = [ref.ask.wait(), ref.ask.wait()]
    ref.tell.open()
    const ended = system.kernel().stop(ref)
    expect(await system.until(Promise.all(answers))).toEqual([7, 7])
    expect(await system.until(ended)).toEqual({ reason: 'stopped' })
  })

  it('still fires the timers that its running handlers are waiting for', async () => {
    const system = new TestSystem({ seed: SEED })
    const slow = defineActor<{ work(): Promise<string> }>(
      ({ timers }) => ({
        work: () => new Promise((resolve) => timers.once('work', 100, () => resolve('done'))),
      }),
      { reentrant: true },
    )
    const ref = system.spawn(slow)
    const asked = ref.ask.work()
    await system.run()
    const ended = system.kernel().stop(ref)
    expect(await system.until(asked)).toBe('done')
    expect(await system.until(ended)).toEqual({ reason: 'stopped' })
  })

  it('does not wait for running handlers if it has failed, because their timers no longer fire', async () => {
    const system = new TestSystem({ seed: SEED })
    const slow = defineActor<{ work(): Promise<void>; fail(): void }>(
      ({ timers }) => ({
        work: () => new Promise((resolve) => timers.once('work', 100, () => resolve())),
        fail() {
          throw new Error('broken')
        },
      }),
      { reentrant: true },
    )
    const ref = system.spawn(slow, { supervision: { pauseMs: 1_000 } })
    const refusal = ref.ask.work().catch((error) => error)
    ref.tell.fail()
    await system.run()
    expect(await system.until(system.kernel().stop(ref))).toEqual({ reason: 'stopped' })
    expect(await refusal).toMatchObject({ code: 'ACTOR_STOPPED' })
  })

  it('is not restarted if it fails to start', async () => {
    const system = new TestSystem({ seed: SEED })
    const rejects: ((error: Error) => void)[] = []
    const broken = defineActor<object>(() => ({
      onStart: () => new Promise<void>((_resolve, reject) => rejects.push(reject)),
    }))
    const ref = system.spawn(broken)
    await system.run()
    const ended = system.kernel().stop(ref)
    rejects[0](new Error('no way'))
    expect(await system.until(ended)).toMatchObject({ reason: 'failed', error: { message: 'no way' } })
    expect(rejects).toHaveLength(1)
  })

  it('with kill() ends immediately, and its pending asks are rejected', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const ref = system.spawn(logging(log), { name: 'root', args: 1 })
    await system.run()
    const stuck = defineActor<{ wait(): Promise<void> }>(() => ({ wait: () => new Promise(() => {}) }))
    const other = system.spawn(stuck)
    const asks = [ref.ask.later('never'), other.ask.wait(), other.ask.wait()]
    system.kernel().run(1)
    const ends = Promise.all([system.kernel().kill(ref), system.kernel().kill(other)])
    const outcomes = await system.until(Promise.allSettled(asks))
    expect(outcomes.map((outcome) => outcome.status)).toEqual(['rejected', 'rejected', 'rejected'])
    expect(await system.until(ends)).toEqual([{ reason: 'killed' }, { reason: 'killed' }])
    expect(log.filter((line) => line.startsWith('stop'))).toHaveLength(3)
  })

  it('notifies its watchers that it has ended, including those that start watching afterwards', async () => {
    const system = new TestSystem({ threads: 3, seed: SEED })
    const ends: [string, End][] = []
    const watching = defineActor<{ watch(ref: ActorRef<object>): void; unwatch(ref: ActorRef<object>): void }, string>(
      ({ args, watch, unwatch }) => ({
        watch: (ref) => watch(ref),
        unwatch: (ref) => unwatch(ref),
        onEnded: (_ref, end) => void ends.push([args, end]),
      }),
    )
    const log: string[] = []
    const target = system.spawnIn(1, logging(log), { supervision: { onFailure: 'stop' } })
    const [local, remote, none] = [1, 2, 0].map((thread) =>
      system.spawnIn(thread, watching, { args: `thread ${thread}` }),
    )
    for (const watcher of [local, remote, none]) watcher.tell.watch(target)
    none.tell.unwatch(target)
    await system.run()
    system.refIn(0, target).tell.fail('broken')
    await system.run()
    expect(ends).toHaveLength(2)
    expect(new Set(ends.map(([who]) => who))).toEqual(new Set(['thread 1', 'thread 2']))
    for (const [, end] of ends) expect(end).toMatchObject({ reason: 'failed', error: { message: 'broken' } })
    none.tell.watch(target)
    await system.run()
    expect(ends[2]).toMatchObject(['thread 0', { reason: 'failed', error: { message: 'broken' } }])
    expect(await system.until(system.kernel(2).watch(system.refIn(2, target)))).toMatchObject({ reason: 'failed' })
  })

  it('frees its slot for a new actor, which cannot be reached through the old refs', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const ref = system.spawn(logging(log), { name: 'first' })
    await system.until(system.kernel().stop(ref))
    const next = system.spawn(logging(log), { name: 'next' })
    expect(next.address.slot).toBe(ref.address.slot)
    ref.tell.note('for the first')
    await system.run()
    expect(log.filter((line) => line.startsWith('next'))).toEqual([])
    expect(next.equals(ref)).toBe(false)
  })
})

describe('an actor that fails', () => {
  it('loses the current message, keeps its mailbox and address, and is set up again', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const ref = system.spawn(logging(log), { name: 'one' })
    ref.tell.fail('broken')
    ref.tell.note('next')
    await system.run()
    expect(log).toEqual(['set up one', 'start one'])
    await system.advance(50)
    expect(log.slice(2)).toEqual(['restart one: broken', 'abort one', 'set up one', 'start one', 'one next'])
    expect(system.events.map((event) => event.type)).toEqual(['spawned', 'failed', 'restarted'])
  })

  it('keeps its state if onFailure is "resume"', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const ref = system.spawn(logging(log), { name: 'one', supervision: { onFailure: 'resume' } })
    ref.tell.fail('broken')
    ref.tell.note('next')
    await system.run()
    expect(log).toEqual(['set up one', 'start one', 'one next'])
  })

  it('is stopped when it has been restarted too often within the window', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const supervision = { restartsMax: 2, windowMs: 1_000, pauseMs: 10 }
    const ref = system.spawn(logging(log), { name: 'one', supervision })
    const ended = system.kernel().watch(ref)
    for (let n = 0; n < 3; n++) {
      ref.tell.fail('broken')
      await system.advance(100)
    }
    expect(await system.until(ended)).toMatchObject({ reason: 'failed', error: { message: 'broken' } })
    expect(log.filter((line) => line.startsWith('set up'))).toHaveLength(3)
  })

  it('is restarted without limit while a cluster is unavailable, and then handles the waiting messages', async () => {
    const system = new TestSystem({ seed: SEED })
    let starts = 0
    const waiting = defineActor<{ starts(): number }>(() => ({
      onStart() {
        if (++starts < 20) throw new WalrusError('NO_QUORUM', 'nodes 1 and 2 do not answer; start them')
      },
      starts: () => starts,
    }))
    const ref = system.spawn(waiting, { supervision: { restartsMax: 2 } })
    expect(await system.until(ref.ask.starts())).toBe(20)
  })

  it('may exceed restartsMax if the restarts are spread over several windows', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const supervision = { restartsMax: 2, windowMs: 1_000, pauseMs: 10 }
    const ref = system.spawn(logging(log), { name: 'one', supervision })
    for (let n = 0; n < 9; n++) {
      ref.tell.fail('broken')
      await system.advance(500)
    }
    expect(log.filter((line) => line.startsWith('set up'))).toHaveLength(10)
  })

  it('by returning a rejected promise is treated as if it had thrown', async () => {
    const system = new TestSystem({ seed: SEED })
    const bad = defineActor<{ work(): Promise<void> }>(() => ({
      async work() {
        await Promise.resolve()
        throw new Error('rejected')
      },
    }))
    const ref = system.spawn(bad, { supervision: { onFailure: 'stop' } })
    const ended = system.kernel().watch(ref)
    await expect(system.until(ref.ask.work())).rejects.toMatchObject({
      code: 'ACTOR_FAILED',
      cause: { message: 'rejected' },
    })
    expect(await system.until(ended)).toMatchObject({ reason: 'failed', error: { message: 'rejected' } })
  })

  it('in a hook is restarted as if a handler had failed', async () => {
    const system = new TestSystem({ seed: SEED })
    let starts = 0
    const bad = defineActor<{ starts(): number }>(() => ({
      async onStart() {
        starts++
        if (starts < 3) throw new Error('not yet')
      },
      starts: () => starts,
    }))
    const ref = system.spawn(bad)
    expect(await system.until(ref.ask.starts())).toBe(3)
  })

  it('during startup has already ended when spawn() rejects', async () => {
    const system = new TestSystem({ threads: 2, seed: SEED })
    const broken = defineActor<object>(() => ({
      async onStart() {
        throw new Error('broken')
      },
    }))
    const url = system.define(broken)
    let left = -1
    const spawned = system.kernel().spawn(url, { placement: 'shared' })
    const seen = spawned.catch((error) => {
      left = system.kernel(1).cells.count
      throw error
    })
    await expect(system.until(seen)).rejects.toMatchObject({ code: 'SPAWN_FAILED' })
    // Only the thread's root actor remains.
    expect(left).toBe(1)
  })

  it('and escalates the failure restarts its parent, which kills and respawns its children', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const child = logging(log)
    const parent = defineActor<{ break(): void }>(({ spawn }) => {
      const ref = spawn(child, { name: 'child', supervision: { onFailure: 'escalate' } })
      return {
        break: () => void ref.tell.fail('deep'),
        onRestart: (error) => void log.push(`parent restarts: ${error.message}`),
      }
    })
    const ref = system.spawn(parent, { name: 'parent' })
    ref.tell.break()
    await system.advance(100)
    expect(log).toEqual([
      'set up child',
      'start child',
      'parent restarts: deep',
      'stop child: killed',
      'abort child',
      'set up child',
      'start child',
    ])
    expect(system.kernel().cells.count).toBe(3)
  })

  it("during startup and escalates the failure is started again if its parent's policy is to resume", async () => {
    const system = new TestSystem({ seed: SEED })
    let starts = 0
    const child = defineActor<{ count(): number }>(() => ({
      onStart() {
        if (++starts < 3) throw new Error('not yet')
      },
      count: () => starts,
    }))
    let ref: ActorRef<{ count(): number }> | undefined
    const parent = defineActor(({ spawn }) => {
      ref = spawn(child, { supervision: { onFailure: 'escalate' } })
      return {}
    })
    system.spawn(parent, { supervision: { onFailure: 'resume' } })
    await system.advance(1_000)
    expect(await system.until(ref!.ask.count())).toBe(3)
  })
})

describe.each([
  { children: 'one-for-one' as const, restarted: ['b'] },
  { children: 'all-for-one' as const, restarted: ['a', 'b', 'c'] },
  { children: 'rest-for-one' as const, restarted: ['b', 'c'] },
])('with the $children strategy', ({ children, restarted }) => {
  const family = (spread: boolean) => {
    const log: string[] = []
    const system = new TestSystem({ threads: 4, seed: SEED })
    const url = system.define(logging(log))
    const refs: Record<string, ActorRef<Node>> = {}
    const parent = defineActor(
      ({ spawn }) => ({
        async onStart() {
          for (const name of ['a', 'b', 'c']) {
            const options = { name, placement: 'shared', spread, supervision: { pauseMs: 10 } } as const
            refs[name] = (await spawn(url, options)) as ActorRef<Node>
          }
        },
      }),
      { children },
    )
    const ref = system.spawn(parent)
    return { system, log, refs, ref }
  }

  it.each([false, true])(
    'a failure restarts the children that the strategy selects (in other threads: %s)',
    async (spread) => {
      const { system, log, refs } = family(spread)
      await system.run()
      log.length = 0
      refs['b'].tell.fail('broken')
      await system.advance(100)
      const setUps = log.filter((line) => line.startsWith('set up')).map((line) => line.at(-1))
      expect(spread ? setUps.sort() : setUps).toEqual(restarted)
      for (const name of ['a', 'b', 'c']) refs[name].tell.note('alive')
      await system.run()
      expect(log.filter((line) => line.endsWith('alive'))).toHaveLength(3)
    },
  )

  it("a thread's death restarts the children that the strategy selects, at the same addresses", async () => {
    const { system, log, refs, ref } = family(true)
    await system.run()
    expect(['a', 'b', 'c'].map((name) => refs[name].address.thread)).toEqual([1, 2, 3])
    const ended = system.kernel(0).watch(refs['b'])
    let isEnded = false
    void ended.then(() => {
      isEnded = true
    })
    await system.run()
    log.length = 0
    const asked = expect(refs['b'].ask.later('lost')).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
    system.killThread(2, { reason: 'out-of-memory' })
    await system.run()
    refs['b'].tell.note('into the void')
    await system.advance(100)
    await asked
    const setUps = log.filter((line) => line.startsWith('set up')).map((line) => line.at(-1))
    expect(setUps.sort()).toEqual(restarted)
    expect(isEnded).toBe(false)
    for (const name of ['a', 'b', 'c']) refs[name].tell.note('alive')
    await system.run()
    expect(log.filter((line) => line.endsWith('alive'))).toHaveLength(3)
    await system.until(system.kernel(0).stop(ref))
    expect(await ended).toEqual({ reason: 'stopped' })
  })
})

describe('an actor whose parent lives in another thread', () => {
  interface Nest {
    hatch(url: string): Promise<ActorRef<Node>>
    note(): boolean
  }
  const nest = () =>
    defineActor<Nest, undefined>(({ spawn }) => ({
      hatch: async (url) =>
        (await spawn(url, {
          name: 'egg',
          args: undefined,
          supervision: { pauseMs: 100 },
        })) as unknown as ActorRef<Node>,
      note: () => true,
    }))
  /** The parent runs in thread 3, and its child in thread 4. */
  const open = async () => {
    const system = new TestSystem({ threads: 3, seed: SEED })
    const log: string[] = []
    const parent = (await system.until(system.kernel(0).spawn(system.define(nest())))) as unknown as ActorRef<Nest>
    const child = await system.until(parent.ask.hatch(system.define(logging(log))))
    expect([parent.address.thread, child.address.thread]).toEqual([3, 4])
    const setUps = () => log.filter((line) => line === 'set up egg').length
    return { system, child, parent, log, setUps }
  }

  it.each([0, 2, 3])('can be watched by thread %i while its own thread is being replaced', async (by) => {
    const { system, child, log, setUps } = await open()
    system.killThread(4)
    await system.run()
    let isOver = false
    const ended = system.kernel(by).watch(system.refIn(by, child))
    void ended.then(() => {
      isOver = true
    })
    await system.advance(1_000)
    expect([setUps(), isOver]).toEqual([2, false])
    system.refIn(by, child).tell.note('alive')
    await system.run()
    expect(log).toContain('egg alive')
    expect(await system.until(system.kernel(2).stop(system.refIn(2, child)))).toEqual({ reason: 'stopped' })
    expect(await system.until(ended)).toEqual({ reason: 'stopped' })
  })

  it('honours watch and unwatch requests that reach its new thread before the actor has restarted', async () => {
    const { system, child, setUps } = await open()
    system.killThread(4)
    await system.run()
    // Replace the thread without involving the parent, so that the new thread has no actors yet.
    await system.kernel(0).services.replaceThread(4)
    let isOver = false
    const ended = system.kernel(2).watch(system.refIn(2, child))
    void ended.then(() => {
      isOver = true
    })
    const aborted = new AbortController()
    const given = system.kernel(1).watch(system.refIn(1, child), { signal: aborted.signal })
    aborted.abort(new Error('no more'))
    await expect(given).rejects.toThrow('no more')
    await system.advance(1_000)
    expect([setUps(), isOver]).toEqual([2, false])
    expect([...system.kernel(3).remoteChildren.values()].map(({ watchers }) => watchers?.length)).toEqual([1])
    void system.kernel(2).kill(system.refIn(2, child))
    expect(await system.until(ended)).toEqual({ reason: 'killed' })
  })

  it.each(['stop', 'kill'] as const)('is not restarted if %s() is called before the restart completes', async (how) => {
    const { system, child, setUps } = await open()
    system.killThread(4)
    await system.run()
    await system.kernel(0).services.replaceThread(4)
    const ended = system.kernel(2)[how](system.refIn(2, child))
    expect(await system.until(ended)).toMatchObject({ reason: how === 'stop' ? 'stopped' : 'killed' })
    await system.advance(10_000)
    expect(setUps()).toBe(1)
  })

  it.each(['by another actor', 'by itself'] as const)(
    'is not restarted if its thread dies after a stop was requested: %s',
    async (who) => {
      const { system, log } = await open()
      interface Slow {
        work(): Promise<void>
        leave(): Promise<void>
      }
      const slow = defineActor<Slow, undefined>(({ stop }) => ({
        work: () => new Promise(() => {}),
        leave() {
          stop()
          return new Promise(() => {})
        },
        onStart: () => void log.push('start slow'),
      }))
      const ref = await system.until(system.kernel(0).spawn(system.define(slow)))
      const remote = system.refIn(2, ref) as unknown as ActorRef<Slow>
      const ended = system.kernel(2).watch(remote)
      if (who === 'by itself') remote.tell.leave()
      else {
        remote.tell.work()
        void system.kernel(2).stop(remote)
      }
      await system.run()
      system.killThread(ref.address.thread)
      await system.advance(10_000)
      expect(await system.until(ended)).toMatchObject({ reason: 'exited' })
      expect(log.filter((line) => line === 'start slow')).toHaveLength(1)
    },
  )

  it('can be watched through a ref that it sent before it had started', async () => {
    const system = new TestSystem({ threads: 3, seed: SEED })
    const ends: End[] = []
    const guest = defineActor<{ meet(ref: ActorRef<object>): void }>(({ watch }) => ({
      meet: (ref) => watch(ref),
      onEnded: (_ref, end) => void ends.push(end),
    }))
    const host = system.spawnIn(2, guest)
    const gates: (() => void)[] = []
    const shy = defineActor<Node, { host: ActorRef<{ meet(ref: ActorRef<object>): void }> }>(({ args, self }) => {
      args.host.tell.meet(self)
      return {
        note() {},
        fail() {},
        later: async () => '',
        onStart: () => new Promise<void>((resolve) => gates.push(resolve)),
      }
    })
    const spawned = system.kernel(0).spawn(system.define(shy), { args: { host: system.refIn(0, host) } })
    await system.run()
    gates[0]()
    const ref = await system.until(spawned)
    await system.run()
    expect(ends).toEqual([])
    // The watch also survives the death of the thread.
    system.killThread(ref.address.thread)
    await system.advance(1_000)
    gates[1]()
    await system.run()
    expect(ends).toEqual([])
    await system.until(system.kernel(0).stop(ref))
    await system.run()
    expect(ends).toEqual([{ reason: 'stopped' }])
  })

  it("can send tells to its parent while the parent's mailbox has space", async () => {
    const system = new TestSystem({ threads: 2, seed: SEED })
    const chatty = defineActor<{ chat(): boolean[] }, undefined>(({ parent }) => ({
      chat: () => [1, 2, 3].map(() => (parent as unknown as ActorRef<Nest>).tell.with({ onFull: 'drop' }).note()),
    }))
    const url = system.define(chatty)
    const parent = (await system.until(system.kernel(0).spawn(system.define(nest())))) as unknown as ActorRef<Nest>
    const child = (await system.until(parent.ask.hatch(url))) as unknown as ActorRef<{ chat(): boolean[] }>
    expect(await system.until(child.ask.chat())).toEqual([true, true, true])
  })
})

describe('an actor that is waiting to be restarted after its thread died', () => {
  const open = async () => {
    const system = new TestSystem({ threads: 3, seed: SEED })
    const log: string[] = []
    const url = system.define(logging(log))
    const options = { name: 'one', placement: 'shared', supervision: { pauseMs: 100 } } as const
    const spawned = await system.until(system.kernel(0).spawn(url, options))
    const ref = spawned as ActorRef<Node>
    expect(ref.address.thread).toBe(1)
    system.killThread(1)
    await system.run()
    return { system, ref, log }
  }

  it.each([
    { by: 0, how: 'stop' as const, reason: 'stopped' },
    { by: 0, how: 'kill' as const, reason: 'killed' },
    { by: 2, how: 'stop' as const, reason: 'stopped' },
    { by: 2, how: 'kill' as const, reason: 'killed' },
  ])('is not restarted if thread $by calls $how in the meantime', async ({ by, how, reason }) => {
    const { system, ref, log } = await open()
    const ended = system.kernel(by)[how](system.refIn(by, ref))
    await system.run()
    expect(await system.until(ended)).toMatchObject({ reason })
    await system.advance(10_000)
    expect(log.filter((line) => line.startsWith('set up'))).toHaveLength(1)
  })

  it.each([0, 2])('remains watched by thread %i across the restart', async (by) => {
    const { system, ref, log } = await open()
    const ended = system.kernel(by).watch(system.refIn(by, ref))
    await system.advance(10_000)
    expect(log.filter((line) => line.startsWith('set up'))).toHaveLength(2)
    system.refIn(by, ref).tell.note('alive')
    await system.run()
    void system.kernel(0).stop(ref)
    expect(await system.until(ended)).toEqual({ reason: 'stopped' })
    expect(log).toContain('one alive')
  })

  it('handles no message after kill() resolves, regardless of when it is killed', async () => {
    for (let steps = 0; steps < 40; steps++) {
      const system = new TestSystem({ threads: 2, seed: SEED + steps })
      let isEndReported = false
      let handledLate = 0
      const handling = defineActor<{ work(): void }>(() => ({
        work() {
          if (isEndReported) handledLate++
        },
      }))
      const options = { placement: 'shared', supervision: { pauseMs: 0 } } as const
      const spawned = await system.until(system.kernel(0).spawn(system.define(handling), options))
      const ref = spawned as unknown as ActorRef<{ work(): void }>
      system.killThread(1)
      const stepAndTell = async () => {
        await new Promise((resolve) => setImmediate(resolve))
        system.step()
        ref.tell.work()
      }
      for (let step = 0; step < steps; step++) await stepAndTell()
      const killed = system
        .kernel(0)
        .kill(ref)
        .then(() => {
          isEndReported = true
        })
      for (let step = 0; step < 40; step++) await stepAndTell()
      await system.until(killed)
      await system.run()
      expect([steps, handledLate]).toEqual([steps, 0])
    }
  })

  it('leaves no thread-termination timer behind if kill() is called after the actor has ended', async () => {
    const { system, ref } = await open()
    const kernel = system.kernel(0)
    await system.until(kernel.kill(ref))
    await system.advance(10_000)
    const gone = await system.until(kernel.spawn(system.define(defineActor(() => ({})))))
    await system.until(kernel.stop(gone))
    await system.run()
    for (const ended of [ref, gone]) {
      await system.until(kernel.kill(ended))
      expect(kernel.timers.nextMs).toBe(Number.POSITIVE_INFINITY)
    }
  })

  it('counts its restarts across threads, and reports the total in events', async () => {
    const { system, ref } = await open()
    expect(system.kernel(0).snapshot().actors).toMatchObject([{ path: '/one', state: 'restarting', restarts: 0 }])
    await system.advance(10_000)
    ref.tell.fail('broken')
    await system.advance(10_000)
    system.killThread(1)
    await system.advance(10_000)
    expect(system.kernel(1).snapshot().actors).toMatchObject([{ path: '/one', restarts: 3 }])
    await system.until(system.kernel(0).stop(ref))
    const reported = system.events.flatMap((event) =>
      event.type === 'restarted' ? [`restarted ${event.restarts}`] : [event.type],
    )
    expect(reported).toEqual(['spawned', 'restarted 1', 'failed', 'restarted 2', 'restarted 3', 'ended'])
  })

  it("appears in the snapshot of its parent's thread until it has restarted", async () => {
    const system = new TestSystem({ threads: 2, seed: SEED })
    const gates: (() => void)[] = []
    const slow = defineActor<object>(() => ({ onStart: () => new Promise<void>((resolve) => gates.push(resolve)) }))
    const spawned = system.kernel(0).spawn(system.define(slow), { name: 'one', placement: 'shared' })
    await system.run()
    gates[0]()
    await system.until(spawned)
    const shown = () => system.kernel(0).snapshot().actors
    expect(shown()).toEqual([])
    system.killThread(1)
    await system.advance(1_000)
    expect(gates).toHaveLength(2)
    expect(shown()).toMatchObject([{ path: '/one', state: 'restarting', restarts: 1 }])
    gates[1]()
    await system.run()
    expect(shown()).toEqual([])
  })

  it('is reported as ended exactly once if all its restarts fail', async () => {
    const system = new TestSystem({ threads: 2, seed: SEED })
    let starts = 0
    const fragile = defineActor<object>(() => ({
      onStart() {
        if (++starts > 1) throw new Error('cannot start again')
      },
    }))
    const options = { name: 'one', placement: 'shared', supervision: { restartsMax: 2 } } as const
    const ref = await system.until(system.kernel(0).spawn(system.define(fragile), options))
    system.killThread(1)
    await system.advance(10_000)
    expect(starts).toBe(3)
    expect(system.events.map(({ type }) => type)).toEqual(['spawned', 'failed', 'failed', 'ended'])
    expect(system.events.at(-1)).toMatchObject({ path: '/one', address: ref.address, end: { reason: 'exited' } })
  })

  it.each(['pinned', 'shared'] as const)(
    'gets another restart attempt if the first one fails: %s',
    async (placement) => {
      const system = new TestSystem({ threads: 2, seed: SEED })
      let starts = 0
      const fragile = defineActor<{ starts(): number }>(() => ({
        onStart() {
          if (++starts === 2) throw new Error('not yet')
        },
        starts: () => starts,
      }))
      const spawned = await system.until(system.kernel(0).spawn(system.define(fragile), { placement }))
      const ref = spawned as unknown as ActorRef<{ starts(): number }>
      const { thread } = ref.address
      system.killThread(thread)
      await system.advance(10_000)
      expect(await system.until(ref.ask.starts())).toBe(3)
      expect(await system.until(system.kernel(0).stop(ref))).toEqual({ reason: 'stopped' })
      await system.run()
      if (placement === 'pinned') expect(() => system.kernel(thread)).toThrow(`no thread ${thread}`)
    },
  )

  it('keeps its pinned thread if a killed child in that thread is slow to stop', async () => {
    const system = new TestSystem({ seed: SEED })
    const slow = defineActor<object>(() => ({ onStop: () => new Promise(() => {}) }))
    const parent = defineActor<{ hatch(): ActorRef<object> }, undefined>(({ spawn }) => ({ hatch: () => spawn(slow) }))
    const spawned = await system.until(system.kernel(0).spawn(system.define(parent)))
    const ref = spawned as unknown as ActorRef<{ hatch(): ActorRef<object> }>
    const child = await system.until(ref.ask.hatch())
    void system.kernel(0).kill(child)
    await system.advance(10_000)
    expect(await system.until(ref.ask.hatch())).toBeDefined()
    expect(system.events.filter(({ type }) => type === 'restarted')).toEqual([])
  })

  it('does not leak its pinned thread if its parent dies before the next attempt', async () => {
    const system = new TestSystem({ seed: SEED })
    let starts = 0
    const fragile = system.define(
      defineActor<object>(() => ({
        onStart() {
          if (++starts > 1) throw new Error('cannot start again')
        },
      })),
    )
    const parent = defineActor<{ hatch(): Promise<void> }, undefined>(({ spawn }) => ({
      async hatch() {
        await spawn(fragile, { supervision: { pauseMs: 1_000 } })
      },
    }))
    const spawned = await system.until(system.kernel(0).spawn(system.define(parent)))
    await system.until((spawned as unknown as ActorRef<{ hatch(): Promise<void> }>).ask.hatch())
    system.killThread(2)
    await system.advance(1_000)
    expect(starts).toBe(2)
    expect(system.kernel(2).cells.count).toBe(1)
    system.killThread(1)
    await system.run()
    expect(() => system.kernel(2)).toThrow('no thread 2')
  })

  it('remains watched across a failed restart, even if the watch begins while the failed incarnation is stopping', async () => {
    const system = new TestSystem({ threads: 3, seed: SEED })
    let starts = 0
    let release = () => {}
    const fragile = defineActor<object>(() => ({
      onStart() {
        if (++starts === 2) throw new Error('not yet')
      },
      onStop: () =>
        new Promise<void>((resolve) => {
          release = resolve
        }),
    }))
    const options = { placement: 'shared' } as const
    const ref = await system.until(system.kernel(0).spawn(system.define(fragile), options))
    system.killThread(ref.address.thread)
    await system.advance(1_000)
    expect(starts).toBe(2)
    let isOver = false
    const ended = system.kernel(2).watch(system.refIn(2, ref))
    void ended.then(() => {
      isOver = true
    })
    await system.run()
    release()
    await system.advance(1_000)
    expect([starts, isOver]).toEqual([3, false])
    void system.kernel(0).stop(ref)
    await system.run()
    release()
    expect(await system.until(ended)).toEqual({ reason: 'stopped' })
  })

  it('rejects asks immediately until it has restarted', async () => {
    const { system, ref } = await open()
    const { nowMs } = system
    await expect(system.until(ref.ask.later('x'))).rejects.toMatchObject({ code: 'ACTOR_STOPPED' })
    expect(system.nowMs).toBe(nowMs)
    expect(system.kernel(0).deadLetters.counts['thread-ended']).toBeGreaterThan(0)
  })

  it('rejects asks with "is being restarted", or with "may be restarting" if the asking thread cannot be sure', async () => {
    const { system, ref } = await open()
    const refusals = async () => {
      const errors: string[] = []
      for (const thread of [0, 2]) {
        const asked = system.refIn(thread, ref).ask.later('x')
        errors.push(await system.until(asked.catch((error) => `${error.code} ${error.message}`)))
      }
      return errors
    }
    const restarting = [/^ACTOR_STOPPED.*is being restarted.*ask again/, /^ACTOR_STOPPED.*may be restarting.*ask again/]
    const matching = restarting.map((pattern) => expect.stringMatching(pattern))
    expect(await refusals()).toEqual(matching)
    // The thread has been replaced, but the actor has not restarted yet.
    await system.kernel(0).services.replaceThread(1)
    expect(await refusals()).toEqual(matching)
    await system.advance(1_000)
    expect(await refusals()).toEqual(['x', 'x'])
  })

  it('rejects asks with the cause of the failure if supervision stops it instead of restarting it', async () => {
    const system = new TestSystem({ threads: 2, seed: SEED })
    const options = { placement: 'shared', supervision: { onFailure: 'stop' } } as const
    const ref = (await system.until(system.kernel(0).spawn(system.define(logging([])), options))) as ActorRef<Node>
    system.killThread(1, { reason: 'out-of-memory', error: new Error('heap full') })
    await system.run()
    await expect(system.until(ref.ask.later('x'))).rejects.toMatchObject({
      code: 'ACTOR_STOPPED',
      message: expect.stringMatching(/has ended.*spawn it again/),
      cause: { message: 'heap full' },
    })
  })
})
