import { AsyncLocalStorage } from 'node:async_hooks'
import { describe, expect, test } from 'vitest'
import { defineActor } from '#actors/index.js'
import { startSystem } from './fixture.js'

const user = new AsyncLocalStorage<string>()

/** An actor that records the async context in which it handles messages, including after an `await` and in timers. */
const witness = defineActor<{ note(): void; wait(): Promise<void>; seen(): (string | undefined)[] }>(({ timers }) => {
  const seen: (string | undefined)[] = [user.getStore()]
  const note = () => void seen.push(user.getStore())
  return {
    note() {
      note()
      timers.once('later', 1, note)
    },
    async wait() {
      note()
      await new Promise((resolve) => setImmediate(resolve))
      note()
    },
    seen: () => seen,
  }
})

describe('async context', () => {
  test('a message is handled in an empty context, regardless of which code woke the thread or started the system', async () => {
    const { system, events } = await user.run('starter', () => startSystem())
    const ref = user.run('spawner', () => system.spawn(witness))
    for (let round = 0; round < 20; round++) {
      const requests = ['ada', 'bob', 'eve'].map((name) =>
        user.run(name, async () => {
          ref.tell.note()
          await ref.ask.wait()
          // The caller keeps its own context.
          expect(user.getStore()).toBe(name)
        }),
      )
      await Promise.all(requests)
    }
    const seen = await ref.ask.seen()
    expect(seen.length).toBeGreaterThan(180)
    expect(new Set(seen)).toEqual(new Set([undefined]))
    expect(events.all).not.toEqual([])
  })

  test('onEvent is called in an empty context', async () => {
    const seen = new Set<string | undefined>()
    const { system } = await user.run('starter', () => startSystem({ onEvent: () => void seen.add(user.getStore()) }))
    const failing = defineActor(() => ({
      fail() {
        throw new Error('failed')
      },
    }))
    await user.run('ada', async () => {
      const ref = system.spawn(failing)
      await ref.ask.fail().catch(() => {})
      await system.stop(ref)
    })
    expect(seen).toEqual(new Set([undefined]))
  })
})
