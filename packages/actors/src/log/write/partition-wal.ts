import type { WalCallbacks } from '@walrus-log/core'
import type { SharedPartition } from '../common/shared-partition.js'
import type { SyncState } from '../common/sync-state.js'
import type { PartitionAssignment } from './messages.js'
import type { PartitionFiles } from './partition-files.js'
import type { WriterWal } from './writer-wal.js'

/** The part of `PartitionWriter` that the write-ahead log reads or resets. */
interface WaitingWriter {
  readonly assignment: PartitionAssignment
  readonly shared: SharedPartition
  readonly syncState: SyncState
  syncNeeded: boolean
}

/**
 * Connects one partition to its writer's write-ahead log: requests its syncs, and reports real segment syncs. Owned by the writer
 * thread.
 *
 * Invariant: an acknowledged offset above `#offsetAcknowledged` was reached by the sync thread, and therefore by a real sync.
 */
export class PartitionWal implements WalCallbacks {
  readonly #wal: WriterWal
  readonly #writer: WaitingWriter
  readonly #shared: SharedPartition
  readonly #syncState: SyncState
  readonly #files: PartitionFiles
  /** A `requestSync` is outstanding. */
  #isRequested = false
  /** The end offset of the last write that needed a sync. */
  #offsetAwaited = 0
  #offsetAcknowledged = 0

  constructor(wal: WriterWal, writer: WaitingWriter, files: PartitionFiles) {
    this.#wal = wal
    this.#writer = writer
    this.#shared = writer.shared
    this.#syncState = writer.syncState
    this.#files = files
  }

  /** Asks the write-ahead log for a sync. Returns whether the log will attempt it in its next turn. A successful sync clears `syncNeeded`. */
  requestSync(): boolean {
    const { log, hasUnsealed } = this.#files
    const member = log?.wal
    if (log === undefined || member === undefined) return false
    this.#offsetAwaited = log.offsetNext
    // The acknowledged point must not pass a full segment that is not sealed yet.
    if (hasUnsealed || !(member.hasTicket || this.#wal.hasRoom)) return false
    this.noteSyncThread()
    this.#isRequested = member.requestSync()
    return this.#isRequested
  }

  /** Tells the write-ahead log how far the sync thread has synced, if that has changed since the last call. */
  noteSyncThread(): void {
    const offset = this.#shared.localOffset
    if (offset <= this.#offsetAcknowledged) return
    this.#offsetAcknowledged = offset
    this.#files.log?.wal?.synced(offset)
  }

  /** Records that the writer has acknowledged all written data, possibly without a real sync. Call `noteSyncThread` first. */
  noteAcknowledged(offset: number): void {
    this.#offsetAcknowledged = offset
    this.#offsetAwaited = offset
  }

  /**
   * Records that the writer has synced the open segment. The OS may report a lost page to only one of two concurrent syncs, so this waits
   * for the sync thread's sync, and throws if that one failed.
   */
  noteOwnSync(): void {
    const { log } = this.#files
    if (log === undefined) return
    this.#syncState.waitWhileBusy()
    if (this.#syncState.hasNotedFailedSync) throw this.#syncState.syncError
    log.wal?.synced(log.offsetNext)
  }

  isWaiting(): boolean {
    return this.#shared.localOffset < this.#offsetAwaited
  }

  /** The writer blocks during the commit, so the commit covers all written data. */
  onDurable(): void {
    this.#isRequested = false
    this.#writer.syncNeeded = false
  }

  syncSegments(): void {
    if (this.#isRequested) {
      // `syncNeeded` is still set, so the pass ends with a real sync.
      this.#isRequested = false
      return
    }
    const { log } = this.#files
    if (log?.wal === undefined) return
    const { slot, syncThread } = this.#writer.assignment
    this.#wal.syncForCheckpoint(syncThread, {
      slot,
      syncState: this.#syncState,
      member: log.wal,
      offset: log.offsetNext,
    })
  }
}
