import {
  alteredTopicConfig,
  CURSOR_TOPIC,
  CURSOR_TOPIC_REQUEST,
  changedTopicConfig,
  checkNewTopicName,
  checkTopicRequest,
  type Feature,
  isDeepEqual,
  newTopicConfig,
  pushAll,
  type TopicConfig,
  type TopicOwner,
  type TopicRequest,
  WalrusError,
} from '@walrus-log/core'
import { NodeLoads, placeTopic } from '../balancing/placement.js'
import type { Metadata } from '../controller/metadata.js'
import type { Machine } from '../machine.js'
import {
  type Catalog,
  type DeletedEntry,
  deletedKey,
  featuresOfTopic,
  type LeaseEntry,
  leaseKey,
  nameKey,
  nodeKey,
  partitionKey,
  partitionOf,
  STORE_KEY,
  storedKey,
  type TopicEntry,
  topicConfigOf,
  topicKey,
  trimmedKey,
} from '../metadata/catalog.js'
import { featureRefusal } from '../metadata/features.js'
import { FORMER_CURSORS_TOPIC, isOwnTopic } from '../metadata/own-topics.js'

export const CURSORS_PARTITION = partitionKey(CURSOR_TOPIC, 0)
export { FORMER_CURSORS_TOPIC, isOwnTopic }

export const REPLICAS_DEFAULT = 3

export const topicDeletedError = (partition: string): WalrusError =>
  new WalrusError('UNKNOWN_TOPIC', `unknown topic ${partitionOf(partition).topic}`)

const unusable = (topic: string): WalrusError =>
  new WalrusError('UNKNOWN_TOPIC', `topic ${topic} has the name of a node's file, and no records; delete it`)

export function requireReplicated(request: TopicRequest): void {
  if (request.durability === 'none' || request.durability === 'store')
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `durability cannot be '${request.durability}' in a cluster, which acknowledges records once a majority has them; use 'disk' or 'os'`,
      {
        field: 'durability',
      },
    )
}

/** Builds the topic's entry from `config`, keeping any fields of `entry` that this version does not know. */
function entryOf(config: TopicConfig, entry: TopicEntry | undefined): TopicEntry {
  const { name: _name, partitions, createdMs, ...settings } = config
  return { ...entry, partitions, copies: config.copies ?? entry?.copies ?? REPLICAS_DEFAULT, createdMs, settings }
}

/** Finds, creates, alters and deletes the cluster's topics, on behalf of one node. */
export class Topics {
  readonly #machine: Machine
  readonly #metadata: Metadata
  readonly #catalog: Catalog
  readonly #node: number
  readonly #isAlive: (node: number) => boolean
  /** The promise of the last pending `require`, by topic. */
  readonly #required = new Map<string, Promise<void>>()
  /** The first leases of topics that are being created, so that a burst of new topics is also spread evenly. */
  readonly #creating = new Map<string, LeaseEntry[]>()

  constructor(options: {
    machine: Machine
    metadata: Metadata
    catalog: Catalog
    node: number
    isAlive: (node: number) => boolean
  }) {
    this.#machine = options.machine
    this.#metadata = options.metadata
    this.#catalog = options.catalog
    this.#node = options.node
    this.#isAlive = options.isAlive
  }

  /** Resolves once this node knows every change committed before the call. */
  refresh(signal?: AbortSignal): Promise<void> {
    return this.#metadata.refresh(signal)
  }

