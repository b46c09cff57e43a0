// Statistics about a log's threads, groups and store.

import type { PoolUsage } from '@walrus-log/core'
import type { BufferStats } from '../buffer/protocol.js'
import type { AttemptOutcome, JobState } from '../queue/protocol/messages.js'

/** The log's path in the actor tree. It cannot clash with an actor's path, because actor names may not contain `$`. */
export const LOG_PATH = '/$log'

/** Counters of the threads that write a log, since it was opened. */
export interface WalrusStats {
  /** The counters of each writer thread. */
  writers: WriterStats[]
  /** Records that were written. */
  records: number
  /** Bytes that were written to segment files. */
  bytes: number
  /** Syncs of segment files and of the write-ahead logs. */
  syncs: number
  /** How long acknowledgements took, over all threads. */
  ackLatencyMs: LatencyStats
  /** Set if the log has an object store. */
  store?: StoreStats | undefined
}

/** The statistics of a log without writers. */
export function emptyStats(): WalrusStats {
  return { writers: [], records: 0, bytes: 0, syncs: 0, ackLatencyMs: { p50: 0, p99: 0, p999: 0 } }
}

/** Milliseconds from a batch's publication to its acknowledgement, sampled once per batch. */
export interface LatencyStats {
  /** The median. */
  p50: number
  /** The 99th percentile. */
  p99: number
  /** The 99.9th percentile. */
  p999: number
}

/** Counters of one segment-writer thread since the log was opened. */
export interface WriterStats {
  /** The writer's number, starting at 0. */
  writer: number
  /** The partitions that this thread writes, as `topic/partition`. */
  partitions: string[]
  /** Records that were written. */
  records: number
  /** Bytes written to segment files. */
  bytes: number
  /** Batches that were written. */
  batches: number
  /** Write system calls. */
  writes: number
  /** Syncs of segment files and of the write-ahead log. */
  syncs: number
  /** How long acknowledgements took. */
  ackLatencyMs: LatencyStats
}

/** A log's own threads. */
export interface LogSnapshot {
  /** The threads that write segments. */
  writers: WriterStats[]
  /** The threads that read files for other threads. */
  readerPool: ReaderPoolSnapshot
  /** Consumer groups of the topics that are open. */
  groups: GroupLag[]
  /** The queues that are open, if there are any. One that fails, or does not answer within 2 s, is left out. */
  queues?: QueueStats[] | undefined
  /** The open topics with `bufferBytes`, if there are any. One that cannot be measured is left out. */
  buffers?: TopicBufferStats[] | undefined
  /** How full the log's bounded resources are. Each gives a warning at 80 %. */
  pools?: PoolUsage[] | undefined
  /** Set if the log has an object store. */
  store?: StoreStats | undefined
}

/** How full the named topic is. */
export interface TopicBufferStats extends BufferStats {
  /** The topic's name. */
  topic: string
}

/** The state of a job queue. */
export interface QueueStats {
  /** The queue's name. */
  queue: string
  /** The number of jobs in each state. */
  counts: Record<JobState, number>
  /** How long the oldest waiting job has been ready to start. 0 if none waits. */
  waitingSeconds: number
  /** Whether the queue is paused. */
  isPaused: boolean
  /** Whether further jobs wait in the log, because the queue's index is full. They are not counted. */
  isFull: boolean
  /** The number of workers, in all processes. */
  workers: number
  /** How many of them have not answered for at least 5 s, because their threads are blocked. */
  blockedWorkers?: number | undefined
  /** Whether adds are refused, because the disk is full. A read-only log does not know. */
  isDiskFull?: boolean | undefined
  /** The attempts that have ended, in all processes. */
  attempts?: AttemptStats | undefined
}

/** Counts of a queue's attempts. They are stored with the jobs, so they last through restarts and takeovers. */
export interface AttemptStats {
  /** How many have ended in each way. */
  outcomes: Record<AttemptOutcome, number>
  /** The crashes of jobs whose previous start had ended in a crash too. */
  repeatedCrashes: number
  /** How long their jobs had been ready to start. Released attempts are left out. */
  waited: DurationHistogram
  /** How long they ran. Released attempts are left out. */
  ran: DurationHistogram
}

/** A histogram of durations. */
export interface DurationHistogram {
  /** The number of durations. */
  count: number
  /** Their sum. */
  sumSeconds: number
  /** By rising bound: how many durations were at most that long. */
  buckets: {
    /** The bound. */
    seconds: number
    /** The durations up to it, including those of the earlier buckets. */
    count: number
  }[]
}

/** The lag of a consumer group in one topic. */
export interface GroupLag {
  /** The group's name. */
  group: string
  /** The topic's name. */
  topic: string
  /** Acknowledged records that the group has not committed, in all partitions. An upper bound, because offsets without a record count too. */
  lag: number
  /** Records that retention or a trim removed before the group had handled them, since its last reset. An upper bound. Omitted if there are none. */
  dropped?: number | undefined
  /** Present only if `each` has handled records out of order, or an attempt has failed. */
  deliveries?: GroupDeliveries | undefined
}

/** The progress of `consumer.each`, according to a group's committed cursors. */
export interface GroupDeliveries {
  /** Records that are still unhandled after a failed attempt, or after a later record was handled. */
  waiting: number
  /** Waiting records that have failed and will be retried. */
  retrying: number
  /** Failed attempts so far. */
  failed: number
  /** Records sent to the dead-letter topic so far. */
  deadLetters: number
}

/** A log's own threads: their counters, and the tree that `inspect()` shows among the actors. */
export interface InspectedLog {
  log: LogSnapshot
  root: LogNode
}

/** A thread of a log, or a group of threads. The fields have the same meaning as for an actor. */
export interface LogNode {
  path: string
  /** Set only if this part of the log runs in a thread of the actor system. */
  thread?: number | undefined
  state?: 'running' | 'restarting'
  restarts?: number
  mailbox?: number
  handled?: number
  busyMs?: number
  children?: LogNode[]
}

/** The threads for cold reads and for topic maintenance. */
export interface ReaderPoolSnapshot {
  /** The current number of threads. */
  threads: number
  /** The number of tasks that are waiting for a thread. */
  waiting: number
  /** Tasks done since the log was opened. */
  done: number
}

/** How far a log's object store lags, and the requests sent to it since the log was opened. */
export interface StoreStats {
  /** The age of the oldest change that is not in the bucket yet. 0 if there is none. */
  lagSeconds: number
  /** Bytes that are not in the bucket yet. */
  lagBytes: number
  /** Requests by kind, including retries. */
  requests: StoreRequests
}

/** Numbers of requests to an object store. */
export interface StoreRequests {
  /** Uploads and commits. */
  put: number
  /** Downloads. */
  get: number
  /** Pages of listings. */
  list: number
  /** Deletions. */
  delete: number
}
