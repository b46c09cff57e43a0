import { createHash, randomBytes } from 'node:crypto'
import type { RawLog, RawPartition, RawTopic } from '@walrus-log/actors/internal/log/raw/raw-log.js'
import { type Clock, checkName, isWalrusError, type TopicRequest } from '@walrus-log/core'
import {
  type Backend,
  BackendError,
  type BackendLeadership,
  type BackendPartition,
  type BackendTopic,
  type Broker,
  type PartitionFiles,
  type StoredBatches,
} from '../backend.js'
import { asBackendError, undeletable } from '../failures.js'
import { visibleEnd } from '../records/index.js'
import { topicIdOf } from '../topic-id.js'
import { EmbeddedPartition, leaderEpochOf, type Rethrow } from './embedded-partition.js'

const BROKER_ID = 1
/** Minimum time between reports of storage errors, because clients retry many times per second. */
const REPORT_MS = 10_000
const LEADERSHIP: Omit<BackendLeadership, 'leaderEpoch'> = {
  leader: BROKER_ID,
  replicas: [BROKER_ID],
  inSyncReplicas: [BROKER_ID],
}

const systemClock: Clock = {
  nowMs: () => performance.now(),
  dateMs: Date.now,
  random: Math.random,
  randomBytes,
  after(ms, action) {
    const timer = setTimeout(action, ms).unref()
    return { cancel: () => clearTimeout(timer) }
  },
  soon: (action) => void setImmediate(action),
}

/** An embedded log as a cluster of one broker. Owned by the listener's thread. */
export class EmbeddedBackend implements Backend {
  readonly clock = systemClock
  readonly clusterId: string
  readonly brokerId = BROKER_ID
  readonly autoCreate: boolean
  readonly defaultPartitions: number
  readonly topicDefaults: Backend['topicDefaults']
  readonly #log: RawLog
  readonly #topics = new WeakMap<RawTopic, BackendTopic>()
  readonly #partitions = new WeakMap<RawPartition, EmbeddedPartition>()
  /** For each topic, the last lookup that had to wait. Later lookups queue after it, to preserve their order. */
  readonly #lookups = new Map<string, Promise<unknown>>()
  readonly #onError: (error: unknown) => void
  #byId = { version: -1, topics: new Map<string, BackendTopic>() }
  #brokers: Broker[] = []
  #reportedMs = Number.NEGATIVE_INFINITY

  /** `onError` receives the details of disk errors, which are hidden from clients. */
  constructor(log: RawLog, options: { autoCreate: boolean; partitions: number }, onError: (error: unknown) => void) {
    this.#onError = onError
    this.#log = log
    this.autoCreate = options.autoCreate
    this.defaultPartitions = options.partitions
    this.topicDefaults = log.topicDefaults
    this.clusterId = createHash('sha256')
      .update(log.id ?? '')
      .digest()
      .toString('base64url', 0, 16)
  }

  /** Call this once the port is known. */
  advertise(host: string, port: number): void {
    this.#brokers = [{ id: BROKER_ID, host, port }]
  }

  brokers(): readonly Broker[] {
    return this.#brokers
  }

  controllerId(): number {
    return BROKER_ID
  }

  nodeCount(): number {
    return 1
  }

  async refresh(): Promise<void> {}

