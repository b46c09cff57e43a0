import fs from 'node:fs'
import {
  BATCH_CHECKSUM_AT,
  BATCH_CHECKSUM_FROM,
  BATCH_HEADER_BYTES,
  BATCH_STAMP_CHECK_AT,
  BATCH_STAMP_CHECK_TO,
  batchLength,
  checksum,
  RECORD_VALUE_LENGTH_AT,
  Region,
  SEGMENT_HEADER_BYTES,
} from '@walrus-log/core'

/** Makes a segment's first batch look like that of a faulty producer: its checksum is right, but its first record is too long. */
export function malformFirstBatch(file: string): void {
  const bytes = fs.readFileSync(file)
  const region = Region.allocate(bytes.length)
  region.put(0, bytes)
  const at = SEGMENT_HEADER_BYTES
  const set = (field: number, value: number): void => region.u32.set([value], (at + field) / 4)
  set(BATCH_HEADER_BYTES + RECORD_VALUE_LENGTH_AT, 1000)
  set(BATCH_CHECKSUM_AT, region.hash(at + BATCH_CHECKSUM_FROM, at + batchLength(region, at)))
  set(BATCH_STAMP_CHECK_AT, checksum(region, at, at + BATCH_STAMP_CHECK_TO))
  fs.writeFileSync(file, region.u8.subarray(0, bytes.length))
}
