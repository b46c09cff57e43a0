import {
  areRecordsWellFormed,
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchKeptCount,
  batchLength,
  batchProducerId,
  batchRecordCount,
  batchRecordOffset,
  batchRecordsEnd,
  batchTimestampFirst,
  emptyRecordParts,
  QUEUE_PRODUCER_ID,
  type Region,
  readRecord,
  WalrusError,
} from '@walrus-log/core'
import { noteCopy } from '../../../runtime/copies.js'
import type { JobRecord, QueueBatches, QueueLog } from '../protocol/messages.js'
import type { NewJob } from './job-table.js'
import { decodeEntry, type Entry, headersOf, idOf, newJobOf } from './queue-format.js'

/** The record's index in the result of `Scanned.job`. */
export const SCANNED_RECORD = 0

export const SCAN_BYTES = 1024 * 1024
export const LOOKUP_BYTES = 32 * 1024
/** Up to this size, a loop copies faster than a native call. */
const SHORT_BYTES = 64

export type ReadableLog = Pick<QueueLog, 'first' | 'end' | 'read' | 'readRanges'>

/** The record that a scan is at. It is valid only during the visit. */
export class Scanned {
  offset = 0
  isEntry = false
  /** Its share of the log. */
  bytes = 0
  /** Set by the scan. */
  region!: Region
  place: QueueBatches['place']
  /** Where it begins in the region. */
  at = 0
  timestampFirst = 0
  readonly parts = emptyRecordParts()

  /** Its bytes are views, unless it `isKept`. */
  entry(isKept = true): Entry {
    return decodeEntry(this.region.view(this.parts.keyAt, this.parts.keyLength), this.offset, isKept)
  }

  /** The record is a view, unless it `isKept`. */
  job(isKept: boolean): [record: JobRecord, headers: Record<string, unknown>] {
    const { region, parts } = this
    const { keyAt, keyLength } = parts
    const packed = this.#part(parts.headersAt, parts.headersLength, isKept)
    const headers = headersOf(packed)
    // Without headers, a key in valid UTF-8 is the id.
    let id = packed === null && keyLength > 0 ? region.bytes.toString('utf8', keyAt, keyAt + keyLength) : undefined
    if (id?.includes('\ufffd') !== false) id = idOf(this.offset, this.#part(keyAt, keyLength, false), headers)
    const value = this.#part(parts.valueAt, parts.valueLength, isKept)
    return [[id, this.timestampFirst + parts.timestampDeltaMs, packed, value], headers]
  }

  #part(at: number, length: number, isKept: boolean): Buffer | null {
    if (length < 0) return null
    const { region } = this
    if (!isKept) return region.bytes.subarray(at, at + length)
    const copy = Buffer.allocUnsafe(length)
    if (length > SHORT_BYTES) {
      noteCopy(length)
      // `fill` is a `memcpy`. Other copies from shared memory go byte by byte.
      return copy.fill(region.view(at, length))
    }
    for (let index = 0; index < length; index++) copy[index] = region.u8[at + index]
    return copy
  }

  newJob(): NewJob {
    return newJobOf(this.offset, ...this.job(false))
  }
}

export interface Visitor {
  /** Returning false ends the scan before this record. */
  visit(record: Scanned): unknown
  /** The records from `from` to `to` cannot be read. */
  onDamage(from: number, to: number): void
}

/** Reads a queue's partition. Only the service writes under `QUEUE_PRODUCER_ID`, so that id identifies its entries. */
export class QueueRecords {
  readonly #log: ReadableLog

  constructor(log: ReadableLog) {
    this.#log = log
  }

  /** Visits the records of one read, up to `end`. Resolves to the offset at which to continue. */
  scan(from: number, end: number, bytesMax: number, visitor: Visitor): Promise<number> {
    return this.#log.read(from, bytesMax, (batches) => visitBatches(batches, from, end, visitor))
  }
}

function visitBatches(batches: QueueBatches, from: number, end: number, visitor: Visitor): number {
  const { region } = batches
  const record = new Scanned()
  const { parts } = record
  record.region = region
  record.place = batches.place
  let next = from
  for (let at = batches.from; at < batches.to && next < end; at += batchLength(region, at)) {
    const baseOffset = batchBaseOffset(region, at)
    const batchEnd = baseOffset + batchRecordCount(region, at)
    if (batchEnd <= next || !areRecordsWellFormed(region, at)) continue
    if (baseOffset > next) visitor.onDamage(next, Math.min(baseOffset, end))
    record.isEntry = batchProducerId(region, at) === QUEUE_PRODUCER_ID
    record.timestampFirst = batchTimestampFirst(region, at)
    parts.next = at + BATCH_HEADER_BYTES
    const [count, recordsEnd] = [batchKeptCount(region, at), batchRecordsEnd(region, at)]
    for (let index = 0, recordAt = at; index < count; index++, recordAt = parts.next) {
      record.at = parts.next
      readRecord(region, parts.next, recordsEnd, parts)
      record.offset = batchRecordOffset(region, at, index)
      record.bytes = parts.next - recordAt
      if (record.offset >= end) return end
      if (record.offset >= from && visitor.visit(record) === false) return record.offset
    }
    next = batchEnd
  }
  if (next < Math.min(batches.next, end)) visitor.onDamage(next, Math.min(batches.next, end))
  if (batches.next > from) return Math.min(batches.next, end)
  throw new WalrusError('SEGMENT_CORRUPT', `the queue cannot be read at offset ${from}; run 'walrus verify'`)
}
