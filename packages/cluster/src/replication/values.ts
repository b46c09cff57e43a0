import {
  areRecordsWellFormed,
  batchBaseOffset,
  batchLength,
  batchProducerId,
  batchRecordCount,
  batchRecordOffset,
  decodeRecords,
  encodeBatch,
  QUEUE_PRODUCER_ID,
  Region,
  stampBatch,
  trimCommand,
  WalrusError,
} from '@walrus-log/core'
import type { Batches } from './storage/replica-log.js'

/** Encodes records as a batch for submission to a leader. */
export function batchOf(...[records, producer]: Parameters<typeof encodeBatch>): Uint8Array {
  const { region, length } = encodeBatch(records, producer)
  stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  return region.u8.subarray(0, length)
}

/** The values of committed records, starting at offset `first`. An element is undefined if there is no record at its offset. */
export interface Values {
  first: number
  values: (Uint8Array | undefined)[]
}

/**
 * Calls `visit` with each record, in memory that it may retain. Returns the offset after the last batch. A malformed batch, which only an
 * earlier version can have stored, is skipped after a call of `onMalformed`. A queue's entries are skipped too.
 */
export function visitRecords(
  { bytes, first }: Batches,
  visit: (record: ReturnType<typeof decodeRecords>[number], offset: number) => void,
  onMalformed?: (first: number, next: number) => void,
): number {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  let next = first
  for (let at = 0; at < bytes.length; at += batchLength(region, at)) {
    next = batchBaseOffset(region, at) + batchRecordCount(region, at)
    if (batchProducerId(region, at) === QUEUE_PRODUCER_ID) continue
    if (!areRecordsWellFormed(region, at)) {
      onMalformed?.(batchBaseOffset(region, at), next)
      continue
    }
    // Look up each record's offset, because a batch may span more offsets than it has records.
    for (const [index, record] of decodeRecords(region, at).entries())
      visit(record, batchRecordOffset(region, at, index))
  }
  return next
}

/** Returns the values up to the first malformed batch. Throws `SEGMENT_CORRUPT` if the very first batch is malformed. */
export function valuesOf(batches: Batches, partition = 'the log'): Values {
  const { first } = batches
  const values: Values['values'] = []
  let end = Number.POSITIVE_INFINITY
  const next = visitRecords(
    batches,
    ({ value }, offset) => {
      values[offset - first] = value ?? new Uint8Array()
    },
    (from, to) => {
      end = Math.min(end, from)
      if (from > first) return
      const message = `${partition} has a malformed batch at offsets ${from} to ${to - 1}, whose record lengths do not add up; fix its producer, and skip it with '${trimCommand(partition, to)}'`
      throw new WalrusError('SEGMENT_CORRUPT', message, { offset: from })
    },
  )
  values.length = Math.min(next, end) - first
  return { first, values }
}

/** The maximum length of an array. */
const SPAN_MAX = 2 ** 32 - 1

export const noValues = (first: number, next: number): Values => ({
  first,
  values: new Array(Math.min(next - first, SPAN_MAX)),
})

/** Returns the next offset after `offset` that has a record, or else the end offset. The values may span millions of empty offsets. */
export function nextValue({ first, values }: Values, offset: number): number {
  if (values[offset + 1 - first] !== undefined) return offset + 1
  const index = Object.keys(values).find((index) => first + Number(index) > offset)
  return first + (index === undefined ? values.length : Number(index))
}
