import type { CursorMove, LossReason } from '@walrus-log/core'
import type { ThreadEnd } from '../../runtime/threads/start-thread.js'

interface OfWriter {
  /** The number of the writer thread. */
  writer: number
}

/** Reports that a writer thread has ended. */
export interface WriterEnded extends OfWriter {
  /** The writer thread ended unexpectedly and will be restarted. */
  type: 'writer-ended'
  /** How the thread ended. */
  reason: ThreadEnd['reason']
  /** The error that the thread threw. */
  error?: Error
}

/** Reports that a writer thread runs again. */
export interface WriterRestarted extends OfWriter {
  /** The writer thread has restarted. */
  type: 'writer-restarted'
  /** The number of restarts within the last minute. */
  restarts: number
}

/** Reports that a writer thread has been given up. */
export interface WriterFailed extends OfWriter {
  /** The writer thread ended too often and will not be restarted. */
  type: 'writer-failed'
  /** The thread's last error. */
  error?: Error
}

/** Reports that the cleanup of a partition has failed. */
export interface MaintenanceFailed extends OfWriter {
  /** Retention, compaction or compression failed. It is retried in a minute, or when the next segment is sealed. */
  type: 'maintenance-failed'
  /** The topic. */
  topic: string
  /** The partition. */
  partition: number
  /** The cause. */
  error: Error
}

/** Events of the writer threads, including the recovery of a partition and failed syncs. */
export type WriterEvent = WriterEnded | WriterRestarted | WriterFailed | (WriterNotice & OfWriter) | MaintenanceFailed

/** Reports that recovery changed a partition. Emitted before the partition has finished opening. */
export interface RecoveryNotice {
  /** Recovery changed a partition. */
  type: 'recovered'
  /** The topic. */
  topic: string
  /** The partition. */
  partition: number
  /** The number of bytes truncated, either because of a torn tail or because they followed damaged data. */
  cutBytes: number
  /** Files in which `recovery: 'truncate'` saved the acknowledged part of the truncated data. */
  kept: readonly string[]
  /** Whether the idempotent producers' sequences were lost, which some recovery modes tolerate. A resent record may then be stored twice. */
  producersLost: boolean
}

/** Reports a failed sync. Emitted after the unacknowledged records have been rejected. */
export interface SyncFailedNotice {
  /** A sync of the partition failed. */
  type: 'sync-failed'
  /** The topic. */
  topic: string
  /** The partition. */
  partition: number
  /** The system's error code, such as `EIO`. */
  code: string
}

/** Reports that the write-ahead log could not be written, replayed or removed. No record is lost or rejected because of it. */
export interface WalFailedNotice {
  /** The write-ahead log failed, so for a while each partition is synced separately. */
  type: 'wal-failed'
  /** The system's error code, such as `EIO`. */
  code: string
}

/** Reports a failure of a background task that has no event of its own. */
export interface TaskFailed {
  /** A background task failed. It is retried. */
  type: 'task-failed'
  /** A description of the task. The wording may change between releases. */
  task: string
  /** The cause. */
  error: Error
}

export type PartitionNotice = RecoveryNotice | SyncFailedNotice

/** An unsolicited message from a writer thread. */
export type WriterNotice = PartitionNotice | WalFailedNotice | TaskFailed

/** A consumer's cursor was moved because the record that it pointed to does not exist. */
export interface CursorEvent {
  /** A consumer's cursor was moved. */
  type: 'cursor-moved'
  /** Why the record does not exist. */
  reason: CursorMove
  /** The topic. */
  topic: string
  /** The partition. */
  partition: number
  /** The consumer group. */
  group: string
  /** The old offset. */
  from: number
  /** The new offset. */
  to: number
  /**
   * With `'trimmed'`: how many records the group has lost. Leaves out those that `each` had handled, and those of an earlier event. An upper
   * bound, because offsets without a record count too.
   */
  dropped?: number | undefined
}

/** Emitted when a topic is first opened after it may have lost records. Its groups have been rewound by then. */
export interface DivergenceEvent {
  /** The topic may have lost its last records. New records reuse their offsets. */
  type: 'log-diverged'
  /** The possible cause of the loss. `'reboot'` applies only to topics that acknowledge before they sync. */
  reason: LossReason
  /** The topic. */
  topic: string
  /** For each partition, the offset of its first new record. */
  offsets: number[]
}

/** Reports that this host has taken the log over from another. */
export interface StoreTakeover {
  /** This directory continues from the bucket's last commit. Records that the previous host had not committed are lost. */
  type: 'store-takeover'
}

/** Reports that the log cannot be mirrored to its object store. */
export interface StoreFailed {
  /** The store is failing, a topic is damaged, or the store thread has ended. Emitted once per cause. The work is retried. */
  type: 'store-failed'
  /** The cause. */
  error: Error
}

/** Reports that the log is mirrored again. */
export interface StoreRecovered {
  /** All failed work has been retried successfully. */
  type: 'store-recovered'
}

/** Reports that this host may no longer write the log. */
export interface StoreFenced {
  /** Another host has taken over the log. This host rejects all writes with `STORE_FENCED`. */
  type: 'store-fenced'
  /** An error whose message explains what to do. */
  error: Error
}

/** Reports that a restored log lacks records. */
export interface StoreIncomplete {
  /** The log was restored from a commit that lacks the latest records of some topics, because the last host's files were damaged. */
  type: 'store-incomplete'
  /** The damaged topics. */
  topics: string[]
  /** An error whose message explains where the missing records are. */
  error: Error
}

/** Reports the progress of a transfer from or to the object store. */
export interface StoreProgress {
  /** Progress of a long transfer: a download while the log opens, or the upload of a backlog. */
  type: 'store-restoring' | 'store-uploading'
  /** Bytes transferred so far. */
  bytes: number
  /** Total bytes to transfer. */
  bytesTotal: number
}

/** Reports that outdated local files were moved aside. */
export interface StorePutAside {
  /**
   * Another host has written to the log since this directory was last used. The local files were moved aside, and the log is restored from
   * the store.
   */
  type: 'store-put-aside'
  /** Where the old files are now. This directory can be opened with `readOnly`. */
  directory: string
}

/** Events of a log's object store. */
export type StoreEvent =
  StoreFailed | StoreRecovered | StoreFenced | StoreIncomplete | StoreProgress | StorePutAside | StoreTakeover

/** Another process, or this one, has taken over the files of a shared log. */
export interface OwnerChangedEvent {
  /** A shared log has a new owner. */
  type: 'owner-changed'
  /** The new owner's process id, in its own container. */
  pid: number
  /** Whether this process is the new owner. */
  isThisProcess: boolean
}

/** An event of the log. */
export type LogEvent = WriterEvent | TaskFailed | CursorEvent | DivergenceEvent | StoreEvent | OwnerChangedEvent
