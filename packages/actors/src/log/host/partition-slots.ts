import { WalrusError } from '@walrus-log/core'
import { PARTITIONS_OPEN_MAX } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { performance } from '../../runtime/timers.js'
import { SharedPartition } from '../shared/shared-partition.js'

/** How long to wait before reusing a closed partition's memory. The sync and store threads learn of the close asynchronously. */
const REUSE_DELAY_MS = 60_000
/** The highest slot number. It must fit in a signed 32-bit word. */
const SLOT_MAX = 2 ** 31 - 2

/**
 * Allocates a slot for each partition of an open log. Owned by the host.
 *
 * Slot numbers are never reused, so a stale lane, reader or call cannot reach another partition. Slots whose numbers differ by a multiple
 * of `PARTITIONS_OPEN_MAX` share one entry in shared memory. An entry is reused only after all other entries have been used.
 */
export class PartitionSlots {
  /** The number of partition entries in shared memory that have ever been used. */
  used = 0
  readonly #memory: SharedMemory
  readonly #now: () => number
  /** The time at which each slot was closed, oldest first. */
  readonly #closed = new Map<number, number>()
  readonly #unused: number[] = []

  constructor(memory: SharedMemory, now = (): number => performance.now()) {
    this.#memory = memory
    this.#now = now
  }

  /** Throws `MAILBOX_FULL`. */
  take(): number {
    const slot = this.#unused.pop() ?? (this.used < PARTITIONS_OPEN_MAX ? this.used++ : this.#reuse())
    new SharedPartition(this.#memory, slot).clear()
    return slot
  }

  #reuse(): number {
    for (const [slot, closedMs] of this.#closed) {
      if (this.#now() - closedMs < REUSE_DELAY_MS) break
      if (new SharedPartition(this.#memory, slot).isSyncBusy || slot + PARTITIONS_OPEN_MAX > SLOT_MAX) continue
      this.#closed.delete(slot)
      return slot + PARTITIONS_OPEN_MAX
    }
    throw new WalrusError(
      'MAILBOX_FULL',
      `${PARTITIONS_OPEN_MAX} partitions are open, or were deleted within the last minute; open fewer topics`,
    )
  }

  /** Called when the partition has been closed. */
  retire(slot: number): void {
    this.#closed.set(slot, this.#now())
  }

  /** Frees a slot at once. Use it only for a partition that failed to open, because no other thread knows its slot. */
  giveBack(slot: number): void {
    this.#unused.push(slot)
  }
}
