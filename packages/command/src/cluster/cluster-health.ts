// Derives a cluster's health, and which nodes may be stopped, from its status. Pure.

import type { ClusterStatus, PartitionStatus } from '@walrus-log/cluster/internal/net/calls/node-calls.js'
import { isMajoritySilent } from '@walrus-log/cluster/internal/replication/lease.js'
import { EXIT_DEGRADED, EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { counted } from '../output/numbers.js'

/** A cluster's status, with the health derived from it. */
export interface ClusterHealth extends ClusterStatus {
  /** `neededFor` lists the partitions or metadata that would stop accepting writes without the node. A node with an empty list may be stopped. */
  nodes: (ClusterStatus['nodes'][number] & { neededFor: string[] })[]
  /** The parts that currently accept no writes: partitions, or the metadata. */
  stopped: string[]
  /** Why the cluster is degraded. Empty if all nodes are up and every topic has all its replicas. */
  lacks: string[]
}

export function healthOf(status: ClusterStatus): ClusterHealth {
  const { nodes } = status
  const answering = nodes.filter(({ state }) => state !== 'gone').map(({ id }) => id)
  return {
    ...status,
    nodes: nodes.map((node) => ({ ...node, neededFor: stoppedWithout(status, answering, node.id) })),
    stopped: stoppedWithout(status, answering),
    lacks: [...nodeProblems(status), ...topicProblems(status)],
  }
}

export function exitCodeOfHealth({ stopped, lacks }: ClusterHealth): number {
  if (stopped.length > 0) return EXIT_FAILED
  return lacks.length > 0 ? EXIT_DEGRADED : EXIT_OK
}

function stoppedWithout({ nodes, topics }: ClusterStatus, answering: readonly number[], stopped?: number): string[] {
  const available = new Set(answering.filter((id) => id !== stopped))
  const isStopped = ({ copies, behind, next }: PartitionStatus): boolean => {
    // The replicas' offsets are unknown, so assume that the partition needs every one of its replicas.
    if (next === null) return stopped === undefined || copies.includes(stopped)
    return isMajoritySilent(
      copies,
      copies.filter((replica) => available.has(replica) && !behind.includes(replica)).length,
    )
  }
  const voters = nodes.filter(({ isVoter }) => isVoter)
  const hasMajority = voters.filter(({ id }) => available.has(id)).length > voters.length / 2
  const partitions = topics.flatMap(({ name, partitions }) => {
    return partitions.filter(isStopped).map(({ partition }) => `${name}/${partition}`)
  })
  return hasMajority ? partitions : ['the metadata', ...partitions]
}

export const refusalText = (node: number, missingFeatures: readonly string[]): string =>
  `node ${node} is refused until it is upgraded, because its release lacks features in use (${missingFeatures.join(', ')})`

function nodeProblems({ nodes, topics }: ClusterStatus): string[] {
  // A node that has just started does not know the membership yet.
  if (nodes.length === 0) return ['no node is known yet']
  const partitions = topics.flatMap(({ partitions }) => partitions)
  return nodes.flatMap(({ id, state, missingFeatures }) => {
    if (missingFeatures !== undefined) return [refusalText(id, missingFeatures)]
    if (state === 'up') return []
    if (state !== 'draining') return [`node ${id} is ${state}`]
    const kept = partitions.filter(({ copies }) => copies.includes(id)).length
    return kept === 0 ? [] : [`node ${id} is drained, and still has replicas of ${counted(kept, 'partition')}`]
  })
}

function topicProblems({ nodes, topics }: ClusterStatus): string[] {
  const staying = nodes.filter(({ state }) => state !== 'draining').length
  return topics.flatMap(({ name, copiesWanted, partitions }) => {
    const wanted = Math.min(copiesWanted, staying)
    return partitions.flatMap(({ partition, copies, next, holder: leader }) => {
      if (next === null) return [`${name}/${partition}: its leader, node ${leader}, does not answer`]
      return copies.length < wanted ? [`${name}/${partition} has ${copies.length} of ${wanted} replicas`] : []
    })
  })
}
