/**
 * Decides which of a partition's segments may be removed. Pure. Only entire segments are removed, oldest first. The last sealed
 * segment preserves the offset and the lease epoch in case the segment after it is lost, so only `removeTrimmedRest` may remove it.
 */

/** How much data to retain. A record is removed as soon as any one limit allows it. Without limits, all records are kept. */
export interface Retention {
  /**
   * Records younger than this many milliseconds are kept. A segment's age counts from its newest record, or from its sealing if that is
   * earlier. Default: no limit.
   */
  ms?: number
  /** How many bytes of the newest segment files to keep. Default: no limit. */
  bytes?: number
  /** How many of the newest records to keep. Default: no limit. */
  records?: number
}

export interface RetentionState {
  /** Base offsets of all segments, ascending. */
  bases: readonly number[]
  /** How many leading segments may be removed. See `countRemovable`. */
  removable: number
  offsetNext: number
  /** The total size of the segments' data. Called only if there is a size limit. */
  bytesTotal: () => number
  bytesOf: (index: number) => number
  /** The time of a segment's latest record, or undefined if it is unknown. Called only if there is an age limit. */
  lastMsOf: (index: number) => number | undefined
}

export interface RetentionPlan {
  /** The new first offset, which is a segment's base offset. */
  offsetFirst: number
  /** When the next segment reaches the age limit. Undefined if nothing can expire before the next seal. */
  dueMs: number | undefined
}

export function planRetention(state: RetentionState, retention: Retention, nowMs: number): RetentionPlan {
  const { bases, removable, offsetNext } = state
  const { ms, bytes, records } = retention
  let bytesLeft = bytes === undefined ? 0 : state.bytesTotal()
  for (let index = 0; ; index++) {
    const offsetFirst = bases[index] ?? offsetNext
    if (index >= removable) return { offsetFirst, dueMs: undefined }
    const lastMs = ms === undefined ? undefined : state.lastMsOf(index)
    const bytesWithout = bytes === undefined ? 0 : bytesLeft - state.bytesOf(index)
    const isOld = ms !== undefined && lastMs !== undefined && lastMs + ms <= nowMs
    const isSurplus =
      (bytes !== undefined && bytesWithout >= bytes) ||
      (records !== undefined && offsetNext - bases[index + 1] >= records)
    if (!isOld && !isSurplus) {
      return { offsetFirst, dueMs: ms === undefined || lastMs === undefined ? undefined : lastMs + ms }
    }
    bytesLeft = bytesWithout
  }
}

/**
 * How many leading segments may be removed or rewritten while the partition is in use. These are the consecutive sealed segments
 * below `openBase`, except the last one. The writer rereads the remaining segments after a failure.
 */
export function countRemovable(
  bases: readonly number[],
  isSealed: (base: number) => boolean,
  openBase: number,
): number {
  let sealed = 0
  while (sealed < bases.length && bases[sealed] < openBase && isSealed(bases[sealed])) sealed++
  return Math.max(sealed - 1, 0)
}

/**
 * How many leading segments may be trimmed: all below the open segment except the last, which preserves the offset and lease epoch.
 * Unsealed segments count too, because a full disk has no room for their index but must still be freed.
 */
export function countTrimmable(bases: readonly number[], openBase: number): number {
  return Math.max(bases.filter((base) => base < openBase).length - 1, 0)
}

/** How many of the trimmable segments are entirely below `offsetFirst`. */
export function countTrimmed(bases: readonly number[], trimmable: number, offsetFirst: number): number {
  let count = 0
  while (count < trimmable && bases[count + 1] <= offsetFirst) count++
  return count
}
