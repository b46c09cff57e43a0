// Gives the transaction coordinator access to the cluster's partitions. `GroupApi` runs the coordinator beside the group coordinator.

import { closedBatches, producerNameOf } from '@walrus-log/actors/internal/log/transaction/closed-batches.js'
import type {
  PartitionProducer,
  StagingLog,
  TransactionPort,
} from '@walrus-log/actors/internal/log/transaction/protocol.js'
import {
  isDivergence,
  type PartitionKey,
  producerIdOf,
  STAGING_TOPIC,
  systemErrorCode,
  type TopicConfig,
  WalrusError,
} from '@walrus-log/core'
import { partitionKey } from '../../metadata/catalog.js'
import { useFeature } from '../features.js'
import type { PartDependencies } from '../part.js'
import { knownOwner } from '../topic-owners.js'
import { CURSORS_PARTITION, isOwnTopic, topicDeletedError } from '../topics.js'
import { refusal } from './appends.js'
import type { ProduceApi } from './produce.js'
import type { ReadApi } from './reads.js'

export interface NodeTransactionPortOptions
  extends PartDependencies<'majority' | 'catalog' | 'topics' | 'links' | 'pools'> {
  produce: ProduceApi
  reads: ReadApi
  onFailed: (partition: string, message: string) => void
}

const PARTITION = partitionKey(STAGING_TOPIC, 0)
/** The timeout for a call. It is longer than a partition leader's timeout for an append. */
const CALL_MS = 12_000
/** Errors that a failover, a full mailbox or a deleted topic can cause. */
const EXPECTED = /^(ASK_TIMEOUT|NOT_CONNECTED|NO_QUORUM|CLOSED|MAILBOX_FULL|ACTOR_\w+|PRODUCER_FENCED|UNKNOWN_TOPIC)$/
/** Errors that repeating the call would not change. */
const FINAL =
  /^(UNKNOWN_TOPIC|INVALID_ARGUMENT|RECORD_TOO_LARGE|RESOURCE_EXHAUSTED|UNKNOWN_MESSAGE|FORMAT_VERSION|TOPIC_FULL)$/

/** Makes the client repeat the call, unless it was refused. The coordinator recognizes a repeated commit. */
export function retryUnlessRefused(cause: Error): never {
  if (FINAL.test(systemErrorCode(cause))) throw cause
  throw new WalrusError('ASK_TIMEOUT', `the transaction coordinator is not ready (${cause.message}); retry`)
}

export class NodeTransactionPort implements TransactionPort {
  readonly hasRemoteClients = true
  readonly clock
  readonly pools
  readonly sooner
  readonly #options: NodeTransactionPortOptions

  constructor(options: NodeTransactionPortOptions) {
    this.#options = options
    this.clock = options.machine
    this.pools = options.pools
    this.sooner = options.machine.sooner?.bind(options.machine)
  }

  onFailed(what: string, error: Error): void {
    if (!EXPECTED.test(systemErrorCode(error)))
      this.#options.onFailed(CURSORS_PARTITION, `${what} has failed: ${error.message}`)
  }

  refresh(): Promise<void> {
    return this.#options.topics.refresh(this.#options.majority.signal)
  }

  /** Records that the cluster uses transactions, and creates their topic. */
  enable(): Promise<void> {
    return useFeature(this.#options, 'transactions')
  }

  allowCopies(): Promise<void> {
    return useFeature(this.#options, 'copied-transactions')
  }

  async configOf({ topic, createdMs, partition }: PartitionKey): Promise<TopicConfig | undefined> {
    const { catalog } = this.#options
    const isKnown = (): boolean => {
      const entry = catalog.topics.get(topic)
      return entry?.createdMs === createdMs && partition < entry.partitions
    }
    // This node may not have heard of the topic or the partition yet.
    if (!isKnown()) await this.refresh()
    if (!isKnown() || isOwnTopic(topic)) return undefined
    return { ...catalog.configOf(topic)!, owner: knownOwner(catalog, topic) ?? null }
  }

  async openWriter({ topic, createdMs, partition }: PartitionKey): Promise<PartitionProducer> {
    const { catalog } = this.#options
    // If the topic was deleted and recreated, the partition key would refer to the new topic.
    if (catalog.topics.get(topic)?.createdMs !== createdMs) throw topicDeletedError(partitionKey(topic, partition))
    return this.#openWriter(catalog.keyOf(topic, partition), partition)
  }

  async #openWriter(partition: string, index: number): Promise<PartitionProducer> {
    const producerId = producerIdOf(producerNameOf(index))
    const { epoch, lastSequence } = await this.#leaderOf(partition).openProducer(partition, producerId, 1)
    return {
      sequenceFirst: lastSequence + 1,
      append: async (batches, sequenceFirst) => {
        const bytes = closedBatches(batches, { producerId, producerEpoch: epoch, sequenceFirst })
        const firsts = batches.map(() => false)
        const outcomes = await this.#leaderOf(partition).appendAll(partition, firsts, bytes)
        for (const outcome of outcomes) if (typeof outcome === 'string') throw refusal(partition, outcome)
        return outcomes as number[]
      },
    }
  }

  async openStaging(): Promise<StagingLog> {
    const { catalog, topics, reads, majority } = this.#options
    await this.enable()
    const writer = await this.#openWriter(PARTITION, 0)
    const { first, next } = await reads.endsOf(PARTITION)
    const lossIdNow = (): number => catalog.historyOf(PARTITION).findLast(isDivergence)?.id ?? 0
    const lossId = lossIdNow()
    return {
      ...writer,
      first: Math.min(Math.max(first, catalog.trimmed(PARTITION)), next),
      next,
      lossId,
      read: async (from, bytesMax) => {
        const batches = await reads.at(reads.leaseOf(PARTITION).holder).read(PARTITION, from, bytesMax)
        if (batches === null) throw refusal(PARTITION, 'not-holder')
        return batches.bytes
      },
      trim: async (before) => {
        // After a rescue, the offset may refer to other records.
        const { number } = reads.leaseOf(PARTITION)
        if (lossIdNow() !== lossId)
          throw new WalrusError('LOG_DIVERGED', `${STAGING_TOPIC} was rescued, and is read again; no action is needed`)
        if (!(await topics.trim(PARTITION, number, before, majority.signal))) throw refusal(PARTITION, 'not-holder')
      },
    }
  }

  #leaderOf(partition: string) {
    const { node, links, produce, reads } = this.#options
    const { holder: leader } = reads.leaseOf(partition)
    return leader === node ? produce.methods : links.to(leader, CALL_MS, true)
  }
}
