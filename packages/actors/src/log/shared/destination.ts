import type {
  CursorKey,
  GroupChange,
  GroupCursors,
  History,
  Holding,
  MemberIdentity,
  PartitionSize,
  Region,
  Share,
  TopicConfig,
  TopicRequest,
} from '@walrus-log/core'
import type { SentClusterState } from './cluster-state.js'
import type { CursorEvent } from './events.js'
import type { PendingQuery, PendingReply, ScheduleReply, ScheduleRequest } from './schedule.js'

/**
 * A partition of a log that is kept elsewhere. A topic that is made later under the name has another `createdMs`.
 *
 * @internal
 */
export interface DistantPartition {
  /** Its topic's name. */
  topic: string
  /** When the topic was made. */
  createdMs: number
  /** Its number, from 0 on. */
  partition: number
}

/**
 * The first offset that exists, and the one behind the last acknowledged record.
 *
 * @internal
 */
export interface PartitionEnds {
  /** First offset that exists. */
  first: number
  /** One past the last acknowledged offset. */
  next: number
  /** How many partitions the topic has, if any were added to it. */
  partitions?: number
}

/** The answer to a wait at the end of a partition. */
export interface FollowedEnds extends PartitionEnds {
  /** Checked batches, from the one that has the awaited offset up to `next`. They fill the region. */
  batches?: Region | undefined
}

/**
 * Who an idempotent producer is from now on, and the last sequence that was accepted of the name, in each partition that was asked for.
 *
 * @internal
 */
export interface NamedProducer {
  /** By which its batches name it. */
  id: number
  /** Newer than that of the name's previous producer. */
  epoch: number
  /** -1: none was. */
  lastSequences: number[]
}

/**
 * A topic, and where its partitions stand.
 *
 * @internal
 */
export interface OpenedTopic {
  /** Its settings. */
  config: TopicConfig
  /** By partition. */
  ends: PartitionEnds[]
}

/**
 * A closed batch on its way.
 *
 * @internal
 */
export interface ProducedBatch {
  /** Its bytes, stamped with zeros. */
  batch: Uint8Array
  /** All earlier batches of the producer were answered. */
  isFirst: boolean
  /** Called while the batch is slowly making progress, so that the time does not count towards its limit. */
  onProgress?: (() => void) | undefined
}

/**
 * A consumer, with all that its group coordinator has to know, whether that has heard of it before or not.
 *
 * @internal
 */
export interface DistantMember extends Omit<CursorKey, 'partition'> {
  /** Random. */
  id: number
  /** Where the group begins in a partition in which it has no cursor. */
  from: 'start' | 'end' | number
  /** With 'end': where that is in each partition; null: wherever it ends. */
  ends: readonly number[] | null
  /** What it was told last, less what it has given up since; null: it was told nothing yet. */
  shares: readonly Share[] | null
  /** What it has given up last, of each partition. */
  released: readonly Holding[]
  /** What it was told last of `Attendance.isAssigned`. Left out: it does not ask. */
  isAssigned?: boolean | undefined
  /** How many partitions it knows of. Left out by older clients, which cannot take added ones. */
  partitions?: number | undefined
  /** Left out by older clients. */
  identity?: MemberIdentity | undefined
}

/**
 * What a member is told.
 *
 * @internal
 */
export interface Attendance {
  /** What it has now. */
  shares: Share[]
  /** False while the member may still get partitions from a move, or from a member that may be dead. Older nodes leave it out. */
  isAssigned?: boolean | undefined
  /** Cursors of its group that were not where the partition has records. */
  moves: Pick<CursorEvent, 'partition' | 'from' | 'to' | 'reason'>[]
}

/**
 * Where the records of a log go that no file here has. The module that `OpenOptions.destination` names makes one in the thread that forwards
 * them, and another one if that thread has died.
 *
 * @internal
 */
