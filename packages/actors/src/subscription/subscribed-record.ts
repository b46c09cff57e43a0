import { NESTING_MAX } from '@walrus-log/core'
import type { LogRecord } from '../log/read/batch.js'
import { storable } from '../log/values/storable.js'
import { flatten } from '../system/kernel/flat-value.js'
import type { FlatRecord } from '../system/kernel/received-records.js'

/** The data of a record that a subscription sends to an actor. `ReceivedRecord` adds `keyText` and `valueOrNull`. */
export interface SubscribedRecord<Value = unknown> {
  /** The record's partition. */
  partition: number
  /** Its offset in the partition. */
  offset: number
  /** Milliseconds since 1970. */
  timestamp: number
  /** The key's bytes; null if the record has no key. */
  key: Uint8Array | null
  /** The headers that the producer set; null if the record has none. */
  headers: Record<string, unknown> | null
  /** The value, decoded by the topic's codec. It is null for a tombstone, although the type does not say so. */
  value: Value
}

/** The most levels that surround a value: an inbox's message, its arguments, the records, and the record. */
const ENVELOPE_LEVELS = 4

/** Returns the record as a message carries it. No stored value is refused: one that a message or an inbox could not carry is flattened. */
export function subscribedRecordOf<Value>(record: LogRecord<Value>): SubscribedRecord<Value> {
  const { partition, offset, timestamp, key, headers, value } = record
  if (fits(value) && (headers === null || fits(headers))) return { partition, offset, timestamp, key, headers, value }
  const flat: FlatRecord = { flat: flatten({ headers, value }) }
  return { partition, offset, timestamp, key, headers: null, value: undefined as Value, ...flat }
}

function fits(value: unknown): boolean {
  try {
    storable(value, 'state', 'value', NESTING_MAX - ENVELOPE_LEVELS)
    return true
  } catch {
    return false
  }
}
