import path from 'node:path'
import type { LogRecord, Topic, Walrus } from '@walrus-log/actors'
import { CopiedHeaders } from '@walrus-log/actors/internal/log/record-parts.js'
import {
  describeOwner,
  type FileSystem,
  findOwner,
  isDeepEqual,
  logFlags,
  requireWholeBackup,
  type TopicConfig,
  WalrusError,
} from '@walrus-log/core'
import { warningOf } from './backup-folder.js'

// The producers are unnamed, because opening a named producer would use up an offset. Each offset in the cluster therefore corresponds to
// one record of the backup, and a partition's end offset is the number of records that the next run skips.

type Source = Pick<Topic, 'name' | 'config' | 'read' | 'offsets'>
type Cluster = Pick<Walrus, 'topics' | 'topic'>

/** Throws `INVALID_ARGUMENT` unless this topic of the backup in `directory` can be restored on its own. Returns a warning, if any. */
export function requireRestorable(
  fs: FileSystem,
  directory: string,
  config: TopicConfig,
  isPartial: boolean,
): string | undefined {
  const owner = findOwner(fs, directory, config)
  if (owner !== undefined) {
    const message = `${describeOwner(config.name, owner)}, which depends on offsets and producer sequences that restore does not keep; copy the whole backup, and bring it back with 'walrus cluster adopt ${logFlags(path.join('COPY', path.basename(directory)))}'`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
  }
  return warningOf(fs, directory, isPartial ? undefined : requireWholeBackup(fs, directory, config.name))
}

export interface RestoredTopic {
  restored: number
  there: number
}

/** Appends only the records that the cluster's topic lacks, so an interrupted restore can be run again. */
export async function restoreTopic(source: Source, cluster: Cluster, signal: AbortSignal): Promise<RestoredTopic> {
  const target = await openLike(source, cluster)
  const ends = (await target.stats({ signal })).partitions.map(({ next }) => next)
  // Check all partitions before writing to any.
  const begins: number[] = []
  for (const [partition, end] of ends.entries())
    begins.push(await resumeOffsetOf(source, target, partition, end, signal))
  let restored = 0
  for (const [partition, from] of begins.entries()) restored += await copy(source, target, partition, from, signal)
  const there = ends.reduce((sum, end) => sum + end)
  const others = (await target.stats()).partitions.reduce((sum, { next }) => sum + next, 0) - there - restored
  if (restored === 0 || others === 0) return { restored, there }
  const message = `another writer, such as a second restore, appended to ${source.name} during this restore, so the topic may have records twice or out of order; stop that writer, delete the topic, and restore it again`
  throw new WalrusError('UNKNOWN_OUTCOME', message)
}

/** An existing topic keeps its settings, and is refused if its partitions or codec differ. If the topic is empty, missing partitions are added. */
async function openLike(source: Source, cluster: Cluster): Promise<Topic> {
  const {
    name,
    createdAt: _createdAt,
    partitions,
    initialPartitions = partitions,
    codec,
    durability,
    // Omit the Kafka settings, which only Kafka clients can set.
    kafka: _kafka,
    ...settings
  } = source.config
  const known = (await cluster.topics()).find((topic) => topic.name === name)
  if (known !== undefined && known.partitions > partitions) {
    const message = `${name} has ${known.partitions} partitions in the cluster, and ${partitions} in this backup; restore it into another cluster, or delete the topic there`
    throw new WalrusError('TOPIC_MISMATCH', message, { field: 'partitions' })
  }
  if (known !== undefined && known.partitions !== initialPartitions) return cluster.topic(name, { partitions, codec })
  const replicated = durability === 'none' ? 'os' : durability === 'store' ? 'disk' : durability
  // Create the topic at its initial size and then grow it, so that applications that pass the initial partition count still start.
  // Compacted topics cannot grow.
  const first = settings.cleanup === 'compact' ? partitions : initialPartitions
  const wanted = known === undefined ? { ...settings, durability: replicated } : {}
  const topic = await cluster.topic(name, { ...wanted, partitions: first, codec })
  if (first === partitions) return topic
  if ((await topic.stats()).partitions.some(({ next }) => next > 0)) return cluster.topic(name, { partitions, codec })
  await topic.alter({ partitions })
  return topic
}

/** Returns the backup offset after the `restoredCount` records already in the cluster. Throws if the last of them differs from the backup. */
async function resumeOffsetOf(
  source: Source,
  target: Topic,
  partition: number,
  restoredCount: number,
  signal: AbortSignal,
): Promise<number> {
  const own = await lastOf(source.read({ partition, redriven: true, signal }), restoredCount)
  if (own === undefined) return source.offsets()[partition].first
  const offset = own.count - 1
  const isKept = offset >= target.offsets()[partition].first
  const other = isKept ? await lastOf(target.read({ partition, from: offset, redriven: true, signal }), 1) : undefined
  if (other?.record.offset === offset && isDeepEqual(contentOf(own.record), contentOf(other.record)))
    return own.record.offset + 1
  const message = `${source.name} already exists in the cluster with records or offsets that differ from this backup, in partition ${partition}; restore it into another cluster, or delete the topic there, which loses its groups and all records that the backup lacks`
  throw new WalrusError('TOPIC_MISMATCH', message)
}

/** Reads up to `countMax` records, and returns the last one and the number read. */
async function lastOf(
  batches: ReturnType<Topic['read']>,
  countMax: number,
): Promise<{ record: LogRecord; count: number } | undefined> {
  let record: LogRecord | undefined
  let count = 0
  for await (const batch of batches) {
    if (count === countMax) break
    if (batch.gap !== undefined) continue
    const records = [...batch.copy()].slice(0, countMax - count)
    record = records.at(-1) ?? record
    count += records.length
  }
  return record && { record, count }
}

const contentOf = ({ key, headers, timestamp, bytes }: LogRecord): unknown[] => [key, headers, timestamp, bytes]

/** Resolves to the number of records copied, once all are acknowledged. */
async function copy(
  source: Source,
  target: Topic,
  partition: number,
  from: number,
  signal: AbortSignal,
): Promise<number> {
  // It flushes before it sends a refused record again, which would count as dropping it.
  const producer = target.producer({ partition, trace: false, onFull: 'drop' })
  let sent = 0
  let wasRedriven = false
  for await (const batch of source.read({ partition, from, redriven: true })) {
    if (signal.aborted) break
    for (const { key, headers, timestamp, bytes, isRedriven } of batch) {
      // Readers recognize redriven copies by the first record of a batch.
      if (isRedriven !== wasRedriven) await producer.flush()
      wasRedriven = isRedriven
      const options = { key, headers: headers && CopiedHeaders.of(headers), timestamp }
      while (!(bytes === null ? producer.send(null, options) : producer.sendEncoded(bytes, options))) {
        // A record that fails also frees up space, so `ready` is not enough. Flush to detect a failure before any later record is sent.
        await producer.flush()
        await producer.ready()
      }
      sent++
    }
  }
  await producer.close()
  return sent
}
