import {
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  CURSOR_TOPIC,
  type ReadPosition,
  Region,
} from '@walrus-log/core'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { EndMark } from '../client/calls.js'
import type { PartitionPlace } from '../client/place.js'
import type { PushedWindow } from '../client/shortcut.js'
import { SharedPartition } from '../common/shared-partition.js'
import { MarkedAppends } from '../forward/marked-appends.js'
import type { DistantPartition } from '../forward/protocol/destination.js'
import { logLosses } from '../forward/protocol/losses.js'
import { assumedLosses } from '../forward/remote-lane.js'
import { KEPT_CONTENT } from '../pool/window-content.js'
import { type KnownEnds, WANTS_NOTHING } from './frames.js'

interface Pushed {
  region: Region
  /** The offset of its first batch. */
  first: number
  next: ReadPosition
  /** How many readers have yet to take it. */
  readers: number
  arrivedMs: number
}

/** What the main thread knows of a partition through its direct connection: its end, its own batches, and the pushed ones. */
export class DirectPartition {
  readonly key: DistantPartition
  readonly place: PartitionPlace
  readonly shared: SharedPartition
  /** Wakes each of this thread's waits for the partition. */
  readonly wakes = new Set<() => void>()
  /** What the owner was asked to send. With `WANTS_NOTHING`, the forwarding thread follows the partition for the `wakes`. */
  wants = WANTS_NOTHING
  /** The id of the subscription, and the count of losses when it began. */
  id = 0
  losses = 0
  /** In the order of their offsets. There may be gaps between them. */
  readonly pushed: Pushed[] = []
  pushedBytes = 0
  /** The highest first offset that the owner has named, while the forwarding thread is asking for it. */
  firstAwaited: number | undefined
  readonly #memory: SharedMemory
  #marked = new MarkedAppends()
  #markedLosses = 0

  constructor(memory: SharedMemory, key: DistantPartition, place: PartitionPlace) {
    this.#memory = memory
    this.key = key
    this.place = place
    this.shared = new SharedPartition(memory, place.slot)
  }

  /** The count of losses that the session with this key has confirmed, or -1 if it has not checked the partition. */
  checkedLosses(key: number): number {
    // The key is removed before a loss is counted.
    const { losses } = this.shared
    return this.shared.directKey === key && !this.shared.isDeleted ? losses : -1
  }

  /** Whether the forwarding thread would refuse the lane's batches. */
  hasDiverged(lane: number, losses: number): boolean {
    const assumed = assumedLosses(this.#memory, lane)
    return assumed >= 0 && assumed !== (this.key.topic === CURSOR_TOPIC ? logLosses(this.#memory) : losses)
  }

  /** Raises the end, and wakes all threads that wait for it. */
  advance(ends: KnownEnds, losses: number): void {
    const { shared, wakes } = this
    if (!shared.raiseDirect(ends, losses)) return
    shared.signal(wakes.size)
    for (const wake of wakes) wake()
  }

  noteStored(mark: number, offset: number, losses: number): void {
    if (losses !== this.#markedLosses) this.#marked = new MarkedAppends()
    this.#markedLosses = losses
    this.#marked.add(mark, offset)
  }

  /** See `MarkedAppends.before`. */
  before(mark: EndMark, next: number): number {
    return this.#markedLosses === this.shared.losses ? this.#marked.before(mark, this.place.partition, next) : next
  }

  /** Copies the batches. */
  keep(batches: Uint8Array, next: ReadPosition, arrivedMs: number): void {
    const region = copyOf(batches)
    this.pushed.push({ region, first: batchBaseOffset(region, 0), next, readers: this.wakes.size, arrivedMs })
    this.pushedBytes += batches.length
  }

  /** Returns pushed batches, from the one that contains `offset` on, unless they go beyond the `highWatermark`. */
  take(offset: number, highWatermark: number): PushedWindow | undefined {
    const { pushed } = this
    let index = pushed.length - 1
    if (index < 0 || offset < pushed[0].first || this.shared.losses !== this.losses) return undefined
    while (pushed[index].first > offset) index--
    const found = pushed[index]
    if (found.next.offset <= offset || found.next.offset > highWatermark) return undefined
    if (--found.readers <= 0) this.drop(index + 1)
    let { region } = found
    let at = 0
    while (batchBaseOffset(region, at) + batchRecordCount(region, at) <= offset) at += batchLength(region, at)
    // Each reader gets bytes of its own, because it may change its values.
    if (at > 0 || found.readers > 0) region = copyOf(region.view(at, region.byteLength - at))
    return { region, bytes: region.byteLength, content: KEPT_CONTENT, next: found.next }
  }

  dropBefore(ms: number): void {
    while (this.pushed.length > 0 && this.pushed[0].arrivedMs < ms) this.drop(1)
  }

  /** Drops the oldest pushes. */
  drop(count = this.pushed.length): void {
    for (let left = count; left > 0; left--) this.pushedBytes -= this.pushed.shift()!.region.byteLength
  }
}

function copyOf(batches: Uint8Array): Region {
  // Small buffers come from Node's pool, at multiples of 8.
  const bytes = Buffer.allocUnsafe(batches.length)
  bytes.set(batches)
  return new Region(bytes.buffer, bytes.byteOffset, bytes.length)
}
