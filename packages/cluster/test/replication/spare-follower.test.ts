// Tests the spare follower: the one that the last commit did not need.

import { expect, it } from 'vitest'
import { Replicator } from '#cluster/replication/replicator.js'

const [PROMPT, SPARE] = [2, 3]

/** Sets up a leader's replicator. Each step takes a millisecond, in which the follower `PROMPT` answers unless it has stalled. */
function setUp() {
  const fedAtMs: number[] = []
  const log = {
    next: 0,
    first: 0,
    base: 0,
    purged: 0,
    counted: { bytes: 0 },
    read: (from: number) => ({ first: from, next: log.next, bytes: new Uint8Array(8) }),
  }
  const send = (to: number): void => void (to === SPARE && fedAtMs.push(state.nowMs))
  const state = { log, nowMs: 0, committed: 0, trimmed: 0, nodes: new Map(), nextSession: () => 1, services: { send } }
  const replicator = new Replicator(state as never, { epoch: 1, lease: 1 })
  const answer = (node: number, next: number): boolean =>
    replicator.answered(node, { type: 'fed', epoch: 1, session: 1, next, synced: next, committed: state.committed })
  for (const node of [PROMPT, SPARE]) {
    replicator.add(node)
    answer(node, 0)
  }
  function step({ appends = true, isStalled = false } = {}): void {
    if (appends) log.next++
    const feeds = fedAtMs.length
    replicator.pump(state.committed)
    if (!isStalled) {
      answer(PROMPT, log.next)
      state.committed = log.next
      replicator.commit(state.committed)
    }
    if (fedAtMs.length > feeds) answer(SPARE, log.next)
    state.nowMs++
  }
  return { replicator, fedAtMs, step }
}

it('the spare follower is sent batches every 50 ms while commits are fast', () => {
  const { fedAtMs, step } = setUp()
  for (let ms = 0; ms < 120; ms++) step()
  expect(fedAtMs).toEqual([0, 50, 100])
})

it('the spare follower is sent batches once a commit has waited 10 ms', () => {
  const { replicator, fedAtMs, step } = setUp()
  for (let ms = 0; ms < 20; ms++) step()
  step({ isStalled: true })
  expect(replicator.dueMs).toBe(30)
  for (let ms = 0; ms < 15; ms++) step({ isStalled: true, appends: false })
  expect(fedAtMs).toEqual([0, 30])
})

it('the spare follower is sent batches at once when the lease ends', () => {
  const { replicator, fedAtMs, step } = setUp()
  for (let ms = 0; ms < 20; ms++) step()
  replicator.spareNone()
  step({ appends: false })
  expect(fedAtMs).toEqual([0, 20])
})
