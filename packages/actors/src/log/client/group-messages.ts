import type { GroupChange, GroupCursors, Holding, KafkaGroupCalls, MemberIdentity, Share } from '@walrus-log/core'
import type { CursorEvent } from '../shared/events.js'
import type { ConsumeFrom } from '../shared/options.js'
import type { GroupDeliveries } from '../shared/stats.js'
import type { TopicPlace } from './place.js'

/*
 * What a consumer and the host say to each other. Calls go over the control lanes, as all calls do; notices over a port
 * between the two threads, whose closing tells the host that the thread has ended.
 *
 *   joinGroup             the answer comes when what was free for the member is its own
 *   notice                "ask again", whenever what the member has was changed by another caller
 *   groupShare            what it has now; a partition that is new is read from `offset` on, which is durable
 *   isAssigned            whether it has all that it is to get for now; no notice says that this has changed
 *   releasePartitions     after what it handled of them is committed
 *   leaveGroup            after all that it handled is committed
 */

export interface JoinRequest {
  /** The client's slot and its life: whose end is the member's end. */
  client: number
  life: number
  group: string
  topic: string
  createdMs: number
  from: ConsumeFrom
  /** With 'end': where that was in each partition as the consumer was made. Undefined in a log that is only read. */
  ends: number[] | undefined
  identity?: MemberIdentity | undefined
}

/** A member's place in its group. */
export interface Membership {
  group: string
  topic: string
  member: number
}

export type { GroupChange, Holding as Release, Share }

/** The log that cursors are written to, and the offset from which on it should be made shorter. */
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
  /** Acknowledged records at or after the cursor, except those that `each` has handled. */
  lag: number
  /** Present only if `each` has handled records out of order, or an attempt has failed. */
  deliveries?: GroupDeliveries
}

/** A consumer group's progress in a topic. */
export interface GroupStats {
  /** The group's name. */
  group: string
  /** The number of consumers: in this process, or in all clients of a cluster. */
  members: number
  /** Acknowledged records that the group has not committed, in all partitions. */
  lag: number
  /** The sum over all partitions, if any has deliveries. */
  deliveries?: GroupDeliveries
  /** The figures of each partition. */
  partitions: GroupPartitionStats[]
}

/** Calls that the host answers for consumers, whichever thread they come from. */
export interface GroupCalls {
  cursorLog(): Promise<CursorLogPlace>
  /** Makes the cursor log shorter if it should be, or `isLong`. Returns the offset from which on it should be again. */
  compactCursors(isLong?: boolean): Promise<number>
  joinGroup(request: JoinRequest): Promise<number>
  groupShare(membership: Membership): Promise<Share[]>
  isAssigned(membership: Membership): Promise<boolean>
  releasePartitions(membership: Membership, releases: Holding[]): Promise<void>
  leaveGroup(membership: Membership): Promise<void>
  cursorMoved(event: CursorEvent): Promise<void>
}

/** Calls that the host answers for the administration of groups. Both reject with `UNKNOWN_TOPIC` once the topic is deleted. */
export interface GroupAdminCalls {
  /** The groups that have a cursor in an open topic. The partitions' ends are then known as of these cursors, or later. */
  groupCursors(topic: string, createdMs: number): Promise<GroupCursors[]>
  /** See `ConsumerGroup.change`. */
  changeGroup(change: GroupChange): Promise<void>
}

/** What the thread of a Kafka listener asks the host. It calls `open` first, and `close` last; the thread's end closes too. */
export interface KafkaListenerCalls extends KafkaGroupCalls {
  /** Rejects with `INVALID_ARGUMENT` if the log has another listener, because each would coordinate the same groups. */
  open(): Promise<HostPlace>
  close(): Promise<void>
}

export interface KafkaGroupRequest extends Pick<JoinRequest, 'client' | 'life'> {
  method: keyof KafkaListenerCalls
  args: unknown[]
}

/** What the host says over a link: that this member is to ask for its share again. */
export type Notice = number

/** The thread that opened a log, as a handle names it. */
export interface HostPlace {
  thread: number
  /** Names the log among all of the process. */
  log: number
}
