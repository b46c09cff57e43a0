import { WalrusError } from '../errors.js'

/**
 * The place of an offset in one partition, which ends at `next`, if a call means several partitions. If the partition
 * ends before the offset, its end. If all of them do, the offset itself, for the caller to refuse.
 */
export function offsetInAll(offset: number, next: number, nextOfEach: readonly number[]): number {
  return offset > next && nextOfEach.some((other) => offset <= other) ? next : offset
}

/** Throws `OFFSET_OUT_OF_RANGE` unless a consumer can continue at `offset`. */
export function requireOffset(offset: number, topic: string, partition: number, first: number, next: number): void {
  if (offset >= first && offset <= next) return
  throw new WalrusError(
    'OFFSET_OUT_OF_RANGE',
    `partition ${partition} of ${topic} has offsets ${first} to ${next - 1}, but ${offset} was asked for; use an offset from ${first} to ${next}`,
    { first, next, offset },
  )
}
