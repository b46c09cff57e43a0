import { WalrusError } from '../../errors.js'
import { isDeepEqual } from '../../realms.js'
import { shown } from '../../shown.js'
import type { FileSystem } from '../../storage/file-system.js'
import { isKeptForever } from './cleanup-config.js'
import { checkNewTopicName } from './names.js'
import { describeOwner, findOwner, isSynced, isTopicOwner, requireSafeSettings } from './topic-owner.js'
import {
  changedTopicConfig,
  newTopicConfig,
  type TopicConfig,
  type TopicOwner,
  type TopicRequest,
  TopicStore,
} from './topic-store.js'

// Validates topic requests, on a single host and in a cluster. `TopicStore` does not apply these rules, because it also stores settings
// that a cluster has already committed, possibly under an earlier version.

/** Only the log itself records features, and its default durability. */
const SETTINGS: Record<Exclude<keyof TopicRequest, 'features' | 'defaultDurability'>, true> = {
  partitions: true,
  codec: true,
  durability: true,
  segmentBytes: true,
  segmentEntries: true,
  retention: true,
  localRetention: true,
  segmentMs: true,
  cleanup: true,
  deleteGraceMs: true,
  compression: true,
  bufferBytes: true,
  copies: true,
  owner: true,
  kafka: true,
}

/** Whether the topic has no durability of its own, and takes the log's default. */
export const followsDefault = ({ durability, defaultDurability }: TopicConfig): boolean =>
  isDeepEqual(durability, defaultDurability)

/** Drops unknown settings from a request received over the network. */
export function knownSettings(request: object): TopicRequest {
  return Object.fromEntries(Object.entries(request).filter(([name]) => Object.hasOwn(SETTINGS, name)))
}

/** Whether `checkTopicRequest` needs the topic's owner. Finding it may require reading records. */
export function dependsOnOwner({ owner, retention, cleanup, bufferBytes, durability = 'disk' }: TopicRequest): boolean {
  const removes = !isKeptForever({ retention }) || cleanup === 'compact' || Boolean(bufferBytes)
  return owner === undefined && (removes || !isSynced(durability))
}

/** Rejects settings that would destroy state. `owner` is the topic's current owner. */
export function checkTopicRequest(name: string, request: TopicRequest, owner: TopicOwner | undefined): void {
  const claimed = request.owner
  if (claimed === null && owner === 'queue') {
    const message = `${describeOwner(name, owner)}, and cannot become an ordinary topic; delete it, or choose another name`
    throw new WalrusError('TOPIC_MISMATCH', message, { field: 'owner' })
  }
  if (claimed === null) return
  if (claimed !== undefined && !isTopicOwner(claimed))
    throw new WalrusError('INVALID_ARGUMENT', `a topic cannot have the owner ${shown(claimed)}; omit it`, {
      field: 'owner',
    })
  if (claimed !== undefined && owner !== undefined && claimed !== owner)
    throw new WalrusError('TOPIC_MISMATCH', `${describeOwner(name, owner)}; choose another topic`, { field: 'owner' })
  const next = claimed ?? owner
  if (next === 'queue' && (request.partitions ?? 1) !== 1) throw queuePartitionsError(name)
  if (next !== undefined) requireSafeSettings(name, next, request)
}

export const queuePartitionsError = (name: string): WalrusError =>
  new WalrusError(
    'INVALID_ARGUMENT',
    `${describeOwner(name, 'queue')}, which has one partition; to run more jobs at once, start more workers or raise their parallel`,
    { field: 'partitions' },
  )

/** Throws unless the request may open or create the topic in the single-host log in `directory`. */
export function admitTopic(fs: FileSystem, directory: string, name: string, request: TopicRequest): void {
  const store = new TopicStore(fs, directory)
  const config: TopicConfig | undefined = store.has(name) ? store.get(name) : undefined
  if (config === undefined) {
    const lower = name.toLowerCase()
    const alike = fs.list(directory).filter((other) => other.toLowerCase() === lower && store.has(other))
    checkNewTopicName(name, alike)
  }
  const owner = config && dependsOnOwner(request) ? findOwner(fs, directory, config) : config?.owner
  checkTopicRequest(name, request, owner ?? undefined)
  if (config !== undefined) changedTopicConfig(config, request)
  else newTopicConfig(name, request, { durability: 'disk', createdMs: 0 })
}
