import type {
  AskedQuestion,
  Blockage,
  CursorKey,
  Divergence,
  GroupAnswer,
  GroupChange,
  GroupCursors,
  GroupQuestion,
  HeldPartition,
  History,
  MemberAnswer,
  MemberIdentity,
  PartitionSize,
  Region,
  Share,
  TopicConfig,
  TopicRequest,
} from '@walrus-log/core'
import type { BufferFill } from '../../buffer/protocol.js'
import type { CursorEvent } from '../../common/events.js'
import type { QueueRequest } from '../../queue/protocol/messages.js'
import type { PendingQuery, PendingReply, ScheduleReply, ScheduleRequest } from '../../schedule/protocol.js'
import type { TransactionReply, TransactionRequest } from '../../transaction/protocol.js'
import type { SentClusterState } from './cluster-state.js'
import type { RelayReply, RelayRequest } from './relay.js'
import type { SharedCalls } from './sharing.js'

/** A partition of a remote log. A later topic with the same name has a different `createdMs`. */
export interface DistantPartition {
  /** The topic's name. */
  topic: string
  /** When the topic was created. */
  createdMs: number
  /** The partition's number, starting at 0. */
  partition: number
}

/** The range of offsets in a partition. */
export interface PartitionEnds {
  /** First offset that exists. */
  first: number
  /** One past the last acknowledged offset. */
  next: number
  /** The topic's partition count. Set only if partitions were added to the topic. */
  partitions?: number
  /** Only in a shared log: the base offset of the segment in which `next` begins. */
  baseOffset?: number
  /** Only in a shared log: the byte position of `next` in that segment. */
  position?: number
  /** The epochs of the partition that follow a loss. Omitted by a shared log's owner. */
  divergences?: readonly Divergence[] | undefined
}

/**
 * A shared log calls this before each attempt to send a change. If it returns a promise, nothing is sent: the attempt fails with that
 * promise, or is repeated once it has resolved.
 */
export type BeforeSend = () => Promise<unknown> | undefined

/** The response to a wait for new records. */
export interface FollowReply extends PartitionEnds {
  /** Verified batches, from the batch that contains the awaited offset up to `next`. They fill the whole region. */
  batches?: Region | undefined
}

/** The identity of a newly opened idempotent producer, and where its predecessor stopped. */
export interface NamedProducer {
  /** The id that is stamped on its batches. */
  id: number
  /** Higher than the epoch of the previous producer with this `producerId`. */
  epoch: number
  /** The last accepted sequence in each requested partition, or -1 if there is none. */
  lastSequences: number[]
}

/** A topic's settings, and the offset ranges of its partitions. */
export interface OpenedTopic {
  /** The topic's settings. */
  config: TopicConfig
  /** Indexed by partition. */
  ends: PartitionEnds[]
}

/** A closed batch to be appended. */
export interface ProducedBatch {
  /** The batch's bytes. Its stamp is still all zeros. */
  batch: Uint8Array
  /** Whether all of the producer's earlier batches are settled. */
  isFirst: boolean
  /** Whether an earlier attempt may have stored the batch. */
  isResent?: boolean | undefined
  /** Called with the partition's ends before the append resolves, if the destination learns them. */
  onEnds?: ((ends: PartitionEnds) => void) | undefined
  /** Called while a slow batch is still making progress, so that it does not time out. */
  onProgress?: (() => void) | undefined
  /** See `BeforeSend`. */
  beforeSend?: BeforeSend | undefined
}

/** A consumer's complete state, so that even a coordinator that has never seen the consumer can serve it. */
export interface DistantMember extends Omit<CursorKey, 'partition'>, Blockage {
  /** A random id. */
  id: number
  /** Where the group starts in partitions in which it has no cursor. */
  from: 'start' | 'end' | number
  /** With `from: 'end'`, each partition's end offset. Null means the current end. */
  ends: readonly number[] | null
  /** The member's last assignment, minus the partitions that it has since released. Null before its first assignment. */
  shares: readonly Share[] | null
  /** The member's latest release of each partition. */
  released: readonly HeldPartition[]
  /** The last `Attendance.isAssigned` that the member received. Omitted if the member does not need it. */
  isAssigned?: boolean | undefined
  /** The number of partitions that the member knows of. Other clients may omit it, and then cannot be assigned added partitions. */
  partitions?: number | undefined
  /** Other clients may omit it. */
  identity?: MemberIdentity | undefined
  /** The ids of the last `Attendance.questions`. Other clients may omit them, and then answer none. */
  asked?: readonly number[] | undefined
  /** See `ConsumerGroup.setBlocked`. */
  blockedTimeoutMs?: number | undefined
  /** See `ConsumerGroup.beginLeaving`. */
  isLeaving?: boolean | undefined
}

