import { WalrusError } from '../../errors.js'
import { shown } from '../../shown.js'
import type { FileSystem } from '../../storage/file-system.js'
import { isKept } from './cleanup-config.js'
import { checkNewTopicName } from './names.js'
import { described, findOwner, isSynced, isTopicOwner, requireSafeSettings } from './topic-owner.js'
import { changedTopicConfig, type TopicConfig, type TopicOwner, type TopicRequest, TopicStore } from './topic-store.js'

// What a caller may ask of a topic, on one host and in a cluster. `TopicStore` does not apply these rules, because it also writes what a
// cluster has already decided, possibly under an earlier version.

const SETTINGS: Record<keyof TopicRequest, true> = {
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
  copies: true,
  owner: true,
  kafka: true,
}

/** The settings that this version knows, of a request that came from a socket. */
export function knownSettings(request: object): TopicRequest {
  return Object.fromEntries(Object.entries(request).filter(([name]) => Object.hasOwn(SETTINGS, name)))
}

/** Whether `checkTopicRequest` needs the topic's owner, which may take a read of its records. */
export function dependsOnOwner({ owner, retention, cleanup, durability = 'disk' }: TopicRequest): boolean {
  return owner === undefined && (!isKept({ retention }) || cleanup === 'compact' || !isSynced(durability))
}

/** Refuses settings that would destroy state. `owner` is the topic's present one. */
export function checkTopicRequest(name: string, request: TopicRequest, owner: TopicOwner | undefined): void {
  const claimed = request.owner
  if (claimed === null) return
  if (claimed !== undefined && !isTopicOwner(claimed))
    throw new WalrusError('INVALID_ARGUMENT', `a topic cannot have the owner ${shown(claimed)}; omit it`, {
      field: 'owner',
    })
  if (claimed !== undefined && owner !== undefined && claimed !== owner)
    throw new WalrusError('TOPIC_MISMATCH', `${described(name, owner)}; choose another topic`, { field: 'owner' })
  const next = claimed ?? owner
  if (next !== undefined) requireSafeSettings(name, next, request)
}

/** Throws unless a caller may open or create the topic so, in the log of one host. `directory` is the namespace's. */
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
}
