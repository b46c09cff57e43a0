// Decides which partitions a busy segment writer gives to which other writer. Pure.

import { assert } from '@walrus-log/core'
import type { WriterLoad } from './load-meter.js'

export interface OtherWriter {
  writer: number
  /** The busy share of its time. */
  share: number
  partitionCount: number
}

/** What the host has measured since the report. */
export interface Surroundings {
  others: readonly OtherWriter[]
  /** Whether the limit allows another writer. */
  mayStart: boolean
  hasSpareCore: boolean
}

export interface MovePlan {
  /** Undefined for a new thread. */
  writer: number | undefined
  slots: number[]
}

/** Below this share, a writer is used before another thread is started. */
const IDLE_SHARE = 0.1
/** A move must lower the higher of the two shares by this much, or the noise of the measurement would move partitions back and forth. */
const GAIN_MIN = 0.15
/**
 * A load has lasted if it fills a period of this length. Only then does a writer get partitions although it has work of its own, or a thread
 * start although all cores are in use. The start takes about 70 ms from those cores, which would only slow a short burst.
 */
const LASTING_MS = 150
/** A partition needs two syncs to leave the write-ahead log, and the writer's other partitions wait for those. */
const SLOTS_MAX = 32

/**
 * Splits the load with an idle writer, or else with a new thread, or else with the least busy writer. A partition that keeps its writer
 * busy by itself moves only to where it has fewer neighbours, so it comes to rest.
 *
 * Invariant: no thread starts while a writer is idle, so the number of writers follows the most that were ever busy at once.
 */
export function planMove(
  load: WriterLoad,
  partitionCount: number,
  { others, mayStart, hasSpareCore }: Surroundings,
): MovePlan | undefined {
  const hasLasted = load.periodMs >= LASTING_MS
  const [idle] = others.filter(({ share }) => share < IDLE_SHARE).sort((a, b) => a.partitionCount - b.partitionCount)
  const [leastBusy] = hasLasted ? [...others].sort((a, b) => a.share - b.share) : []
  const fresh = mayStart && (hasSpareCore || hasLasted) ? { writer: undefined, share: 0, partitionCount: 0 } : undefined
  const target = idle ?? fresh ?? leastBusy
  if (target === undefined || load.partitions.length === 0) return undefined
  const wanted = (load.share - target.share) / 2
  const slots: number[] = []
  let moved = 0
  for (const { slot, share } of load.partitions) {
    // Take a partition if that brings the sum closer to what is wanted.
    if (slots.length === SLOTS_MAX || moved + share / 2 >= wanted) continue
    slots.push(slot)
    moved += share
  }
  const gain = load.share - Math.max(load.share - moved, target.share + moved)
  const isIdle = target.share < IDLE_SHARE
  if (gain >= GAIN_MIN || (isIdle && slots.length === SLOTS_MAX)) {
    assert(slots.length > 0, 'a gain comes from a partition')
    return { writer: target.writer, slots }
  }
  const hasFewerNeighbours = isIdle && target.partitionCount < partitionCount - 1
  return hasFewerNeighbours ? { writer: target.writer, slots: [load.partitions[0].slot] } : undefined
}
