import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import type { ActorSystem } from '#actors/index.js'
import { DOORBELL_SLEEPING } from '#actors/runtime/memory/layout.js'
import {
  HEADER_THREADS_AT,
  THREAD_DOORBELL_AT,
  THREAD_HEARTBEAT_AT,
  threadAt,
} from '#actors/system/transport/layout.js'
import { actorUrl, startSystem, type TallyModule } from './fixture.js'

type NurseryModule = typeof import('../workers/actor-nursery.js')

/** Disables the ask timeout in this test, because its timer would cause an extra turn. */
const NO_DEADLINE = { timeoutMs: Number.POSITIVE_INFINITY }

/** Returns each thread's turn count, once all threads are asleep. */
async function turnsAtRest(system: ActorSystem): Promise<number[]> {
  const words = new Int32Array(system.handle().buffers.control)
  const threads = Array.from({ length: words[HEADER_THREADS_AT] }, (_, thread) => threadAt(thread))
  const turns = (): number[] => threads.map((at) => Atomics.load(words, at + THREAD_HEARTBEAT_AT))
  const areAsleep = (): boolean =>
    threads.every((at) => Atomics.load(words, at + THREAD_DOORBELL_AT) === DOORBELL_SLEEPING)
  for (;;) {
    const before = turns()
    // Check twice: a thread that was seen asleep may have been woken by a thread that was checked later.
    if (areAsleep() && areAsleep() && before.every((count, thread) => count === turns()[thread])) return before
    await nextTurn()
  }
}

describe('a thousand idle actors', () => {
  test('use no turns, on shared threads, pinned threads or threads with a blocking loop', async () => {
    const { system } = await startSystem({ sharedThreadsMax: 2 })
    for (let shared = 0; shared < 2; shared++) {
      const nursery = await system.spawn<NurseryModule>(actorUrl('nursery'), { placement: 'shared' })
      await nursery.ask.with(NO_DEADLINE).fill(500)
    }
    const args = { start: 1 }
    const evented = await system.spawn<TallyModule>(actorUrl('tally'), { args })
    const blocking = await system.spawn<TallyModule>(actorUrl('tally'), { args, loop: 'blocking' })

    const before = await turnsAtRest(system)
    for (let turn = 0; turn < 1_000; turn++) await nextTurn()
    expect(before).toHaveLength(5)
    expect(await turnsAtRest(system)).toEqual(before)

    // Verify that the actors are alive, and that the counter does count their turns.
    for (const ref of [evented, blocking]) expect(await ref.ask.with(NO_DEADLINE).total()).toBe(1)
    const after = await turnsAtRest(system)
    for (const { thread } of [evented.address, blocking.address]) expect(after[thread]).toBeGreaterThan(before[thread])
  })
})
