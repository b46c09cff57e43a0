import { expect, test } from 'vitest'
import { FailoverTimer } from '#cluster/replication/failover-timer.js'
import type { Lease } from '#cluster/replication/lease.js'
import type { ReplicaState } from '#cluster/replication/replica-state.js'

const BEAT_MS = 250
const LEASE = { number: 1, holder: 1, generation: 1, copies: [1, 2, 3] } as unknown as Lease

/** Returns the time at which a replica on node 2, started at time 0, begins a failover. Undefined if it begins none within 5 s. */
function failoverMs(leaderAt: (nowMs: number) => { generation: number; isAlive: boolean }): number | undefined {
  const limits = { beatMs: BEAT_MS, recoverMs: BEAT_MS }
  const state = { node: 2, nowMs: 0, nodes: new Map(), limits, services: { random: () => 0 } }
  const timer = new FailoverTimer(state as unknown as ReplicaState)
  for (; state.nowMs < 5000; state.nowMs += BEAT_MS) {
    state.nodes.set(1, leaderAt(state.nowMs))
    if (timer.isDue(LEASE)) return state.nowMs
  }
  return undefined
}

test("a replica that has just started waits briefly for its leader's first heartbeat", () => {
  expect(failoverMs((nowMs) => ({ generation: 1, isAlive: nowMs >= 1000 }))).toBeUndefined()
  expect(failoverMs(() => ({ generation: 1, isAlive: false }))).toBe(1500)
})

test('a replica does not wait for a first heartbeat if the leader has restarted, or if it has already heard from the leader', () => {
  expect(failoverMs(() => ({ generation: 2, isAlive: false }))).toBe(0)
  expect(failoverMs((nowMs) => ({ generation: 1, isAlive: nowMs < 500 }))).toBe(500)
})
