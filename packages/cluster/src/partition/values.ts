import {
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  batchRecordOffset,
  decodeRecords,
  encodeBatch,
  Region,
  stampBatch,
} from '@walrus-log/core'
import type { Batches } from './copy-log.js'

/** A batch as a holder takes it. */
export function batchOf(...[records, producer]: Parameters<typeof encodeBatch>): Uint8Array {
  const { region, length } = encodeBatch(records, producer)
  stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  return region.u8.subarray(0, length)
}

/** Values of committed records, from offset `first` on; undefined: there is no record at that offset. */
export interface Values {
  first: number
  values: (Uint8Array | undefined)[]
}

export function valuesOf({ bytes, first }: Batches, part: 'value' | 'key' = 'value'): Values {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  const values: Values['values'] = []
  for (let at = 0; at < bytes.length; at += batchLength(region, at)) {
    // Some batches have fewer records than they span.
    for (const [index, record] of decodeRecords(region, at).entries())
      values[batchRecordOffset(region, at, index) - first] = record[part] ?? new Uint8Array()
    values.length = batchBaseOffset(region, at) + batchRecordCount(region, at) - first
  }
  return { first, values }
}

/** The most that an array can span. */
const SPAN_MAX = 2 ** 32 - 1

export const noValues = (first: number, next: number): Values => ({
  first,
  values: new Array(Math.min(next - first, SPAN_MAX)),
})

/** The first offset behind that one which has a record, or where the values end. They may span millions of offsets without any. */
export function nextValue({ first, values }: Values, offset: number): number {
  if (values[offset + 1 - first] !== undefined) return offset + 1
  const place = Object.keys(values).find((place) => first + Number(place) > offset)
  return first + (place === undefined ? values.length : Number(place))
}
