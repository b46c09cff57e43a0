// The cluster's brokers, topics and leaders, according to this node's catalog. The leaseholder is the leader, and the lease number
// determines the leader epoch.

import {
  type Clock,
  checkName,
  isKafkaProducer,
  loadProducers,
  newTopicConfig,
  Region,
  type StoredProducer,
  systemErrorCode,
  type TopicConfig,
  type TopicRequest,
  TopicStore,
} from '@walrus-log/core'
import {
  type Backend,
  BackendError,
  type BackendLeadership,
  type BackendPartition,
  type BackendTopic,
  type Broker,
  type PartitionFiles,
  type PartitionOffsets,
  type StoredBatches,
} from '@walrus-log/kafka/internal/backend.js'
import { undeletable } from '@walrus-log/kafka/internal/failures.js'
import { visibleEnd } from '@walrus-log/kafka/internal/records/index.js'
import { topicIdOf } from '@walrus-log/kafka/internal/topic-id.js'
import { Turns } from '@walrus-log/kafka/internal/turns.js'
import { partitionKey, type TopicEntry, topicConfigOf } from '../../metadata/catalog.js'
import { fenceOf } from '../../replication/producer-ids.js'
import { requireUnowned } from '../api/validation.js'
import { isOwnTopic, requireReplicated } from '../topics.js'
import { failureOf } from './failures.js'
import type { KafkaNode } from './kafka-node.js'
import { LedPartition } from './led-partition.js'

type Offsets = PartitionOffsets & { recordsEnd: number }

const OFFSETS_MS = 1000
/** The time limit for a replica's answer, because a replica whose disk hangs does not answer. */
const REPLICA_MS = 1000
const READ_MS = 10_000
const NO_LEADERSHIP: BackendLeadership = { leader: -1, leaderEpoch: -1, replicas: [], inSyncReplicas: [] }

export class NodeBackend implements Backend {
  readonly clock: Clock
  readonly clusterId: string
  readonly brokerId: number
  readonly autoCreate: boolean
  readonly defaultPartitions: number
  readonly topicDefaults: TopicConfig = newTopicConfig('defaults', {}, { durability: 'disk', createdMs: 0 })
  readonly #node: KafkaNode
  readonly #topics = new WeakMap<TopicEntry, BackendTopic>()
  #byId = { version: -1, topics: new Map<string, BackendTopic>() }
  readonly #partitions = new Map<string, LedPartition>()

  constructor(node: KafkaNode) {
    this.#node = node
    this.clock = node.machine
    this.clusterId = node.cluster
    this.brokerId = node.id
    this.autoCreate = node.settings.kafkaAutoCreate ?? true
    this.defaultPartitions = node.settings.kafkaPartitions ?? 1
  }

  brokers(): Broker[] {
    const { catalog, peers } = this.#node
    return [...catalog.nodes]
      .flatMap(([id, { kafka, zone }]) => (kafka && peers.isAlive(id) ? [{ id, ...kafka, rack: zone }] : []))
      .sort((one, other) => one.id - other.id)
  }

  controllerId(): number {
    return this.brokers()[0]?.id ?? this.brokerId
  }

  nodeCount(): number {
    return this.#node.catalog.nodes.size
  }

  refresh(): Promise<void> {
    const { topics, majority } = this.#node
    return topics.refresh(majority.signal).catch((error) => {
      throw failureOf(error)
    })
  }

  topics(): BackendTopic[] {
    return [...this.#node.catalog.topics.keys()].flatMap((name) => this.topic(name) ?? [])
  }

  topic(name: string): BackendTopic | undefined {
    const { catalog } = this.#node
    const entry = catalog.topics.get(name)
    if (entry === undefined || isOwnTopic(name)) return undefined
    let topic = this.#topics.get(entry)
    if (topic === undefined) {
      const config = { ...topicConfigOf(name, entry), copies: entry.copies }
      const id = catalog.idOf(name)
      topic = { id: topicIdOf(config), config, leadership: (index) => this.#leadership(partitionKey(id, index)) }
      this.#topics.set(entry, topic)
    }
    return topic
  }

  topicById(id: Uint8Array): BackendTopic | undefined {
    const { version } = this.#node.catalog
    if (this.#byId.version !== version)
      this.#byId = { version, topics: new Map(this.topics().map((topic) => [topic.id.toString('hex'), topic])) }
    return this.#byId.topics.get(Buffer.from(id).toString('hex'))
  }

  /** Only a leader knows which replicas lag, so every replica that is up counts as in sync. */
  #leadership(key: string): BackendLeadership {
    const { catalog, peers, starts } = this.#node
    const lease = catalog.chains.get(key)?.at(-1)
    if (lease === undefined) return NO_LEADERSHIP
    const { holder: leaderId, number, copies } = lease
    const leaderEpoch = starts.leaderEpochOf(key, number)
    const entry = catalog.nodes.get(leaderId)
    const isLed = entry?.kafka !== undefined && entry.generation === lease.generation && peers.isAlive(leaderId)
    const inSyncReplicas = copies.filter((id) => peers.isAlive(id))
    return { leader: isLed ? leaderId : -1, leaderEpoch, replicas: copies, inSyncReplicas }
  }

  async createTopic(name: string, request: TopicRequest): Promise<BackendTopic> {
    const { topics, majority } = this.#node
    if (isOwnTopic(name))
      throw new BackendError('invalid-name', `${name} is the cluster's own topic; choose another name`)
    const exists = new BackendError('topic-exists', `topic ${name} already exists`)
    await this.refresh()
    if (this.topic(name) !== undefined) throw exists
    let hasWritten = false
    try {
      checkName('topic', name)
      await topics.open(name, request, majority.signal, undefined, (_, known) => {
        if (known !== undefined) throw exists
        hasWritten = true
      })
    } catch (error) {
      throw systemErrorCode(error) === 'TOPIC_MISMATCH' ? exists : failureOf(error, hasWritten)
    }
    if (!hasWritten) throw exists
    return this.#require(name)
  }

  async alterTopic(
    name: string,
    request: TopicRequest,
    rebase?: (config: TopicConfig) => TopicRequest,
  ): Promise<BackendTopic> {
    const { createdMs, copies } = this.#require(name).config
    const withReplicas = rebase && ((config: TopicConfig) => rebase({ ...config, copies }))
    await this.#node.topicAdmin.alterTopic(name, request, createdMs, withReplicas).catch((error) => {
      throw failureOf(error, true)
    })
    return this.#require(name)
  }

