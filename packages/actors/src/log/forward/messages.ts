import type { MessagePort } from 'node:worker_threads'
import type { PartitionSize } from '@walrus-log/core'
import type { SharedBuffers } from '../../runtime/memory/shared-memory.js'
import type { FetchRequest } from '../client/calls.js'
import type { LargeBatch } from '../lanes/large-batches.js'
import type { FillReply } from '../pool/tasks.js'
import type { SentClusterState } from '../shared/cluster-state.js'
import type { Destination, PartitionEnds } from '../shared/destination.js'
import type { DestinationPlace } from '../shared/options.js'
import type { AssignedPartition } from '../write/messages.js'

/** A partition as the thread that forwards its records is told of it. */
export interface ForwardedPartition extends AssignedPartition {
  createdMs: number
  /** Its topic can never get more partitions. */
  isFixed?: boolean
}

/** A topic has at least this many partitions. */
export interface Growth {
  topic: string
  createdMs: number
  partitions: number
}

/** What the host asks of that thread, beside `WriterCalls`. */
export interface ForwardingCalls
  extends Pick<
    Destination,
    | 'topics'
    | 'openTopic'
    | 'alterTopic'
    | 'resumeProducer'
    | 'openProducer'
    | 'attend'
    | 'leave'
    | 'groups'
    | 'changeGroup'
    | 'schedule'
    | 'scheduledCount'
    | 'scheduledRecords'
    | 'histories'
    | 'shortenCursors'
    | 'backupTask'
  > {
  /** Answered when all is known here that was acknowledged before the call, with where that ends in each partition. */
  refresh(slots: readonly number[]): PartitionEnds[]
  clusterState(): SentClusterState | undefined
  /** Answered when topics have more partitions than are open. */
  awaitGrowth(): Growth[]
  /** Puts acknowledged batches from an offset on into the log's arena. */
  fetch(request: FetchRequest): FillReply
  deleteTopic(name: string): void
  /** Answered with the partition's first offset. */
  trim(slot: number, before: number | { timestampMs: number }, isOwner?: boolean): number
  sizeOf(slot: number): PartitionSize
}

/** What the thread is started with. */
export interface ForwardingThreadData {
  writer: number
  buffers: SharedBuffers
  destination: DestinationPlace
  control: MessagePort
  /** Partitions of a thread that died, to be gone on with. */
  resume: ForwardedPartition[]
  largeBatches: readonly LargeBatch[]
}