export interface Destination {
  /** After so long without progress, calls reject, and batches are given up. */
  readonly timeoutMs: number
  /** The nodes that do not answer, as far as that is known. */
  missing(): readonly number[]
  /** Whether a node of another cluster answers in place of a missing one. */
  readonly meetsOtherCluster?: boolean
  /** The settings of all topics that the client has a right to. Rejects with `FORBIDDEN` if it has none to the `wanted` one. */
  topics(wanted?: string): Promise<TopicConfig[]>
  /** Opens the topic. If there is none, creates it unless `create` is false. */
  openTopic(name: string, request: TopicRequest, create?: boolean): Promise<OpenedTopic>
  /** Changes the topic that was created then, and may add partitions. */
  alterTopic(name: string, request: TopicRequest, createdMs: number): Promise<TopicConfig>
  /** Rejects with `UNKNOWN_TOPIC`, as all calls about the topic's partitions do from then on. */
  deleteTopic(name: string): Promise<void>
  /** Forgets the acknowledged records before that offset. Resolves when that is durable. */
  trim(partition: DistantPartition, before: number, isOwner?: boolean): Promise<PartitionEnds>
  /** Of the first acknowledged record of that time or later; the end if there is none. */
  offsetOfTime(partition: DistantPartition, timestampMs: number): Promise<number>
  /** The history of each of the topic's partitions, as of the call. */
  histories(topic: Pick<TopicConfig, 'name' | 'createdMs' | 'partitions'>): Promise<History[]>
  /** The nodes and replicas, if it has any. */
  clusterState?(): Promise<SentClusterState>
  /** Of one copy's files. */
  sizeOf(partition: DistantPartition): Promise<PartitionSize>
  /** Fences the name's previous producer, in these partitions. */
  openProducer(name: string, partitions: readonly DistantPartition[]): Promise<NamedProducer>
  /** Lets the producer with that epoch write to further partitions. Rejects with `PRODUCER_FENCED` if one has a newer epoch. */
  resumeProducer(name: string, epoch: number, partitions: readonly DistantPartition[]): Promise<NamedProducer>
  /**
   * Appends a closed batch, whose bytes it takes in a microtask at the latest. Resolves to the batch's offset once that is acknowledged, or to what
   * `ProducerTable.check` says of one that was there. Batches of a producer come in their order. If one is not taken, all that are not
   * acknowledged are sent again, but for these refusals: `PRODUCER_FENCED`, `UNKNOWN_TOPIC`, and `OUT_OF_SEQUENCE` or a denial for the first of them.
   * `NOT_CONNECTED` and the denials say that this attempt has stored nothing.
   */
  append(partition: DistantPartition, batch: ProducedBatch): Promise<number>
  /**
   * Acknowledged batches from the one on that has `offset`, up to `bytesMax`, or a single one; undefined: there are none yet. The partition is
   * known to reach `end`. Their memory is the caller's.
   */
  read(partition: DistantPartition, offset: number, bytesMax: number, end: number): Promise<Uint8Array | undefined>
  /** As of now; with `beyond`, once there is a record at that offset, or after a while. */
  ends(partition: DistantPartition, beyond?: number): Promise<PartitionEnds>
  /** @internal Waits as `ends` does for a record at `offset`. The answer may include the new batches, if they fit into `bytesMax`. */
  follow?(partition: DistantPartition, offset: number, bytesMax: number): Promise<FollowedEnds>
  /**
   * Keeps the member in its group from now on, until `leave`. Resolves when it has other shares than those that it names; to undefined when
   * the member sends its next heartbeat, or leaves.
   */
  attend(member: DistantMember): Promise<Attendance | undefined>
  /** Gives the member's partitions to others. */
  leave(id: number): Promise<void>
  /** The groups that have cursors in that topic, or in any. */
  groups(topic: string | null): Promise<GroupCursors[]>
  /** Resets, deletes, pauses or resumes a group: see `ConsumerGroup.change`. */
  changeGroup(change: GroupChange): Promise<void>
  /** Resolves when the request is durable. */
  schedule(request: ScheduleRequest): Promise<ScheduleReply>
  /** How many scheduled records are pending for the topic. null: the log never had any. */
  scheduledCount(topic: string, createdMs: number): Promise<number | null>
  /** Lists the pending scheduled records of a topic. */
  scheduledRecords(query: PendingQuery): Promise<PendingReply>
  /** Makes the log of the cursors shorter if it should be. Resolves to the offset from which on it should be again. */
  shortenCursors(): Promise<number>
  /** The module that backs this log up in another thread, and the data that it is called with. */
  backupTask(): Promise<{
    /** Its URL. */
    module: string
    /** The first argument of its default export. */
    data: unknown
  }>
  /** Nothing is asked any more; what still is under way rejects. */
  close(): Promise<void>
}

/**
 * What the module exports by default.
 *
 * @internal
 */
export type MakeDestination = (data: unknown) => Destination
