import { WalrusError } from '../errors.js'

/**
 * Adapts an offset that was given for several partitions to one partition, which ends at `next`. A greater offset is clamped to `next`. If
 * it is past the end of every partition, it is returned unchanged, for the caller to reject.
 */
export function offsetInAll(offset: number, next: number, nextOfEach: readonly number[]): number {
  return offset > next && nextOfEach.some((other) => offset <= other) ? next : offset
}

/** Throws `OFFSET_OUT_OF_RANGE` unless a consumer can continue at `offset`. */
export function requireOffset(offset: number, topic: string, partition: number, first: number, next: number): void {
  if (offset >= first && offset <= next) return
  throw new WalrusError(
    'OFFSET_OUT_OF_RANGE',
    `partition ${partition} of ${topic} has offsets ${first} to ${next - 1}, but ${offset} was requested; use an offset from ${first} to ${next}`,
    { first, next, offset },
  )
}
