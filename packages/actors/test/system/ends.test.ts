import { describe, expect, test } from 'vitest'
import { type ActorRef, type ActorSystem, defineActor, type End } from '#actors/index.js'
import { shutGate } from '../support/gate.js'
import { actorUrl, codeOf, type EndsModule, type LateModule, startSystem, type WatcherModule } from './fixture.js'

type Ends = EndsModule['default'] extends { types?: { protocol: infer P } } ? P : never

/** Spawns an actor that is not restarted. */
function spawnEnds(system: ActorSystem, placement: 'pinned' | 'shared' = 'pinned'): Promise<ActorRef<Ends>> {
  return system.spawn<EndsModule>(actorUrl('ends'), {
    placement,
    args: undefined,
    supervision: { onFailure: 'stop' },
  }) as Promise<ActorRef<Ends>>
}

describe('the end of an actor is reported, whatever its cause', () => {
  const causes: [string, (ref: ActorRef<Ends>) => void, End['reason'], RegExp | undefined][] = [
    ['its own stop', (ref) => ref.tell.finish(), 'stopped', undefined],
    ['a throw', (ref) => ref.tell.throwIt(), 'failed', /thrown on purpose/],
    ['a thrown DOMException', (ref) => ref.tell.abortIt(), 'failed', /aborted/],
    ['a rejected promise', (ref) => ref.tell.rejectIt(), 'failed', /rejected on purpose/],
  ]
  for (const placement of ['pinned', 'shared'] as const) {
    test(`for a ${placement} actor: ${causes.map(([name]) => name).join(', ')}`, async () => {
      const { system } = await startSystem()
      for (const [name, cause, reason, message] of causes) {
        const ref = await spawnEnds(system, placement)
        const watched = system.watch(ref)
        cause(ref)
        const end = await watched
        expect(end.reason, name).toBe(reason)
        expect(end.error?.message, name).toEqual(message === undefined ? undefined : expect.stringMatching(message))
        // A later watcher gets the same result.
        expect((await system.watch(ref)).reason, name).toBe(reason)
      }
    })
  }

  test('when process.exit() is called in its thread', async () => {
    const { system, events } = await startSystem()
    const ref = await spawnEnds(system)
    const pending = codeOf(ref.ask.with({ timeoutMs: 60_000 }).exitThread(3))
    expect(await system.watch(ref)).toMatchObject({ reason: 'exited', error: { message: expect.stringMatching('3') } })
    expect(await pending).toBe('ACTOR_FAILED')
    expect(await codeOf(ref.ask.ping())).toMatch(/^ACTOR_/)
    expect((await events.next('thread-ended')).end.reason).toBe('exited')
  })

  test('when an uncaught error is thrown outside its turn', async () => {
    const { system } = await startSystem()
    const ref = await spawnEnds(system)
    ref.tell.uncaught()
    expect(await system.watch(ref)).toMatchObject({
      reason: 'failed',
      error: { message: expect.stringMatching('uncaught on purpose') },
    })
  })

  test('an uncaught error outside its turn is also reported to watchers and askers in a third thread', async () => {
    const { system } = await startSystem()
    const ref = await spawnEnds(system)
    const other = await system.spawn<WatcherModule>(actorUrl('watcher'), { args: undefined })
    const seen = other.ask.with({ timeoutMs: 60_000 }).watchToItsEnd(ref)
    expect(await seen).toEqual({ reason: 'failed', message: 'uncaught on purpose', asked: 'ACTOR_FAILED' })
  })

  test('when its thread runs out of memory', async () => {
    const { system } = await startSystem({ resourceLimits: { maxOldGenerationSizeMb: 32 } })
    const ref = await spawnEnds(system)
    ref.tell.useUpMemory()
    expect((await system.watch(ref)).reason).toBe('out-of-memory')
  })

  test('kill() ends an actor that blocks its thread, after a thread-blocked event', async () => {
    const { system, events } = await startSystem({ blockedMs: 50 })
    const ref = await spawnEnds(system)
    const ended = system.watch(ref)
    ref.tell.block(3_600_000)
    expect(await events.next('thread-blocked')).toMatchObject({ thread: ref.address.thread })
    expect(await system.kill(ref)).toMatchObject({ reason: 'killed' })
    expect((await ended).reason).toBe('killed')
  })

  test('kill() of a blocked actor prevents its restart, and its asks are rejected with ACTOR_STOPPED', async () => {
    const { system, events } = await startSystem({ blockedMs: 50 })
    const ref = await system.spawn<EndsModule>(actorUrl('ends'), { args: undefined })
    const asks = [ref.ask.with({ timeoutMs: 60_000 }).block(3_600_000), ref.ask.with({ timeoutMs: 60_000 }).ping()]
    await events.next('thread-blocked')
    const codes = Promise.all(asks.map(codeOf))
    expect(await system.kill(ref)).toMatchObject({ reason: 'killed' })
    expect(await codes).toEqual(['ACTOR_STOPPED', 'ACTOR_STOPPED'])
    expect(await codeOf(ref.ask.ping())).toBe('ACTOR_STOPPED')
    expect(events.all.filter(({ type }) => type === 'thread-started')).toHaveLength(1)
  })

  test('an actor in a third thread can kill a blocked actor that has unlimited restarts', async () => {
    const { system, events } = await startSystem({ blockedMs: 50 })
    const supervision = { restartsMax: Number.POSITIVE_INFINITY }
    const ref = await system.spawn<EndsModule>(actorUrl('ends'), { args: undefined, supervision })
    const other = await system.spawn<WatcherModule>(actorUrl('watcher'), { args: undefined })
    ref.tell.block(3_600_000)
    await events.next('thread-blocked')
    expect(await other.ask.with({ timeoutMs: 120_000 }).killIt(ref)).toBe('killed')
  })

  test.each(['stop', 'kill'] as const)(
    'after %s(), asks are rejected with ACTOR_STOPPED both while the thread exits and afterwards',
    async (how) => {
      const { system } = await startSystem()
      for (let round = 0; round < 5; round++) {
        const ref = await spawnEnds(system)
        let isOver = false
        const ended = system[how](ref).finally(() => {
          isOver = true
        })
        const codes = new Set<unknown>()
        const { thread } = ref.address
        for (let after = 0; after < 20; after += isOver ? 1 : 0) codes.add(await codeOf(ref.ask.ping()))
        await ended
        while ((await system.inspect()).threads.some((each) => each.thread === thread))
          codes.add(await codeOf(ref.ask.ping()))
        codes.delete('no error but 1')
        expect([...codes]).toEqual(['ACTOR_STOPPED'])
      }
    },
  )

  test('a thread-unblocked event is emitted when a blocked thread resumes', async () => {
    const open = shutGate()
    const { system, events } = await startSystem({ blockedMs: 50 })
    const ref = await spawnEnds(system, 'shared')
    ref.tell.blockAtGate()
    await events.next('thread-blocked')
    open()
    expect(await events.next('thread-unblocked')).toMatchObject({ thread: ref.address.thread })
    expect(await ref.ask.ping()).toBe(1)
  })

  test('an actor whose thread exits is restarted in a new thread, at the same address', async () => {
    const { system, events } = await startSystem()
    const ref = await system.spawn<EndsModule>(actorUrl('ends'), { args: undefined, supervision: { pauseMs: 1 } })
    const died = codeOf(ref.ask.exitThread(1))
    expect(await died).toBe('ACTOR_FAILED')
    await events.next('thread-started', ({ thread }) => thread === ref.address.thread)
    // The first asks may arrive before the restart, and are rejected immediately.
    while ((await codeOf(ref.ask.ping())) !== 'no error but 1') await new Promise((resolve) => setImmediate(resolve))
    expect(await events.next('restarted')).toMatchObject({ address: ref.address, restarts: 1 })
    expect((await system.inspect()).actors).toMatchObject([{ restarts: 1 }])
    expect(await system.stop(ref)).toEqual({ reason: 'stopped' })
  })
})

describe('a pinned thread', () => {
  const counting = defineActor(() => {
    let starts = 0
    return { next: () => ++starts }
  })

  test("retries its actor's restart if the first attempt fails", async () => {
    const { system, events } = await startSystem()
    const starts = system.spawn(counting)
    const ref = await system.spawn<LateModule>(actorUrl('late'), {
      args: { starts, throwsAt: 2 },
      supervision: { pauseMs: 1 },
    })
    expect(await codeOf(ref.ask.exitThread())).toBe('ACTOR_FAILED')
    expect(await events.next('restarted')).toMatchObject({ address: ref.address, restarts: 2 })
    expect(await ref.ask.ping()).toBe(1)
  })

  test('frees its number for reuse if it exits while the actor is starting', async () => {
    const { system, events } = await startSystem()
    const starts = system.spawn(counting)
    for (let spawn = 0; spawn < 3; spawn++) {
      const spawned = system.spawn<LateModule>(actorUrl('late'), { args: { starts, exits: true } })
      expect(await codeOf(spawned)).toBe('SPAWN_FAILED')
    }
    const threads = events.all.flatMap((event) => (event.type === 'thread-started' ? [event.thread] : []))
    expect(threads).toEqual([1, 1, 1])
  })
})
