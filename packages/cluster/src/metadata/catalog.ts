import {
  CURSOR_TOPIC,
  firstHistory,
  type History,
  isNodeFileName,
  newTopicConfig,
  nextEpochId,
  SCHEDULE_TOPIC,
  type TopicConfig,
  type TopicRequest,
  withEpoch,
} from '@walrus-log/core'
import type { IndexEntry } from '@walrus-log/store/internal/tier/types.js'
import type { Registers } from './registers.js'

// What the registers hold, and under which keys.

export interface NodeEntry {
  /** Where other nodes reach it. */
  host: string
  port: number
  /** Where clients do. */
  clientHost: string
  clientPort: number
  disk: string
  generation: number
  isLeaving: boolean
  isDraining: boolean
  zone?: string
  /** Its version plans and carries out moves. An earlier one leaves this out, also after a rollback. */
  canBalance?: boolean
  /** Its group coordinator knows the tombstones of deleted groups. An earlier version leaves this out. */
  canDeleteGroups?: boolean
  /** Its group coordinator knows pauses, and cursors that leave any number of dead letters open. */
  canPauseGroups?: boolean
  /** Its version follows a topic that gets more partitions. */
  canAddPartitions?: boolean
  /** It runs the scheduler when it leads the topic of scheduled records. An earlier version leaves this out. */
  canSchedule?: boolean
  /** Its version knows Kafka's producers and cursors, whether or not it has a Kafka port. */
  canServeKafka?: boolean
  /** Its version raises Kafka's leader epochs after a start of the whole cluster. See `cluster-starts.ts`. */
  canRaiseEpochs?: boolean
  /** Where Kafka's clients reach it. Left out: it has no Kafka port. */
  kafka?: { host: string; port: number }
  /** One for each line of its secret. Left out: it has none. */
  keyIds?: readonly string[]
  /** It was started with a secret, and without `--allow-plain`. */
  isTlsOnly?: boolean
  /** The id of the object store that it was started with. */
  store?: string
  /** Since when it has run versions that follow a pruning; 0: always. An earlier version leaves this out. */
  canPruneSinceMs?: number
  /** See `Hello`. An earlier version leaves both out. */
  start?: string
  stamp?: number
}

/** Written with each pruning. */
export interface PrunedEntry {
  count: number
  /** More than deleted topics was pruned, so an earlier release cannot read the metadata. */
  isFinal: boolean
  /** Stands for every `deleted/` register that was pruned: the highest count and time among them. */
  forgotten?: DeletedEntry | undefined
}

/** The cluster's object store. Written once, when all members have it. */
export interface StoreEntry {
  id: string
  /** For messages. Nodes may reach the same objects by other URLs. */
  url: string
}

/** What the object store has of a partition. */
export interface StoredEntry {
  /** The top of its index, whose length grows with the logarithm of the number of objects. */
  root: readonly IndexEntry[]
  /** Records below it are in the store, or trimmed. */
  next: number
  /** Replicas drop the records below it. It never falls. */
  local: number
}

const NOTHING_STORED: StoredEntry = { root: [], next: 0, local: 0 }

/** Written by `walrus cluster secure`, and by its `--undo`. */
export interface SecurityEntry {
  isSecure: boolean
}

/** That entry with its register's version, which tells the newer of two. Version 0: it was never written. */
export interface SecurityNote extends SecurityEntry {
  version: number
}

export interface BalancingEntry {
  isEnabled: boolean
}

export interface TopicEntry {
  partitions: number
  /** How many replicas it should have, given enough nodes. */
  copies: number
  createdMs: number
  /** What a client has said of it; undefined: the text protocol has made the topic. */
  settings?: TopicSettings
  /** Of a topic that a log on one host had: the number of its partitions' first lease, which stands for all of that log's epochs. */
  leaseFirst?: number
}

/** That topics of a name were deleted. Only this lets a node remove a topic's files. */
export interface DeletedEntry {
  /** How many there were. */
  count: number
  /** All of them were made by then, and the next one is made later. */
  untilMs: number
}

export type TopicSettings = Omit<TopicConfig, 'name' | 'partitions' | 'createdMs'>

/** The topic's settings as every log has them. Those of the text protocol hold text. */
export function topicConfigOf(name: string, { partitions, createdMs, settings }: TopicEntry): TopicConfig {
  const request: TopicRequest = settings ?? { codec: 'utf8' }
  return newTopicConfig(name, { ...request, partitions }, { durability: 'disk', createdMs })
}

/** A lease, but for its number, which its key has. */
export interface LeaseEntry {
  /** The node that may write, in this one of its incarnations. */
  holder: number
  generation: number
  /** Offset of its first record. All before it is committed. */
  first: number
  /** Nodes that keep the records; the partition leader is among them. */
  copies: readonly number[]
  /** Earlier leases were pruned because their records are trimmed. It is no longer known exactly where an earlier lease ends. */
  isAfterPruned?: boolean
  /** With `isAfterPruned`: the version of its register before that mark, which tells when the lease was taken. */
  takenVersion?: number
}

