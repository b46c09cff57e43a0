// The server-side assignors of KIP-848. Both are pure and deterministic.

import { type PartitionKey, partitionKey, topicOf } from './partitions.js'

export interface Subscriber {
  /** The instance id of a static member, so that its rank survives a restart. Otherwise the member id. */
  readonly name: string
  readonly topics: ReadonlySet<string>
  readonly previous: ReadonlySet<PartitionKey>
}

/** Assigns each partition of each subscribed topic to one subscriber. The result is parallel to `subscribers`. */
export type Assignor = (
  subscribers: readonly Subscriber[],
  partitionCounts: ReadonlyMap<string, number>,
) => Set<PartitionKey>[]

function subscribersByTopic(subscribers: readonly Subscriber[]): Map<string, number[]> {
  const byTopic = new Map<string, number[]>()
  subscribers.forEach(({ topics }, index) => {
    for (const topic of topics) byTopic.getOrInsert(topic, []).push(index)
  })
  return byTopic
}

/**
 * Splits each topic into contiguous ranges, ordered by member name. Topics with the same subscribers and partition count are split
 * identically, which stream joins rely on.
 */
const range: Assignor = (subscribers, partitionCounts) => {
  const assignments = subscribers.map(() => new Set<PartitionKey>())
  for (const [topic, indexes] of subscribersByTopic(subscribers)) {
    const count = partitionCounts.get(topic)!
    indexes.sort((a, b) => (subscribers[a].name < subscribers[b].name ? -1 : 1))
    let partition = 0
    indexes.forEach((index, rank) => {
      const end = partition + Math.ceil((count - partition) / (indexes.length - rank))
      while (partition < end) assignments[index].add(partitionKey(topic, partition++))
    })
  }
  return assignments
}

/**
 * Balances the total number of partitions. A member keeps a partition unless another subscriber of that topic has at least two fewer. With
 * equal subscriptions, assignment sizes therefore differ by at most one, with the fewest possible moves.
 */
const uniform: Assignor = (subscribers, partitionCounts) => {
  const byTopic = subscribersByTopic(subscribers)
  const assignments = subscribers.map(
    ({ previous, topics }) => new Set([...previous].filter((key) => topics.has(topicOf(key)))),
  )
  const leastLoaded = (topic: string): Set<PartitionKey> =>
    assignments[
      byTopic.get(topic)!.reduce((best, index) => (assignments[index].size < assignments[best].size ? index : best))
    ]

  const kept = new Set(assignments.flatMap((assignment) => [...assignment]))
  // Assign the topics with the fewest subscribers first, because they are the most constrained.
  for (const [topic] of [...byTopic].sort(([, a], [, b]) => a.length - b.length)) {
    for (let partition = 0; partition < partitionCounts.get(topic)!; partition++) {
      const key = partitionKey(topic, partition)
      if (!kept.has(key)) leastLoaded(topic).add(key)
    }
  }

  const maybeMoveOne = (from: Set<PartitionKey>): boolean => {
    const tried = new Set<string>()
    for (const key of from) {
      const topic = topicOf(key)
      if (tried.has(topic)) continue
      tried.add(topic)
      const to = leastLoaded(topic)
      if (to.size + 2 > from.size) continue
      from.delete(key)
      to.add(key)
      return true
    }
    return false
  }
  // Each move lowers the sum of the squared sizes, so the loop terminates.
  for (let hasMoved = true; hasMoved;) {
    hasMoved = false
    const donors = [...assignments]
    while (donors.length > 0) {
      const largest = donors.reduce(
        (best, assignment, index) => (assignment.size > donors[best].size ? index : best),
        0,
      )
      if (assignments.every(({ size }) => size + 2 > donors[largest].size)) break
      if (maybeMoveOne(donors[largest])) hasMoved = true
      else donors.splice(largest, 1)
    }
  }
  return assignments
}

export const DEFAULT_ASSIGNOR = 'uniform'

export const ASSIGNORS: ReadonlyMap<string, Assignor> = new Map([
  [DEFAULT_ASSIGNOR, uniform],
  ['range', range],
])