/** The coordinator's response to a member's heartbeat. */
export interface Attendance {
  /** The member's current assignment. */
  shares: Share[]
  /** False while more partitions may be moved to this member, for example from a member that may be dead. */
  isAssigned?: boolean | undefined
  /** The group's cursors that were moved because they were out of range. */
  moves: Pick<CursorEvent, 'partition' | 'from' | 'to' | 'reason' | 'dropped'>[]
  /** The questions that the member has yet to answer. Omitted if there are none. */
  questions?: AskedQuestion[] | undefined
}

/**
 * The backend of a remote log. The module named by `OpenOptions.destination` creates one in the forwarding thread, and again whenever that
 * thread is restarted.
 */
export interface Destination {
  /** Calls and batches fail after this long without progress. */
  readonly timeoutMs: number
  /** The nodes that are known not to respond. */
  missing(): readonly number[]
  /** Whether a node of another cluster responds at a missing node's address. */
  readonly meetsOtherCluster?: boolean
  /** @internal Whether a node has recently reported a full disk. */
  readonly isDiskFull?: boolean
  /** @internal Only for a cluster: its further calls. */
  readonly cluster?: ClusterCalls
  /** @internal Only for a shared log: its further calls. */
  readonly shared?: SharedCalls
  /** @internal Only for a shared log: its owner's process id, or 0 if it has none. */
  ownerPid?(): number
  /** @internal Only for a shared log: identifies the connection to its owner, if there is one. */
  connection?(): object | undefined
  /** @internal Only for a shared log: the key of that connection, if the owner offers a direct one. */
  directKey?(): number | undefined
  /** @internal If the destination is not connected, calls `action` once when it is. */
  whenConnected?(action: () => void): void
  /** @internal Called when no batch is left, before `close`. The log's `close` rejects if this does. */
  finish?(): Promise<void>
  /** The settings of all topics that the client may access. Rejects with `FORBIDDEN` if it may not access the `wanted` one. */
  topics(wanted?: string): Promise<TopicConfig[]>
  /** Opens the topic. Creates it if it does not exist, unless `create` is false. */
  openTopic(name: string, request: TopicRequest, create?: boolean): Promise<OpenedTopic>
  /** Changes the settings of the topic that was created at `createdMs`. May add partitions. */
  alterTopic(name: string, request: TopicRequest, createdMs: number): Promise<TopicConfig>
  /** Deletes the topic, or rejects with `UNKNOWN_TOPIC` if it does not exist. Later calls about its partitions reject with the same code. */
  deleteTopic(name: string): Promise<void>
  /** Drops what is cached about the topic of this partition, which has been deleted. */
  forget?(partition: DistantPartition): void
  /** Removes the acknowledged records before an offset. Resolves when the trim is durable. */
  trim(
    partition: DistantPartition,
    before: number,
    isByTopicOwner?: boolean,
    beforeSend?: BeforeSend,
  ): Promise<PartitionEnds>
  /** The offset of the first acknowledged record at or after a time, or the end offset if there is none. */
  offsetOfTime(partition: DistantPartition, timestampMs: number): Promise<number>
  /** The history of each of the topic's partitions, as of the call. */
  histories(topic: Pick<TopicConfig, 'name' | 'createdMs' | 'partitions'>): Promise<History[]>
  /** The offset below which compaction may have removed tombstones. Omitted if the destination does not compact. */
  purged?(partition: DistantPartition): Promise<number>
  /** See `ControlCalls.cleaned`. */
  cleaned?(partition: DistantPartition): Promise<number>
  /** Opens a `producerId` in these partitions, and fences its previous producer. `isAll` means that it is not bound to one partition. */
  openProducer(name: string, partitions: readonly DistantPartition[], isAll?: boolean): Promise<NamedProducer>
  /**
   * Appends a closed batch. Its bytes are copied during the call or in a microtask. Resolves to the batch's offset once it is acknowledged,
   * or to the result of `ProducerTable.check` for a duplicate. A producer's batches arrive in order. If one fails, the caller resends all
   * unacknowledged batches, except after `PRODUCER_FENCED` or `UNKNOWN_TOPIC`, or if the first batch was denied or `OUT_OF_SEQUENCE`.
   * `NOT_CONNECTED` and denials guarantee that this attempt stored nothing. A shared log may also resolve to a refusal of `outcome.ts`.
   */
  append(partition: DistantPartition, batch: ProducedBatch): Promise<number>
  /** The partition's current ends. With `beyond`, first waits a limited time for a record at that offset. */
  ends(partition: DistantPartition, beyond?: number): Promise<PartitionEnds>
  /** @internal Makes one attempt at the relay of an entity partition's answers. Resolves to null if there is none. */
  relay?(partition: DistantPartition, request: RelayRequest): Promise<RelayReply>
  /**
   * Sends a heartbeat, and keeps the member in its group until `leave`. Resolves when the member's assignment differs from `member.shares`,
   * or to undefined when the member sends its next heartbeat or leaves. Each heartbeat reports the current result of `blockage`.
   */
  attend(member: DistantMember, blockage?: () => Blockage): Promise<Attendance | undefined>
  /** Removes the member from its group, so that its partitions are reassigned. */
  leave(id: number): Promise<void>
  /** The groups that have cursors in this topic, or in any topic if it is null. */
  groups(topic: string | null): Promise<GroupCursors[]>
  /** Resets, deletes, pauses or resumes a group: see `ConsumerGroup.change`. */
  changeGroup(change: GroupChange): Promise<void>
  /** See `MemberQuestions.ask`. */
  askMembers(request: GroupQuestion): Promise<GroupAnswer>
  /** Passes on a member's answer. */
  answerQuestion(answer: MemberAnswer): Promise<void>
  /** Resolves when the request is durable. */
  schedule(request: ScheduleRequest): Promise<ScheduleReply>
  /** The number of pending scheduled records for the topic, or null if the log never had any. */
  scheduledCount(topic: string, createdMs: number): Promise<number | null>
  /** Lists the pending scheduled records of a topic. */
  scheduledRecords(query: PendingQuery): Promise<PendingReply>
  /**
   * Passes a request to its queue's service, and repeats it after a failover. See `isQueuePoll` and `isQueueChange`.
   *
   * @internal
   */
  queue(request: QueueRequest): Promise<unknown>
  /** @internal See `BufferKeeper.check`. */
  checkBuffer(topic: string, createdMs: number): Promise<BufferFill | null>
  /** Commits a transaction. */
  transact(request: TransactionRequest, beforeSend?: BeforeSend): Promise<TransactionReply>
  /** Compacts the cursor log if that is due. Resolves to the offset at which the next compaction is due. */
  shortenCursors(isLong?: boolean): Promise<number>
  /** Closes the destination. Calls in flight reject. */
  close(): Promise<void>
}

