// The group session timeout, and the comparison of assignments.

import type { Share } from '@walrus-log/core'

/**
 * How long a member may send no heartbeat before it is considered dead. A new coordinator also waits this long for existing members. Both
 * are measured on a `RunningClock`.
 */
export const SESSION_TIMEOUT_MS = 5000

/** Whether `shares` is the assignment that the member already knows. Both lists are sorted by partition. */
export function isSameShares(shares: readonly Share[], known: readonly Share[] | null): boolean {
  if (known?.length !== shares.length) return false
  return shares.every(({ partition, generation, isRevoked }, index) => {
    const other = known[index]
    return other.partition === partition && other.generation === generation && other.isRevoked === isRevoked
  })
}
