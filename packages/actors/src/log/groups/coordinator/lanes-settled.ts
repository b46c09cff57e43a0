import { callLaneWriter } from '../../../runtime/lanes/lane-slots.js'
import {
  LANE_CLIENT_AT,
  LANE_HEAD_AT,
  LANE_MOVING_AT,
  LANE_SETTLED_AT,
  LANE_TAIL_AT,
  LANE_WRITTEN_AT,
  laneAt,
} from '../../../runtime/memory/layout.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import { sleep } from '../../../runtime/timers.js'
import type { PartitionPlace } from '../../client/place.js'
import { lanesOfSlot } from '../../lanes/lane-table.js'

/** The polling interval. Polling is good enough, because threads rarely die with batches in flight, and a sync takes milliseconds. */
const POLL_MS = 2

/**
 * Resolves when all records that an exited thread published to a partition's writer are settled. The thread may have exited before setting
 * the ready bit. The tails of its lanes no longer move, so it is enough to wait until everything up to them is settled.
 */
export async function lanesSettled(memory: SharedMemory, client: number, place: PartitionPlace): Promise<void> {
  const { words } = memory
  for (const lane of lanesOfSlot(memory, place.slot)) {
    const at = laneAt(lane)
    if (words[at + LANE_CLIENT_AT] !== client) continue
    const tail = Atomics.load(words, at + LANE_TAIL_AT)
    // The writer moves the head before it stores the count of written batches, so wait until it has done both.
    const isTaken = (): boolean =>
      ((Atomics.load(words, at + LANE_HEAD_AT) - tail) | 0) >= 0 && Atomics.load(words, at + LANE_MOVING_AT) === 0
    if (!isTaken()) callLaneWriter(words, lane)
    while (!isTaken() && memory.isOpen) await sleep(POLL_MS)
    const written = Atomics.load(words, at + LANE_WRITTEN_AT)
    const isSettled = (): boolean => ((Atomics.load(words, at + LANE_SETTLED_AT) - written) | 0) >= 0
    while (!isSettled() && memory.isOpen) await sleep(POLL_MS)
  }
}
