import type { MessagePort } from 'node:worker_threads'
import type { Durability, RecoveryMode, WatermarkPlace } from '@walrus-log/core'
import type { SyncThreadData } from '../commit/messages.js'
import type { LargeBatch } from '../lanes/large-batches.js'
import type { OpeningCalls } from '../shared/opening-calls.js'

/**
 * What the host and a writer's threads say to each other over ports. Records never travel here.
 *
 *   host -> writer: `WriterCalls`, each answered behind what was sent before, and `sync-thread`
 *   writer -> host: the answers, and notices
 */
export interface PartitionAssignment extends AssignedPartition {
  directory: string
  segmentBytes: number
  segmentEntries: number
  recovery: RecoveryMode
  /** Where other processes are told how far it is. */
  watermark: WatermarkPlace
  /** See `PartitionLogOptions`. */
  leaseEpochMin?: number
  /** Another thread writes its `partition.state`, so it cannot have a ticket for the write-ahead log. */
  avoidsWal?: boolean
  /** The directory does not outlive the process, so `'store'` needs no local sync. */
  isScratch?: boolean
}

/** What any writer is told of a partition, be it one that forwards. */
export interface AssignedPartition {
  /** The partition's slot in shared memory. */
  slot: number
  /** Which of the writer's sync threads it has. */
  syncThread: number
  topic: string
  partition: number
  durability: Durability
  /** The topic's idempotent producers; undefined where there are none. */
  producers?: AssignedProducers
}

export interface AssignedProducers {
  /** None has written below this offset. */
  since: number
  /** The latest epoch of each, by id: what comes with an older one is refused. */
  epochs: Map<number, number>
}

export interface WriterCalls<Assignment = PartitionAssignment> {
  open(assignment: Assignment): void
  close(slot: number): void
  /** Refuses older epochs from now on. Returns the last sequence that was accepted. */
  openProducer(slot: number, producerId: number, epoch: number, since: number): number
  setDurability(slot: number, durability: Durability): void
  /** Answered when all that was accepted is settled. */
  stop(): void
}

/** What only a writer of files is asked, beside `WriterCalls`. */
export interface StateCalls {
  /** Makes a higher first offset durable. Only the writer changes `partition.state`, because it keeps the ticket there. */
  raiseFirstOffset(slot: number, offset: number): void
  /** Answered when the high watermark has reached what the store has confirmed. */
  acknowledgeStored(slot: number): void
  /** Runs one of `OpeningCalls` on a namespace's directory. */
  runOpeningCall(directory: string, name: keyof OpeningCalls, args: unknown[]): unknown
}

/** One more sync thread than before: said before the first partition is opened that it is for. */
export interface NewSyncThread {
  type: 'sync-thread'
  port: MessagePort
}

/** What the threads of a writer are started with. */
export interface WriterThreadData extends Omit<SyncThreadData, 'thread' | 'sync'> {
  /** To the host. */
  control: MessagePort
  /** To each of its sync threads. */
  syncs: MessagePort[]
  /** Partitions of a writer that died, to be gone on with. */
  resume: PartitionAssignment[]
  /** What it had been given and may not have written. */
  largeBatches: readonly LargeBatch[]
}
