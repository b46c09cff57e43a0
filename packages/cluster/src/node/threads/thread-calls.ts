// The calls between a node's main thread and a further data thread: `listen` once, then a `beat` with each of the node's heartbeats.

import type { ActorRef } from '@walrus-log/actors'
import type { WalCounts } from '@walrus-log/core'
import type { Address, Hello, Places, Route } from '../../net/wire/messages.js'
import type { Fed } from '../../replication/messages.js'
import type {
  MaintenanceUser,
  ReplicaOutlet,
  ReplicaProtocol,
  ReplicaStart,
  ReplicaUser,
} from '../../replication/replica-calls.js'
import type { Batches } from '../../replication/storage/replica-log.js'
import type { Released } from '../replica-host.js'
import type { PortReports, SecurityState } from '../security/port-security.js'
import type { ThreadLoad } from './placement.js'

export interface DataThreadArgs {
  thread: number
  /** How many the node may have. */
  threads: number
  /** Of the node's log. */
  directory: string
  hello: Hello
  /** As it was when the thread was started. */
  security: SecurityState
  main: ActorRef<DataThreadUser>
  user: ActorRef<ReplicaUser>
  chores: ActorRef<MaintenanceUser>
  /** Undefined: the node has no object store. */
  cold: ActorRef<ColdReader> | undefined
}

/** The main thread, as it answers a `read` of an offset that the replica does not have any more. */
export interface ColdReader {
  read(partition: string, from: number, bytesMax?: number): Promise<Batches | null>
}

export interface DataThreadProtocol {
  /** `client` is null if clients cannot be told of the thread's port. Returns the reason if a port cannot be opened. */
  listen(
    raft: Address,
    client: Address | null,
    security: SecurityState,
  ): Promise<{ raft: Route; client: Route | undefined } | string>
  /** Returns when the connections that are no longer admitted have been ended. */
  secure(state: SecurityState): void
  beat(news: NodeNews): ThreadReport
  /** Returns the reason if the replica fails to start. Otherwise `DataThreadUser.ended` follows some day. */
  start(start: ReplicaStart): Promise<ActorRef<ReplicaProtocol> | string>
  release(partition: string): Promise<Released | undefined>
  /** See `WriteHold`. */
  holdWrites(id: number, ms: number): void
  /** The node is stopping. */
  closeClientPort(): void
}

/** What only the main thread knows. */
export interface NodeNews {
  places: Places
  /** Nodes that do not answer. */
  silent: number[]
  /** The thread's partitions that cannot commit anything, and why. */
  stuck: { partitions: string[]; message: string } | undefined
  /** What clients have in flight in the node's other threads. */
  bytesElsewhere: number
}

/** What each data thread measures, also thread 0. Load and costs cover the time since the last beat. */
export interface ThreadMeasure extends ThreadLoad {
  /** Totals of its write-ahead log, how many replicas use it now, and its last error. */
  wal?: WalCounts & { tickets: number; error: string | undefined }
}

export interface ThreadReport extends ThreadMeasure {
  /** How long each append at the thread's port has waited. */
  waitsMs: number[]
  /** Left out until its first beat. */
  ports?: PortReports
  /** What its clients have in flight now. */
  bytes: number
}

/** What a data thread tells the main thread. */
export interface DataThreadUser extends Pick<ReplicaOutlet, 'settle'> {
  /** Another node has greeted at the thread's port. */
  reached(): void
  ended(partition: string, error: string | undefined): void
  /** A follower's answer to a replica that has left the thread. */
  passOn(from: number, partition: string, message: Fed): void
  /** A line for the log about a refused connection. */
  refused(message: string): void
  /** The partition's batches are slowly arriving at another node. */
  replicating(partition: string): void
}

/** A replica gets appends from its own thread and from the main thread, which number their calls apart. This undoes itself. */
export const forwardedCall = (call: number): number => -1 - call
