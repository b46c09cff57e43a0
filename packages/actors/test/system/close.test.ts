import { describe, expect, test } from 'vitest'
import { defineActor } from '#actors/index.js'
import { actorUrl, codeOf, type EndsModule, startSystem } from './fixture.js'

describe('closing an actor system', () => {
  test('stops actors after they have drained their mailboxes, including children in other threads', async () => {
    const { system, events } = await startSystem()
    const parent = await system.spawn<typeof import('../workers/actor-parent.js')>(actorUrl('parent'), {
      name: 'parent',
      args: undefined,
    })
    const child = await parent.ask.spawnChild('child', { placement: 'pinned' })
    for (let n = 0; n < 100; n++) child.tell.add(1)
    const counted = child.ask.total()
    await system.close()
    expect(await counted).toBe(100)
    const ended = events.all.flatMap((event) => (event.type === 'ended' ? [event.path] : []))
    // The events come from two threads, so their order is undefined.
    expect(ended.sort()).toEqual(['/parent', '/parent/child'])
    expect(events.all.filter(({ type }) => type === 'thread-ended')).toHaveLength(2)
  })

  test("releases senders that wait for a stuck actor's mailbox, and drops later messages to it", async () => {
    const { system } = await startSystem()
    const stuck = system.spawn(
      defineActor<{ work(): Promise<void> }>(() => ({ work: () => new Promise(() => {}) })),
      { mailbox: { bytesMax: 500 } },
    )
    while (stuck.tell.with({ onFull: 'drop' }).work()) {}
    const waits = [stuck.ready(), stuck.tell.with({ onFull: 'wait' }).work()]
    await expect(system.close({ deadlineMs: 50 })).rejects.toMatchObject({ code: 'STOP_TIMEOUT' })
    await Promise.all(waits)
    for (let sent = 0; sent < 100; sent++) expect(stuck.tell.work()).toBe(true)
    await stuck.ready()
  })

  test('does not shorten a deadline that exceeds the range of a timer', async () => {
    const { system } = await startSystem()
    const busy = await system.spawn<EndsModule>(actorUrl('ends'), { args: undefined })
    const blocked = busy.ask.block(100)
    await system.close({ deadlineMs: Number.MAX_SAFE_INTEGER })
    expect(await blocked).toBeUndefined()
  })

  test('names the actors that did not stop in time, and terminates their threads', async () => {
    const { system, events } = await startSystem()
    const stuck = await system.spawn<EndsModule>(actorUrl('ends'), { name: 'stuck', args: undefined })
    await stuck.ask.with({ timeoutMs: 60_000 }).ping()
    stuck.tell.block(3_600_000)
    const watched = codeOf(system.watch(stuck))
    const unanswered = codeOf(stuck.ask.with({ timeoutMs: 60_000 }).ping())
    await expect(system.close({ deadlineMs: 100 })).rejects.toMatchObject({
      code: 'STOP_TIMEOUT',
      actors: ['/stuck'],
    })
    expect(await unanswered).toMatch(/ACTOR_|CLOSED/)
    // The watch either resolved, or was rejected by the close.
    expect(await watched).toMatch(/^CLOSED$|no error/)
    expect(events.all.filter(({ type }) => type === 'thread-ended')).toHaveLength(1)
  })
})
