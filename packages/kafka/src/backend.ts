// What the handlers of Kafka's requests see of a log. An embedded log and a node each implement it.
//
// Every method that fails throws or rejects with a `BackendError`. Any other error is a bug, and its outcome is unknown.

import type { Clock, Divergence, FileSystem, Region, TopicConfig, TopicRequest } from '@walrus-log/core'

/** A listener, at the address that clients are told. */
export interface Broker {
  readonly id: number
  readonly host: string
  readonly port: number
  readonly rack?: string | undefined
}

export interface Leadership {
  /** A broker's id, or -1 while the partition has no leader with a listener. */
  readonly leader: number
  /** Rises with each new leader. */
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  readonly inSyncReplicas: readonly number[]
}

/** A topic as it was when it was looked up. Look it up again for each request. */
export interface BackendTopic {
  /** From `topicIdOf`: 16 bytes, which differ for a topic that was deleted and created again. */
  readonly id: Buffer
  readonly config: TopicConfig
  /** `index` is below `config.partitions`. */
  leadership(index: number): Leadership
}

/** An idempotent Kafka producer, with the numbers that the client sent. */
export interface KafkaProducer {
  readonly id: number
  readonly epoch: number
  /** The sequence of the first record of the first batch. */
  readonly sequenceFirst: number
}

/** A batch in our format without its header, which the backend writes together with the checksum. */
export interface NewBatch {
  /** The records, each aligned to 8 bytes. Their times count from `timestampFirst`. */
  readonly records: Uint8Array
  readonly recordCount: number
  readonly timestampFirst: number
  readonly timestampMax: number
}

export interface PartitionOffsets {
  readonly first: number
  /** The high watermark. Offsets without a record may come just before it, so clients are told the `visibleEnd` instead. */
  readonly end: number
}

/** Whole, verified batches in our format, which lie in `region` from `from` up to `to`. */
export interface StoredBatches {
  readonly region: Region
  readonly from: number
  readonly to: number
  /** Where the next read begins. It is above the offset that was asked for, unless that is the end. */
  readonly next: number
}

export interface PartitionFiles {
  readonly fs: FileSystem
  readonly directory: string
  /** Offsets that are known to have no record, among those of the segments that were removed before the one at `base`. */
  emptyOffsets?(base: number): ReadonlySet<number>
}

/** A partition that this broker leads. Look it up again for each request: that costs little. */
export interface BackendPartition {
  readonly leaderEpoch: number
  /** The last epoch that may follow a loss of records. The same object for as long as it is the last. */
  readonly divergence?: Divergence | undefined
  /** A leader that has been replaced without knowing it has old offsets. */
  offsets(): PartitionOffsets
  /** The offsets once it is certain that this broker still leads. For ListOffsets, and before an offset is called out of range. */
  confirmedOffsets(): Promise<PartitionOffsets>
  /**
   * Stores the batches at consecutive offsets, and resolves to the first offset once the topic's durability is met. A repeat of a
   * producer's recent batch resolves to the offset of the original. Calls are stored in the order in which they were made. The
   * records are copied before the call returns, so the caller may reuse its buffer. The values are not checked.
   * It may resolve to -1: the batches are stored, but their offsets are unknown or not consecutive.
   */
  append(batches: readonly NewBatch[], producer?: KafkaProducer): Promise<number>
  /**
   * Reads from the batch that contains `offset`, or else from the next batch: about `bytesMax`, and at least one batch if there is
   * any. It does not wait for more. Control batches and thinned batches are included. The bytes are valid only while `use` runs.
   */
  read<T>(offset: number, bytesMax: number, use: (batches: StoredBatches) => T): Promise<T>
  /**
   * Calls `wake` once, and never before it returns, when `end` is above `offset` or the partition is no longer led here. It may call
   * it without a reason. If the condition holds already, it calls it in the next turn of the event loop. Returns a function that
   * cancels the wait.
   */
  watch(offset: number, wake: () => void): () => void
  /** The first offset whose record has that time or a later one; `end` if there is none. */
  offsetOfTime(timestampMs: number): Promise<number>
  /** Removes the records below `before`, as far as the log can, and resolves to the first offset that remains. */
  trim(before: number): Promise<number>
  /**
   * The leader epoch of the batch at `offset`, whose header has `storedEpoch`. It must end after that batch, or a client that validates its
   * position is sent back. Batches with the same stored epoch have the same leader epoch.
   */
  epochOfBatch(storedEpoch: number, offset: number): number
  /** The latest leader epoch up to `leaderEpoch`, and the offset at which it ended (`end` for the present one). Undefined if unknown. */
  endOfEpoch(leaderEpoch: number): { leaderEpoch: number; end: number } | undefined
}