  topics(): readonly BackendTopic[] {
    return Array.from(this.#log.topics.values(), (topic) => this.#describe(topic))
  }

  topic(name: string): BackendTopic | undefined {
    const topic = this.#log.topics.get(name)
    return topic && this.#describe(topic)
  }

  topicById(id: Uint8Array): BackendTopic | undefined {
    // Reading `topics` applies any pending changes.
    const { topics, topicsVersion: version } = this.#log
    if (this.#byId.version !== version) {
      const described = Array.from(topics.values(), (raw) => this.#describe(raw))
      this.#byId = { version, topics: new Map(described.map((topic) => [topic.id.toString('hex'), topic])) }
    }
    return this.#byId.topics.get(Buffer.from(id).toString('hex'))
  }

  async createTopic(name: string, request: TopicRequest): Promise<BackendTopic> {
    let isNew: boolean
    try {
      checkName('topic', name)
      isNew = await this.#log.createTopic(name, request)
    } catch (error) {
      if (isWalrusError(error) && error.field === 'topic') throw new BackendError('invalid-name', error.message)
      return this.#rethrow(error)
    }
    if (!isNew) throw new BackendError('topic-exists', `topic ${name} exists already`)
    return this.#describe(this.#require(name))
  }

  async alterTopic(name: string, request: TopicRequest): Promise<BackendTopic> {
    this.#require(name)
    await this.#log.alterTopic(name, request).catch(this.#rethrow)
    return this.#describe(this.#require(name))
  }

  checkRequest(request: TopicRequest): void {
    this.#log.checkRequest(request)
  }

  async deleteTopic(name: string): Promise<void> {
    const { owner, config } = this.#require(name)
    if (owner ?? config.owner) throw undeletable(name)
    await this.#log.deleteTopic(name).catch(this.#rethrow)
  }

  partition(name: string, index: number): BackendPartition | Promise<BackendPartition> {
    const earlier = this.#lookups.get(name)
    if (earlier === undefined && this.#require(name).partitions !== undefined) return this.#partitionOf(name, index)
    // Reopen the topic, because earlier attempts to open it failed.
    const opening = earlier ?? this.#log.reopen(name).catch(this.#rethrow)
    const lookup = opening.then(() => this.#partitionOf(name, index))
    if (earlier === undefined) {
      this.#lookups.set(name, opening)
      const forget = (): void => void this.#lookups.delete(name)
      opening.then(forget, forget)
    }
    return lookup
  }

  filesOf(name: string, index: number): PartitionFiles {
    const raw = this.#require(name).partitions?.[index]
    if (raw === undefined) throw new BackendError('unknown-topic', `topic ${name} has no partition ${index}`)
    return { fs: this.#log.fs, directory: raw.place.directory }
  }

  async replicaBytes(name: string, indexes: readonly number[]): ReturnType<Backend['replicaBytes']> {
    const { partitions } = await this.#log.topicStats(name).catch(this.#rethrow)
    return indexes.map((index) => partitions[index]?.localBytes ?? partitions[index]?.storedBytes)
  }

  async readOf<T>(
    name: string,
    index: number,
    offset: number,
    bytesMax: number,
    use: (batches: StoredBatches) => T,
  ): Promise<T> {
    return (await this.partition(name, index)).read(offset, bytesMax, use)
  }

  async offsetsOf(name: string, index: number): ReturnType<Backend['offsetsOf']> {
    try {
      const partition = await this.partition(name, index)
      const { first, end } = partition.offsets()
      const recordsEnd = await visibleEnd(this.#describe(this.#require(name)), index, partition)
      return { first, end, recordsEnd: Math.min(recordsEnd, end) }
    } catch (error) {
      if (error instanceof BackendError) return undefined
      throw error
    }
  }

  readonly #rethrow: Rethrow = (error) => {
    const failure = asBackendError(error)
    const nowMs = this.clock.nowMs()
    if (failure instanceof BackendError && failure.failure === 'storage' && nowMs >= this.#reportedMs + REPORT_MS) {
      this.#reportedMs = nowMs
      this.#onError(error)
    }
    throw failure
  }

  #partitionOf(name: string, index: number): EmbeddedPartition {
    const raw = this.#require(name).partitions?.[index]
    if (raw === undefined) throw new BackendError('unknown-topic', `topic ${name} has no partition ${index}`)
    return this.#partitions.getOrInsertComputed(raw, () => new EmbeddedPartition(this.#log, name, raw, this.#rethrow))
  }

  #require(name: string): RawTopic {
    const topic = this.#log.topics.get(name)
    if (topic === undefined) throw new BackendError('unknown-topic', `there is no topic ${JSON.stringify(name)}`)
    return topic
  }

  #describe(raw: RawTopic): BackendTopic {
    let topic = this.#topics.get(raw)
    if (topic === undefined) {
      const leadership = { ...LEADERSHIP, leaderEpoch: leaderEpochOf(raw.partitions?.[0]) }
      topic = { id: topicIdOf(raw.config), config: raw.config, leadership: () => leadership }
      this.#topics.set(raw, topic)
    }
    return topic
  }
}
