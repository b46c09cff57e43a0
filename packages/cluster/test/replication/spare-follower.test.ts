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
  return { replicator, log, fedAtMs, answer, step }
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

it('a reply needs no further pump while only the spare follower lacks batches', () => {
  const { replicator, log, answer, step } = setUp()
  for (let ms = 0; ms < 20; ms++) step()
  expect(replicator.isPumped(log.next)).toBe(true)
  step({ isStalled: true })
  answer(PROMPT, log.next)
  expect([replicator.isPumped(log.next - 1), replicator.isPumped(log.next)]).toEqual([true, true])
})

it('a pump is needed after a write, a partial commit, a gap, and once the spare follower is needed', () => {
  const causes: ((scene: ReturnType<typeof setUp>) => number)[] = [
    ({ log }) => log.next++,
    ({ log }) => log.next - 1,
    ({ log, replicator }) => {
      const next = log.next - 2
      replicator.answered(PROMPT, { type: 'fed', epoch: 1, session: 1, next, synced: next, committed: 0, isGap: true })
      return next
    },
    ({ log, replicator }) => {
      replicator.spareNone()
      return log.next - 2
    },
  ]
  for (const cause of causes) {
    const scene = setUp()
    for (let ms = 0; ms < 20; ms++) scene.step()
    for (let ms = 0; ms < 2; ms++) scene.step({ isStalled: true })
    expect(scene.replicator.isPumped(scene.log.next - 2)).toBe(true)
    expect(scene.replicator.isPumped(cause(scene))).toBe(false)
  }
})

it('a pump is needed after a reply of a follower that had reached its limit of chunks in flight', () => {
  const { replicator, log, answer, step } = setUp()
  for (let ms = 0; ms < 12; ms++) step({ isStalled: true })
  answer(PROMPT, 8)
  expect([log.next, replicator.isPumped(0)]).toEqual([12, false])
  replicator.pump(0)
  expect(replicator.isPumped(0)).toBe(true)
})
