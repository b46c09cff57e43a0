import { createHash, type Hash } from 'node:crypto'
import type { Codec, Topic, Walrus } from 'walrus-log'

export interface PartitionContent {
  partition: number
  records: number
  first: number
  last: number
  /** A hash of every record's offset, timestamp, key, headers and value. */
  digest: string
}

export interface TopicContent {
  codec: Codec
  /** For a compacted topic, the newest record of each key. Which older records remain depends on when compaction ran. */
  newest?: Record<string, string>
  partitions: PartitionContent[]
  groups: { group: string; cursors: number[] }[]
}

/** The content of a log as a client sees it: each topic's records and group cursors. */
export async function contentOf(walrus: Walrus): Promise<Record<string, TopicContent>> {
  const topics: Record<string, TopicContent> = {}
  for (const { name } of await walrus.topics()) {
    const topic = await walrus.topic(name)
    const { groups } = await topic.stats()
    topics[name] = {
      codec: topic.config.codec,
      ...(topic.config.cleanup === 'compact'
        ? { newest: await newestOf(topic), partitions: [] }
        : { partitions: await partitionsOf(topic) }),
      groups: groups
        .map(({ group, partitions }) => ({ group, cursors: partitions.map(({ cursor }) => cursor) }))
        .sort((left, right) => (left.group < right.group ? -1 : 1)),
    }
  }
  return topics
}

async function newestOf(topic: Topic<unknown>): Promise<Record<string, string>> {
  const newest: Record<string, string> = {}
  for await (const batch of topic.read()) {
    for (const { key, offset, value } of batch) {
      if (value === null) delete newest[String(key)]
      else newest[String(key)] = textOf([offset, value])
    }
  }
  return newest
}

async function partitionsOf(topic: Topic<unknown>): Promise<PartitionContent[]> {
  const found = new Map<number, PartitionContent & { hash: Hash }>()
  for await (const batch of topic.read()) {
    for (const { partition, offset, timestamp, key, headers, value } of batch) {
      const content = found.get(partition) ?? {
        partition,
        records: 0,
        first: offset,
        last: offset,
        digest: '',
        hash: createHash('sha256'),
      }
      found.set(partition, content)
      content.records++
      content.last = offset
      content.hash.update(textOf([offset, timestamp, key, headers, value]))
    }
  }
  return [...found.values()]
    .sort((left, right) => left.partition - right.partition)
    .map(({ hash, ...content }) => ({ ...content, digest: hash.digest('hex') }))
}

/** The digests in `content.json` are computed from this text, so its format must not change. */
const textOf = (record: unknown[]): string =>
  JSON.stringify(record, function (this: Record<string, unknown>, name, given) {
    // Use the value from before toJSON() was applied.
    const value = name === '' ? given : this[name]
    if (value instanceof Uint8Array) return `bytes ${Buffer.from(value).toString('hex')}`
    if (value instanceof Date) return `date ${value.getTime()}`
    if (typeof value === 'bigint') return `bigint ${value}`
    return given === undefined ? 'undefined' : given
  })
