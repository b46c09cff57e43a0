import type { WalMember } from '@walrus-log/core'
import { SYNC_CHECKPOINT_AT } from '../../runtime/memory/layout.js'
import type { SyncMessage } from '../commit/messages.js'
import type { SyncState } from '../common/sync-state.js'

/** A segment sync that a checkpoint of the write-ahead log has requested. */
export interface CheckpointSync {
  slot: number
  syncState: SyncState
  /** The partition's WAL membership at the time of the request. The sync's result is ignored if the partition has since been truncated. */
  member: WalMember
  /** All records below this offset were written before the request. */
  offset: number
}

/**
 * Sends the segment syncs of checkpoints to one sync thread, and reports the results to the write-ahead log. Owned by the writer thread.
 * These syncs do not hold the sync state, so the partitions keep acknowledging meanwhile.
 *
 * Invariant: at most one message is outstanding, and `#sent` holds its syncs.
 */
export class CheckpointSyncs {
  readonly #words: Int32Array
  readonly #doneAt: number
  readonly #send: (message: SyncMessage) => void
  readonly #queued = new Map<number, CheckpointSync>()
  #sent: CheckpointSync[] = []
  #id = 0

  /** `at` is the position of the sync thread's words. */
  constructor(words: Int32Array, at: number, send: (message: SyncMessage) => void) {
    this.#words = words
    this.#doneAt = at + SYNC_CHECKPOINT_AT
    this.#send = send
  }

  add(sync: CheckpointSync): void {
    this.#queued.set(sync.slot, sync)
  }

  /** Reports the syncs that have completed, and sends the queued ones. */
  poll(): void {
    if (this.#sent.length === 0 && this.#queued.size === 0) return
    const done = Atomics.load(this.#words, this.#doneAt)
    if (this.#sent.length > 0 && done !== this.#id) return
    // Report only the successful syncs. A failed or skipped sync leaves `isTruncateWanted` set.
    for (const { syncState, member, offset } of this.#sent) if (!syncState.isTruncateWanted) member.synced(offset)
    // The write-ahead log repeats slow requests, so drop those that are already satisfied.
    this.#sent = [...this.#queued.values()].filter(({ member, offset }) => member.offsetSynced < offset)
    this.#queued.clear()
    if (this.#sent.length === 0) return
    this.#id = (done + 1) | 0
    this.#send({ type: 'checkpoint', id: this.#id, slots: this.#sent.map(({ slot }) => slot) })
  }
}
