// The calls and messages between a node and the actors of its replicas.

import type { ActorRef } from '@walrus-log/actors'
import type { OpenPlace, StoredProducer, TopicConfig, WalrusError, WatermarkPlace } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import type { Chain, Lease } from './lease.js'
import type { CleanupRequest, CleanupResult, RewriteRequest, Rewritten } from './maintenance/maintenance-tasks.js'
import type { ReplicaMessage } from './messages.js'
import type { Replica } from './replica.js'
import type { NodeView, PartitionLimits } from './replica-state.js'
import type { Batches, ReplicaCounts } from './storage/replica-log.js'
import type { ReplicaStorage } from './storage/replica-storage.js'
import type { Settled } from './submission.js'
import type { Ends, OpenedHere, OwnBatch } from './waiting-calls.js'

/** What a replica is told without an answer, while it runs. The batches are the replica's from then on. */
export interface ReplicaInlet {
  /** `trimmed`: as for `trim`, and as of the same moment. */
  addLeases(leases: Chain, trimmed?: number): void
  /** The metadata says that the records before are forgotten, or are read from the object store. */
  trim(before: number): void
  /** The topic has other settings. */
  configure(config: TopicConfig, limits: PartitionLimits): void
  setNodes(nodes: [id: number, view: NodeView][]): void
  receive(node: number, message: ReplicaMessage): void
  /** See `Submission`. The answer comes by `ReplicaOutlet.settle`, with the number of the call. */
  submit(call: number, firsts: boolean[], batches: Uint8Array): void
}

/** A node's replica of a partition. It shares its thread with others. */
export interface ReplicaProtocol extends ReplicaInlet {
  /** Where what is committed ends in the files; undefined: this node does not hold the lease. Has retention looked at, too. */
  openPlace(): OpenPlace | undefined
  status(): ReplicaStatus
  /** Resolves to true when the batch is committed; false: this node does not write in that lease any more. */
  append(own: OwnBatch): Promise<boolean>
  /** Opens a producer's name: refuses its older epochs from now on, in later leases too. */
  openProducer(producer: number, epochMin: number, isResumed?: boolean): Promise<OpenedHere>
  /** Where the log begins and ends, if this node holds the lease. See `WaitingCalls.ends`. */
  ends(beyond: number | null): Promise<Ends | undefined>
  /** The same, with the lease that they belong to. */
  leaderEnds(beyond: number | null): Promise<LeaderEnds | undefined>
  /**
   * Batches from `from` on that are committed, as this replica knows. Undefined: it has none there. Damage that no other replica can mend is
   * returned, because the replica would end if it threw.
   */
  read(from: number, bytesMax?: number): Batches | WalrusError | undefined
  /** Asks the metadata to have all replicas forget the records before. Only the leader can, and the wish may be lost. */
  forget(before: number): void
  /** The answer to `ReplicaUser.fetchProducers`. */
  takeStoredProducers(offset: number, producers: readonly StoredProducer[]): void
  /** Gives the lease away if another replica can have it. Returns whether this node holds none. */
  leave(): boolean
  /** The node is stopping: pending calls are answered now. */
  end(): void
  /** The topic is deleted, or the replica moves: the same, and the replica stops. */
  drop(): void
}

export interface LeaderEnds extends Ends {
  lease: number
}

export interface ReplicaStatus {
  /** Whether this node has the newest lease that it knows. */
  isHolding: boolean
  lease: number
  /** This leader declines moves to another leader: see `ReplicaState.pinnedUntilMs`. */
  isPinned?: true
  /** Where the partition begins. */
  first: number
  /** Where this replica begins, which is later if it was trimmed by hand. An earlier version leaves it out. */
  firstHere?: number
  /** See `Replica.keptFrom`. An earlier version leaves it out, and cannot take a trim back. */
  keptFrom?: number | null
  /** See `ReplicaLog`. If the log is copied forward, the replica may have neither the originals nor their copies. */
  hasStartedOver?: boolean
  /** Offset behind the last record that is known to be committed. */
  committed: number
  synced: number
  /** Offset behind the last record that is written here. */
  next: number
  /** Up to where the replica's disk has the log's records; null: its files cannot be used. */
  end: number | null
  /** As `committed`, but also where the replica does not have these records any more. */
  acknowledged: number
  /** Nodes whose replicas have not caught up, where this node holds the lease. */
  behind: readonly number[]
  /** How many records each replica that answers lacks on its disk, where this node holds the lease. */
  lags: readonly [node: number, records: number][]
  counted: ReplicaCounts
}

/** What a replica tells its node for each batch. */
export interface ReplicaOutlet {
  send(partition: string, node: number, message: ReplicaMessage): void
  settle(partition: string, call: number, settled: Settled): void
}

/** What a replica asks of the node's main thread. */
export interface ReplicaUser {
  propose(partition: string, lease: Lease): void
  /** Asks the metadata to forget records that were committed in that lease, or before. `isLost`: because no replica has them. */
  trim(partition: string, lease: number, before: number, isLost?: boolean): void
  /** Asks for the object store's producers at the offset where the replica is to start over. The request may be lost. */
  fetchProducers(partition: string, offset: number): void
  upkeepFailed(partition: string, message: string): void
  /** Where the replica says how far it is committed, for applications that read the node's files. */
  watermarkPlace(topic: string, createdMs: number, partition: number): WatermarkPlace
  /** The replica's files have failed; null: they were mended. */
  failed(partition: string, message: string | null): void
}

/** Who has replicas' tasks done. See `MaintenanceServices`. */
export interface MaintenanceUser {
  tidy(partition: string, directory: string, request: CleanupRequest): Promise<CleanupResult>
  rewrite(partition: string, directory: string, request: RewriteRequest): Promise<Rewritten | undefined>
  stop(partition: string): void
}

/** What the replicas of one data thread share. */
export interface ReplicaThread {
  machine: Machine
  /** Of the node's log. */
  directory: string
  node: number
  generation: number
  storage: ReplicaStorage
  /** Idle replicas get their turns from one timer. */
  resting: { add(look: () => void): void; delete(look: () => void): void }
  outlet: ReplicaOutlet
  user: ActorRef<ReplicaUser>
  chores: ActorRef<MaintenanceUser>
}

/** What a replica starts with, in whichever thread. */
export interface ReplicaStart {
  /** See `Catalog.keyOf`. */
  key: string
  /** The topic, as it stands in the metadata. */
  config: TopicConfig
  partition: number
  limits: PartitionLimits
  /** See `Replica`. */
  resigned: number
  /** The node was started with an object store. */
  hasStore?: boolean
  /** From its predecessor in another thread. */
  inherited?: { committed: number; counted: ReplicaCounts; isPinned?: boolean }
}

export interface ReplicaOptions extends ReplicaStart {
  thread: ReplicaThread
  onStarted(replica: LocalReplica): void
}

/** A replica as its own thread calls it, which saves a message for each batch. */
export interface LocalReplica {
  partition: Replica
  inlet: ReplicaInlet
  /** The bytes are the caller's own. */
  read: ReplicaProtocol['read']
  /** The time in its calls since this was last asked. */
  takeCostMs(): number
  /** Gives it a turn soon. */
  wake(): void
  /** While paused it takes no records, and finishes those that it has. */
  setPaused(isPaused: boolean): void
  /** From now on it changes nothing, and only waits for `drop`. */
  freeze(): void
  /** It is frozen, or has ended. */
  isOver(): boolean
}