  /**
   * Resolves if the topic exists, and otherwise rejects with `UNKNOWN_TOPIC`. It refreshes first, because another node may have just
   * created the topic. Callers resume in call order, even if this node learns of the topic between two calls. Returns undefined if no wait
   * is needed.
   */
  require(topic: string, signal?: AbortSignal): Promise<void> | undefined {
    const before = this.#required.get(topic)
    if (before === undefined && this.#catalog.topics.has(topic)) return undefined
    const found = this.#find(topic, signal)
    const required = Promise.allSettled([before, found]).then(() => found)
    const forget = (): void => void (this.#required.get(topic) === required && this.#required.delete(topic))
    this.#required.set(topic, required)
    required.then(forget, forget)
    return required
  }

  async #find(topic: string, signal: AbortSignal | undefined): Promise<void> {
    if (this.#catalog.topics.has(topic)) return
    await this.#metadata.refresh(signal)
    if (!this.#catalog.topics.has(topic)) throw new WalrusError('UNKNOWN_TOPIC', `unknown topic ${topic}`)
  }

  /** Creates the topic with its first lease, unless it exists. `permit` throws to forbid the creation. */
  async ensure(topic: string, signal?: AbortSignal, permit?: () => void): Promise<void> {
    while (!this.#catalog.topics.has(topic)) {
      await this.#metadata.refresh(signal)
      if (this.#catalog.topics.has(topic)) return
      permit?.()
      await this.#set(topic, { partitions: 1, copies: REPLICAS_DEFAULT, createdMs: this.#createdMs(topic) }, signal)
    }
  }

  async ensureCursors(): Promise<void> {
    if (!this.#catalog.topics.has(CURSOR_TOPIC)) await this.open(CURSOR_TOPIC, CURSOR_TOPIC_REQUEST)
  }

  /**
   * Creates or updates the topic to match a client's request. Throws as `checkTopicRequest` and `changedTopicConfig` do. `found` is the
   * topic's owner, if the settings name none. `permit` is called before each write, with the settings that it would replace, and throws to
   * forbid it.
   */
  async open(
    topic: string,
    request: TopicRequest,
    signal?: AbortSignal,
    found?: TopicOwner,
    permit?: (wanted: TopicConfig, known: TopicConfig | undefined) => void,
  ): Promise<TopicConfig> {
    requireReplicated(request)
    for (;;) {
      await this.#metadata.refresh(signal)
      const entry = this.#catalog.topics.get(topic)
      if (this.#catalog.unusable.has(topic)) throw unusable(topic)
      const known = entry && topicConfigOf(topic, entry)
      checkTopicRequest(topic, request, (known?.owner === undefined ? found : known.owner) ?? undefined)
      const config = known
        ? changedTopicConfig(known, request)
        : newTopicConfig(topic, request, { durability: 'disk', createdMs: this.#createdMs(topic) })
      if (known && isDeepEqual(config, known)) return config
      permit?.(config, known)
      await this.#set(topic, entryOf(config, entry), signal)
    }
  }

  /**
   * Changes the topic that was created at `createdMs`, and adds partitions if the request has more. Throws as `alteredTopicConfig` does.
   * `rebase` computes the request from the config that it replaces, so that a concurrent change is kept.
   */
  async alter(
    topic: string,
    createdMs: number,
    request: TopicRequest,
    signal?: AbortSignal,
    found?: TopicOwner,
    rebase?: (config: TopicConfig) => TopicRequest,
  ): Promise<TopicConfig> {
    requireReplicated(request)
    for (let config: TopicConfig | undefined; ;) {
      await this.#metadata.refresh(signal)
      const entry = this.#catalog.topics.get(topic)
      if (entry?.createdMs !== createdMs) throw new WalrusError('UNKNOWN_TOPIC', `unknown topic ${topic}`)
      const known = topicConfigOf(topic, entry)
      if (isDeepEqual(config, known)) return known
      const owner = (known.owner === undefined ? found : known.owner) ?? undefined
      config = alteredTopicConfig(known, rebase?.(known) ?? request, owner)
      if (isDeepEqual(config, known)) return config
      await this.#set(topic, entryOf(config, entry), signal)
    }
  }

  #createdMs(topic: string): number {
    return Math.max(this.#machine.dateMs(), (this.#catalog.deletionsOf(topic)?.untilMs ?? -1) + 1)
  }

  /** Deletes the topic that was created at `createdMs`, unless it is already deleted. */
  async delete(topic: string, createdMs: number, signal?: AbortSignal): Promise<void> {
    const { registers } = this.#metadata
    for (;;) {
      await this.#metadata.refresh(signal)
      const entry = this.#catalog.topics.get(topic) ?? this.#catalog.unusable.get(topic)
      if (entry?.createdMs !== createdMs) return
      const count = (this.#catalog.deleted.get(topic)?.count ?? 0) + 1
      // Use the later of the two times, because an earlier version timestamped a topic's files with each node's clock.
      const deleted: DeletedEntry = { count, untilMs: Math.max(createdMs, this.#machine.dateMs()) }
      const set: [string, unknown][] = [
        [topicKey(topic), null],
        [deletedKey(topic), deleted],
      ]
      await this.#metadata.change({ expected: set.map(([key]) => [key, registers.versionOf(key)]), set }, signal)
    }
  }

  /**
   * Makes all replicas drop the records below `before`, which the leader of that lease has committed. Resolves to false if the topic is
   * deleted or there is a later lease: each leader must know all trims from before its lease, and a rescue may have discarded the records.
   * A trim that follows from the groups' cursors also names its coordinator's lease, because a successor may have placed a new group.
   */
  async trim(
    partition: string,
    lease: number,
    before: number,
    signal?: AbortSignal,
    cursorsLease?: number,
  ): Promise<boolean> {
    const { registers } = this.#metadata
    const key = trimmedKey(partition)
    const leases = new Map([[partition, lease]])
    if (cursorsLease !== undefined) leases.set(CURSORS_PARTITION, cursorsLease)
    while (this.#catalog.trimmed(partition) < before) {
      const expected: [string, number][] = [[key, registers.versionOf(key)]]
      for (const [leased, number] of leases) {
        const newest = this.#catalog.chains.get(leased)?.at(-1)
        if (newest === undefined || newest.number > number) return false
        expected.push([leaseKey(leased, number + 1), 0])
      }
      await this.#metadata.change({ expected, set: [[key, before]] }, signal)
    }
    return true
  }

  /**
   * Creates or changes the topic, with a first lease for each new partition. Has no effect if a concurrent change wins.
   * Throws `UNKNOWN_MESSAGE` if the change is the first use of a feature that a member lacks.
   */
  async #set(topic: string, entry: TopicEntry, signal: AbortSignal | undefined): Promise<void> {
    const set: [string, unknown][] = [[topicKey(topic), entry]]
    const before = this.#catalog.topics.get(topic)?.partitions ?? 0
    const isGrowing = before > 0 && entry.partitions > before
    const firstUses = featuresOfTopic(topic, entry).filter((feature) => !this.#catalog.features.has(feature))
    for (const feature of firstUses) {
      const refusal = featureRefusal(this.#catalog, feature as Feature)
      if (refusal !== undefined) throw new WalrusError('UNKNOWN_MESSAGE', refusal)
    }
    // The group coordinator keeps the buffers. The caller then tries again.
    if (entry.settings?.bufferBytes && !this.#catalog.topics.has(CURSOR_TOPIC)) return this.ensureCursors()
    if (before === 0) {
      // The cluster needs its internal topics, even if an earlier version let other topics take conflicting names.
      if (!isOwnTopic(topic)) checkNewTopicName(topic, this.#catalog.topics.keys())
      set.push([nameKey(topic), topic])
      // Store the name's deletion count, so that the topic's id does not change when other names are pruned.
      const deletions = this.#catalog.deletionsOf(topic)
      if (deletions !== undefined && !this.#catalog.deleted.has(topic)) set.push([deletedKey(topic), deletions])
    }
    if (entry.partitions > before) {
      const leases = this.#firstLeases(topic, entry.partitions - before, entry.copies)
      this.#creating.set(topic, leases)
      for (const [index, lease] of leases.entries()) {
        const partition = this.#catalog.keyOf(topic, before + index)
        set.push([leaseKey(partition, entry.leaseFirst ?? 1), lease])
        // Start a new epoch, because the partition may have existed before the cluster was restored from a backup.
        if (isGrowing) set.push(this.#catalog.epochFor(partition, 0, this.#machine.dateMs()))
      }
    }
    const isCompacted = entry.settings?.cleanup === 'compact'
    if (isCompacted) pushAll(set, this.#unstored(topic, entry))
    const { registers } = this.#metadata
    const expected = set.map(([key]): [string, number] => [key, registers.versionOf(key)])
    if (isCompacted) expected.push([STORE_KEY, registers.versionOf(STORE_KEY)])
    // Guard on every node's entry. A node that is rolled back in the meantime rewrites its entry, which makes this change fail.
    for (const key of firstUses.length > 0 ? [...this.#catalog.nodes.keys()].map(nodeKey) : [])
      expected.push([key, registers.versionOf(key)])
    try {
      await this.#metadata.change({ expected, set }, signal)
    } finally {
      this.#creating.delete(topic)
    }
  }

  /**
   * Clears the store entries of a topic that will be compacted. All its records must still be on the replicas, because tombstones cannot
   * delete records from the store.
   */
  #unstored(topic: string, { partitions }: TopicEntry): [string, unknown][] {
    const catalog = this.#catalog
    if (catalog.store === undefined || catalog.topics.get(topic) === undefined) return []
    return Array.from({ length: partitions }, (_, number) => {
      const partition = catalog.keyOf(topic, number)
      const { local } = catalog.stored(partition)
      if (local <= catalog.trimmed(partition)) return [storedKey(partition), { root: [], next: local, local }]
      const message = `${topic} cannot be compacted, because only the object store has offsets below ${local} of partition ${number}; trim those first, or copy the records into a new topic`
      throw new WalrusError('INVALID_ARGUMENT', message, { field: 'cleanup' })
    })
  }

  /** Among equally loaded nodes, the one that creates the topic comes first, and the others follow in id order. */
  #firstLeases(topic: string, partitions: number, copiesWanted: number): LeaseEntry[] {
    const { nodes, chains } = this.#catalog
    const all = [...nodes]
    const fit = all.filter(([, { isLeaving, isDraining }]) => !isLeaving && !isDraining)
    // Draining nodes are used if no other node is available.
    const staying = (fit.length > 0 ? fit : all).map(([id]) => id).sort((one, other) => one - other)
    const begin = Math.max(staying.indexOf(this.#node), 0)
    const inTurn = [...staying.slice(begin), ...staying.slice(0, begin)]
    const candidates = inTurn.map((id) => ({ id, zone: nodes.get(id)!.zone, isAlive: this.#isAlive(id) }))
    const loads = new NodeLoads()
    for (const [key, chain] of chains) if (key !== CURSORS_PARTITION) loads.add(chain.at(-1)!)
    for (const [other, leases] of this.#creating)
      if (other !== topic && !isOwnTopic(other)) for (const lease of leases) loads.add(lease)
    return placeTopic(candidates, loads, partitions, copiesWanted).map(({ holder: leader, copies }) => {
      return { holder: leader, generation: nodes.get(leader)!.generation, first: 0, copies }
    })
  }
}
