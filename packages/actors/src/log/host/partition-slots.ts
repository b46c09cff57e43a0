import { WalrusError } from '@walrus-log/core'
import { PARTITIONS_OPEN_MAX } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { performance } from '../../runtime/timers.js'
import { SharedPartition } from '../shared/shared-partition.js'

/** A closed partition's words rest this long, because its sync thread and the store's thread learn of the close by a message. */
const REST_MS = 60_000
/** A slot is stored in a signed word. */
const SLOT_MAX = 2 ** 31 - 2

/**
 * Gives each partition of an open log a slot. Owned by the host.
 *
 * A slot's number is never given twice, so a lane, a reader or a call that still has it reaches no other partition. But numbers that
 * differ by `PARTITIONS_OPEN_MAX` share their words in memory, which go to a new partition once all others have been used.
 */
export class PartitionSlots {
  /** How many partitions' words have been used. */
  used = 0
  readonly #memory: SharedMemory
  readonly #now: () => number
  /** When each was closed, the oldest first. */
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
      if (this.#now() - closedMs < REST_MS) break
      if (new SharedPartition(this.#memory, slot).isSyncBusy || slot + PARTITIONS_OPEN_MAX > SLOT_MAX) continue
      this.#closed.delete(slot)
      return slot + PARTITIONS_OPEN_MAX
    }
    throw new WalrusError(
      'MAILBOX_FULL',
      `${PARTITIONS_OPEN_MAX} partitions are open, or were deleted within the last minute; open fewer topics`,
    )
  }

  /** The partition is closed. */
  retire(slot: number): void {
    this.#closed.set(slot, this.#now())
  }

  /** The partition could not be opened, so no other thread has its slot. */
  giveBack(slot: number): void {
    this.#unused.push(slot)
  }
}
