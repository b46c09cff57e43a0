import { AsyncLocalStorage } from 'node:async_hooks'
import { describe, expect, test } from 'vitest'
import { defineActor } from '#actors/index.js'
import { startSystem } from './fixture.js'
import { program, run } from './program.js'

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

  test.for(['--async-context-frame', '--no-async-context-frame'])('enterWith ends with its message (%s)', (flag) => {
    const file = program({
      'main.js': `import { AsyncLocalStorage } from 'node:async_hooks'
        import { defineActor, defineJournaledActor, Walrus } from 'walrus-log'
        const user = new AsyncLocalStorage()
        const seen = []
        function enter(name) {
          seen.push(user.getStore())
          user.enterWith(name)
        }
        await using walrus = await Walrus.open('data')
        const system = await walrus.actors()
        const plain = defineActor(() => ({ onStart: () => enter('start'), enter }))
        const journaled = defineJournaledActor({
          initial: 0,
          apply: (state) => state,
          commands: (_context, { persist }) => ({ enter: (name) => (enter(name), persist(1, () => enter(name))) }),
        })
        const entities = await walrus.entities(journaled, { topic: 'users', partitions: 1 })
        const actors = [system.spawn(plain), system.spawn(plain), system.spawn(journaled, { name: 'own' })]
        const refs = [...actors, entities.get('a'), entities.get('b')]
        const ask = (ref, name) => ref.ask.with({ timeoutMs: 60_000 }).enter(name)
        await Promise.all(refs.flatMap((ref) => [ask(ref, 'ada'), ask(ref, 'bob')]))
        console.log(seen.length, seen.filter(Boolean).length)`,
    })
    expect(run([flag], file('main.js'))).toEqual(['18 0', ''])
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
