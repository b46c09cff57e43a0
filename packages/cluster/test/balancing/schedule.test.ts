import { expect, test } from 'vitest'
import { DOWN_MS, FLAPPING_FAILURES, NodeWatch, UP_MS } from '#cluster/balancing/node-watch.js'
import { newReplicas } from '#cluster/balancing/placement.js'
import type { PlannedMove } from '#cluster/balancing/planner.js'
import {
  LEASES_AT_ONCE_MAX,
  MoveSchedule,
  REPLICAS_AT_ONCE_MAX,
  ROTATION_MS,
  STALLED_MS,
  STUCK_MS,
} from '#cluster/balancing/schedule.js'
import type { Lease, NodeEntry } from '#cluster/metadata/catalog.js'

const LEASE_ENTRIES = 100

/** The topic `t` has its replicas on nodes 1 to 3. */
function clusterOf(nodeCount: number, holders: readonly number[]) {
  const entry = { generation: 1, isLeaving: false, isDraining: false } as NodeEntry
  const leaseOf = (leader: number): Lease => ({ number: 1, holder: leader, generation: 1, first: 0, copies: [1, 2, 3] })
  const catalog = {
    nodes: new Map(Array.from({ length: nodeCount }, (_, index) => [index + 1, { ...entry }])),
    topics: new Map([['t', { partitions: holders.length, copies: 3, createdMs: 0 }]]),
    chains: new Map(holders.map((leader, index) => [`t/${index}`, [leaseOf(leader)]])),
    version: 0,
    isBalancing: true,
  }
  const dead = new Set<number>()
  const isAlive = (node: number): boolean => !dead.has(node)
  const schedule = new MoveSchedule({
    catalog,
    isAlive,
    isInternal: () => false,
    leaseEntriesMax: LEASE_ENTRIES,
    watch: new NodeWatch(),
  })
  let nowMs = 0
  const after = (ms: number): PlannedMove[] => {
    nowMs += ms
    schedule.update(nowMs)
    return schedule.advance(nowMs)
  }
  const lease = (partition: string, change: Partial<Lease>): void => {
    const chain = catalog.chains.get(partition)!
    chain.push({ ...chain.at(-1)!, number: chain.length + 1, ...change })
    catalog.version++
  }
  after(0)
  const report = (partition: string, lags: [number, number][]): void =>
    schedule.noteProgress(partition, { first: 0, firstHere: 0, next: 100, lags }, nowMs)
  const pin = (partition: string): void => schedule.notePinned(partition, nowMs)
  return { catalog, pin, dead, after, lease, report, status: () => schedule.status(1, nowMs) }
}

const inTurn = (count: number): number[] => Array.from({ length: count }, (_, index) => (index % 3) + 1)

test('a new node receives replicas only after it has been up for a while, and only a few at a time', () => {
  const { after, lease, status } = clusterOf(4, inTurn(24))
  expect(after(UP_MS - 1)).toEqual([])
  expect(status().waitingFor).toContain('node 4 has just come up')
  let copied = 0
  for (let moves = after(1); moves.length > 0; moves = after(750)) {
    const received = moves.flatMap(({ from, to }) => newReplicas(from, to))
    expect(received).toHaveLength(Math.min(REPLICAS_AT_ONCE_MAX, 18 - copied))
    copied += received.length
    for (const { partition, to } of moves) lease(partition, to)
  }
  expect(status()).toMatchObject({ isBalanced: true, nodes: Array(4).fill({ replicas: 18, leases: 6 }) })
  expect(status().movesDone).toBeGreaterThanOrEqual(18)
})

test('a cluster is reported as unbalanced if pinned leaders decline their moves, unless other leases can move instead', () => {
  const held = clusterOf(3, [1, 1, 1])
  for (let moves = held.after(UP_MS); moves.length > 0; moves = held.after(750))
    for (const { partition } of moves) held.pin(partition)
  expect(held.status()).toMatchObject({
    isBalanced: false,
    waitingFor: [expect.stringContaining('without idempotence')],
  })

  const { after, pin, lease, status } = clusterOf(3, [1, 1, 2])
  pin(after(UP_MS)[0].partition)
  for (const { partition, to } of after(750)) lease(partition, to)
  after(750)
  expect(status().isBalanced).toBe(true)
})

test('a node receives a limited number of leases per heartbeat', () => {
  const { after } = clusterOf(3, Array(300).fill(1))
  expect(after(UP_MS)).toHaveLength(2 * LEASES_AT_ONCE_MAX)
})

