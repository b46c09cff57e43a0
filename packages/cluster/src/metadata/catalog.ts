import {
  type Feature,
  firstHistory,
  type History,
  isInternalTopic,
  isNodeFileName,
  newTopicConfig,
  nextEpochId,
  SCHEDULE_TOPIC,
  STAGING_TOPIC,
  type TopicConfig,
  type TopicRequest,
  withEpoch,
} from '@walrus-log/core'
import type { IndexEntry } from '@walrus-log/store/internal/tier/types.js'
import type { Registers } from './registers.js'

// The keys and value types of the metadata registers.

export interface NodeEntry {
  /** The host at which other nodes reach this node. */
  host: string
  port: number
  /** The host at which clients reach this node. */
  clientHost: string
  clientPort: number
  disk: string
  generation: number
  isLeaving: boolean
  isDraining: boolean
  zone?: string
  /** The features that the node's release supports. Entries stored before 0.6.0 lack them. See `features.ts` for the other flags. */
  features?: readonly string[]
  /** The node raises Kafka's leader epochs after a full cluster restart. Entries stored before 0.5.0 lack it. See `cluster-starts.ts`. */
  canRaiseEpochs?: boolean
  /** The address for Kafka clients; omitted if the node has no Kafka port. */
  kafka?: { host: string; port: number }
  /** The ids of the node's keys, one for each line of its secret; omitted if the node has no secret. */
  keyIds?: readonly string[]
  /** The node was started with a secret, and without `--allow-plain`. */
  isTlsOnly?: boolean
  /** The id of the object store that the node was started with. */
  store?: string
  /** See `Hello`. Entries that earlier releases stored may lack `start` and `stamp`. */
  start?: string
  stamp?: number
}

/** The register that each pruning writes. */
export interface PrunedEntry {
  count: number
  /** Whether anything other than deleted topics has been pruned. If so, the feature `pruning` is in use. */
  isFinal: boolean
  /** Summarizes all pruned `deleted/` registers, with their highest count and latest time. */
  forgotten?: DeletedEntry | undefined
}

/** The cluster's object store. Written once, when all members are configured with it. */
export interface StoreEntry {
  id: string
  /** The store's URL, used only in messages. Nodes may reach the same objects through different URLs. */
  url: string
}

/** The state of a partition in the object store. */
export interface StoredEntry {
  /** The root of the partition's index. Its length is logarithmic in the number of objects. */
  root: readonly IndexEntry[]
  /** Records below this offset are in the store, or trimmed. */
  next: number
  /** Replicas drop the records below this offset. It never decreases. */
  local: number
}

const NOTHING_STORED: StoredEntry = { root: [], next: 0, local: 0 }

/** The cluster's security mode, as set by `walrus cluster secure` with or without `--undo`. */
export interface SecurityEntry {
  isSecure: boolean
}

/** A `SecurityEntry` with its register's version, which orders updates. Version 0 means that it was never written. */
export interface SecurityNote extends SecurityEntry {
  version: number
}

export interface BalancingEntry {
  isEnabled: boolean
}

export interface TopicEntry {
  partitions: number
  /** The number of replicas, provided that there are enough nodes. */
  copies: number
  createdMs: number
  /** The settings that a client specified; undefined if the text protocol created the topic. */
  settings?: TopicSettings
  /** The number of each partition's first lease, if the topic was adopted from a single-host log. That lease covers all of the log's epochs. */
  leaseFirst?: number
}

/** Records the deletions of topics that had the same name. A node removes a topic's files only if this entry covers the topic. */
export interface DeletedEntry {
  /** How many topics with this name were deleted. */
  count: number
  /** No deleted topic with this name was created after this time. The next topic with the name gets a later `createdMs`. */
  untilMs: number
}

export type TopicSettings = Omit<TopicConfig, 'name' | 'partitions' | 'createdMs'>

/** Converts the entry to a log's `TopicConfig`. Topics created by the text protocol use the `utf8` codec. */
export function topicConfigOf(name: string, { partitions, createdMs, settings }: TopicEntry): TopicConfig {
  const request: TopicRequest = settings ?? { codec: 'utf8' }
  return newTopicConfig(name, { ...request, partitions }, { durability: 'disk', createdMs })
}

/** The features that a topic's entry shows to be in use. Releases before 0.6.0 recorded none, so the topic itself counts too. */
export function featuresOfTopic(name: string, { partitions, settings }: TopicEntry): string[] {
  const shown: Feature[] = []
  if (name === SCHEDULE_TOPIC) shown.push('scheduling')
  if (name === STAGING_TOPIC) shown.push('transactions')
  if (partitions > (settings?.initialPartitions ?? partitions)) shown.push('added-partitions')
  return [...shown, ...(settings?.features ?? [])]
}

/** A lease without its number, which is part of the register's key. */
export interface LeaseEntry {
  /** The partition leader. The lease is valid only for the incarnation in `generation`. */
  holder: number
  generation: number
  /** The offset of the lease's first record. All earlier records are committed. */
  first: number
  /** The nodes with replicas, including the partition leader. */
  copies: readonly number[]
  /** Set if earlier leases were pruned because their records were trimmed. The exact ends of those leases are no longer known. */
  isAfterPruned?: boolean
  /** The register's version when the lease was taken. It is saved when `isAfterPruned` is set, because setting that flag changes the version. */
  takenVersion?: number
}

