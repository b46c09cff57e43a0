import type { NodeMachine } from '../machine.js'
import type { Credentials } from '../security/access.js'
import type { LinkSecurity } from './proofs.js'
import type { RouteOf } from './routes.js'
import type { Address, Hello, NodeMessage, Refusal } from './wire/messages.js'

export interface LinksOptions {
  machine: NodeMachine
  /** This node, as it is now: it may learn of its cluster later. */
  hello: () => Hello
  /** Why a node is not to be talked to, if it is not. */
  check: (hello: Hello, isSecure: boolean) => Refusal | undefined
  /** Makes these a node's links. Call `recheck` when its result has changed. */
  security?: () => LinkSecurity
  /** Makes these a client's links. */
  credentials?: Credentials | undefined
  /** For the log: a link was denied, in either direction. Called at most once a minute for each peer and reason. */
  onDenied?: (reason: string) => void
  /** The same for a client, about the node that answers at an address that it has dialled. Comes before all other checks. */
  checkAddress?: (hello: Hello, address: Address) => Refusal | undefined
  onMessage: (from: number, message: NodeMessage) => void
  /** Runs what another node calls. Name and arguments may be anything. */
  answer: (name: string, args: readonly unknown[]) => unknown
  /** Another node does not want this one. */
  onRefused: (refusal: Refusal) => void
  /** The node's process has ended, as its host says. */
  onGone: (node: number) => void
  /** Batches of the partition are slowly arriving at another node. */
  onReplicating?: (partition: string) => void
  /** What comes first, where others are reached at ports that have others to serve too. */
  opening?: Uint8Array
  /** Makes these the links of a data thread, whose port wants this key. They carry only messages between replicas, and reads. */
  key?: string
  /** A node that sends a replica's message to the wrong port is told the right one. The message still goes to `onMessage`. */
  routeOf?: RouteOf
  /** Another node has greeted at this data thread's port. */
  onReached?: (node: number) => void
  /** A port that another node keeps announcing does not greet, so its main port is used. Called at most once for each node. */
  onUnreachable?: (node: number, address: Address) => void
}
