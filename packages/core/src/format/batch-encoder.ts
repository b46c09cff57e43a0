import { assert } from '../errors.js'
import { closeBatch } from './batch.js'
import { BATCH_HEADER_BYTES } from './layout.js'
import { type RawRecord, rawRecordBytes, writeRecord } from './record.js'
import { Region } from './region.js'

/** A closed batch in its own buffer. It can be stamped any number of times. */
export interface EncodedBatch {
  region: Region
  length: number
}

export interface BatchOrigin {
  producerId: number
  producerEpoch: number
  sequenceFirst: number
  attributes?: number
  /** The default timestamp of the records, in Unix milliseconds. */
  timestampMs: number
}

/** Encodes records as one closed batch in new memory. For batches outside the hot path: tools, tests, large records. */
export function encodeBatch(records: readonly RawRecord[], origin: BatchOrigin): EncodedBatch {
  let length = BATCH_HEADER_BYTES
  for (const record of records) length += rawRecordBytes(record)
  const region = Region.allocate(length)
  encodeBatchInto(region, 0, records, origin)
  return { region, length }
}

/** Encodes the batch at `at` in a region that is large enough. Returns the batch's end position. */
export function encodeBatchInto(
  region: Region,
  at: number,
  records: readonly RawRecord[],
  origin: BatchOrigin,
): number {
  assert(records.length > 0, 'a batch has a record')
  const timestampFirst = records[0].timestamp ?? origin.timestampMs
  let timestampMax = timestampFirst
  let next = at + BATCH_HEADER_BYTES
  for (const record of records) {
    const timestamp = record.timestamp ?? origin.timestampMs
    if (timestamp > timestampMax) timestampMax = timestamp
    const { value, key = null, headers = null } = record
    next = writeRecord(region, next, { value, key, headers, timestamp }, timestampFirst)
  }
  closeBatch(region, at, next, {
    recordCount: records.length,
    attributes: origin.attributes ?? 0,
    timestampFirst,
    timestampMax,
    producerId: origin.producerId,
    producerEpoch: origin.producerEpoch,
    sequenceFirst: origin.sequenceFirst,
  })
  return next
}
