import type { MoveRequest } from './reassignment.js'

/**
 * The messages between a partition's replicas. Any message may be lost, duplicated or delayed, so a sender that needs a reply resends on
 * the next beat.
 *
 * 1. The writer (a leader or a failover) sends each replica a `Replicate` without batches, to learn where its log ends.
 * 2. If the writer is a failover, the replica durably fences older writers, and syncs its log.
 * 3. The replica truncates any stale tail, and replies with its end offset in a `ReplicateReply`.
 * 4. The writer sends batches from that offset. Each reply reports how far they are synced.
 */
export type ReplicaMessage = Replicate | ReplicateReply | LeaseVacant | ReplicaDamaged | ReplicaDiverged | MoveRequest

export interface Replicate {
  type: 'feed'
  /** The writer's epoch. For a failover, this is the newest lease's number plus one. */
  epoch: number
  /** The newest lease that the writer knows. */
  lease: number
  /** Identifies this replication session. Replies echo it. */
  session: number
  /** The writer's first offset. A replica whose log ends before this offset restarts from here once it receives `producers`. */
  first: number
  /** The producer state at `first`, encoded as a `.producers` file. */
  producers?: Uint8Array
  /** The trim offset from the metadata, for a node whose disk is too full to store metadata updates. Default: 0. */
  trimmed?: number
  /** The writer's `ReplicaLog.purged`. Default: 0. */
  purged?: number
  /** The writer's end offset. */
  next: number
  /** Records below this offset are committed. */
  committed: number
  /** Offset of the first batch. */
  from: number
  batches?: Uint8Array
}

/** From the leader to the followers: it has stopped writing under this lease, and one of them should start a failover. */
export interface LeaseVacant {
  type: 'vacant'
  lease: number
}

/** From a follower to the leader: the follower has found corruption in its files, and needs the whole log again. */
export interface ReplicaDamaged {
  type: 'damaged'
}

/** From a leader to a replica whose log, ending at `next`, cannot be a prefix of the leader's. The replica is then treated as corrupt. */
export interface ReplicaDiverged {
  type: 'diverged'
  epoch: number
  next: number
}

export interface ReplicateReply {
  type: 'fed'
  epoch: number
  session: number
  /** The offset that the replica expects next. */
  next: number
  /** The replica has synced the writer's log up to this offset. */
  synced: number
  /** The committed offset, as known to the replica. */
  committed: number
  /** The replica's first offset. Set only if the replica begins later than the partition. See `MissingPrefix`. */
  first?: number
  /** Set while the disk of a queue's replica is full: what is left of its reserve. */
  roomBytes?: number
  /** The batches did not continue the replica's log: resend from `next`. */
  isGap?: boolean
  /** Set if the replica refuses this writer: the newer epoch that the replica knows of. */
  newer?: number
}
