import type { RolledSegment } from '@walrus-log/core'

/**
 * If a topic needs no syncs, a full segment is sealed this long after it was rolled. By then the OS has written most of it back, so the
 * sync does not compete with new writes.
 */
export const SEAL_DELAY_MS = 10_000

/** The most segments that may wait for a delayed seal. Retention deletes only sealed segments, so fast writes could otherwise fill the disk. */
const SEALS_WAITING_MAX = 4

/** A full segment, and the time at which it is due to be sealed. */
export interface WaitingSeal {
  segment: RolledSegment
  dueMs: number
}

/** Appends a segment to the queue, which is ordered oldest first. Returns the time at which the next seal is due. */
export function awaitSeal(waiting: WaitingSeal[], segment: RolledSegment, nowMs: number): number {
  waiting.push({ segment, dueMs: nowMs + SEAL_DELAY_MS })
  // Each call adds one segment, so only one more can be over the limit. Any older segments have already been made due.
  const surplus = waiting.at(-1 - SEALS_WAITING_MAX)
  if (surplus !== undefined) surplus.dueMs = Math.min(surplus.dueMs, nowMs)
  return waiting[0].dueMs
}
