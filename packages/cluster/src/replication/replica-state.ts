// The state, limits and services that a replica shares with its roles: partition leader, follower and failover.

import type { Chain, Lease } from './lease.js'
import type { ReplicaMessage } from './messages.js'
import type { ReplicaLog } from './storage/replica-log.js'

/** A node of the cluster, as far as a partition has to know it. */
export interface NodeView {
  /** Counts its starts. */
  generation: number
  /** Whether it and this node have heard each other lately. Only ever a reason to look, never a proof. */
  isAlive: boolean
  /** Nodes that it has heard lately, as it says; undefined: it does not, or is not heard itself. */
  hears?: readonly number[] | undefined
  /** It is about to stop: it gives its leases away, and gets none. */
  isLeaving: boolean
  /** It is to have no replicas any more, as soon as others have them. */
  isDraining: boolean
  zone?: string | undefined
  /** The balancer moves its leases and replicas, also for a drain. */
  isBalanced?: boolean | undefined
}

export interface PartitionLimits {
  /** A lease with this many records is closed, and the next replica in turn gets the next one. */
  leaseEntriesMax: number
  /** How often that is looked at. */
  leaseCheckMs: number
  /** How many replicas the partition should have, given enough nodes. */
  copiesWanted: number
  /** A sync that takes longer costs the leader its lease. */
  syncMsMax: number
  /** How often a writer says that it is there, and what was lost is said again. */
  beatMs: number
  /** How long the first of several replicas waits before it recovers a lease whose leader is gone; the next ones wait longer. */
  recoverMs: number
}

/** What a replica has its node do. Nothing here waits: answers come by the methods of `Partition`. */
export interface ReplicaServices {
  /** To use the message's batches after the call, hold them (`holdBytes`). */
  send(node: number, message: ReplicaMessage): void
  /** Asks the metadata for the next lease; the resulting chain, from this request or a rival one, arrives by `addLeases`. */
  propose(lease: Lease): void
  /** Asks the metadata to move the partition's beginning; the result comes by `Partition.trim`. The request may be lost. */
  trim?(before: number): void
  /** Only with an object store: asks for its producers at `offset`, which come by `Replica.takeStoredProducers`. The request may be lost. */
  fetchProducers?: ((offset: number) => void) | undefined
  /** Something that an operator should know. */
  warn?(message: string): void
  random(): number
  /** A bug, such as a failed assertion, where there is no caller to catch it. The replica is to end. */
  fail(error: unknown): void
}

/** What a replica knows, whichever role it has now: each role is given it. */
export interface ReplicaState {
  readonly node: number
  readonly generation: number
  readonly log: ReplicaLog
  readonly limits: PartitionLimits
  readonly services: ReplicaServices
  readonly nodes: ReadonlyMap<number, NodeView>
  readonly chain: Chain
  readonly nowMs: number
  readonly committed: number
  /** Records below it are forgotten on all replicas, as the metadata says. */
  readonly trimmed: number
  /** See `copied-forward.ts`. */
  readonly isCopiedForward: boolean
  /** Why records that no other replica has cannot be read. */
  unreadable: unknown
  /**
   * Until then this node keeps the lease if it can, because a Kafka producer without idempotence has written. Such a producer may reorder
   * the batches that it has to send again to another node.
   */
  pinnedUntilMs: number
  commit(committed: number): void
  nextSession(): number
}
