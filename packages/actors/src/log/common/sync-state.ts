import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import { systemErrorCode } from '@walrus-log/core'
import { blockWhile, notifyAll } from '../../runtime/lanes/doorbell.js'
import {
  PARTITION_SYNC_BUSY_AT,
  PARTITION_SYNC_ERROR_AT,
  PARTITION_SYNC_SCHEDULED_AT,
  PARTITION_SYNC_STATE_AT,
  PARTITION_SYNC_WANTED_AT,
  PARTITION_TRUNCATE_WANTED_AT,
  partitionAt,
  SYNC_FAILED,
  SYNC_HELD,
  SYNC_IDLE,
  TRUNCATE_AFTER_FAILED_SYNC,
  TRUNCATE_WANTED,
} from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'

/** How long an inline writer waits for its sync thread, and whether such a wait has timed out. */
export interface SyncWaitLimit {
  readonly msMax: number
  isOver: boolean
}

/** How often `holdForFailure` checks whether the writer has handed the sync state over instead of releasing it. */
const HANDOVER_POLL_MS = 10

/**
 * The lock between a partition's writer and its sync thread, and the words through which the two pass each other work and failures. Only those two
 * threads change them while they live; other threads may read them. Like `SharedPartition`, an instance stores just their position.
 * `docs/internals/memory-model.md` has the states and the order of the accesses.
 *
 * Invariants:
 * - At most one thread holds the state, and only that thread acknowledges records.
 * - While `isSyncWanted`, the state is held for the sync thread.
 * - `hasSyncFailed` implies `isTruncateWanted`.
 * - After `setTruncateWanted` and then `waitWhileBusy`, the sync thread does not use the files without the state until `setTruncateDone`.
 */
export class SyncState {
  readonly #memory: SharedMemory
  readonly #at: number
  readonly #syncWait: SyncWaitLimit | undefined

  /** Without `syncWait`, waits have no timeout: the host terminates the calling thread if the sync thread dies. */
  constructor(memory: SharedMemory, slot: number, syncWait?: SyncWaitLimit) {
    this.#memory = memory
    this.#at = partitionAt(slot)
    this.#syncWait = syncWait
  }

  /** Records that there is data for a scheduled sync. Returns whether the sync thread must be notified. */
  setSyncScheduled(): boolean {
    const { words } = this.#memory
    if (Atomics.load(words, this.#at + PARTITION_SYNC_SCHEDULED_AT) === 1) return false
    Atomics.store(words, this.#at + PARTITION_SYNC_SCHEDULED_AT, 1)
    return true
  }

  get isSyncScheduled(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SYNC_SCHEDULED_AT) === 1
  }

  /** Call this before reading the written point for the scheduled sync, so that any later write schedules another sync. */
  takeSyncScheduled(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_SYNC_SCHEDULED_AT, 0)
  }

  /** Hands the sync state, which the caller holds, to the sync thread. */
  setSyncWanted(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_SYNC_WANTED_AT, 1)
  }

