// Entities store control records among their events: reminder changes and deletions. A queue stores its entries among its jobs. Like Kafka's control records, these occupy offsets,
// but are hidden from readers, scans and consumers.

import type { Batch, LogRecord } from './batch.js'
import type { Gap } from './gap.js'

/** A control record has this header, and no value. */
export const CONTROL_HEADER = 'walrus-control'

const CONTROL_BYTES = Buffer.from(CONTROL_HEADER)

export function isControlRecord(record: LogRecord<unknown>): boolean {
  // The byte search avoids decoding the headers of most tombstones. A match may be inside another header, so decode to confirm it.
  return !record.hasValue && record.headersContain(CONTROL_BYTES) && record.headers?.[CONTROL_HEADER] === true
}

/** Splits a batch at its hidden records, and omits them. */
export function visibleParts<Value>(batch: Batch<Value>, isHidden = isControlRecord): Batch<Value>[] {
  const parts: Batch<Value>[] = []
  let from = batch.baseOffset
  let count = 0
  for (const record of batch) {
    if (isHidden(record)) {
      if (count > 0) parts.push(batch.part(from, count))
      count = 0
    } else if (count++ === 0) from = record.offset
  }
  if (count > 0) parts.push(count === batch.count ? batch : batch.part(from, count))
  return parts
}

export async function* withoutControlRecords<Value>(
  batches: AsyncIterable<Batch<Value> | Gap>,
): AsyncGenerator<Batch<Value> | Gap, void, undefined> {
  for await (const batch of batches) {
    if (batch.gap !== undefined) yield batch
    else for (const part of visibleParts(batch)) yield part
  }
}
