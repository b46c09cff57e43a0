import type {
  AskedQuestion,
  GroupAnswer,
  GroupChange,
  GroupCursors,
  GroupQuestion,
  HeldPartition,
  KafkaGroupCalls,
  MemberAnswer,
  MemberIdentity,
  Share,
} from '@walrus-log/core'
import type { CursorEvent } from '../common/events.js'
import type { ConsumeFrom } from '../common/read-range.js'
import type { GroupDeliveries } from '../stats/stats.js'
import type { KafkaTransactionCalls } from '../transaction/protocol.js'
import type { TopicPlace } from './place.js'

/*
 * The protocol between a consumer and the host. Calls use the control lanes. Notices use a port between the two threads; when the port
 * closes, the host knows that the consumer's thread has ended.
 *
 *   joinGroup             resolves once the member has been assigned the partitions that were free
 *   notice                sent when another caller changes the member's assignment; the member then calls `groupShare`
 *                         or with a question, to which it replies with `answerQuestion`
 *   groupShare            returns the current assignment; a new partition is read from `offset`, which is durable
 *   isAssigned            whether the assignment is complete for now; no notice is sent when this changes
 *   releasePartitions     called after the records handled in those partitions are committed
 *   leaveGroup            called after all handled records are committed
 */

export interface JoinRequest {
  /** The client's slot and its incarnation (`life`). The member leaves the group when this client ends. */
  client: number
  life: number
  group: string
  topic: string
  createdMs: number
  from: ConsumeFrom
  /** With `from: 'end'`, each partition's end offset when the consumer was created. Undefined in a read-only log. */
  ends: number[] | undefined
  identity?: MemberIdentity | undefined
  blockedTimeoutMs?: number | undefined
}

/** Identifies a member of a group. */
export interface Membership {
  group: string
  topic: string
  member: number
  /** Set once the member only finishes its running calls. `groupShare` then has all its partitions revoked, and a notice follows. */
  isLeaving?: true
}

export type { GroupChange, HeldPartition as Release, Share }

/** The cursor log, and the offset at which it should next be compacted. */
export interface CursorLogPlace {
  place: TopicPlace
  compactAt: number
}

/** A group's progress in one partition. */
export interface GroupPartitionStats {
  /** The partition's number, starting at 0. */
  partition: number
  /** The committed cursor: the offset of the group's next record. */
  cursor: number
  /** Acknowledged records at or after the cursor, except those that `each` has handled. An upper bound, like the group's `lag`. */
  lag: number
  /** The partition's part of the group's `dropped`. Omitted if it is 0. */
  dropped?: number
  /** Present only if `each` has handled records out of order, or an attempt has failed. */
  deliveries?: GroupDeliveries
}

/** A consumer group's progress in a topic. */
export interface GroupStats {
  /** The group's name. */
  group: string
  /** The number of consumers: in this process, or in all clients of a cluster. */
  members: number
  /** Acknowledged records that the group has not committed, in all partitions. An upper bound, because offsets without a record count too. */
  lag: number
  /** Records that retention or a trim removed before the group had handled them, since its last reset. An upper bound. Omitted if there are none. */
  dropped?: number
  /** When the group last skipped dropped records, in milliseconds since 1970. Omitted while it has yet to skip some. */
  droppedAt?: number
  /** The sum over all partitions, if any has deliveries. */
  deliveries?: GroupDeliveries
  /** Statistics for each partition. */
  partitions: GroupPartitionStats[]
}

/** Calls that consumers in any thread make to the host. */
export interface GroupCalls {
  cursorLog(): Promise<CursorLogPlace>
  /** Compacts the cursor log if compaction is due or `isLong` is set. Returns the offset at which the next compaction is due. */
  compactCursors(isLong?: boolean): Promise<number>
  joinGroup(request: JoinRequest): Promise<number>
  groupShare(membership: Membership): Promise<Share[]>
  isAssigned(membership: Membership): Promise<boolean>
  releasePartitions(membership: Membership, releases: HeldPartition[]): Promise<void>
  leaveGroup(membership: Membership): Promise<void>
  cursorMoved(event: CursorEvent): Promise<void>
  answerQuestion(answer: MemberAnswer): Promise<void>
}

/** Calls for group administration. They reject with `UNKNOWN_TOPIC` once the topic is deleted. */
export interface GroupAdminCalls {
  /** The groups that have a cursor in an open topic. Afterwards, the known partition ends are at least as recent as these cursors. */
  groupCursors(topic: string, createdMs: number): Promise<GroupCursors[]>
  /** See `ConsumerGroup.change`. */
  changeGroup(change: GroupChange): Promise<void>
  /** See `MemberQuestions.ask`. */
  askMembers(question: GroupQuestion): Promise<GroupAnswer>
}

/** Calls from a Kafka listener's thread to the host. `open` comes first and `close` last. If the thread ends, that counts as `close`. */
export interface KafkaListenerCalls extends KafkaGroupCalls {
  /** Rejects with `INVALID_ARGUMENT` if the log has another listener, because both would coordinate the same groups. */
  open(): Promise<HostPlace>
  close(): Promise<void>
  transact(method: keyof KafkaTransactionCalls, args: unknown[]): Promise<unknown>
}

export interface KafkaGroupRequest extends Pick<JoinRequest, 'client' | 'life'> {
  method: keyof KafkaListenerCalls
  args: unknown[]
}

/** Sent by the host: the id of a member that must fetch its assignment again, or a question for a member. */
export type GroupNotice = number | (AskedQuestion & { member: number })

/** Identifies an open log and its host thread in a handle. */
export interface HostPlace {
  thread: number
  /** Unique among the logs of this process. */
  log: number
}
