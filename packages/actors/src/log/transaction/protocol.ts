// The requests to the transaction coordinator, and the interfaces that it needs from its host or node. Property names are wire format.

import {
  type Clock,
  type CommitRefusal,
  type CursorKey,
  isWalrusError,
  type KafkaCursor,
  type KafkaGroupCalls,
  type PartitionKey,
  type PoolGauges,
  type TopicConfig,
  TRANSACTION_BATCHES_MAX,
  TRANSACTION_BYTES_MAX,
  WalrusError,
} from '@walrus-log/core'
import type { FreeBytes } from '../common/disk-room.js'

/** The records of one batch, without its header. */
export interface EncodedRecords {
  /** The records in on-disk format. Their timestamps are relative to `timestampFirst`. */
  readonly records: Uint8Array
  /** How many records there are. */
  readonly recordCount: number
  /** The timestamp of the first record. */
  readonly timestampFirst: number
  /** The latest timestamp of any record. */
  readonly timestampMax: number
}

/** A batch, and the partition that it is appended to. */
export interface TargetedRecords extends EncodedRecords, PartitionKey {}

/** The size that `TRANSACTION_BYTES_MAX` limits. */
export const encodedBytes = (batches: readonly EncodedRecords[]): number =>
  batches.reduce((bytes, { records }) => bytes + records.length, 0)

export const targetText = ({ topic, createdMs, partition }: PartitionKey): string =>
  `${topic}/${createdMs}/${partition}`

/** A whole native transaction. A name has one request in flight, and at most one request with each number takes effect. */
export interface TransactionRequest {
  /** A random id. */
  name: string
  /** Increases with each transaction of the name. A number that is not above the last committed one is answered as committed. */
  number: number
  /** When the client first sent the request. See `TRANSACTION_REPEAT_MS_MAX`. */
  dateMs: number
  /** The batches of each partition are appended in this order. */
  batches: TargetedRecords[]
  /** The group and topic of the cursors, or null if there are none. */
  source: Omit<CursorKey, 'partition'> | null
  /** Encoded with `encodeCursor`. */
  cursors: Uint8Array[]
  /** Whether the reply waits until the records can be read. */
  awaitsRecords: boolean
}

/** The partitions of `source` that the sender no longer owns. The transaction has committed if there are none. */
export type TransactionReply = number[]

export interface ProducerEpoch {
  producerId: number
  epoch: number
}

/** A transactional Kafka producer. `name` is its transactional id. */
export interface KafkaSender extends ProducerEpoch {
  name: string
}

/** What AddPartitionsToTxn or AddOffsetsToTxn names. */
export type Added = Pick<PartitionKey, 'topic' | 'partition'>[] | { group: string }

/** The offsets of one TxnOffsetCommit, and the member that sent them. */
export interface KafkaOffsets {
  group: string
  member: { memberId: string; instanceId: string | null; generation: number }
  /** The coordinator adds `generation`: that of the group's cursor when the offset was staged. */
  cursors: (KafkaCursor & { generation?: number })[]
}

/** What the coordinator knows of a transactional id. */
export interface KafkaTransactionState extends KafkaSender {
  /** As Kafka names it. `PrepareCommit` lasts until the committed records are appended. */
  state: 'Empty' | 'Ongoing' | 'PrepareCommit' | 'CompleteCommit' | 'CompleteAbort'
  timeoutMs: number
  /** When the open transaction began, or -1. */
  startMs: number
  /** The partitions of the open transaction. */
  partitions: Pick<PartitionKey, 'topic' | 'partition'>[]
}

/**
 * Why a call of a Kafka producer was refused.
 *
 *   unknown    the transactional id is unknown or has expired
 *   fenced     the producer's epoch is not the current one, or the coordinator has aborted its transaction
 *   state      no transaction is open, it has ended with the other outcome, or it has offsets of another group
 *   size       the transaction would exceed its size limit
 *   busy       native consumers may still be using the group; retry
 */
export type TransactionRefusal = 'unknown' | 'fenced' | 'state' | 'size' | 'busy'

/**
 * Why a batch was refused, in addition to the reasons above.
 *
 *   sequence   it neither follows the last batch nor repeats a batch of the open transaction
 *   deleted    its topic is deleted
 *   owned      its topic belongs to a journal or to entities
 */
export type ProduceRefusal = Exclude<TransactionRefusal, 'busy'> | 'sequence' | 'deleted' | 'owned'

/**
 * The calls of Kafka's transaction handlers. Calls for one transactional id take effect in order, and each may be repeated. A call that
 * rejects may or may not have taken effect.
 */
