import { expect } from 'vitest'
import type { Walrus } from '#actors/index.js'
import { TestThread } from '../log/fixture.js'

/** Only catches a hang, which the test's own time limit cannot while this thread is blocked. */
const BLOCK_MS_MAX = 60_000

/** Blocks this thread until another one has added jobs to the queue `jobs`, run them and read their results. */
export async function expectJobsWhileBlocked(walrus: Pick<Walrus, 'handle' | 'queue'>): Promise<void> {
  const gate = new Int32Array(new SharedArrayBuffer(8))
  const thread = new TestThread('queue-user', { handle: walrus.handle(), gate })
  expect(await thread.next()).toBe('ready')
  await walrus.queue('jobs').then((queue) => queue.counts())
  Atomics.store(gate, 0, 1)
  Atomics.notify(gate, 0)
  expect(Atomics.wait(gate, 1, 0, BLOCK_MS_MAX)).not.toBe('timed-out')
  expect(await thread.next()).toEqual({ areNew: [true, false], results: ['thread', 'thread'] })
}
