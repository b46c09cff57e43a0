// The records of a recurring item's occurrences. Pure, so that every scheduler derives the same record from an item.

import { createHash } from 'node:crypto'
import { epochAt, type History, isSameRecord } from '@walrus-log/core'
import { encodeHeaders } from '../values/codec.js'
import { unpack } from '../values/msgpack.js'
import {
  DUE_HEADER,
  JOB_HEADER,
  LATEST_DUE_HEADER,
  MANUAL_HEADER,
  type ScheduledRecord,
  scheduleId,
} from './protocol.js'
import type { StoredItem } from './schedule-format.js'

/** The id that users see. Without the item, it is the generated id with its epoch. */
export function idOf(history: History, id: number, item?: StoredItem): string {
  if (item?.name != null) return item.name
  // The client of an earlier release received only the offset.
  const isOld = item !== undefined && item.name === undefined && item.repeat === undefined
  if (isOld && isSameRecord(history, id, null)) return String(id)
  return scheduleId(id, item?.repeat?.epoch ?? epochAt(history, id).id)
}

/**
 * The record of the occurrences from `dueMs` to `latestMs`. An item that does not recur has one only if it is run early, which its due time
 * then no longer shows.
 */
export function recordOf(item: StoredItem, { job, dueMs, latestMs, isManual }: OccurrenceMark): ScheduledRecord {
  const headers: Record<string, unknown> = { [JOB_HEADER]: job, [DUE_HEADER]: dueMs }
  if (latestMs > dueMs) headers[LATEST_DUE_HEADER] = latestMs
  if (isManual) headers[MANUAL_HEADER] = true
  if (item.repeat?.isTraced) {
    const hex = createHash('sha256').update(`${item.createdMs} ${dueMs} ${isManual} ${job}`).digest('hex')
    headers['traceparent'] = `00-${hex.slice(0, 32)}-${hex.slice(32, 48)}-01`
  }
  return { partition: item.partition, key: item.key, headers: withHeaders(item.headers, headers), value: item.value }
}

/** Appends entries to a msgpack map; of two with the same name, the later counts. The map is untrusted and may be large, so it is not decoded. */
function withHeaders(packed: Uint8Array | null, added: Record<string, unknown>): Uint8Array {
  const own = encodeHeaders(added)!
  if (packed === null) return own
  const [[count, entries], [ownCount, ownEntries]] = [entriesOf(packed)!, entriesOf(own)!]
  const head = Buffer.alloc(5, 0xdf)
  head.writeUInt32BE(count + ownCount, 1)
  return Buffer.concat([head, entries, ownEntries])
}

/** Whether `recordOf` can add to these headers. Only a faulty client sends others. */
export const isMapOrNull = (packed: Uint8Array | null): boolean => packed === null || entriesOf(packed) !== undefined

/** Splits a `fixmap`, `map 16` or `map 32`. Returns undefined for anything else. */
function entriesOf(packed: Uint8Array): [count: number, entries: Uint8Array] | undefined {
  const view = new DataView(packed.buffer, packed.byteOffset, packed.length)
  if (packed[0] >> 4 === 8) return [packed[0] & 15, packed.subarray(1)]
  if (packed[0] === 0xde && packed.length >= 3) return [view.getUint16(1), packed.subarray(3)]
  const isMap32 = packed[0] === 0xdf && packed.length >= 5 && view.getUint32(1) <= packed.length
  return isMap32 ? [view.getUint32(1), packed.subarray(5)] : undefined
}

/** What `recordOf` puts into a record's headers. */
export interface OccurrenceMark {
  /** The id that users see. */
  job: string
  dueMs: number
  /** Equals `dueMs`, unless the record stands for several occurrences. Earlier releases do not store it. */
  latestMs: number
  isManual: boolean
}

/** Returns undefined if the headers are not those of an occurrence. */
export function occurrenceIn(packed: Uint8Array | null | undefined): OccurrenceMark | undefined {
  if (!packed || !Buffer.from(packed.buffer, packed.byteOffset, packed.length).includes(JOB_HEADER)) return undefined
  try {
    const headers = unpack(packed) as Record<string, unknown>
    const [job, dueMs] = [headers[JOB_HEADER], headers[DUE_HEADER] as number]
    if (typeof job !== 'string' || !Number.isSafeInteger(dueMs)) return undefined
    const latestMs = headers[LATEST_DUE_HEADER] as number
    return {
      job,
      dueMs,
      latestMs: Number.isSafeInteger(latestMs) ? Math.max(latestMs, dueMs) : dueMs,
      isManual: MANUAL_HEADER in headers,
    }
  } catch {
    return undefined
  }
}
