import { isInternalTopic, type PoolGauge, WalrusError } from '@walrus-log/core'
import { PARTITIONS_OPEN_MAX } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { performance } from '../../runtime/timers.js'
import { SharedPartition } from '../common/shared-partition.js'
import { SyncState } from '../common/sync-state.js'
import { poolsOf } from '../stats/pools.js'

/** How long to wait before reusing a closed partition's memory. The sync and store threads learn of the close asynchronously. */
const REUSE_DELAY_MS = 60_000
/** The highest slot number. It must fit in a signed 32-bit word. */
const SLOT_MAX = 2 ** 31 - 2
/** Kept for the internal topics, which are opened at their first use. */
const RESERVE_SLOTS = 16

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
  /** The topic of each open slot. */
  readonly #open = new Map<number, string>()
  readonly #gauge: PoolGauge

  constructor(memory: SharedMemory, now = (): number => performance.now()) {
    this.#memory = memory
    this.#now = now
    this.#gauge = poolsOf(memory).add({
      name: 'open_partitions',
      what: 'slots for open partitions',
      max: PARTITIONS_OPEN_MAX,
      used: () => this.#open.size,
      users: () => Array.from(this.#open.values(), (topic) => [`topic '${topic}'`, 1]),
      remedy: 'delete the topics that are no longer needed, or use fewer partitions',
    })
  }

  /** Throws `MAILBOX_FULL` unless the topic may take `count` slots now. Call it first, so that a topic that does not fit takes none. */
  requireRoom(topic: string, count: number): void {
    if (!isInternalTopic(topic) && this.#open.size + count > PARTITIONS_OPEN_MAX - RESERVE_SLOTS) throw noRoom(topic)
    const reusable = this.#reusable()
    for (let free = this.#unused.length + PARTITIONS_OPEN_MAX - this.used; free < count; free++)
      if (reusable.next().done) throw noRoom(topic)
  }

  /** Throws `MAILBOX_FULL`. */
  take(topic: string): number {
    const slot = this.#unused.pop() ?? (this.used < PARTITIONS_OPEN_MAX ? this.used++ : this.#reuse(topic))
    new SharedPartition(this.#memory, slot).clear()
    this.#open.set(slot, topic)
    this.#gauge.check()
    return slot
  }

  #reuse(topic: string): number {
    const [slot] = this.#reusable()
    if (slot === undefined) throw noRoom(topic)
    this.#closed.delete(slot)
    return slot + PARTITIONS_OPEN_MAX
  }

  *#reusable(): Generator<number> {
    for (const [slot, closedMs] of this.#closed) {
      if (this.#now() - closedMs < REUSE_DELAY_MS) break
      if (new SyncState(this.#memory, slot).isSyncBusy || slot + PARTITIONS_OPEN_MAX > SLOT_MAX) continue
      yield slot
    }
  }

  /** Called when the partition has been closed. */
  retire(slot: number): void {
    this.#open.delete(slot)
    this.#closed.set(slot, this.#now())
  }

  /** Frees a slot at once. Use it only for a partition that failed to open, because no other thread knows its slot. */
  giveBack(slot: number): void {
    this.#open.delete(slot)
    this.#unused.push(slot)
  }
}

function noRoom(topic: string): WalrusError {
  return new WalrusError(
    'MAILBOX_FULL',
    `topic '${topic}' would exceed the limit of ${PARTITIONS_OPEN_MAX - RESERVE_SLOTS} partitions that are open, or were deleted within the last minute; open fewer topics`,
  )
}
