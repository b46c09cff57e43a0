import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchKeptCount,
  batchLength,
  batchRecordCount,
  batchRecordOffset,
  batchRecordsEnd,
  type CursorEntry,
  emptyRecordParts,
  type ReadGap,
  Region,
  readRecord,
  systemErrorCode,
  WalrusError,
} from '@walrus-log/core'

/** The offsets [from, to), whose loss the operator has accepted with a repair or with `recovery: 'skip'`. */
export type LostRange = [from: number, to: number]

/** The current entries among a part of the cursor log, and its gaps. */
export interface CursorsReply {
  entries: CursorEntry[]
  gaps: ReadGap[]
}

/** The error of a read that begins in a lost range. Any other damage may still be undone, so its reader must wait. */
export function lostRangeError(topic: string, range: LostRange, effect = 'restore a backup'): WalrusError {
  const [offset, next] = range
  const message = `${topic} has lost offsets ${offset} to ${next - 1} to damage; ${effect}`
  return new WalrusError('SEGMENT_CORRUPT', message, { offset, next })
}

/** The inverse of `lostRangeError`. Returns undefined for any other error. */
export function lostRangeOf(error: unknown): LostRange | undefined {
  if (systemErrorCode(error) !== 'SEGMENT_CORRUPT') return undefined
  const { offset, next } = error as WalrusError
  return offset === undefined || next === undefined ? undefined : [offset, next]
}

/** The smallest range that covers all of these, which are in ascending order. */
export const spanOf = (ranges: readonly LostRange[]): LostRange => [ranges[0][0], ranges.at(-1)![1]]

/** Visits an internal topic's values at offsets [from, end), as views of `batches`. Returns the offset at which to continue. */
export function visitValues(
  topic: string,
  batches: Uint8Array,
  from: number,
  end: number,
  visit: (value: Uint8Array, offset: number) => void,
): number {
  const { buffer, byteOffset } = batches.byteOffset % 8 === 0 ? batches : new Uint8Array(batches)
  const region = new Region(buffer, byteOffset, batches.length)
  const parts = emptyRecordParts()
  let next = from
  for (let at = 0; at < batches.length; at += batchLength(region, at)) {
    const recordsEnd = batchRecordsEnd(region, at)
    const count = batchKeptCount(region, at)
    parts.next = at + BATCH_HEADER_BYTES
    for (let index = 0; index < count && readRecord(region, parts.next, recordsEnd, parts); index++) {
      const offset = batchRecordOffset(region, at, index)
      if (offset >= from && offset < end && parts.valueLength > 0)
        visit(region.u8.subarray(parts.valueAt, parts.valueAt + parts.valueLength), offset)
    }
    next = batchBaseOffset(region, at) + batchRecordCount(region, at)
  }
  if (next > from) return Math.min(next, end)
  const message = `${topic} cannot be read at offset ${from}; run 'walrus verify', or restore a backup`
  throw new WalrusError('SEGMENT_CORRUPT', message, { offset: from })
}