/** A shared log needs none of these: its processes read the files themselves, and its owner opens a `producerId` in added partitions. */
export interface ClusterCalls {
  /**
   * Reads acknowledged batches, starting with the one that contains `offset`: up to `bytesMax`, but at least one batch. Resolves to
   * undefined if there are none yet. `end` is an offset that the partition is known to have reached. The caller owns the returned memory.
   */
  read(partition: DistantPartition, offset: number, bytesMax: number, end: number): Promise<Uint8Array | undefined>
  /** Like `Destination.ends`, waits for a record at `offset`. The response may include the new batches if they fit into `bytesMax`. */
  follow?(partition: DistantPartition, offset: number, bytesMax: number): Promise<FollowReply>
  /** The size of one replica's files. */
  sizeOf(partition: DistantPartition): Promise<PartitionSize>
  /** Returns the module that backs up this log in another thread, and the data to call it with. */
  backupTask(): Promise<{
    /** The module's URL. */
    module: string
    /** The first argument of the module's default export. */
    data: unknown
  }>
  /** @internal See `ForwardedCalls`. */
  readonly areNodesFull?: boolean
  /** The nodes and replicas. */
  clusterState?(): Promise<SentClusterState>
  /** Lets the producer with this epoch write to more partitions. Rejects with `PRODUCER_FENCED` if any of them has seen a newer epoch. */
  resumeProducer(name: string, epoch: number, partitions: readonly DistantPartition[]): Promise<NamedProducer>
}

/** The default export of a destination's module. */
export type MakeDestination = (data: unknown) => Destination