export interface KafkaTransactionCalls {
  /**
   * Aborts the open transaction, and returns a new epoch once the last commit can be read. `sender.producerId` is -1 unless a running
   * producer wants a new epoch.
   */
  init(sender: KafkaSender, timeoutMs: number): Promise<ProducerEpoch | TransactionRefusal>
  /** Opens a transaction unless one is open, and admits the records of these partitions, or the offsets of this group. */
  begin(sender: KafkaSender, added: Added): Promise<TransactionRefusal | null>
  /**
   * Stages the batches of one Kafka batch, which the caller must not modify afterwards. Resolves to the number of earlier records that the
   * transaction has for the partition. With `mayBegin`, opens a transaction unless one is open.
   */
  produce(
    sender: KafkaSender,
    sequence: number,
    batches: TargetedRecords[],
    mayBegin: boolean,
  ): Promise<number | ProduceRefusal>
  /** Stages the offsets that `KafkaGroupCalls.commit` would accept now, and resolves to what it would return. */
  addOffsets(
    sender: KafkaSender,
    offsets: KafkaOffsets,
    mayBegin: boolean,
    isChecked: boolean,
  ): Promise<(CommitRefusal | null)[] | TransactionRefusal>
  /** The open transaction's offsets, by member. */
  committers(sender: KafkaSender): Promise<KafkaOffsets[]>
  /**
   * Ends the transaction, and resolves to the producer's next epoch once the records can be read. That epoch is new if `raisesEpoch` is
   * set. To commit offsets, pass their `group`, and check in the same tick that their senders are still its members. If one is not, pass
   * `fence`.
   */
  end(
    sender: KafkaSender,
    outcome: 'commit' | 'abort' | 'fence',
    group: string | null,
    raisesEpoch: boolean,
  ): Promise<ProducerEpoch | TransactionRefusal>
  /** The partitions in which open transactions have offsets of the group. Resolves once the group's committed records can be read. */
  unstable(group: string): Promise<PartitionKey[]>
  /** Describes those of the transactional ids that are known, or with null all ids. */
  describe(ids: readonly string[] | null): Promise<KafkaTransactionState[]>
}

/** The calls of a Kafka listener to one coordinator. */
export interface KafkaTerm extends KafkaGroupCalls {
  readonly transactions: KafkaTransactionCalls
}

/** An idempotent producer for one partition. Opening it has fenced its predecessors. */
export interface PartitionProducer {
  /** The sequence after the last one that its predecessors stored. */
  readonly sequenceFirst: number
  /**
   * Resolves to the offsets of the batches once they are synced, regardless of the topic's durability. If it rejects, a prefix of them may
   * be stored. A batch without bytes must be stored as a thinned batch, which only uses up its sequences and offsets.
   */
  append(batches: readonly EncodedRecords[], sequenceFirst: number): Promise<number[]>
}

/** The single partition of `STAGING_TOPIC`. */
export interface StagingLog extends PartitionProducer {
  /** The log's first and next offsets after its earlier writers were fenced. */
  readonly first: number
  readonly next: number
  /** The id of the last epoch that followed a possible loss of records, or 0. */
  readonly lossId: number
  /** Reads about `bytesMax` of whole batches that end after `from`; the first may begin before it. In a gap, rejects with `lostRangeError`. */
  read(from: number, bytesMax: number): Promise<Uint8Array>
  /** Rejects with `LOG_DIVERGED` if `lossId` is out of date. */
  trim(before: number): Promise<unknown>
}

export interface TransactionPort {
  readonly clock: Pick<Clock, 'nowMs' | 'dateMs' | 'after' | 'randomBytes'>
  /** Whether native clients can outlive the coordinator, and repeat their requests to its successor. */
  readonly hasRemoteClients: boolean
  readonly pools?: PoolGauges
  /** Omitted if the log is not on one disk. */
  readonly freeBytes?: FreeBytes
  /** Creates the topic if necessary. */
  openStaging(): Promise<StagingLog>
  /** Records the feature `copied-transactions`. Omitted if no other release can read the log. */
  allowCopies?(): Promise<void>
  openWriter(target: PartitionKey): Promise<PartitionProducer>
  /** The topic's settings. Undefined if it is internal, has definitely been deleted, or has no such partition. */
  configOf(target: PartitionKey): Promise<TopicConfig | undefined>
  /** Resolves once `configOf` knows of all earlier deletions, and the cursor log of any successor. Omitted if both always do. */
  refresh?(): Promise<void>
  /** Resolves once everything that is durable is also in the object store. Called only for topics with `'store'` durability. */
  stored?(): Promise<void>
  /** Reports a failure of background work. */
  onFailed(what: string, error: Error): void
  /** Lets simulations lower the byte thresholds; see a node's `Machine.sooner`. */
  sooner?: ((bytes: number) => number) | undefined
}

/** See `BufferKeeper.requireRoom`. */
export type RequireRoom = (batches: readonly TargetedRecords[], waitMs: number, sender: string) => Promise<() => void>

export function tooLargeError(): WalrusError {
  const message = `a transaction can hold at most ${TRANSACTION_BYTES_MAX} bytes of records; split it, or store large values elsewhere`
  return new WalrusError('RECORD_TOO_LARGE', message)
}

export function tooManyBatchesError(): WalrusError {
  const message = `a transaction in a cluster can hold at most ${TRANSACTION_BATCHES_MAX} batches, and each partition or jump of 24 days in its timestamps begins one; sort the records by time, or split the transaction`
  return new WalrusError('RECORD_TOO_LARGE', message)
}

export function ownedTargetError(topic: string): WalrusError {
  const message = `topic ${topic} belongs to a journal or to entities, so a transaction cannot append to it; use another topic`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
}

export function inDoubtError(cause: Error): WalrusError {
  const message = `the transaction may have committed, and then all of its records will be appended (${cause.message}); check before you repeat it`
  // Keep an outage of the object store as the direct cause, so that `transform` recognizes it and waits.
  const isWrapped = isWalrusError(cause) && cause.code === 'UNKNOWN_OUTCOME' && cause.cause !== undefined
  return new WalrusError('UNKNOWN_OUTCOME', message, { cause: isWrapped ? cause.cause : cause })
}
