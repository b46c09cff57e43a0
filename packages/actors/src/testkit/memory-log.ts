import { randomInt } from 'node:crypto'
import {
  alteredTopicConfig,
  changedTopicConfig,
  checkNewTopicName,
  checkTopicRequest,
  hasSnapshotFrom,
  isInternalTopic,
  newTopicConfig,
  ownedTopicError,
  type TopicConfig,
  type TopicRequest,
} from '@walrus-log/core'
import { deletedTopicError, unknownTopicError } from '../log/common/errors.js'
import type { DistantPartition } from '../log/forward/protocol/destination.js'
import { MemoryPartition, type OnStored } from './memory-partition.js'

export interface MemoryTopic {
  config: TopicConfig
  readonly partitions: MemoryPartition[]
}

/** The topics of a kit, including the hidden ones. They survive simulated crashes. Retention and compaction remove nothing. */
export class MemoryLog {
  onStored: OnStored | undefined
  /**
   * The only epoch of each partition. It tells this log's positions from those of another kit, which may have the same clock and seed. It
   * always has nine digits in base 36, so that a position's length does not vary between runs.
   */
  readonly epochId = randomInt(36 ** 8, 36 ** 9)
  readonly #topics = new Map<string, MemoryTopic>()
  #createdMs = 0
  #change: PromiseWithResolvers<void> | undefined

  get configs(): TopicConfig[] {
    const names = [...this.#topics.keys()].filter((name) => !isInternalTopic(name)).sort()
    return names.map((name) => this.topic(name).config)
  }

  topic(name: string): MemoryTopic {
    const topic = this.#topics.get(name)
    if (topic === undefined) throw unknownTopicError(name)
    return topic
  }

  /** The topic with this name and creation time, unless it has been deleted. */
  find(name: string, createdMs: number): MemoryTopic | undefined {
    const topic = this.#topics.get(name)
    return topic?.config.createdMs === createdMs ? topic : undefined
  }

  partition({ topic: name, createdMs, partition }: DistantPartition): MemoryPartition {
    const topic = this.find(name, createdMs)
    if (topic === undefined) throw deletedTopicError(name)
    return topic.partitions[partition]
  }

  /** Creates the topic, or changes its settings. */
  open(name: string, request: TopicRequest, create = true): MemoryTopic {
    const known = create ? this.#topics.get(name) : this.topic(name)
    checkTopicRequest(name, request, known?.config.owner ?? undefined)
    if (known !== undefined) {
      known.config = changedTopicConfig(known.config, request)
      return known
    }
    checkNewTopicName(name, [...this.#topics.keys()])
    // The creation time distinguishes a recreated topic from the old one, so it must increase even if the clock has not moved.
    this.#createdMs = Math.max(Date.now(), this.#createdMs + 1)
    const marked = request.owner === 'queue' ? { ...request, features: ['queues'] } : request
    const config = newTopicConfig(name, marked, { durability: 'disk', createdMs: this.#createdMs })
    const topic = { config, partitions: Array.from({ length: config.partitions }, () => this.#newPartition()) }
    this.#topics.set(name, topic)
    return topic
  }

  #newPartition(): MemoryPartition {
    return new MemoryPartition((records, bytes) => this.onStored?.(records, bytes), this.#onChange)
  }

  /** Resolves at the next write, trim or deletion in any topic. */
  nextChange(): Promise<void> {
    this.#change ??= Promise.withResolvers()
    return this.#change.promise
  }

  readonly #onChange = (): void => {
    this.#change?.resolve()
    this.#change = undefined
  }

  alter(name: string, request: TopicRequest, createdMs: number): TopicConfig {
    const topic = this.find(name, createdMs)
    if (topic === undefined) throw deletedTopicError(name)
    topic.config = alteredTopicConfig(topic.config, request, topic.config.owner ?? undefined)
    while (topic.partitions.length < topic.config.partitions) topic.partitions.push(this.#newPartition())
    return topic.config
  }

  delete(name: string): void {
    const { partitions } = this.topic(name)
    this.#topics.delete(name)
    for (const partition of partitions) partition.wake()
  }

  /** Throws if the application requests a trim that could destroy the state of a journal or of entities. */
  requireSafeTrim(place: DistantPartition, before: number): void {
    const { owner } = this.topic(place.topic).config
    if (owner === undefined || owner === null) return
    const batches = owner === 'journal' ? [...this.partition(place).from(before)] : []
    if (!batches.some((batch) => hasSnapshotFrom(before, batch, batch.byteLength)))
      throw ownedTopicError(place.topic, owner, 'this trim')
  }
}
