// The state, limits and services that a replica shares with its roles: partition leader, follower and failover.

import type { Lease, LeaseChain } from './lease.js'
import type { ReplicaMessage } from './messages.js'
import type { BufferRefusal } from './replica-buffer.js'
import type { ReplicaLog } from './storage/replica-log.js'

/** What a replica needs to know about a node. */
export interface NodeView {
  /** Incremented at each start of the node. */
  generation: number
  /** Whether the two nodes have heard from each other recently. This is only a hint, and safety never depends on it. */
  isAlive: boolean
  /** The nodes that this node reports having heard from recently. Undefined if it sends no such report, or is unreachable. */
  hears?: readonly number[] | undefined
  /** The node is about to stop: it hands over its leases, and gets no new ones. */
  isLeaving: boolean
  /** The node's replicas are being moved to other nodes. */
  isDraining: boolean
  zone?: string | undefined
  /** The balancer moves the node's leases and replicas, including during a drain. */
  isBalanced?: boolean | undefined
}

export interface PartitionLimits {
  /** A lease with this many records is closed, and leadership rotates to the next replica. */
  leaseEntriesMax: number
  /** How often `leaseEntriesMax` is checked. */
  leaseCheckMs: number
  /** How many replicas the partition should have, given enough nodes. */
  copiesWanted: number
  /** A leader resigns if a sync takes longer than this. */
  syncMsMax: number
  /** The interval of a writer's heartbeats and retransmissions. */
  beatMs: number
  /** The failover delay per rank. The first replica waits up to this long after losing its leader, and each later rank adds this much. */
  recoverMs: number
}

/** The services that the node provides to a replica. None of them blocks: results arrive through the methods of `Replica`. */
export interface ReplicaServices {
  /** To use the message's batches after the call returns, retain them with `holdBytes`. */
  send(node: number, message: ReplicaMessage): void
  /** Asks the metadata for the next lease. The resulting chain arrives through `addLeases`, whether this request or a rival one wins. */
  propose(lease: Lease): void
  /** Asks the metadata to move the partition's beginning. The result arrives through `Replica.trim`. The request may be lost. */
  trim?(before: number): void
  /** Requests the producer state from the object store, if there is one. `Replica.takeStoredProducers` gets the reply, unless it is lost. */
  fetchProducers?: ((offset: number) => void) | undefined
  /** Call before a submission is written. For a full buffer, returns which of its new batches to refuse. */
  bufferRefusal?(): BufferRefusal | undefined
  /** Logs a warning for the operator. */
  warn?(message: string): void
  random(): number
  /** Stops the replica after a bug, such as a failed assertion, when there is no caller to catch the error. */
  fail(error: unknown): void
}

export interface ReplicaState {
  readonly node: number
  readonly generation: number
  readonly log: ReplicaLog
  readonly limits: PartitionLimits
  readonly services: ReplicaServices
  readonly nodes: ReadonlyMap<number, NodeView>
  readonly chain: LeaseChain
  readonly nowMs: number
  readonly committed: number
  /** The metadata's trim offset, which applies to all replicas. */
  readonly trimmed: number
  /** See `copied-forward.ts`. */
  readonly isCopiedForward: boolean
  /** The error that occurred when reading records that exist on no other replica. */
  unreadable: unknown
  /**
   * Until this time the node keeps the lease if it can, because a Kafka producer without idempotence has written. Such a producer may
   * reorder the batches that it has to resend to another node.
   */
  pinnedUntilMs: number
  commit(committed: number): void
  nextSession(): number
}
