// Routes what reaches an assembled node to its parts: messages, calls, and changes of the metadata. Used only by the node's thread.

import { isPromise, systemErrorCode } from '@walrus-log/core'
import { runCall } from '../net/access/authorizer.js'
import type { NodeMessage } from '../net/wire/messages.js'
import type { Caller } from '../security/access.js'
import type { ClientAppends } from './api/appends.js'
import { refusal } from './api/appends.js'
import type { DiskStamp } from './membership/disk-stamp.js'
import { starting } from './membership/local-peer.js'
import type { Needs, Parts } from './part.js'
import type { DataThreads } from './threads/data-threads.js'
import { topicDeleted } from './topics.js'

interface DispatcherOptions extends Needs<'raft' | 'catalog' | 'replicas' | 'peers'> {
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
    // A topic that this node does not know yet will be known when the message is repeated.
    else if (catalog.chains.has(partition))
      void replicas.awaitInlet(partition, true).then((made) => made?.receive(from, message))
  }
  return {
    parts,
    hostOf: (partition: string) => replicas.hostOf(partition),
    threadBytes: () => threads.bytes,
    replicating: (partition: string) => appends.progressed(partition, machine.nowMs()),

    gone(other: number): void {
      peers.look()
      if (raft.isStarted) raft.tell.miss(other)
    },

    receive(from: number, message: NodeMessage): void {
      if (message.to === 'beat' && message.isCopied === true) stamp.wake()
      if (message.to === 'beat') peers.heard(from, message)
      else if (message.to === 'copy') toReplica(from, message)
      else if (message.to === 'raft' && raft.isStarted) raft.tell.receive(message.message)
    },

    /** Runs a call of another node or of a client, if the caller has the right. */
    answer(name: string, args: readonly unknown[], caller: Caller): unknown {
      if (!raft.isStarted) throw starting(node)
      const answer = runCall(caller, parts.methods, name, args)
      const [partition] = args
      if (!isPromise(answer) || typeof partition !== 'string' || !partition.includes('/')) return answer
      // However a call fails when its partition's replica stops under it.
      return answer.catch((error) => {
        if (catalog.isDeleted(partition)) throw topicDeleted(partition)
        // The replica, or its thread, has failed. It restarts, so the caller is to try again.
        throw systemErrorCode(error) === 'ACTOR_FAILED' ? refusal(partition, 'not-holder') : error
      })
    },

    changed(all: readonly string[]): void {
      const leased = catalog.update(all)
      // A deletion that was pruned is no news.
      const keys = all.filter((key) => !key.startsWith('deleted/') || catalog.deleted.has(key.slice('deleted/'.length)))
      parts.changed(keys, leased)
    },
  }
}
