// Adds the getters of `ReceivedRecord` in the thread of the handler. Messages carry only plain data, and the sender must not add the two as
// keys: each value would be copied twice, and an entity's inbox would store them. A prototype would be cheaper, but a record would no
// longer be deeply equal to a plain object.

import { types } from 'node:util'
import { toUtf8 } from '@walrus-log/core'
import { type FlatValue, unflatten } from './flat-value.js'

/** A subscription sends this after its records, so that they are recognized even behind a router. The handler does not receive it. */
export const RECORDS_TAG = 'walrus:subscribed-records'

/** The member that a record has in a message if its `headers` and `value` could not be sent as they are. */
export interface FlatRecord {
  flat?: FlatValue
}

const KEY_TEXT = {
  configurable: true,
  get(this: { key: unknown }): string | null {
    return types.isUint8Array(this.key) ? toUtf8(this.key) : null
  },
}

const VALUE_OR_NULL = {
  configurable: true,
  get(this: { value: unknown }): unknown {
    return this.value
  },
}

/** Returns its argument. It may have come from another process, so its shape is not trusted. */
export function withRecordGetters(records: unknown): unknown {
  if (!Array.isArray(records)) return records
  for (const record of records) {
    if (typeof record !== 'object' || record === null) continue
    if (record.flat !== undefined) restore(record)
    Object.defineProperty(record, 'keyText', KEY_TEXT)
    Object.defineProperty(record, 'valueOrNull', VALUE_OR_NULL)
  }
  return records
}

function restore(record: FlatRecord): void {
  try {
    const { headers, value } = unflatten(record.flat!) as Record<string, unknown>
    Object.assign(record, { headers, value })
    delete record.flat
  } catch {
    // No subscription has sent this, so the handler gets it as it is.
  }
}