  checkRequest(request: TopicRequest): void {
    requireReplicated(request)
  }

  async deleteTopic(name: string): Promise<void> {
    const { createdMs } = this.#require(name).config
    try {
      requireUnowned(this.#node.catalog, name, 'deleting it')
    } catch {
      throw undeletable(name)
    }
    await this.#node.topicAdmin.methods.deleteTopic(name, createdMs).catch((error) => {
      throw failureOf(error, true)
    })
  }

  #require(name: string): BackendTopic {
    const topic = this.topic(name)
    if (topic === undefined) throw new BackendError('unknown-topic', `unknown topic ${name}`)
    return topic
  }

  partition(topic: string, index: number): BackendPartition | Promise<BackendPartition> {
    if (!(index >= 0 && index < this.#require(topic).config.partitions))
      throw new BackendError('unknown-topic', `topic ${topic} has no partition ${index}`)
    const key = this.#node.catalog.keyOf(topic, index)
    const partition = this.#partitions.getOrInsertComputed(key, () => new LedPartition(this.#node, key))
    return partition.open()
  }

  filesOf(topic: string, index: number): PartitionFiles {
    const { fs } = this.#node.machine
    const directory = new TopicStore(fs, this.#node.directory).partitionDirectory(topic, index)
    return { fs, directory, emptyOffsets: (base) => marksOf(loadProducers(fs, directory, base) ?? []) }
  }

  replicaBytes(topic: string, indexes: readonly number[]): ReturnType<Backend['replicaBytes']> {
    const { catalog, replicas } = this.#node
    const measure = async (index: number): Promise<number | undefined> => {
      const key = catalog.keyOf(topic, index)
      const place = await (await replicas.existing(key))?.ask.with({ timeoutMs: REPLICA_MS }).writtenPlace()
      if (place === undefined) return undefined
      return (await replicas.maintenance.run(key, 'size', this.filesOf(topic, index).directory, place)).storedBytes
    }
    return new Turns(this.clock).map(indexes, (index) => measure(index).catch(() => undefined))
  }

  async readOf<T>(
    topic: string,
    index: number,
    offset: number,
    bytesMax: number,
    use: (batches: StoredBatches) => T,
  ): Promise<T> {
    const { catalog, links, reads } = this.#node
    const key = catalog.keyOf(topic, index)
    const leaderId = catalog.chains.get(key)?.at(-1)?.holder ?? this.brokerId
    const leader = leaderId === this.brokerId ? reads.methods : links.to(leaderId, READ_MS)
    const batches = await leader.read(key, offset, bytesMax).catch(() => null)
    if (batches === null || batches.next <= offset) throw new BackendError('unavailable', `${key} cannot be read now`)
    const region = Region.allocate(batches.bytes.length)
    region.u8.set(batches.bytes)
    return use({ region, from: 0, to: batches.bytes.length, next: batches.next })
  }

  async offsetsOf(topic: string, index: number): Promise<Offsets | undefined> {
    const { catalog, links } = this.#node
    const leaderId = catalog.chains.get(catalog.keyOf(topic, index))?.at(-1)?.holder
    if (leaderId === undefined) return undefined
    const asked =
      leaderId === this.brokerId
        ? this.offsetsHere(topic, index)
        : links.to(leaderId, OFFSETS_MS).kafkaOffsets(topic, index)
    return (await asked.catch(() => null)) ?? undefined
  }

  /** Answers the call `kafkaOffsets`. */
  async offsetsHere(topic: string, index: number): Promise<Offsets | null> {
    try {
      const partition = await this.partition(topic, index)
      // Read the end before the search, so that a record that arrives during it is not mistaken for a hidden one.
      const { first, end } = partition.offsets()
      return { first, end, recordsEnd: Math.min(await visibleEnd(this.#require(topic), index, partition), end) }
    } catch (error) {
      if (error instanceof BackendError) return null
      throw error
    }
  }

  dropDeleted(): void {
    for (const key of this.#partitions.keys()) if (this.#node.catalog.isDeleted(key)) this.#partitions.delete(key)
  }

  close(): void {
    for (const partition of this.#partitions.values()) partition.close()
  }
}

/**
 * The offsets of the latest fence markers (see `fenceOf`). They come from the producer table, which outlives the segments. The table lists
 * fences like named producers, so a fence is recognized by having no fence of its own.
 */
function marksOf(producers: readonly StoredProducer[]): Set<number> {
  const ids = new Set(producers.map(({ id }) => id))
  const fences = producers.filter(({ id, epoch }) => epoch > 0 && !isKafkaProducer(id, epoch) && !ids.has(fenceOf(id)))
  const marks = fences.flatMap(({ recent }) => recent.filter(({ recordCount }) => recordCount === 1))
  return new Set(marks.map(({ baseOffset }) => baseOffset))
}