  get isSyncWanted(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SYNC_WANTED_AT) === 1
  }

  /** Returns whether the writer has handed over the sync state. If so, the sync thread now holds it. */
  takeSyncWanted(): boolean {
    return Atomics.exchange(this.#memory.words, this.#at + PARTITION_SYNC_WANTED_AT, 0) === 1
  }

  /**
   * Tries to acquire the sync state, which permits syncing and acknowledging. If the sync thread holds it, that thread checks for new data
   * after releasing it.
   */
  tryHold(): boolean {
    const { words } = this.#memory
    return Atomics.compareExchange(words, this.#at + PARTITION_SYNC_STATE_AT, SYNC_IDLE, SYNC_HELD) === SYNC_IDLE
  }

  /** Releases the sync state. */
  release(): void {
    const { words } = this.#memory
    Atomics.store(words, this.#at + PARTITION_SYNC_STATE_AT, SYNC_IDLE)
    notifyAll(words, this.#at + PARTITION_SYNC_STATE_AT)
  }

  /** Waits for the sync state and acquires it. Returns false if the sync thread's last sync failed. */
  hold(): boolean {
    const { words } = this.#memory
    const at = this.#at + PARTITION_SYNC_STATE_AT
    while (!this.tryHold()) {
      if (Atomics.compareExchange(words, at, SYNC_FAILED, SYNC_HELD) === SYNC_FAILED) return false
      this.#wait(at, SYNC_HELD)
    }
    return true
  }

  /**
   * Like `hold`, for a sync thread that has a failure to report. Also takes the state if the writer has handed it over. Returns false if a
   * failure is already recorded.
   */
  holdForFailure(): boolean {
    const { words } = this.#memory
    const at = this.#at + PARTITION_SYNC_STATE_AT
    while (!this.tryHold()) {
      if (this.takeSyncWanted()) return true
      if (this.hasSyncFailed) return false
      blockWhile(words, at, SYNC_HELD, HANDOVER_POLL_MS)
    }
    return true
  }

  /** Passes the sync state to the writer, which rejects the unacknowledged records. Call it after `setTruncateWanted`. */
  setSyncFailed(): void {
    const { words } = this.#memory
    Atomics.store(words, this.#at + PARTITION_SYNC_STATE_AT, SYNC_FAILED)
    notifyAll(words, this.#at + PARTITION_SYNC_STATE_AT)
  }

  /** Resets the sync state after all of the writer's threads have died. */
  reset(): void {
    const { words } = this.#memory
    Atomics.store(words, this.#at + PARTITION_SYNC_WANTED_AT, 0)
    Atomics.store(words, this.#at + PARTITION_SYNC_BUSY_AT, 0)
    Atomics.store(words, this.#at + PARTITION_SYNC_STATE_AT, SYNC_IDLE)
  }

  get hasSyncFailed(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SYNC_STATE_AT) === SYNC_FAILED
  }

  /** The error of the sync thread's failed call. */
  get syncError(): { code: string } {
    const errno = this.#memory.words[this.#at + PARTITION_SYNC_ERROR_AT]
    return { code: getSystemErrorName(-(errno || constants.errno.EIO)) }
  }

  /** Records that the files may contain rejected records and must be truncated. This is the first step in handling a failure. */
  setTruncateWanted(error: unknown): void {
    const { words } = this.#memory
    words[this.#at + PARTITION_SYNC_ERROR_AT] =
      (constants.errno as Record<string, number>)[systemErrorCode(error)] ?? constants.errno.EIO
    Atomics.or(words, this.#at + PARTITION_TRUNCATE_WANTED_AT, TRUNCATE_WANTED)
  }

  get isTruncateWanted(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_TRUNCATE_WANTED_AT) !== 0
  }

  /** Records the failure of a sync that ran without the sync state. The sync thread calls this before it lets a truncation begin. */
  noteFailedSync(): void {
    Atomics.or(this.#memory.words, this.#at + PARTITION_TRUNCATE_WANTED_AT, TRUNCATE_AFTER_FAILED_SYNC)
  }

  /** Whether `noteFailedSync` was called since the last truncation. Check it after `waitWhileBusy`. */
  get hasNotedFailedSync(): boolean {
    return (
      (Atomics.load(this.#memory.words, this.#at + PARTITION_TRUNCATE_WANTED_AT) & TRUNCATE_AFTER_FAILED_SYNC) !== 0
    )
  }

  setTruncateDone(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_TRUNCATE_WANTED_AT, 0)
  }

  /** Announces that the sync thread is using the files without the sync state. Returns false if they are about to be truncated. */
  beginWork(): boolean {
    Atomics.store(this.#memory.words, this.#at + PARTITION_SYNC_BUSY_AT, 1)
    return !this.isTruncateWanted
  }

  endWork(): void {
    const { words } = this.#memory
    Atomics.store(words, this.#at + PARTITION_SYNC_BUSY_AT, 0)
    notifyAll(words, this.#at + PARTITION_SYNC_BUSY_AT)
  }

  get isSyncBusy(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SYNC_BUSY_AT) === 1
  }

  /** Waits until the sync thread is not using the files. It may start again unless a truncation has been requested. */
  waitWhileBusy(): void {
    const { words } = this.#memory
    const busyAt = this.#at + PARTITION_SYNC_BUSY_AT
    while (Atomics.load(words, busyAt) === 1) this.#wait(busyAt, 1)
  }

  #wait(at: number, value: number): void {
    const syncWait = this.#syncWait
    if (blockWhile(this.#memory.words, at, value, syncWait?.msMax) || syncWait === undefined) return
    syncWait.isOver = true
    throw new Error(`the sync thread has not answered for ${syncWait.msMax / 1000} s`)
  }
}
