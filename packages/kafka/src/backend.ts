// The interface through which Kafka request handlers use a log. Implemented for an embedded log and for a node.
//
// Methods fail with a `BackendError`. Any other error is a bug, and the call's outcome is unknown.

import type { Clock, Divergence, FileSystem, Region, TopicConfig, TopicRequest } from '@walrus-log/core'

/** A listener and its advertised address. */
export interface Broker {
  readonly id: number
  readonly host: string
  readonly port: number
  readonly rack?: string | undefined
}

export interface BackendLeadership {
  /** A broker's id, or -1 while the partition has no leader with a listener. */
  readonly leader: number
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  readonly inSyncReplicas: readonly number[]
}

/** A snapshot of a topic. Look it up again for each request. */
export interface BackendTopic {
  /** 16 bytes from `topicIdOf`. A recreated topic gets a different id. */
  readonly id: Buffer
  readonly config: TopicConfig
  /** `index` is below `config.partitions`. */
  leadership(index: number): BackendLeadership
}

/** An idempotent Kafka producer, with the numbers that the client sent. */
export interface KafkaProducer {
  readonly id: number
  readonly epoch: number
  /** The sequence of the first record of the first batch. */
  readonly sequenceFirst: number
}

/** A batch in our format, without the header and checksum, which the backend writes. */
export interface NewBatch {
  /** The records, each aligned to 8 bytes. Their timestamps are relative to `timestampFirst`. */
  readonly records: Uint8Array
  readonly recordCount: number
  readonly timestampFirst: number
  readonly timestampMax: number
}

export interface PartitionOffsets {
  readonly first: number
  /** The high watermark. Clients are given `visibleEnd` instead, because the last offsets may have no record. */
  readonly end: number
}

/** Complete, verified batches in our format, at bytes `[from, to)` of `region`. */
export interface StoredBatches {
  readonly region: Region
  readonly from: number
  readonly to: number
  /** The offset for the next read. It is greater than the requested offset, unless the read began at the end of the partition. */
  readonly next: number
}

export interface PartitionFiles {
  readonly fs: FileSystem
  readonly directory: string
  /** The offsets in the removed segments before `base` that are known never to have held a record. */
  emptyOffsets?(base: number): ReadonlySet<number>
}

/** A partition that this broker leads. Lookups are cheap, so repeat them for each request. */
export interface BackendPartition {
  readonly leaderEpoch: number
  /** The most recent point at which records may have been lost. The same object is returned until another loss occurs. */
  readonly divergence?: Divergence | undefined
  /** May be stale if this leader has been replaced and does not know it yet. */
  offsets(): PartitionOffsets
  /** Confirms that this broker is still the leader, then returns the offsets. Used by ListOffsets and before OFFSET_OUT_OF_RANGE. */
  confirmedOffsets(): Promise<PartitionOffsets>
  /**
   * Stores the batches at consecutive offsets, and resolves to the first offset once the topic's durability is met. A duplicate of a
   * producer's recent batch resolves to the original's offset. Batches are stored in call order. The records are copied before the call
   * returns, so the caller may reuse its buffer. Values are not validated.
   * Resolves to -1 if the batches are stored but their offsets are unknown or not consecutive.
   */
  append(batches: readonly NewBatch[], producer?: KafkaProducer): Promise<number>
  /**
   * Reads from the batch that contains `offset`, or else from the next batch: about `bytesMax`, and at least one batch if there is
   * any. It does not wait for more. Control batches and thinned batches are included. The bytes are valid only while `use` runs.
   */
  read<T>(offset: number, bytesMax: number, use: (batches: StoredBatches) => T): Promise<T>
  /**
   * Calls `wake` once, asynchronously, when `end` exceeds `offset` or this broker loses leadership. Spurious wakeups are possible. If the
   * condition already holds, `wake` runs in the next turn of the event loop. Returns a function that cancels the wait.
   */
  watch(offset: number, wake: () => void): () => void
  /** The offset of the first record at or after this time; `end` if there is none. */
  offsetOfTime(timestampMs: number): Promise<number>
  /** Removes as many records below `before` as the log allows, and resolves to the first remaining offset. */
  trim(before: number): Promise<number>
  /**
   * The leader epoch of the batch at `offset`, given the epoch stored in its header. Equal stored epochs give equal results. The returned
   * epoch must end after the batch, or a client that validates its position would rewind.
   */
  epochOfBatch(storedEpoch: number, offset: number): number
  /** The latest leader epoch that is at most `leaderEpoch`, and the offset at which it ends. Undefined if unknown. */
  endOfEpoch(leaderEpoch: number): { leaderEpoch: number; end: number } | undefined
}

