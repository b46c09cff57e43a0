import { expect, test } from 'vitest'
import type { ClusterStatus, NodeState, PartitionStatus } from '#cluster/net/calls/node-calls.js'
import { exitCodeOfHealth, healthOf } from '#command/cluster/cluster-health.js'

/** Builds a status in which nodes 1, 2, … have these states, and one topic has replicas on the first three nodes. */
function cluster(states: NodeState[], partition: Partial<PartitionStatus> = {}): ClusterStatus {
  const nodes = states.map((state, index) => {
    return { id: index + 1, address: 'h:1', state, isLeader: index === 0, isVoter: true }
  })
  const copies = nodes.slice(0, 3).map(({ id }) => id)
  const healthy = { partition: 0, holder: 1, lease: 1, epoch: 1, copies, first: 0, next: 9, behind: [], lags: {} }
  return {
    hasMajority: nodes.filter(({ state }) => state !== 'gone').length > nodes.length / 2,
    nodes,
    topics: [{ name: 'trips', copiesWanted: 3, partitions: [{ ...healthy, ...partition }] }],
  }
}

const neededFor = (status: ClusterStatus): string[][] => healthOf(status).nodes.map((node) => node.neededFor)

test('any one of three healthy nodes may be stopped', () => {
  const status = cluster(['up', 'up', 'up'])
  expect(neededFor(status)).toEqual([[], [], []])
  expect(healthOf(status)).toMatchObject({ stopped: [], lacks: [] })
  expect(exitCodeOfHealth(healthOf(status))).toBe(0)
})

test('while a replica lags, the cluster is degraded and the other replicas may not be stopped', () => {
  const status = cluster(['up', 'up', 'catching up'], { behind: [3], lags: { 2: 0, 3: 7 } })
  expect(neededFor(status)).toEqual([['trips/0'], ['trips/0'], []])
  expect(healthOf(status).lacks).toEqual(['node 3 is catching up'])
  expect(exitCodeOfHealth(healthOf(status))).toBe(3)
})

test('a node that is refused for its release degrades the cluster, and the features that it lacks are named', () => {
  const status = cluster(['up', 'up', 'gone'])
  status.nodes[2].missingFeatures = ['jobs', 'transactions']
  expect(healthOf(status).lacks).toEqual([expect.stringMatching(/^node 3 is refused .* \(jobs, transactions\)$/)])
  expect(exitCodeOfHealth(healthOf(status))).toBe(3)
})

test('while a node is down, the others are also needed for the metadata', () => {
  const status = cluster(['up', 'up', 'gone'])
  expect(neededFor(status)).toEqual([['the metadata', 'trips/0'], ['the metadata', 'trips/0'], []])
  expect(exitCodeOfHealth(healthOf(status))).toBe(3)
})

test('a cluster counts as failed rather than degraded if a partition or the metadata accepts no writes', () => {
  const noMajority = cluster(['up', 'gone', 'gone'])
  expect(healthOf(noMajority).stopped).toEqual(['the metadata', 'trips/0'])
  const silentLeader = cluster(['up', 'up', 'up'], { first: null, next: null })
  expect(healthOf(silentLeader)).toMatchObject({
    stopped: ['trips/0'],
    lacks: ['trips/0: its leader, node 1, does not answer'],
  })
  for (const status of [noMajority, silentLeader]) expect(exitCodeOfHealth(healthOf(status))).toBe(1)
})

test('a cluster is degraded if a topic lacks replicas that it could have, or a drained node still has replicas', () => {
  expect(healthOf(cluster(['up', 'up', 'up', 'up'], { copies: [1, 2] })).lacks).toEqual(['trips/0 has 2 of 3 replicas'])
  expect(healthOf(cluster(['up', 'up'])).lacks).toEqual([])
  const drained = 'node 1 is drained, and still has replicas of 1 partition'
  expect(healthOf(cluster(['draining', 'up', 'up', 'up'])).lacks).toEqual([drained])
  expect(healthOf(cluster(['draining', 'up', 'up', 'up'], { holder: 2, copies: [2, 3, 4] })).lacks).toEqual([])
})

test('a status without any known node does not count as healthy', () => {
  const status = healthOf({ hasMajority: true, nodes: [], topics: [] })
  expect(exitCodeOfHealth(status)).not.toBe(0)
})
