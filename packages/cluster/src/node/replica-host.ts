// What the node's main thread needs of a data thread in order to run replicas there. Thread 0 is one of them.

import type { ActorRef } from '@walrus-log/actors'
import type { Route } from '../net/wire/messages.js'
import type { Lease } from '../replication/lease.js'
import type { ReplicaInlet, ReplicaProtocol, ReplicaStart } from '../replication/replica-calls.js'

type Read = ReturnType<ReplicaProtocol['read']>

export interface ReplicaHost {
  readonly thread: number
  /** The thread's own ports, where it has them. */
  readonly raftRoute?: Route | undefined
  readonly clientRoute?: Route | undefined
  /** The thread has ended, and its replicas' files are ready for another thread. */
  readonly isOver: boolean
  start(start: ReplicaStart): Promise<StartedReplica>
}

export interface StartedReplica {
  ref: ActorRef<ReplicaProtocol>
  inlet: ReplicaInlet
  /** See `ReplicaProtocol.read`. The bytes are the caller's own. */
  read(from: number, bytesMax?: number): Read | Promise<Read>
  /** Freezes the replica for a move. Undefined: it cannot move now, and carries on. */
  release(): Promise<Released | undefined>
  /** Resolves when another replica may open its files. */
  ended: Promise<{ error?: Error | undefined }>
}

/** What a frozen replica passes on to its successor. */
export interface Released extends Required<Pick<ReplicaStart, 'resigned' | 'inherited'>> {
  /** If it was the leader: the lease with which its successor continues. */
  renewal: Lease | undefined
}
