import type { MessagePort } from 'node:worker_threads'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { StartedThread, ThreadEnd } from '../../runtime/threads/start-thread.js'
import type { SyncThreadData } from '../commit/messages.js'
import type { LargeBatch } from '../lanes/large-batches.js'
import { type EarlyThreads, startWriterThread } from '../shared/thread-entries.js'
import type { AssignedPartition, PartitionAssignment } from './messages.js'

/** One life of a segment writer and of its sync threads, wherever the writer runs. */
export interface WriterThreads {
  /** The host's end of what it says to the writer. */
  readonly control: MessagePort
  /** Resolves when none of them runs any more. */
  readonly ended: Promise<ThreadEnd>
  /** Starts one more sync thread, of this number; returns false where the system gives none. */
  addSyncThread(thread: number): boolean
}

export interface WriterStart<Assignment extends AssignedPartition = PartitionAssignment> {
  writer: number
  memory: SharedMemory
  fileSystem: string | undefined
  /** Files that each of them holds open at most. */
  filesMax: number
  /** How many there are from the start. */
  syncThreads: number
  /** Partitions of a writer that died, to be gone on with. */
  resume: Assignment[]
  /** What it had been given and may not have written. */
  largeBatches: readonly LargeBatch[]
}

export type StartWriter<Assignment extends AssignedPartition = PartitionAssignment> = (
  start: WriterStart<Assignment>,
) => WriterThreads

export function startSyncThread(
  start: WriterStart,
  thread: number,
  sync: MessagePort,
  early?: EarlyThreads,
): StartedThread {
  const { writer, memory, fileSystem, filesMax } = start
  const data: SyncThreadData = { writer, thread, buffers: memory.buffers, fileSystem, filesMax, sync }
  const name = thread === 0 ? `walrus-sync-${writer}` : `walrus-sync-${writer}-${thread}`
  return startWriterThread('sync', { name, data, transferList: [sync] }, early)
}
