import type { AnswerMessage, CallMessage } from '@walrus-log/core'
import type { Message as RaftMessage } from '../../raft/raft.js'
import type { ReplicaMessage } from '../../replication/messages.js'

/** The versions of this protocol that one side speaks. Two sides talk if they have one in common. */
export interface Versions {
  /** The newest one. */
  version: number
  /** The oldest one; left out: the newest one alone. */
  versionMin?: number
}

/** Who is at the other end of a connection; the first message each way. */
export interface Hello extends Versions {
  node: number
  /** Counts the node's starts. */
  generation: number
  /** The random name of its disk: an empty directory under an old node's id is not that node. */
  disk: string
  /** Of the cluster; empty: it belongs to none yet. */
  cluster: string
  /** Where other nodes reach it. */
  at?: Address
  /** The sender reads `Receipt`s. */
  wantsReceipts?: boolean
  /** The sender reads `RouteMessage`s. */
  wantsRoutes?: boolean
  /** The sender is a node's data thread, whose messages do not show that the node's main thread is alive. */
  isDataThread?: boolean
  /** At a data thread's port: the key of its `Route`. The thread repeats it in its own greeting. */
  key?: string
  /** A client's token. Sent only over TLS, to a node that has been verified. */
  token?: string
  /** The last `cluster secure`, or its undoing, that the sending node knows of. */
  security?: { isSecure: boolean; version: number }
  /** The id of the sending node's object store. */
  store?: string
  /** Random, for each start of a node. It tells two copies of a directory apart. */
  start?: string
  /** What the node's disk had when it started: see `node/disk-stamp.ts`. */
  stamp?: number
  /** The sender reads pruned metadata. */
  canPrune?: boolean
  /** The member that the sender expects at the address that it has dialled. */
  callee?: number
}

/** A data thread's port, on the same host as the node's main port. */
export interface Route {
  port: number
  /** Random. The port greets only a caller that presents it. */
  key: string
}

/** Sent back on a connection that has addressed a partition whose replica is at another port. null: use the main port. */
export interface RouteMessage {
  to: 'route'
  partition: string
  route: Route | null
}

/** Tells the other end of a connection that what it waits for is slow, and is making progress. */
export interface Receipt {
  to: 'receipt'
  /** How many bytes have arrived on this connection, from the greeting on. */
  bytes?: number
  /** The ids of appends whose partition is being replicated over a slow line. */
  calls?: number[]
  /** That partition. */
  partition?: string
}

export interface Address {
  host: string
  port: number
}

/** Why a node is not talked to: the last message of a connection. */
export interface Refusal {
  reason: string
  /** The node is no longer a member of this cluster, whichever node it asks, and must stop. */
  isFinal: boolean
  /** The other side's credentials are missing or not accepted, so trying again with the same ones is useless. */
  code?: 'UNAUTHENTICATED'
}

/** A `Refusal` on the wire. */
export interface RefusalMessage {
  refused: string
  isFinal?: boolean
  code?: Refusal['code']
}

/** Where nodes are, as one of them knows. The entry of a later incarnation counts. */
export type Places = Record<number, { generation: number; host: string; port: number }>

/** Goes up with each change that a node of the version before must not pass over. See "Changing the protocol" in CONTRIBUTING.md. */
export const PROTOCOL_VERSION = 5

/** What this build speaks. The oldest version is at most the newest one of the last release. */
export const VERSIONS: Versions = { version: PROTOCOL_VERSION, versionMin: 4 }

/** What nodes say to one another. Any of it may be lost; a call is repeated by who needs the answer. */
export type NodeMessage =
  /**
   * The sender is there, and hears these nodes; left out: it has just started. It is not well while its threads or disks hang: others are
   * to take its leases. `isCopied`: another process has greeted the sender with the receiver's id.
   */
  | { to: 'beat'; places: Places; isWell: boolean; hears?: readonly number[]; isCopied?: boolean }
  | { to: 'raft'; message: RaftMessage }
  | { to: 'copy'; partition: string; message: ReplicaMessage }
  /** One of `NodeCalls`. */
  | { to: 'answerer'; call: CallMessage }
  | { to: 'asker'; answer: AnswerMessage }
  /** Some results of the `appendMany` with that id, ahead of its answer. */
  | { to: 'parts'; id: number; answers: AnswerMessage[] }
  | RouteMessage
