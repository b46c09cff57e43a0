// Mutation rules for `topic.alter`, which is the only way to add partitions.

import path from 'node:path'
import { WalrusError } from '../../errors.js'
import { PARTITIONS_MAX } from '../../limits.js'
import { shown } from '../../shown.js'
import type { FileSystem } from '../../storage/file-system.js'
import { extendRegistry } from '../producers/producer-registry.js'
import { describeOwner, findOwner } from './topic-owner.js'
import { checkTopicRequest, queuePartitionsError } from './topic-rules.js'
import { changedTopicConfig, type TopicConfig, type TopicOwner, type TopicRequest, TopicStore } from './topic-store.js'

/** Returns the altered settings. `owner` is the topic's current owner. Throws `INVALID_ARGUMENT`, or `TOPIC_MISMATCH` for a different codec. */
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
    throw refused(`${topic} cannot have ${shown(partitions)} partitions; use an integer up to ${PARTITIONS_MAX}`)
  if (partitions < existing.partitions)
    throw refused(
      `${topic} has ${existing.partitions} partitions, and none can be removed; to have ${partitions}, copy its records into a new topic`,
    )
  const user = owner ?? config.owner ?? undefined
  if (user === 'queue') throw queuePartitionsError(name)
  if (user !== undefined)
    throw refused(
      `${describeOwner(name, user)}, and more partitions would separate keys from their state; keep ${existing.partitions}`,
    )
  // A compacted topic cannot gain partitions: keys would move, and compaction would never remove their values from the old partitions.
  if (existing.cleanup === 'compact' || config.cleanup === 'compact')
    throw refused(
      `${topic} is compacted, and keys that move to a new partition would keep their old values, even after a tombstone; copy its records into a new topic with more partitions`,
    )
  return { ...config, partitions, initialPartitions: existing.initialPartitions ?? existing.partitions }
}

/**
 * Alters a topic of the single-host log in `directory`. Replacing `topic.json` commits the change, and each partition's folder is
 * created when it is opened. After a crash, the topic therefore has either all of the new partitions or none.
 */
export function alterTopic(fs: FileSystem, directory: string, name: string, request: TopicRequest): TopicConfig {
  const store = new TopicStore(fs, directory)
  const existing = store.get(name)
  const config = alteredTopicConfig(existing, request, findOwner(fs, directory, existing))
  // Extend the registry first, because running idempotent producers write to the new partitions without being reopened.
  if (config.partitions > existing.partitions)
    extendRegistry(fs, path.join(directory, name), existing.partitions, config.partitions)
  if (JSON.stringify(config) !== JSON.stringify(existing)) store.replace(config)
  return config
}

const refused = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'partitions' })