/** The right to write a stretch of a partition. It ends where the next one begins. */
export interface Lease extends LeaseEntry {
  /** Counts from 1 or the topic's `leaseFirst`. Pruning leaves gaps in a chain. Whatever speaks of a lease has it as `lease`, as `node` is a node's id. */
  number: number
}

export const BALANCING_KEY = 'settings/balancing'
/** Its register has the time of the last rescue that may have lost whole cursors. */
export const CURSORS_LOST_KEY = 'settings/cursors-lost'
export const PRUNED_KEY = 'settings/pruned'
export const SECURITY_KEY = 'settings/security'
export const STORE_KEY = 'settings/store'
export const storedKey = (partition: string): string => `stored/${partition}`
export const nodeKey = (node: number): string => `node/${node}`
export const topicKey = (topic: string): string => `topic/${topic}`
/** Written when a topic is created, so that two names that differ only in case cannot be created at the same time. */
export const nameKey = (topic: string): string => `name/${topic.toLowerCase()}`
export const deletedKey = (topic: string): string => `deleted/${topic}`
/** Its register has the offset below which the partition's records are forgotten. Only a rescue lowers it: see `isCopiedForward`. */
export const trimmedKey = (partition: string): string => `trimmed/${partition}`
/** Its register has the partition's `History`. It changes only together with a new lease. */
export const historyKey = (partition: string): string => `history/${partition}`
export const topicId = (topic: string, deletions: number): string => (deletions === 0 ? topic : `${topic}~${deletions}`)
/** `topic` is an id: see `Catalog.idOf`. */
export const partitionKey = (topic: string, partition: number): string => `${topic}/${partition}`
export const leaseKey = (partition: string, number: number): string => `lease/${partition}/${number}`

/** What a partition's key names. `deletions`: how many topics had the name before. */
export function partitionOf(key: string): { topic: string; deletions: number; partition: number } {
  const end = key.lastIndexOf('/')
  const [topic, deletions = 0] = key.slice(0, end).split('~')
  return { topic, deletions: Number(deletions), partition: Number(key.slice(end + 1)) }
}

/** The registers as a node needs them: nodes, topics, and for each partition the chain of its leases. */
export class Catalog {
  readonly nodes = new Map<number, NodeEntry>()
  readonly topics = new Map<string, TopicEntry>()
  /** Topics that an earlier version registered under the name of a node's file. They have no partitions, and can only be deleted. */
  readonly unusable = new Map<string, TopicEntry>()
  readonly deleted = new Map<string, DeletedEntry>()
  /** By the keys of the partitions that are not deleted. */
  readonly chains = new Map<string, Lease[]>()
  /** Counts the calls of `update`. */
  version = 0
  readonly #registers: Registers

  constructor(registers: Registers) {
    this.#registers = registers
  }

  /** Whether balancing is switched on. */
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

  /** Whether the node was in the cluster, and was taken out. */
  isRemoved(node: number): boolean {
    return !this.nodes.has(node) && this.#registers.versionOf(nodeKey(node)) > 0
  }

  /**
   * Tells the topic that has the name now from those that were deleted: `trips`, then `trips~1`. Keys have it in the name's place, so that
   * nothing that was meant for a deleted topic reaches its successor.
   */
  idOf(topic: string): string {
    return topicId(topic, this.deletionsOf(topic)?.count ?? 0)
  }

  /** Any name that is not in use may be one that was pruned. The cluster's own topics are never deleted, and have fixed keys. */
  deletionsOf(topic: string): DeletedEntry | undefined {
    const isInUse =
      this.topics.has(topic) || this.unusable.has(topic) || topic === CURSOR_TOPIC || topic === SCHEDULE_TOPIC
    return this.deleted.get(topic) ?? (isInUse ? undefined : this.pruned.forgotten)
  }

  /** By which nodes and clients name a partition of the topic that has the name now. */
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

  /** Records below it are forgotten. */
  trimmed(partition: string): number {
    return (this.#registers.get(trimmedKey(partition))?.value as number | undefined) ?? 0
  }

  historyOf(partition: string): History {
    const history = this.#registers.get(historyKey(partition))?.value as History | undefined
    return history ?? firstHistory(this.topics.get(partitionOf(partition).topic)?.createdMs ?? 0)
  }

  /** The register that begins an epoch with a lease. `leaderEpoch` is the lease's number if records are given up for it. */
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

  /** Records below it are trimmed, or are read from the object store. */
  localFirst(partition: string): number {
    return Math.max(this.trimmed(partition), this.stored(partition).local)
  }

  /** Takes over what has changed. Returns the partitions that have a newer lease now. */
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

  /** Returns whether there is a newer lease. The chain and its unchanged leases keep their identity. */
  #updateChain(partition: string, numbers: ReadonlySet<number>): boolean {
    const chain = this.chains.get(partition) ?? []
    this.chains.set(partition, chain)
    const newest = chain.at(-1)?.number ?? 0
    const entryOf = (number: number) =>
      this.#registers.get(leaseKey(partition, number))?.value as LeaseEntry | undefined
    const sorted = [...numbers].sort((one, other) => one - other)
    // After a pruning or a snapshot.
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
