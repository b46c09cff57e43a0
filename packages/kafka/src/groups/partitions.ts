/** A topic id and a partition index. A recreated topic has different keys. */
export type PartitionKey = `${string}:${number}`

export interface TopicPartitions {
  readonly topicId: string
  readonly partitions: number[]
}

export const partitionKey = (topicId: string, partition: number): PartitionKey => `${topicId}:${partition}`

export const topicOf = (key: PartitionKey): string => key.slice(0, key.lastIndexOf(':'))

export const toKeys = (topics: readonly TopicPartitions[]): Set<PartitionKey> =>
  new Set(topics.flatMap(({ topicId, partitions }) => partitions.map((index) => partitionKey(topicId, index))))

export function byTopic(keys: Iterable<PartitionKey>): TopicPartitions[] {
  const topics = new Map<string, number[]>()
  for (const key of keys) {
    const topicId = topicOf(key)
    topics.getOrInsert(topicId, []).push(Number(key.slice(topicId.length + 1)))
  }
  return [...topics].map(([topicId, partitions]) => ({ topicId, partitions: partitions.sort((a, b) => a - b) }))
}

export const isSameSet = <T>(a: ReadonlySet<T>, b: ReadonlySet<T>): boolean =>
  a.size === b.size && [...a].every((item) => b.has(item))

/** Ignores order. Neither list may contain duplicates. */
export const isSameList = (a: readonly string[], b: readonly string[]): boolean =>
  a === b ||
  (a.length === b.length && (a.every((name, index) => name === b[index]) || isSameSet(new Set(a), new Set(b))))