/** The right to write a range of a partition's offsets. It ends where the next lease begins. */
export interface Lease extends LeaseEntry {
  /** The lease number, starting at 1 or the topic's `leaseFirst`. Pruning leaves gaps. Numeric fields named `lease` elsewhere hold this number. */
  number: number
}

export const BALANCING_KEY = 'settings/balancing'
/** Holds the time of the last rescue that may have lost whole cursors. */
export const CURSORS_LOST_KEY = 'settings/cursors-lost'
export const PRUNED_KEY = 'settings/pruned'
export const SECURITY_KEY = 'settings/security'
export const STORE_KEY = 'settings/store'
export const storedKey = (partition: string): string => `stored/${partition}`
const NODE_PREFIX = 'node/'
export const nodeKey = (node: number): string => `${NODE_PREFIX}${node}`
export const topicKey = (topic: string): string => `topic/${topic}`
/** The register that reserves a topic's name, so that two names that differ only in case cannot be created at the same time. */
export const nameKey = (topic: string): string => `name/${topic.toLowerCase()}`
export const deletedKey = (topic: string): string => `deleted/${topic}`
/** Holds the offset below which the partition's records are trimmed. Only a rescue lowers it: see `isCopiedForward`. */
export const trimmedKey = (partition: string): string => `trimmed/${partition}`
/** Holds the partition's `History`, which changes only together with a new lease. */
export const historyKey = (partition: string): string => `history/${partition}`
export const topicId = (topic: string, deletions: number): string => (deletions === 0 ? topic : `${topic}~${deletions}`)
/** Builds a partition key. `topic` is an id, not a name: see `Catalog.idOf`. */
export const partitionKey = (topic: string, partition: number): string => `${topic}/${partition}`
export const leaseKey = (partition: string, number: number): string => `lease/${partition}/${number}`

/** Parses a partition key. `deletions` is the number of earlier topics with the same name. */
export function partitionOf(key: string): { topic: string; deletions: number; partition: number } {
  const end = key.lastIndexOf('/')
  const [topic, deletions = 0] = key.slice(0, end).split('~')
  return { topic, deletions: Number(deletions), partition: Number(key.slice(end + 1)) }
}

/** A typed view of the registers: nodes, topics, and each partition's chain of leases. */
export class Catalog {
  readonly nodes = new Map<number, NodeEntry>()
  readonly topics = new Map<string, TopicEntry>()
  /** Topics that an earlier version registered under the name of a node's file. They have no partitions, and can only be deleted. */
  readonly unusable = new Map<string, TopicEntry>()
  readonly deleted = new Map<string, DeletedEntry>()
  /** Each partition's chain of leases, by partition key. Deleted partitions are omitted. */
  readonly chains = new Map<string, Lease[]>()
  /** Counts the calls of `update`. */
  version = 0
  readonly #registers: Registers
  #features: ReadonlySet<string> | undefined

  constructor(registers: Registers) {
    this.#registers = registers
  }

