// What `topic.alter` may change. Only here can a topic get more partitions.

import path from 'node:path'
import { WalrusError } from '../../errors.js'
import { PARTITIONS_MAX } from '../../limits.js'
import { shown } from '../../shown.js'
import type { FileSystem } from '../../storage/file-system.js'
import { extendRegistry } from '../producers/producer-registry.js'
import { described, findOwner } from './topic-owner.js'
import { checkTopicRequest } from './topic-rules.js'
import { changedTopicConfig, type TopicConfig, type TopicOwner, type TopicRequest, TopicStore } from './topic-store.js'

/** The settings after the change. `owner` is the topic's present one. Throws `INVALID_ARGUMENT`, and `TOPIC_MISMATCH` for a codec. */
export function alteredTopicConfig(
  existing: TopicConfig,
  { partitions = existing.partitions, ...settings }: TopicRequest,
  owner: TopicOwner | undefined,
): TopicConfig {
  const { name } = existing
  checkTopicRequest(name, settings, owner)
  const config = changedTopicConfig(existing, settings)
  if (partitions === existing.partitions) return config
  const topic = `topic ${JSON.stringify(name)}`
  if (!Number.isSafeInteger(partitions) || partitions > PARTITIONS_MAX)
    throw refused(`${topic} cannot have ${shown(partitions)} partitions; choose a whole number up to ${PARTITIONS_MAX}`)
  if (partitions < existing.partitions)
    throw refused(
      `${topic} has ${existing.partitions} partitions, and none can be removed; to have ${partitions}, copy its records into a new topic`,
    )
  const user = owner ?? config.owner ?? undefined
  if (user !== undefined)
    throw refused(
      `${described(name, user)}, and more partitions would separate keys from their state; keep ${existing.partitions}`,
    )
  // Compaction works within a partition, so no later record or tombstone would ever remove a moved key's old value.
  if (existing.cleanup === 'compact' || config.cleanup === 'compact')
    throw refused(
      `${topic} is compacted, and keys that move to a new partition would keep their old values, even after a tombstone; copy its records into a new topic with more partitions`,
    )
  return { ...config, partitions, initialPartitions: existing.initialPartitions ?? existing.partitions }
}

/**
 * Changes a topic in the log of one host. `directory` is the namespace's. Replacing `topic.json` commits the change, and a partition's
 * folder is created when it is opened. So after a crash the topic has all of the new partitions or none.
 */
export function alterTopic(fs: FileSystem, directory: string, name: string, request: TopicRequest): TopicConfig {
  const store = new TopicStore(fs, directory)
  const existing = store.get(name)
  const config = alteredTopicConfig(existing, request, findOwner(fs, directory, existing))
  // First, because running idempotent producers write to the new partitions without being opened again.
  if (config.partitions > existing.partitions)
    extendRegistry(fs, path.join(directory, name), existing.partitions, config.partitions)
  if (JSON.stringify(config) !== JSON.stringify(existing)) store.replace(config)
  return config
}

const refused = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'partitions' })
