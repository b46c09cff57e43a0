/**
 * Decides which segments of a partition may be forgotten. Pure: without a file or a clock. Only whole sealed segments
 * are removed, the oldest first. The last sealed one stays, because offsets and lease epoch would begin at 0 if the
 * segment after it were lost.
 */

/** The minimum to retain. A record is removed once any limit allows it. Without limits, all records are kept. */
export interface Retention {
  /**
   * Records younger than this are kept. A segment's age counts from its newest record, or from its sealing if that is
   * earlier.
   */
  ms?: number
  /** The number of newest bytes of segment files to keep. */
  bytes?: number
  /** The number of newest records to keep. */
  records?: number
}

export interface RetentionState {
  /** Base offsets of all segments, ascending. */
  bases: readonly number[]
  /** How many of the first may go: see `countRemovable`. */
  removable: number
  offsetNext: number
  /** Length of all segments' data. Asked for only where there is a limit by bytes. */
  bytesTotal: () => number
  bytesOf: (place: number) => number
  /** Time of a segment's latest record; undefined where that cannot be told. Asked for only where there is a limit by age. */
  lastMsOf: (place: number) => number | undefined
}

export interface RetentionPlan {
  /** Offset before which everything may go: a segment's base. */
  offsetFirst: number
  /** When the next segment comes of age; undefined where that follows from the next seal only. */
  dueMs: number | undefined
}

export function planRetention(state: RetentionState, retention: Retention, nowMs: number): RetentionPlan {
  const { bases, removable, offsetNext } = state
  const { ms, bytes, records } = retention
  let bytesLeft = bytes === undefined ? 0 : state.bytesTotal()
  for (let place = 0; ; place++) {
    const offsetFirst = bases[place] ?? offsetNext
    if (place >= removable) return { offsetFirst, dueMs: undefined }
    const lastMs = ms === undefined ? undefined : state.lastMsOf(place)
    const bytesWithout = bytes === undefined ? 0 : bytesLeft - state.bytesOf(place)
    const isOld = ms !== undefined && lastMs !== undefined && lastMs + ms <= nowMs
    const isSurplus =
      (bytes !== undefined && bytesWithout >= bytes) ||
      (records !== undefined && offsetNext - bases[place + 1] >= records)
    if (!isOld && !isSurplus) {
      return { offsetFirst, dueMs: ms === undefined || lastMs === undefined ? undefined : lastMs + ms }
    }
    bytesLeft = bytesWithout
  }
}

/**
 * How many of the first segments may be removed or rewritten while the partition is in use: the unbroken run of
 * sealed segments below the one with the acknowledged point, without the last of them. The writer reads the others
 * again after a failure.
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
 * How many of the first segments may be forgotten, sealed or not: all below the segment that takes writes, except for
 * the last, which has offset and lease epoch. Unsealed ones count too, because a full disk has no room for their
 * index, and must still be freed.
 */
export function countForgettable(bases: readonly number[], openBase: number): number {
  return Math.max(bases.filter((base) => base < openBase).length - 1, 0)
}

/** How many of the segments that may be forgotten lie wholly below `offsetFirst`. */
export function countForgotten(bases: readonly number[], forgettable: number, offsetFirst: number): number {
  let count = 0
  while (count < forgettable && bases[count + 1] <= offsetFirst) count++
  return count
}