  get isBalancing(): boolean {
    return (this.#registers.get(BALANCING_KEY)?.value as BalancingEntry | undefined)?.isEnabled ?? true
  }

  /** See `CURSORS_LOST_KEY`. */
  get cursorsLostMs(): number | undefined {
    return this.#registers.get(CURSORS_LOST_KEY)?.value as number | undefined
  }

  get security(): SecurityNote {
    const entry = this.#registers.get(SECURITY_KEY)?.value as SecurityEntry | undefined
    return { isSecure: entry?.isSecure === true, version: this.#registers.versionOf(SECURITY_KEY) }
  }

  get pruned(): PrunedEntry {
    return (this.#registers.get(PRUNED_KEY)?.value as PrunedEntry | undefined) ?? { count: 0, isFinal: false }
  }

  /** See `PrunedEntry.isFinal`. */
  get isPruned(): boolean {
    return this.pruned.isFinal
  }

  /** The features that the cluster uses, which may include those of a later release. */
  get features(): ReadonlySet<string> {
    this.#features ??= new Set([
      ...[...this.topics].flatMap(([name, entry]) => featuresOfTopic(name, entry)),
      ...(this.isPruned ? ['pruning' satisfies Feature] : []),
    ])
    return this.#features
  }

  /** Whether the cluster has shrunk to one node. A cluster that an empty node has just founded never had another. */
  get hasShrunkToOne(): boolean {
    if (this.nodes.size !== 1) return false
    const [own] = this.nodes.keys()
    return Iterator.from(this.#registers.everSet()).some((key) => key.startsWith(NODE_PREFIX) && key !== nodeKey(own))
  }

  /** Whether the node was once a member, and has been removed. */
  isRemoved(node: number): boolean {
    return !this.nodes.has(node) && this.#registers.versionOf(nodeKey(node)) > 0
  }

  /**
   * Distinguishes the current topic from deleted topics with the same name: `trips`, then `trips~1`. Keys contain this id instead of the
   * name, so that nothing meant for a deleted topic reaches its successor.
   */
  idOf(topic: string): string {
    return topicId(topic, this.deletionsOf(topic)?.count ?? 0)
  }

  /** Returns the deletions of a name. For an unused, non-internal name they may have been pruned, so this falls back to `PrunedEntry.forgotten`. */
  deletionsOf(topic: string): DeletedEntry | undefined {
    const isInUse = this.topics.has(topic) || this.unusable.has(topic) || isInternalTopic(topic)
    return this.deleted.get(topic) ?? (isInUse ? undefined : this.pruned.forgotten)
  }

  /** The key by which nodes and clients refer to a partition of the current topic with this name. */
  keyOf(topic: string, partition: number): string {
    return partitionKey(this.idOf(topic), partition)
  }

  isDeleted(partition: string): boolean {
    const { topic, deletions } = partitionOf(partition)
    return deletions < (this.deletionsOf(topic)?.count ?? 0)
  }

  configOf(topic: string): TopicConfig | undefined {
    const entry = this.topics.get(topic)
    return entry && topicConfigOf(topic, entry)
  }

  /** The offset below which records have been trimmed. */
  trimmed(partition: string): number {
    return (this.#registers.get(trimmedKey(partition))?.value as number | undefined) ?? 0
  }

  historyOf(partition: string): History {
    const history = this.#registers.get(historyKey(partition))?.value as History | undefined
    return history ?? firstHistory(this.topics.get(partitionOf(partition).topic)?.createdMs ?? 0)
  }

  /** The register update that starts a new epoch along with a lease. Pass the lease's number as `leaderEpoch` if the lease discards records. */
  epochFor(partition: string, offset: number, nowMs: number, leaderEpoch?: number): [string, History] {
    const history = this.historyOf(partition)
    return [historyKey(partition), withEpoch(history, { id: nextEpochId(history, nowMs), offset, leaderEpoch })]
  }

  get store(): StoreEntry | undefined {
    return this.#registers.get(STORE_KEY)?.value as StoreEntry | undefined
  }

  stored(partition: string): StoredEntry {
    return (this.#registers.get(storedKey(partition))?.value as StoredEntry | undefined) ?? NOTHING_STORED
  }

  /** Records below this offset are trimmed, or are read from the object store. */
  localFirst(partition: string): number {
    return Math.max(this.trimmed(partition), this.stored(partition).local)
  }

  /** Reloads the changed keys. Returns the partitions that have a newer lease. */
  update(keys: Iterable<string>): Set<string> {
    const changed = new Map<string, Set<number>>()
    let hasDeletion = false
    this.version++
    for (const key of keys) {
      const value = this.#registers.get(key)?.value
      const kind = key.slice(0, key.indexOf('/'))
      const name = key.slice(kind.length + 1)
      if (kind === 'node') setOrDelete(this.nodes, Number(name), value as NodeEntry | undefined)
      else if (kind === 'topic')
        setOrDelete(isNodeFileName(name) ? this.unusable : this.topics, name, value as TopicEntry | undefined)
      else if (kind === 'deleted') setOrDelete(this.deleted, name, value as DeletedEntry | undefined)
      else if (kind === 'lease') {
        const partition = name.slice(0, name.lastIndexOf('/'))
        changed.set(
          partition,
          (changed.get(partition) ?? new Set<number>()).add(Number(name.slice(partition.length + 1))),
        )
      }
      hasDeletion ||= kind === 'deleted'
      if (kind === 'topic' || key === PRUNED_KEY) this.#features = undefined
    }
    for (const partition of hasDeletion ? this.chains.keys() : [])
      if (this.isDeleted(partition)) this.chains.delete(partition)
    const leased = new Set<string>()
    for (const [partition, numbers] of changed) {
      if (this.isDeleted(partition) || isNodeFileName(partitionOf(partition).topic)) continue
      if (this.#updateChain(partition, numbers)) leased.add(partition)
    }
    return leased
  }

  /** Updates a chain in place, preserving its unchanged lease objects. Returns whether there is a newer lease. */
  #updateChain(partition: string, numbers: ReadonlySet<number>): boolean {
    const chain = this.chains.get(partition) ?? []
    this.chains.set(partition, chain)
    const newest = chain.at(-1)?.number ?? 0
    const entryOf = (number: number) =>
      this.#registers.get(leaseKey(partition, number))?.value as LeaseEntry | undefined
    const sorted = [...numbers].sort((one, other) => one - other)
    // Existing leases change only after a pruning or a snapshot.
    if (sorted[0] <= newest) {
      for (const lease of chain.splice(0)) {
        const entry = entryOf(lease.number)
        if (entry !== undefined) chain.push(Object.assign(lease, entry))
      }
    }
    for (const number of sorted) {
      const entry = number > newest ? entryOf(number) : undefined
      if (entry !== undefined) chain.push({ number, ...entry })
    }
    return (chain.at(-1)?.number ?? 0) > newest
  }
}

function setOrDelete<Key, Value>(map: Map<Key, Value>, key: Key, value: Value | undefined): void {
  if (value === undefined) map.delete(key)
  else map.set(key, value)
}
