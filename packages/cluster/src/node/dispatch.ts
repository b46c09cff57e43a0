// Routes messages, calls and metadata changes to a node's parts. Used only by the node's main thread.

import { isPromise, systemErrorCode } from '@walrus-log/core'
import { runCall } from '../net/access/authorizer.js'
import type { CallSource } from '../net/calls/node-calls.js'
import type { NodeMessage } from '../net/wire/messages.js'
import type { Caller } from '../security/access.js'
import type { ClientAppends } from './api/appends.js'
import { refusal } from './api/appends.js'
import type { DiskStamp } from './membership/disk-stamp.js'
import { starting } from './membership/local-peer.js'
import type { PartDependencies, Parts } from './part.js'
import type { DataThreads } from './threads/data-threads.js'
import { topicDeletedError } from './topics.js'

interface DispatcherOptions extends PartDependencies<'raft' | 'catalog' | 'replicas' | 'peers'> {
  parts: Parts
  stamp: DiskStamp
  appends: ClientAppends
  threads: DataThreads
}

export type Dispatcher = ReturnType<typeof dispatcherOf>

export function dispatcherOf(options: DispatcherOptions) {
  const { machine, node, raft, catalog, replicas, peers, parts, stamp, appends, threads } = options
  const toReplica = (from: number, { partition, message }: Extract<NodeMessage, { to: 'copy' }>): void => {
    const inlet = replicas.inletOf(partition)
    if (inlet !== undefined) inlet.receive(from, message)
    // A message for a topic that this node does not know yet is dropped. The sender will repeat it.
    else if (catalog.chains.has(partition))
      void replicas.awaitInlet(partition, true).then((made) => made?.receive(from, message))
  }
  return {
    parts,
    hostOf: (partition: string) => replicas.hostOf(partition),
    threadBytes: () => threads.bytes,
    replicating: (partition: string) => appends.progressed(partition, machine.nowMs()),

    gone(other: number): void {
      peers.updateViews()
      if (raft.isStarted) raft.offer.miss(other)
    },

    receive(from: number, message: NodeMessage): void {
      if (message.to === 'beat' && message.isCopied === true) stamp.wake()
      if (message.to === 'beat') peers.noteHeartbeat(from, message)
      else if (message.to === 'copy') toReplica(from, message)
      else if (message.to === 'raft' && raft.isStarted) raft.offer.receive(message.message)
    },

    /** Runs a call from another node or a client, if the caller has the right. */
    answer(name: string, args: readonly unknown[], caller: Caller, source?: CallSource): unknown {
      if (!raft.isStarted) throw starting(node)
      const answer = runCall(caller, parts.methods, name, args, source)
      const [partition] = args
      if (!isPromise(answer) || typeof partition !== 'string' || !partition.includes('/')) return answer
      // A call can fail in many ways if its replica stops. Map these to errors that clients handle.
      return answer.catch((error) => {
        if (catalog.isDeleted(partition)) throw topicDeletedError(partition)
        // The replica or its thread has failed. It will restart, so the caller should retry.
        throw systemErrorCode(error) === 'ACTOR_FAILED' ? refusal(partition, 'not-holder') : error
      })
    },

    changed(all: readonly string[]): void {
      const leased = catalog.update(all)
      // Ignore keys that changed only because a deletion was pruned.
      const keys = all.filter((key) => !key.startsWith('deleted/') || catalog.deleted.has(key.slice('deleted/'.length)))
      parts.changed(keys, leased)
    },
  }
}