export interface Backend {
  readonly clock: Clock
  readonly clusterId: string
  readonly brokerId: number
  /** The brokers that are alive, including this one. */
  brokers(): readonly Broker[]
  /** The broker that clients send administrative requests to. Every broker accepts them. */
  controllerId(): number
  /** Whether a Metadata request may create a topic. */
  readonly autoCreate: boolean
  readonly defaultPartitions: number
  readonly topicDefaults: Pick<TopicConfig, 'durability' | 'segmentBytes'>
  /** The number of nodes that can hold a replica, whether they are up or not. */
  nodeCount(): number

  /** Resolves once this broker's lookups reflect all topic changes made before the call. */
  refresh(): Promise<void>
  /** Lists the topics. Like `topic` and `topicById`, it excludes hidden topics such as `__cursors`. Lookups never create a topic. */
  topics(): readonly BackendTopic[]
  topic(name: string): BackendTopic | undefined
  topicById(id: Uint8Array): BackendTopic | undefined
  /** Fails with `topic-exists` if the name is taken. Creating, altering and deleting resolve once this broker's lookups reflect the change. */
  createTopic(name: string, request: TopicRequest): Promise<BackendTopic>
  /**
   * Changes the given settings, as `topic.alter` does, including the number of partitions. If another broker may have changed the topic in
   * the meantime, `rebase` recomputes the request from the latest config.
   */
  alterTopic(name: string, request: TopicRequest, rebase?: (config: TopicConfig) => TopicRequest): Promise<BackendTopic>
  /** Throws if the request needs a feature that this log lacks. Creating or altering a topic makes the same check. */
  checkRequest(request: TopicRequest): void
  /** Deletes the topic that `topic(name)` returns at the time of the call. Call `refresh` first. */
  deleteTopic(name: string): Promise<void>

  /**
   * Fails with `not-leader`, or with `unknown-topic` if the topic or partition does not exist. Returns a promise if the partition must be
   * opened first. Lookups of the same partition resolve in call order.
   */
  partition(topic: string, index: number): BackendPartition | Promise<BackendPartition>
  /** The local files of a partition that this broker leads. Used only to inspect trimmed offsets. */
  filesOf?(topic: string, index: number): PartitionFiles
  /** For each of these partitions, the bytes of its segments on this broker's disk; undefined if its replica cannot be measured now. */
  replicaBytes(topic: string, indexes: readonly number[]): Promise<(number | undefined)[]>
  /** Like `BackendPartition.read`, but works on any broker. `offset` must be below the partition's end. */
  readOf<T>(
    topic: string,
    index: number,
    offset: number,
    bytesMax: number,
    use: (batches: StoredBatches) => T,
  ): Promise<T>
  /** A partition's offsets, from any broker; `recordsEnd` is its `visibleEnd`. Undefined if the leader does not respond in time. */
  offsetsOf(topic: string, index: number): Promise<(PartitionOffsets & { recordsEnd: number }) | undefined>
}

/** Why a call failed. Every failure except `unknown-outcome` guarantees that nothing was changed. */
export type BackendFailure =
  | 'unknown-topic'
  | 'topic-exists'
  | 'invalid-name'
  /** A setting or an argument is not allowed. `field` names it, if it is known. */
  | 'invalid'
  /** The topic belongs to a journal or to entities, and only its owner may write or remove records. */
  | 'owned-topic'
  | 'not-leader'
  | 'out-of-range'
  | 'too-large'
  /** The partition has reached its share of `bufferBytes`. Nothing was stored. */
  | 'full'
  /** The producer has been fenced by a newer epoch. */
  | 'fenced'
  | 'out-of-sequence'
  /** The partition does not know the producer, and its batch does not begin at sequence 0. */
  | 'unknown-producer'
  /** The batch duplicates a stored batch whose offset is no longer known. */
  | 'duplicate'
  /** The disk is full, or the stored data cannot be read. */
  | 'storage'
  /** A temporary condition, such as a lost quorum or a lack of memory. The call may be retried. */
  | 'unavailable'
  /** The change may or may not have been made. */
  | 'unknown-outcome'

/** An error that becomes a code in a response. It has no stack trace, which would dominate the cost of a request with many refused items. */
export class ExpectedError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = 0
    super(message, options)
    Error.stackTraceLimit = stackTraceLimit
  }
}

export class BackendError extends ExpectedError {
  readonly failure: BackendFailure
  readonly field: string | undefined

  /** The message may be sent to the client. */
  constructor(failure: BackendFailure, message: string, options: { field?: string | undefined; cause?: unknown } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.name = 'BackendError'
    this.failure = failure
    this.field = options.field
  }
}

/** The message of the failure `full`. */
export const BUFFER_FULL =
  "the partition has reached its share of the topic's bufferBytes; retry once its groups have caught up"