export interface Backend {
  readonly clock: Clock
  readonly clusterId: string
  /** This broker's id. */
  readonly brokerId: number
  /** The brokers that are alive, including this one. */
  brokers(): readonly Broker[]
  /** The broker that clients send administrative requests to. Every broker accepts them. */
  controllerId(): number
  /** Whether a Metadata request may create a topic. */
  readonly autoCreate: boolean
  /** The number of partitions of a new topic whose creator names none. */
  readonly defaultPartitions: number
  /** What a new topic has unless its creator says otherwise. */
  readonly topicDefaults: Pick<TopicConfig, 'durability' | 'segmentBytes'>
  /** The number of nodes that can hold a replica, whether they are up or not. */
  nodeCount(): number

  /** Resolves when this broker's lookups show every change of a topic that was made before the call. */
  refresh(): Promise<void>
  /** All topics but the log's hidden ones, such as `__cursors`. The two lookups do not find those either, and never create a topic. */
  topics(): readonly BackendTopic[]
  topic(name: string): BackendTopic | undefined
  topicById(id: Uint8Array): BackendTopic | undefined
  /** Fails with `topic-exists`. These three resolve once this broker's lookups show the change. */
  createTopic(name: string, request: TopicRequest): Promise<BackendTopic>
  /**
   * Changes the settings that the request names, as `topic.alter` does. That includes adding partitions. Where another broker may have
   * changed the topic since the request was computed, `rebase` computes it again from the config that is about to be replaced.
   */
  alterTopic(name: string, request: TopicRequest, rebase?: (config: TopicConfig) => TopicRequest): Promise<BackendTopic>
  /** Throws what creating or altering a topic would throw because this log lacks something that the request needs. */
  checkRequest(request: TopicRequest): void
  /** Fails with `owned-topic`. */
  deleteTopic(name: string): Promise<void>

  /**
   * Fails with `unknown-topic`, also for an index that the topic does not have, or with `not-leader`. The promise is for a partition
   * that must be opened first. Lookups of one partition resolve in the order in which they were made.
   */
  partition(topic: string, index: number): BackendPartition | Promise<BackendPartition>
  /** Where this broker keeps a partition that it leads, if in files. Only for what a trim has left of the offsets below the first. */
  filesOf?(topic: string, index: number): PartitionFiles
  /** As `BackendPartition.read`, whichever broker leads the partition. `offset` is below its end. */
  readOf<T>(
    topic: string,
    index: number,
    offset: number,
    bytesMax: number,
    use: (batches: StoredBatches) => T,
  ): Promise<T>
  /** The offsets of a partition, whichever broker leads it; `recordsEnd` is its `visibleEnd`. Undefined if its leader does not answer soon. */
  offsetsOf(topic: string, index: number): Promise<(PartitionOffsets & { recordsEnd: number }) | undefined>
}

/** Why a call failed. After any failure but `unknown-outcome` it is certain that the call changed nothing. */
export type Failure =
  | 'unknown-topic'
  | 'topic-exists'
  /** Walrus does not allow this name for a topic. */
  | 'invalid-name'
  /** A setting or an argument is not allowed. `field` names it, if it is known. */
  | 'invalid'
  /** The topic belongs to a journal or to entities, which alone may write and remove its records. */
  | 'owned-topic'
  | 'not-leader'
  | 'out-of-range'
  | 'too-large'
  /** The producer has a newer epoch. */
  | 'fenced'
  | 'out-of-sequence'
  /** The partition does not know the producer, and its batch does not begin at sequence 0. */
  | 'unknown-producer'
  /** The batch repeats one that is stored, at an offset that is no longer known. */
  | 'duplicate'
  /** The disk is full, or the stored data cannot be read. */
  | 'storage'
  /** A temporary lack, such as of a quorum or of memory. The call may be repeated. */
  | 'unavailable'
  /** The change may or may not have been made. */
  | 'unknown-outcome'

/** An error that becomes a code in an answer. It has no stack, which would be most of the cost of a request with many refused items. */
export class ExpectedError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = 0
    super(message, options)
    Error.stackTraceLimit = stackTraceLimit
  }
}

export class BackendError extends ExpectedError {
  readonly failure: Failure
  readonly field: string | undefined

  /** The message may be sent to the client. */
  constructor(failure: Failure, message: string, options: { field?: string | undefined; cause?: unknown } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.name = 'BackendError'
    this.failure = failure
    this.field = options.field
  }
}
