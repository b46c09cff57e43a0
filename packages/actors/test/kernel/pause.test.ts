import { describe, expect, it } from 'vitest'
import { type ActorContext, defineActor, type SupervisionOptions, TestSystem } from '#actors/index.js'
import { SEED } from '../support/seeded.js'

interface Gate {
  work(n: number): number
  pause(): void
  fail(atLeast?: 'restart' | 'stop'): void
}

/** Spawns an actor, and exposes the context of each incarnation and the messages that it has handled. */
function open(supervision: SupervisionOptions = { pauseMs: 0 }) {
  const system = new TestSystem({ seed: SEED })
  const contexts: ActorContext<Gate, undefined>[] = []
  const worked: number[] = []
  const gate = defineActor<Gate>((context) => {
    contexts.push(context)
    return {
      work(n) {
        worked.push(n)
        return n
      },
      pause: () => context.pause(),
      fail: (atLeast) => context.fail(new Error('no use'), atLeast),
    }
  })
  return { system, contexts, worked, ref: system.spawn(gate, { supervision }) }
}

describe('an actor that is paused', () => {
  it('handles no messages until it calls resume(), and keeps them in order', async () => {
    const { system, contexts, worked, ref } = open()
    ref.tell.work(1)
    ref.tell.pause()
    const asks = [ref.ask.work(2), ref.ask.work(3)]
    await system.advance(1_000)
    expect(worked).toEqual([1])
    contexts[0].resume()
    expect(await system.until(Promise.all(asks))).toEqual([2, 3])
  })

  it('is unpaused when it is restarted or resumed after a failure', async () => {
    for (const onFailure of ['restart', 'resume'] as const) {
      const { system, contexts, ref } = open({ onFailure, pauseMs: 0 })
      ref.tell.pause()
      await system.run()
      const asked = ref.ask.work(1)
      contexts[0].fail(new Error('told to'))
      expect(await system.until(asked)).toBe(1)
    }
  })

  it('is ended immediately by kill(), but by stop() only after it has resumed', async () => {
    const { system, contexts, ref } = open()
    ref.tell.pause()
    await system.run()
    const stopped = system.kernel(0).stop(ref)
    await system.advance(1_000)
    contexts[0].resume()
    expect(await system.until(stopped)).toEqual({ reason: 'stopped' })
    const other = open()
    other.ref.tell.pause()
    await other.system.run()
    expect(await other.system.until(other.system.kernel(0).kill(other.ref))).toEqual({ reason: 'killed' })
  })
})

describe('context.fail', () => {
  it("applies the actor's supervision options", async () => {
    const restarted = open()
    restarted.ref.tell.fail()
    expect(await restarted.system.until(restarted.ref.ask.work(1))).toBe(1)
    expect(restarted.contexts.length).toBe(2)
    const resumed = open({ onFailure: 'resume' })
    resumed.ref.tell.fail()
    await resumed.system.until(resumed.ref.ask.work(1))
    expect(resumed.contexts.length).toBe(1)
  })

  it("called with 'restart' restarts the actor, even if its supervision options say to resume", async () => {
    const { system, contexts, ref } = open({ onFailure: 'resume', pauseMs: 0 })
    ref.tell.fail('restart')
    await system.until(ref.ask.work(1))
    expect(contexts.length).toBe(2)
  })

  it("ends the actor as failed when it is called with 'stop', regardless of the supervision options", async () => {
    const { system, ref } = open()
    const ended = system.kernel(0).watch(ref)
    await expect(system.until(ref.ask.fail('stop'))).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
    expect(await system.until(ended)).toMatchObject({ reason: 'failed', error: { message: 'no use' } })
  })

  it('has no effect when called on the context of an earlier incarnation', async () => {
    const { system, contexts, ref } = open()
    ref.tell.fail()
    await system.until(ref.ask.work(1))
    contexts[0].fail(new Error('too late'))
    contexts[0].pause()
    expect(await system.until(ref.ask.work(2))).toBe(2)
    expect(contexts.length).toBe(2)
  })
})
