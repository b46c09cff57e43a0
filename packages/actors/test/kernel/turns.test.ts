import { describe, expect, it, vi } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { SEED } from '../support/seeded.js'

interface Worker {
  work(n: number): void
}

describe('actor turns', () => {
  it('are short if other actors are waiting, so that no actor monopolizes a thread', () => {
    const system = new TestSystem({ seed: SEED })
    const kernel = system.kernel()
    const order: string[] = []
    const worker = defineActor<Worker>(({ name }) => ({ work: () => void order.push(name) }))
    const options = { mailbox: { bytesMax: 1_000_000 } }
    const [busy, other] = ['busy', 'other'].map((name) => system.spawn(worker, { ...options, name }))
    for (let n = 0; n < 1_000; n++) busy.tell.work(n)
    other.tell.work(0)
    kernel.run()
    expect(order.indexOf('other')).toBeLessThan(100)
    expect(order).toHaveLength(1_001)
  })

  it('are limited to the number of messages passed to run(), and another run is scheduled for the rest', () => {
    const system = new TestSystem({ seed: SEED })
    const kernel = system.kernel()
    let handled = 0
    const ref = system.spawn(defineActor<Worker>(() => ({ work: () => void handled++ })))
    for (let n = 0; n < 100; n++) ref.tell.work(n)
    kernel.run(10)
    expect(handled).toBe(10)
    kernel.run(10)
    expect(handled).toBe(20)
    while (system.step());
    expect(handled).toBe(100)
  })

  it('end after a slow message, so that a kill need not wait for the rest of the mailbox', async () => {
    const system = new TestSystem({ seed: SEED })
    const kernel = system.kernel()
    let nowMs = 0
    vi.spyOn(kernel.services, 'nowMs').mockImplementation(() => nowMs)
    let handled = 0
    const slow = defineActor<Worker>(() => ({
      work() {
        handled++
        nowMs += 100
      },
    }))
    const ref = system.spawn(slow)
    for (let n = 0; n < 10; n++) ref.tell.work(n)
    kernel.run()
    expect(handled).toBe(1)
    const end = kernel.kill(ref)
    await system.until(end)
    expect(handled).toBe(1)
  })

  it('deliver system notifications before ordinary messages', async () => {
    const system = new TestSystem({ seed: SEED })
    const log: string[] = []
    const ended = system.spawn(defineActor<Worker>(() => ({ work: () => {} })))
    const ref = system.spawn(
      defineActor<Worker>(({ watch }) => {
        watch(ended)
        return { work: (n) => void log.push(`message ${n}`), onEnded: () => void log.push('ended') }
      }),
    )
    await system.run()
    for (let n = 0; n < 50; n++) ref.tell.work(n)
    const end = system.kernel().kill(ended)
    system.kernel().run(1)
    await system.until(end)
    expect(log.indexOf('ended')).toBeLessThan(3)
  })
})

describe('kernel introspection', () => {
  it('a snapshot lists the tree of actors with their state, mailbox depth and counters', async () => {
    const system = new TestSystem({ seed: SEED })
    const child = defineActor<{ fail(): void; wait(): Promise<void> }>(() => ({
      fail() {
        throw new Error('broken')
      },
      wait: () => new Promise(() => {}),
    }))
    const parent = defineActor(({ spawn }) => {
      const failing = spawn(child, { name: 'failing' })
      const waiting = spawn(child, { name: 'waiting' })
      failing.tell.fail()
      for (let n = 0; n < 3; n++) waiting.tell.wait()
      return {}
    })
    system.spawn(parent, { name: 'parent' })
    await system.advance(1_000)
    const { actors, actorCount, undelivered, handled } = system.kernel().snapshot()
    expect(actors).toMatchObject([
      { path: '/parent', state: 'running', children: 2, mailbox: 0 },
      { path: '/parent/failing', state: 'running', restarts: 1, handled: 1, mailbox: 0 },
      { path: '/parent/waiting', state: 'running', restarts: 0, handled: 1, mailbox: 2 },
    ])
    expect({ actorCount, handled, dead: undelivered.total }).toEqual({ actorCount: 3, handled: 2, dead: 0 })
    expect(system.kernel().snapshot(1).actors).toHaveLength(1)
  })

  it('every dead letter is counted, but events about them are emitted at most once per second', async () => {
    const system = new TestSystem({ seed: SEED })
    const ref = system.spawn(
      defineActor<Worker>(() => ({ work: () => {} })),
      { name: 'gone' },
    )
    await system.until(system.kernel().stop(ref))
    for (let n = 0; n < 1_000; n++) ref.tell.work(n)
    const events = () => system.events.filter((event) => event.type === 'dead-letters')
    expect(events()).toMatchObject([{ count: 1, total: 1, reason: 'no-actor', method: 'work' }])
    await system.advance(999)
    expect(events()).toHaveLength(1)
    await system.advance(1)
    expect(events()[1]).toMatchObject({ count: 999, total: 1_000 })
    await system.advance(10_000)
    expect(events()).toHaveLength(2)
    ref.tell.work(1)
    expect(events()).toHaveLength(3)
    expect(system.kernel().deadLetters.counts['no-actor']).toBe(1_001)
  })
})
