import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type ActorRef, ActorSystem, defineActor } from '#actors/index.js'
import { actorUrl, codeOf, startSystem, type Tally, type TallyModule } from './fixture.js'

describe('an actor system', () => {
  test('spawns a module in its own thread, where the actor can be asked, found and stopped', async () => {
    const { system } = await startSystem()
    const tally = await system.spawn<TallyModule>(actorUrl('tally'), { name: 'tally', args: { start: 3 } })
    expect(tally.tell.add(4)).toBe(true)
    expect(await tally.ask.total()).toBe(7)
    expect(await tally.ask.threadId()).not.toBe(0)
    const found = await system.find<Tally>('tally')
    expect(found).toBe(tally)
    expect(await found!.ask.total()).toBe(7)
    const watched = system.watch(tally)
    expect(await system.stop(tally)).toEqual({ reason: 'stopped' })
    expect(await watched).toEqual({ reason: 'stopped' })
    expect(await system.find('tally')).toBeUndefined()
    expect(await codeOf(tally.ask.total())).toBe('ACTOR_STOPPED')
    // The name can be used again.
    const next = await system.spawn<TallyModule>(actorUrl('tally'), { name: 'tally', args: undefined })
    expect(await next.ask.total()).toBe(0)
  })

  test('runs blocking and shared actors, which behave the same for callers', async () => {
    const { system } = await startSystem({ sharedThreadsMax: 2 })
    const refs: ActorRef<Tally>[] = []
    for (const options of [
      { loop: 'blocking' },
      { placement: 'shared' },
      { placement: 'shared' },
      { placement: 'shared' },
    ] as const) {
      refs.push(await system.spawn<TallyModule>(actorUrl('tally'), { ...options, args: { start: 1 } }))
    }
    for (const ref of refs) ref.tell.add(1)
    expect(await Promise.all(refs.map((ref) => ref.ask.total()))).toEqual([2, 2, 2, 2])
    const threads = await Promise.all(refs.map((ref) => ref.ask.threadId()))
    expect(new Set(threads).size).toBe(3)
    expect(threads[1]).toBe(threads[3])
  })

  test("supports shared threads with a blocking loop, and reserves a bulkhead's thread for that bulkhead's actors", async () => {
    const { system } = await startSystem({ sharedThreadsMax: 1 })
    const threadOf = async (options: object): Promise<number> => {
      const ref = await system.spawn<TallyModule>(actorUrl('tally'), { ...options, args: { start: 0 } })
      return ref.ask.threadId()
    }
    const shared = { placement: 'shared' } as const
    const evented = [await threadOf(shared), await threadOf(shared)]
    const blocking = [await threadOf({ ...shared, loop: 'blocking' }), await threadOf({ ...shared, loop: 'blocking' })]
    const slow = [await threadOf({ bulkhead: 'slow' }), await threadOf({ ...shared, bulkhead: 'slow' })]
    const other = await threadOf({ bulkhead: 'slow', loop: 'blocking' })
    for (const pair of [evented, blocking, slow]) expect(pair[0]).toBe(pair[1])
    expect(new Set([evented[0], blocking[0], slow[0], other]).size).toBe(4)
    const { threads } = await system.inspect()
    expect(threads.map(({ name, kind, loop }) => [name, kind, loop])).toEqual([
      ['opener', 'opener', 'evented'],
      ['shared 0', 'shared', 'evented'],
      ['shared blocking 0', 'shared', 'blocking'],
      ['shared "slow"', 'shared', 'evented'],
      ['shared blocking "slow"', 'shared', 'blocking'],
    ])
    for (const bulkhead of ['', 5, 'x'.repeat(201)]) {
      expect(await codeOf(threadOf({ bulkhead }))).toBe('INVALID_ARGUMENT')
    }
    expect(await codeOf(threadOf({ placement: 'pinned', bulkhead: 'slow' }))).toBe('INVALID_ARGUMENT')
  })

  test('finds actors in its own thread by name, and keeps names unique', async () => {
    const { system } = await startSystem()
    const one = defineActor<{ hello(): string }>(() => ({ hello: () => 'hello' }))
    const ref = system.spawn(one, { name: 'one' })
    expect(await system.find('one')).toBe(ref)
    expect(() => system.spawn(one, { name: 'one' })).toThrow(expect.objectContaining({ field: 'name' }))
    expect(await codeOf(system.spawn<TallyModule>(actorUrl('tally'), { name: 'one', args: { start: 0 } }))).toBe(
      'INVALID_ARGUMENT',
    )
    await system.stop(ref)
    expect(await system.find('one')).toBeUndefined()
    expect(await system.spawn(one, { name: 'one' }).ask.hello()).toBe('hello')
  })

  test('rejects calls while it is closing, and never throws synchronously', async () => {
    const { system } = await startSystem()
    const ref = await system.spawn<TallyModule>(actorUrl('tally'), { args: { start: 0 } })
    const starting = [1, 2, 3].map((start) =>
      codeOf(
        system.spawn<TallyModule>(actorUrl('tally'), { placement: start === 1 ? 'shared' : 'pinned', args: { start } }),
      ),
    )
    const ended = system.watch(ref)
    const closed = system.close()
    const calls = [
      system.spawn<TallyModule>(actorUrl('tally'), { args: { start: 0 } }),
      system.find('x'),
      system.watch(ref),
      system.stop(ref),
      system.kill(ref),
      system.inspect(),
    ]
    expect(new Set(await Promise.all(calls.map(codeOf)))).toEqual(new Set(['CLOSED']))
    // An actor still replies until the stop request reaches it.
    expect(await ended).toMatchObject({ reason: 'stopped' })
    expect(['ACTOR_STOPPED', 'CLOSED']).toContain(await codeOf(ref.ask.total()))
    for (const code of await Promise.all(starting)) {
      expect(['ACTOR_STOPPED', 'CLOSED', 'SPAWN_FAILED']).toContain(code)
    }
    await closed
    expect(await codeOf(ref.ask.total())).toMatch(/^(ACTOR_STOPPED|CLOSED)$/)
    expect(ref.tell.add(1)).toBe(true)
    await ref.ready()
    await system.close()
  })

  test("does not propagate a registry subscriber's error to the caller that changed the name", async () => {
    const { system } = await startSystem()
    const thrown: unknown[] = []
    const onThrown = (error: unknown) => thrown.push(error)
    const others = process.listeners('unhandledRejection')
    process.removeAllListeners('unhandledRejection').on('unhandledRejection', onThrown)
    onTestFinished(() => {
      process.off('unhandledRejection', onThrown)
      for (const listener of others) process.on('unhandledRejection', listener)
    })
    const names: boolean[] = []
    system.subscribe('one', () => {
      throw new Error('on purpose')
    })
    system.subscribe('one', (ref) => names.push(ref !== undefined))
    const ref = system.spawn(
      defineActor<object>(() => ({})),
      { name: 'one' },
    )
    await system.stop(ref)
    expect(await system.find('one')).toBeUndefined()
    expect(names).toEqual([false, true, false])
    // Node reports unhandled rejections only after the pending microtasks have run.
    while (thrown.length < 3) await new Promise((resolve) => setImmediate(resolve))
  })

  test("accepts timeouts that exceed the range of Node's timers", async () => {
    const { system } = await startSystem()
    const warnings: Error[] = []
    const onWarning = (warning: Error) => warnings.push(warning)
    process.on('warning', onWarning)
    onTestFinished(() => void process.off('warning', onWarning))
    const aborted = new AbortController()
    const stuck = system.spawn(defineActor(() => ({ hang: () => once(aborted.signal, 'abort').then(() => {}) })))
    const asked = stuck.ask.with({ timeoutMs: 2 ** 40, signal: aborted.signal }).hang()
    await new Promise((resolve) => setTimeout(resolve, 20))
    aborted.abort(new Error('no more'))
    await expect(asked).rejects.toThrow('no more')
    expect(warnings).toEqual([])
  })

  test('does not starve the event loop when its actors always have messages', async () => {
    const { system } = await startSystem()
    let isOver = false
    let messages = 0
    const busy = system.spawn(
      defineActor<{ work(): void }>(({ self }) => ({
        work() {
          messages++
          if (!isOver) self.tell.work()
        },
      })),
    )
    busy.tell.work()
    // Neither wait would end if the actor monopolized the thread.
    while (messages === 0) await new Promise((resolve) => setTimeout(resolve, 1))
    const before = messages
    while (messages === before) await new Promise((resolve) => setTimeout(resolve, 1))
    isOver = true
    expect(messages).toBeGreaterThan(before)
  })

  test('runs actors that are defined in its own thread', async () => {
    const { system } = await startSystem()
    const other = await system.spawn<TallyModule>(actorUrl('tally'), { args: { start: 0 } })
    const sum = system.spawn(
      defineActor<{ of(ref: ActorRef<Tally>, n: number): Promise<number> }>(() => ({
        async of(ref, n) {
          ref.tell.add(n)
          return ref.ask.total()
        },
      })),
    )
    expect(await sum.ask.of(other, 5)).toBe(5)
  })

  test('is shared by all threads that attach to it, and a thread can attach repeatedly', async () => {
    const { system } = await startSystem()
    const tally = await system.spawn<TallyModule>(actorUrl('tally'), { name: 'tally', args: { start: 0 } })
    const worker = new Worker(new URL('../workers/system-attached.js', import.meta.url), {
      workerData: system.handle(),
    })
    const exited = new Promise((resolve) => worker.once('exit', resolve))
    const [report] = await new Promise<[unknown]>((resolve) => worker.once('message', (message) => resolve([message])))
    expect(report).toEqual({ total: 10, spawned: 1, isSame: true, kind: 'attached', after: 'CLOSED', asked: 'CLOSED' })
    expect(await exited).toBe(0)
    expect(await tally.ask.total()).toBe(10)
    const spawned = await system.find<Tally>('from-attached')
    expect(await spawned!.ask.total()).toBe(1)
  })

  test('notices when an attached thread is terminated', async () => {
    const { system, events } = await startSystem()
    const worker = new Worker(new URL('../workers/system-attached.js', import.meta.url), {
      workerData: { ...system.handle(), staysIn: true },
    })
    await new Promise((resolve) => worker.once('message', resolve))
    const { threads } = await system.inspect()
    const attached = threads.find(({ kind }) => kind === 'attached')!
    const inside = await system.find<Tally>('inside')
    expect(await inside!.ask.total()).toBe(3)
    await worker.terminate()
    expect((await events.next('thread-ended', ({ thread }) => thread === attached.thread)).end.reason).toBe('exited')
    expect(await codeOf(inside!.ask.total())).toMatch(/^ACTOR_/)
  })

  test("rejects asks with ACTOR_STOPPED after the actor's thread has detached cleanly", async () => {
    const { system, events } = await startSystem()
    const worker = new Worker(new URL('../workers/system-attached.js', import.meta.url), {
      workerData: { ...system.handle(), staysIn: true },
    })
    await once(worker, 'message')
    const inside = (await system.find<Tally>('inside'))!
    worker.postMessage('leave')
    const { end } = await events.next('thread-ended', ({ thread }) => thread === inside.address.thread)
    expect(end.reason).toBe('stopped')
    expect(await codeOf(inside.ask.total())).toBe('ACTOR_STOPPED')
    await once(worker, 'exit')
  })

  test('immediately releases a thread that is detaching when the system closes', async () => {
    const { system } = await startSystem()
    const worker = new Worker(new URL('../workers/system-attached.js', import.meta.url), {
      workerData: { ...system.handle(), staysIn: 'for long' },
    })
    await once(worker, 'message')
    worker.postMessage('leave')
    expect(await once(worker, 'message')).toEqual(['stopping'])
    const left = once(worker, 'message')
    await system.close()
    expect(await left).toEqual([{ left: undefined }])
  })

  test('shows the tree of its actors', async () => {
    const { system } = await startSystem()
    const parent = await system.spawn<typeof import('../workers/actor-parent.js')>(actorUrl('parent'), {
      name: 'parent',
      args: undefined,
    })
    await parent.ask.spawnChild('local')
    await parent.ask.spawnChild('remote', { placement: 'pinned' })
    await parent.ask.tellChild('remote', 7)
    const { actors, threads, undelivered } = await system.inspect()
    expect(actors).toMatchObject([
      {
        path: '/parent',
        state: 'running',
        handled: 3,
        mailbox: 0,
        children: [
          { path: '/parent/local', name: 'local', handled: 0 },
          { path: '/parent/remote', name: 'remote', handled: 2 },
        ],
      },
    ])
    expect(threads.map(({ kind, name }) => [kind, name])).toEqual([
      ['opener', 'opener'],
      ['pinned', 'parent'],
      ['pinned', 'remote'],
    ])
    expect(undelivered.total).toBe(0)
    await system.stop(parent)
    expect((await system.inspect()).actors).toEqual([])
  })

  test('emits lifecycle events, and at most one dead-letter event per second for each thread', async () => {
    const { system, events } = await startSystem()
    const tally = await system.spawn<TallyModule>(actorUrl('tally'), { name: 'tally', args: { start: 0 } })
    expect(await codeOf(tally.ask.fail())).toBe('ACTOR_FAILED')
    expect(await tally.ask.total()).toBe(0)
    await system.stop(tally)
    for (let n = 0; n < 1_000; n++) tally.tell.add(1)
    await events.next('thread-ended')
    expect((await events.next('dead-letters')).count).toBeGreaterThan(0)
    expect(await codeOf(tally.ask.total())).toBe('ACTOR_STOPPED')
    expect((await system.inspect()).undelivered.total).toBe(1_001)
    expect(events.all.filter(({ type }) => type === 'dead-letters').length).toBeLessThan(5)
    const types = events.all.flatMap((event) => ('path' in event && event.path === '/tally' ? [event.type] : []))
    expect(types.filter((type) => type !== 'dead-letters')).toEqual(['spawned', 'failed', 'restarted', 'ended'])
  })

  test('rejects invalid arguments, and every call after it is closed', async () => {
    await expect(ActorSystem.start({ sharedThreadsMax: 0 })).rejects.toMatchObject({ field: 'sharedThreadsMax' })
    await expect(ActorSystem.attach({} as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'handle' })
    const system = await ActorSystem.start()
    const handle = system.handle()
    const tally = await system.spawn<TallyModule>(actorUrl('tally'), { args: { start: 0 } })
    await system.close()
    await system.close()
    for (const call of [
      () => system.handle(),
      () => system.spawn(actorUrl('tally')),
      () => system.find('tally'),
      () => system.stop(tally),
      () => system.inspect(),
      () => ActorSystem.attach(handle),
    ])
      expect(await codeOf((async () => call())())).toBe('CLOSED')
    expect(system.ref().unref()).toBe(system)
  })
})
