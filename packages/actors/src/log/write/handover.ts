// Carries a partition's state from its writer to the next one, without the host's thread.

import { BroadcastChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import type { TopicHistory } from '@walrus-log/core'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { PendingSeals } from '../commit/messages.js'
import type { PartitionAssignment } from './messages.js'
import type { PartitionLogState } from './partition-files.js'

/** What saves the next writer a recovery, which would sync the open segment and lose its index. */
export interface Handover {
  log: PartitionLogState
  seals: PendingSeals
  /** See `PartitionProgress`. */
  mayBeUnsynced: boolean
  /** See `PartitionAssignment`. The host's copy may have been saved since. */
  unsavedHistory: TopicHistory | undefined
}

const channelOf = (memory: SharedMemory, slot: number): BroadcastChannel =>
  new BroadcastChannel(`walrus-handover-${memory.token}-${slot}`)

/** The state is in the next writer's queue when this returns. */
export function postHandover(memory: SharedMemory, slot: number, handover: Handover): void {
  const channel = channelOf(memory, slot)
  try {
    channel.postMessage(handover)
  } finally {
    channel.close()
  }
}

/** A partition that is about to move to this writer. */
export class ExpectedPartition {
  readonly assignment: PartitionAssignment
  readonly #channel: BroadcastChannel

  constructor(memory: SharedMemory, assignment: PartitionAssignment) {
    this.assignment = assignment
    this.#channel = channelOf(memory, assignment.slot)
    this.#channel.unref()
  }

  /**
   * Stops listening, and returns the last state that was posted. An earlier one comes from a writer that died before the move. There is
   * none if this writer was restarted meanwhile, or on Bun, whose `receiveMessageOnPort` ignores a `BroadcastChannel`.
   */
  close(): Handover | undefined {
    const port = this.#channel as unknown as MessagePort
    let handover: Handover | undefined
    for (let got = receiveMessageOnPort(port); got; got = receiveMessageOnPort(port)) handover = got.message
    this.#channel.close()
    return handover
  }
}
