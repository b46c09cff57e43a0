/** A point up to which a partition is known to be intact. Data after it must be scanned or truncated. */
export interface KnownGood {
  /** The base offset of the segment that contains the point. */
  baseOffset: number
  /** The byte position of the next batch. */
  position: number
  /** Offset of that batch's first record. */
  offset: number
}
