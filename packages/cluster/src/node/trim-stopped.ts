import {
  findOwner,
  findReadable,
  isDate,
  loadProducersSince,
  loadState,
  missingPartitions,
  offsetInAll,
  offsetOfTime,
  ownedTopicError,
  removeTrimmed,
  removeTrimmedRest,
  settleTicket,
  type TopicConfig,
  TopicStore,
  viewTopic,
  WalrusError,
  writeState,
} from '@walrus-log/core'
import type { NodeMachine } from '../machine.js'
import { isOwnTopic } from './topics.js'

export interface StoppedTrim {
  directory: string
  topic: string
  before: 'end' | number | Date
  /** Defaults to all partitions of which the node has a replica. */
  partition?: number | undefined
  /** The folder is a single-host log, whose `producers.json` determines which segments the producers need. */
  isHost?: boolean | undefined
}

/** A replica's offset range after the trim. */
export interface TrimmedReplica {
  partition: number
  first: number
  next: number
}

/**
 * Frees space on a stopped node by removing the oldest records from its replicas of a topic. It needs no free space, appends nothing, and
 * touches no other topic. The partition's first offset in the metadata is unchanged; see `replication/missing-prefix.ts`.
 *
 * Throws `LOCKED` while the node runs.
 */
export function trimStoppedNode(machine: Pick<NodeMachine, 'fs' | 'lock'>, trim: StoppedTrim): TrimmedReplica[] {
  const lock = machine.lock(trim.directory)
  try {
    return trimReplicas(machine, trim)
  } finally {
    lock.release()
  }
}

function trimReplicas({ fs }: Pick<NodeMachine, 'fs'>, trim: StoppedTrim): TrimmedReplica[] {
  const { topic, before } = trim
  const store = new TopicStore(fs, trim.directory)
  const config = requireTopic(store, topic)
  const owner = findOwner(fs, trim.directory, config)
  if (owner !== undefined) throw ownedTopicError(topic, owner, 'a trim')
  const missing = new Set(missingPartitions(fs, trim.directory, topic))
  const present = partitionsOf(config, trim.partition).filter((partition) => !missing.has(`${topic}/${partition}`))
  if (present.length === 0) {
    const what = trim.partition === undefined ? topic : `partition ${trim.partition} of ${topic}`
    const message = `this node has no replica of ${what}, so there is nothing to trim; trim the nodes that have one`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'partition' })
  }
  const replicas = present.map((partition) => {
    const directory = store.partitionDirectory(topic, partition)
    // After a crash, the last records may exist only in the write-ahead log.
    settleTicket(fs, directory, 'strict')
    const readable = findReadable({ fs, directory, partition, watermark: undefined, isLive: false, skip: false })
    return { partition, directory, first: readable.offsetFirst, next: readable.offset, readable }
  })
  const ends = replicas.map(({ next }) => next)
  // Resolve and validate all offsets before removing anything.
  const offsets = replicas.map(({ partition, directory, first, next }) => {
    if (isDate(before)) return first === next ? next : offsetOfTime(fs, directory, next, before.getTime())
    const offset = before === 'end' ? next : offsetInAll(before, next, ends)
    if (offset <= next) return offset
    const message = `this node's replica of partition ${partition} of ${topic} ends at offset ${next}, so it cannot be trimmed before ${before}; trim before ${next} to remove all of it`
    throw new WalrusError('OFFSET_OUT_OF_RANGE', message, { first, next })
  })
  const committed = viewTopic(fs, trim.directory, topic).partitions.map(({ readable }) => readable.offset)
  return replicas.map(({ partition, directory, first, next, readable }, index) => {
    if (offsets[index] > first) writeState(fs, directory, { offsetFirst: offsets[index] })
    // Run this even if the first offset is unchanged, to finish any trim that was interrupted.
    const since = trim.isHost ? loadProducersSince(fs, directory) : loadState(fs, directory).producersSince
    if (next > 0) removeTrimmed(fs, directory, readable.baseOffset, since)
    const begin = Math.max(first, offsets[index])
    // A replica without records counts as matching its leader, so the last ones stay unless they are known to be committed.
    if (begin < next || next <= committed[partition]) removeTrimmedRest(fs, directory, readable, since)
    return { partition, first: begin, next }
  })
}

function requireTopic(store: TopicStore, topic: string): TopicConfig {
  const configs = store.list().filter(({ name }) => !isOwnTopic(name))
  const config = configs.find(({ name }) => name === topic)
  if (config !== undefined) return config
  const known = configs.length > 0 ? `there are: ${configs.map(({ name }) => name).join(', ')}` : 'there are none yet'
  throw new WalrusError('UNKNOWN_TOPIC', `there is no topic ${JSON.stringify(topic)} on this node; ${known}`)
}

function partitionsOf({ name, partitions }: TopicConfig, chosen: number | undefined): number[] {
  if (chosen === undefined) return Array.from({ length: partitions }, (_, partition) => partition)
  if (chosen < partitions) return [chosen]
  const message = `topic ${name} has no partition ${chosen}; choose one of 0 to ${partitions - 1}`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'partition' })
}
