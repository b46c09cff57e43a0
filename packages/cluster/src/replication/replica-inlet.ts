// Handles the one-way messages to a replica. See `ReplicaInlet`.

import { freeBytes } from '@walrus-log/core'
import type { ReplicaInlet, ReplicaOptions } from './replica-calls.js'
import type { RunningReplica } from './running-replica.js'

export function inletOf(replica: RunningReplica, options: ReplicaOptions): ReplicaInlet {
  const { partition, guard, turns } = replica
  const { machine } = options.thread
  return {
    addLeases: guard.wrap((leases, trimmed) => {
      partition.addLeases(leases, trimmed)
      turns.wake()
    }),
    trim: guard.wrap((before) => {
      partition.trim(before)
      turns.wake()
    }),
    configure: guard.wrap((config, limits) => {
      replica.configure(config, limits)
      turns.wake()
    }),
    setNodes: guard.wrap((nodes) => {
      partition.setNodes(new Map(nodes))
      turns.wake()
      // The turn scheduled above may include a beat, so restart the timer to fire exactly when the next beat is due.
      machine.soon(() => guard.isOver || turns.scheduleTick())
    }),
    receive: receiverOf(replica, options),
    submit: submitterOf(replica, options),
  }
}

function receiverOf(replica: RunningReplica, { thread: { storage } }: ReplicaOptions): ReplicaInlet['receive'] {
  const { partition, calls, guard, turns } = replica
  return guard.wrap((from, message) => {
    // Most replies only commit submissions, which publish the watermark and answer by themselves.
    const maySkipTurn = message.type === 'fed' && turns.isActive && !calls.hasAny
    // It is safe to drop a message here, because the sender resends it.
    if (replica.isReady && !(replica.isPaused && message.type === 'feed')) partition.receive(from, message)
    if (message.type === 'feed' && message.batches !== undefined) {
      freeBytes(message.batches)
      storage.noteWrite()
    }
    if (!maySkipTurn || !partition.isSteady) turns.wake()
  })
}

function submitterOf(replica: RunningReplica, { key, thread }: ReplicaOptions): ReplicaInlet['submit'] {
  const { partition, calls, guard, turns } = replica
  const { storage, outlet } = thread
  const submit: ReplicaInlet['submit'] = guard.wrap((call, firsts, batches) => {
    if (replica.isPaused) return outlet.settle(key, call, 'not-holder')
    partition.submit({ batches, firsts }, (settled) => {
      // Publish before replying, so that a backup of this node's files includes every acknowledged record.
      if (typeof settled !== 'string') replica.publishWatermark()
      storage.afterWatermarks(() => outlet.settle(key, call, settled))
      freeBytes(batches)
      // The replica's own sync may have committed the batches, so run a turn to wake waiting readers.
      if (calls.hasAny || !partition.isSteady) turns.request()
    })
    storage.noteWrite()
    turns.wake()
  })
  return (call, firsts, batches) =>
    guard.isOver ? outlet.settle(key, call, 'not-holder') : submit(call, firsts, batches)
}