test('nothing moves while a node is briefly down, but the other nodes are rebalanced if it stays down', () => {
  const { after, dead } = clusterOf(3, [1, 1, 1, 1])
  dead.add(3)
  after(0)
  expect(after(DOWN_MS - 1)).toEqual([])
  expect(after(1).map(({ to }) => to)).toEqual(Array(2).fill({ copies: [1, 2, 3], holder: 2 }))
})

test('a flapping node does not block other moves, and receives nothing until it is stable', () => {
  const { after, dead, lease, status } = clusterOf(3, [1, 1, 1, 1])
  for (let count = 0; count < FLAPPING_FAILURES; count++) {
    dead.add(3)
    after(1)
    dead.clear()
    after(1)
  }
  // By now the other nodes have been up long enough to receive moves, but node 3 has not.
  const moves = after(UP_MS - 1)
  expect(moves.map(({ to }) => to.holder)).toEqual([2, 2])
  for (const { partition, to } of moves) lease(partition, to)
  expect(after(DOWN_MS - UP_MS)).toEqual([])
  expect(status().waitingFor).toEqual(['node 3 has failed repeatedly, and must stay healthy for a minute'])
  expect(after(1).map(({ to }) => to.holder)).toEqual([3])
})

test('a drain starts at once, even if the other nodes have only just started', () => {
  const { after, catalog } = clusterOf(4, inTurn(3))
  catalog.nodes.get(2)!.isDraining = true
  expect(after(1).map(({ to }) => to.copies)).toEqual(Array(3).fill([1, 4, 3]))
})

test('no move is planned for a minute after a lease reaches its record limit and rotates to another node', () => {
  const { after, lease } = clusterOf(3, inTurn(3))
  after(UP_MS)
  lease('t/0', { holder: 2, first: LEASE_ENTRIES })
  expect([...after(1), ...after(ROTATION_MS - 1)]).toEqual([])
  expect(after(1)).toHaveLength(1)
})

test('a failover of a lease that has reached its record limit is not mistaken for a rotation', () => {
  const { after, catalog, lease } = clusterOf(4, [1])
  for (const [id, node] of catalog.nodes) Object.assign(node, { zone: 'aabc'[id - 1], generation: 2 })
  after(0)
  expect(after(UP_MS)).toEqual([])
  lease('t/0', { holder: 2, generation: 2, first: LEASE_ENTRIES })
  expect(after(1)).toMatchObject([{ reason: 'zones' }])
})

test('a replica move continues if the lease rotates in the meantime', () => {
  const { after, lease } = clusterOf(4, inTurn(3))
  const [{ partition, from, to }] = after(UP_MS)
  const leader = (from.holder % 3) + 1
  lease(partition, { holder: leader, first: LEASE_ENTRIES })
  expect(after(750)[0]).toMatchObject({ partition, from: { holder: leader }, to: { copies: to.copies } })
})

test('a stalled lease move is set aside, and another lease moves instead', () => {
  const { after, status } = clusterOf(3, [1, 1, 2])
  const [stalled] = after(UP_MS)
  const [next] = after(STALLED_MS + 1)
  expect([stalled.partition, next.partition]).toEqual(['t/0', 't/1'])
  expect(status().waitingFor).toEqual(['t/0 awaits another attempt to move the lease'])
})

test('moves to a node continue as long as any of its new replicas makes progress', () => {
  const { after, report } = clusterOf(4, inTurn(3))
  const copying = (ms: number): PlannedMove[] => after(ms).filter(({ to }) => to.copies.includes(4))
  const [slow, stuck] = copying(UP_MS)
  const movesAfterReports = (lag: number): number => {
    after(STUCK_MS)
    report(slow.partition, [[4, lag]])
    report(stuck.partition, [])
    return copying(1).length
  }
  expect([90, 89, 88, 88].map(movesAfterReports)).toEqual([2, 2, 2, 0])
})

test('turning balancing off cancels the running moves, but the status still shows the plan', () => {
  const { after, catalog, status } = clusterOf(3, [1, 1, 1])
  expect(after(UP_MS)).toHaveLength(2)
  catalog.isBalancing = false
  expect(after(750)).toEqual([])
  expect(status()).toMatchObject({ isEnabled: false, isBalanced: false, moves: Array(2).fill({ isRunning: false }) })
})
