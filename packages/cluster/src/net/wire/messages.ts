import type { AnswerMessage, CallMessage } from '@walrus-log/core'
import type { RaftMessage } from '../../raft/raft.js'
import type { ReplicaMessage } from '../../replication/messages.js'

/** The range of protocol versions that one side supports. Two sides can talk if their ranges overlap. */
export interface Versions {
  /** The newest version. */
  version: number
  /** The oldest version. Defaults to `version`. */
  versionMin?: number
}

/** The first message in each direction, which identifies the sender. */
export interface Hello extends Versions {
  node: number
  /** Incremented at each start of the node. */
  generation: number
  /** A random id of the node's disk, so that an empty directory with an old node's id is not mistaken for that node. */
  disk: string
  /** The cluster id, or empty if the sender has not joined one yet. */
  cluster: string
  /** The address at which other nodes reach the sender. */
  at?: Address
  /** The sender understands `ProgressReceipt`s. */
  wantsReceipts?: boolean
  /** The sender understands `RouteMessage`s. */
  wantsRoutes?: boolean
  /** The sender is a node's data thread. Its messages do not prove that the node's main thread is alive. */
  isDataThread?: boolean
  /** Set only on connections to a data thread's port. It is the key from the thread's `Route`, which the thread repeats in its own greeting. */
  key?: string
  /** A client's token. Sent only over TLS, to a node that has been verified. */
  token?: string
  /** The last `cluster secure` or `cluster secure --undo` that the sender knows of. */
  security?: { isSecure: boolean; version: number }
  /** The id of the sending node's object store. */
  store?: string
  /** A random id for each start of a node, which distinguishes two copies of a directory. */
  start?: string
  /** The stamp on the node's disk when it started. See `node/membership/disk-stamp.ts`. */
  stamp?: number
  /** The features that the sending node's release supports. */
  features?: readonly string[]
  /** Sent only for clients of 0.9.0, whose waits for results otherwise take turns. */
  readsPastPolls?: boolean
  /** The member that the sender expects at the address that it has dialled. */
  callee?: number
}

/** A data thread's port, on the same host as the node's main port. */
export interface Route {
  port: number
  /** A random key. The port answers a greeting only if the caller presents this key. */
  key: string
}

/** The reply to a message for a partition whose replica is at another port. A null route means the main port. */
export interface RouteMessage {
  to: 'route'
  partition: string
  route: Route | null
}

/** Tells the other end of a connection that a slow operation is still making progress. */
export interface ProgressReceipt {
  to: 'receipt'
  /** The bytes received on this connection so far, including the greeting. */
  bytes?: number
  /** The ids of appends whose partition is being replicated over a slow connection. */
  calls?: number[]
  /** The partition that `calls` are waiting for. */
  partition?: string
}

export interface Address {
  host: string
  port: number
}

/** The reason for rejecting the other side. It is the last message of a connection. */
export interface LinkRefusal {
  reason: string
  /** The refused node is no longer a member of this cluster, and must stop. */
  isFinal: boolean
  /** The other side's credentials are missing or invalid, so retrying with the same ones is useless. */
  code?: 'UNAUTHENTICATED'
  /** The two nodes belong to different clusters. It is not sent: see `OTHER_CLUSTER`. */
  isOtherCluster?: true
}

/** A node usually learns this from the other's greeting. A `RefusalMessage` has only these words for it, so they must not change. */
export const OTHER_CLUSTER = 'belongs to another cluster'

export interface RefusalMessage {
  refused: string
  isFinal?: boolean
  code?: LinkRefusal['code']
}

/** The nodes' addresses, as known to one node. The entry with the higher generation wins. */
export type NodeAddresses = Record<number, { generation: number; host: string; port: number }>

/** Incremented for each change that a node of the previous version cannot safely ignore. See "Changing the protocol" in CONTRIBUTING.md. */
export const PROTOCOL_VERSION = 6

/** They must include the newest version of the last release. Versions 4 and 5 are for other clients: see docs/internals/protocol.md. */
export const VERSIONS: Versions = { version: PROTOCOL_VERSION, versionMin: 4 }

/** The messages between nodes. Any of them may be lost; a caller that needs an answer retries. */
export type NodeMessage =
  /**
   * A heartbeat. `hears` lists the nodes that the sender is hearing from, and is omitted just after a start. `isWell` is false while the
   * sender's threads or disks hang, so that others take over its leases. `isCopied` means that another process is using the receiver's id.
   */
  | { to: 'beat'; places: NodeAddresses; isWell: boolean; hears?: readonly number[]; isCopied?: boolean }
  | { to: 'raft'; message: RaftMessage }
  | { to: 'copy'; partition: string; message: ReplicaMessage }
  /** One of `NodeCalls`. */
  | { to: 'answerer'; call: CallMessage }
  | { to: 'asker'; answer: AnswerMessage }
  /** Early results of the `appendMany` with that id. */
  | { to: 'parts'; id: number; answers: AnswerMessage[] }
  | RouteMessage
