import { describe, expect, it } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import type { ActorRef } from '#actors/system/kernel/ref.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { SEED } from '../support/seeded.js'

interface Sum {
  done(value: number): void
}

/** A tree in which each actor spawns ten children, sums their replies, and stops. */
const skynet = defineActor<Sum, { first: number; size: number; to: ActorRef<Sum> }>(({ args, self, spawn, stop }) => {
  const { first, size, to } = args
  let left = 10
  let sum = 0
  return {
    onStart() {
      if (size === 1) {
        to.tell.done(first)
        stop()
        return
      }
      const part = size / 10
      for (let n = 0; n < 10; n++) void spawn(skynet, { args: { first: first + n * part, size: part, to: self } })
    },
    done(value) {
      sum += value
      if (--left > 0) return
      to.tell.done(sum)
      stop()
    },
  }
})

describe('large numbers of actors', () => {
  it('need fewer than 100 slots at a time for a tree with 10,000 short-lived leaves', async () => {
    const system = new TestSystem({ seed: SEED })
    const kernel = system.kernel()
    const probe = system.probe<Sum>()
    system.spawn(skynet, { args: { first: 0, size: 10_000, to: probe.ref } })
    let most = 0
    while (system.step()) most = Math.max(most, kernel.cells.count)
    expect(await probe.expectMessage('done')).toMatchObject({ args: [(10_000 * 9_999) / 2] })
    expect(most).toBeLessThan(100)
    expect(kernel.cells.count).toBe(2)
  })

  it('that keep spawning more actors do not starve the others', async () => {
    const system = new TestSystem({ seed: SEED })
    let hasTurn = false
    const endless = defineActor<object>(({ spawn, stop }) => ({
      onStart() {
        // Stop spawning once the other actor has run. Each child's path is longer than its parent's, so a long chain would exhaust memory.
        if (!hasTurn) void spawn(endless)
        stop()
      },
    }))
    const hello = (): string => {
      hasTurn = true
      return 'hello'
    }
    const ref = system.spawn(defineActor<{ hello(): string }>(() => ({ hello })))
    system.spawn(endless)
    const asked = ref.ask.hello()
    let isAnswered = false
    void asked.then(() => {
      isAnswered = true
    })
    for (let steps = 0; steps < 100 && !isAnswered; steps++) {
      system.step()
      await Promise.resolve()
    }
    expect(isAnswered).toBe(true)
  })

  it('leak no slots, asks, timers, watches or registry entries', async () => {
    const system = new TestSystem({ threads: 2, seed: SEED })
    const kernel = system.kernel()
    const one = defineActor<{ fail(): void; wait(): Promise<void> }>(({ timers, watch, parent, registry, signal }) => {
      timers.every('tick', 1_000, () => {})
      if (parent !== undefined) watch(parent)
      registry.subscribe('nobody', () => {})
      return {
        fail() {
          throw new Error(`broken, ${signal.aborted}`)
        },
        wait: () => new Promise(() => {}),
      }
    })
    const url = system.define(one)
    const parent = defineActor<{ go(url: string, isStuck: boolean): Promise<void> }>(({ spawn, watch }) => ({
      async go(from, isStuck) {
        const remote = await spawn(from, { name: 'far', placement: 'shared', spread: true })
        const local = spawn(one, { name: 'near', supervision: { onFailure: 'stop' } })
        watch(remote)
        watch(local)
        if (isStuck) local.tell.wait()
        local.ask.fail().catch(() => {})
      },
    }))
    for (let rounds = 0; rounds < 100; rounds++) {
      const ref = system.spawn(parent, { name: 'parent' })
      await system.until(ref.ask.go(url, rounds % 2 === 1))
      await system.until(rounds % 2 === 0 ? kernel.stop(ref) : kernel.kill(ref))
      await system.run()
    }
    await system.advance(10_000)
    for (const each of [kernel, system.kernel(1)]) {
      expect(each.cells.count).toBe(1)
      expect(each.asks.count).toBe(0)
      expect(each.timers.nextMs).toBe(Number.POSITIVE_INFINITY)
      expect(each.remoteChildren.size).toBe(0)
      expect(each.watches.count).toBe(0)
      expect(each.registry.count).toBe(0)
    }
  })
})
