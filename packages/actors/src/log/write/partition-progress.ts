// Publishes a partition's progress: the written point for the sync thread, acknowledgements for producers, and the high watermark for
// readers.

import type { Point } from '../../runtime/memory/shared-memory.js'
import { acknowledge } from '../commit/settlement.js'
import type { SharedPartition } from '../common/shared-partition.js'
import type { SyncState } from '../common/sync-state.js'
import type { PartitionWriterContext } from './partition-context.js'
import type { PartitionFiles } from './partition-files.js'
import type { PartitionWal } from './partition-wal.js'

export class PartitionProgress {
  /** Whether acknowledged records may be unsynced, because the topic has had a durability other than `'disk'`. */
  mayBeUnsynced = false
  readonly #context: PartitionWriterContext
  readonly #slot: number
  readonly #shared: SharedPartition
  readonly #syncState: SyncState
  readonly #files: PartitionFiles
  readonly #wal: PartitionWal
  /** Reused for each acknowledgement. */
  readonly #point: Point = { baseOffset: 0, position: 0, offset: 0 }
  /** The part of `#point` that may be acknowledged. */
  #reached = this.#point

  constructor(
    context: PartitionWriterContext,
    slot: number,
    shared: SharedPartition,
    syncState: SyncState,
    files: PartitionFiles,
    wal: PartitionWal,
  ) {
    this.#context = context
    this.#slot = slot
    this.#shared = shared
    this.#syncState = syncState
    this.#files = files
    this.#wal = wal
  }

  moveWritten(): void {
    const log = this.#files.log
    if (log !== undefined) return this.#shared.moveWritten(log.openBaseOffset, log.positionWritten, log.offsetNext)
    // Rejected data may still be in the file if truncation failed. The sync thread must not treat it as written.
    const { baseOffset, position, offset } = this.#shared.local
    this.#shared.moveWritten(baseOffset, position, offset)
  }

  /** Acknowledges everything written. The caller holds the sync state. */
  acknowledgeAll(): void {
    this.setWatermark()
    this.#context.watermarks.flush()
    this.acknowledge()
  }

  /** The first half of `acknowledgeAll`. Before calling `acknowledge`, the caller must flush the watermarks and must not write. */
  setWatermark(): void {
    const point =
      this.#files.log === undefined ? this.#shared.readLocal(this.#point) : this.#shared.readWritten(this.#point)
    // Do this before the local point moves, because the write-ahead log interprets an unexpected move as a real sync.
    this.#wal.noteSyncThread()
    this.#wal.noteAcknowledged(point.offset)
    this.#reached = this.#shared.acknowledgeable(point)
    this.#context.watermarks.set(this.#slot, this.#reached, !this.mayBeUnsynced)
  }

  /** `storeWaitMs` overrides the log's timeout for the store. */
  acknowledge(storeWaitMs?: number): void {
    const { memory, writer, lanes, snapshot } = this.#context
    lanes.snapshot(this.#slot, snapshot)
    const { log } = this.#files
    acknowledge(memory, writer, this.#shared, snapshot, this.#reached, storeWaitMs)
    const { offset } = this.#reached
    if (log !== undefined && offset > log.acknowledgedOffset) log.acknowledgedOffset = offset
  }

  /** Sets whether acknowledgements wait for the store. The caller holds the sync state, and acknowledges afterwards. */
  setAwaitsStore(awaitsStore: boolean): void {
    const shared = this.#shared
    if (shared.awaitsStore && !awaitsStore) {
      const { local } = shared
      this.#context.watermarks.publish(this.#slot, local, !this.mayBeUnsynced)
      shared.moveDurable(local)
    }
    shared.setAwaitsStore(awaitsStore ? this.#context.writer : undefined)
  }

  /**
   * Publishes a new first offset to other processes, if the host has asked for that. Returns whether the caller now holds the sync state.
   * Never waits: if the sync thread holds the state, it notifies the writer after releasing it.
   */
  maybePublish(): boolean {
    if (!this.#shared.isPublishWanted || !this.#syncState.tryHold()) return false
    this.#shared.setPublished()
    this.#context.watermarks.publish(this.#slot, this.#shared.durable, !this.mayBeUnsynced)
    return true
  }
}
