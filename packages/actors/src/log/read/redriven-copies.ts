// Reads and scans skip the copies that redrives have appended. A redrive's batches hold nothing else, so only a batch's first record is examined.

import type { Batch, LogRecord } from './batch.js'
import { visibleParts } from './control-records.js'
import type { Gap } from './gap.js'
import { PartitionReader } from './partition-reader.js'

const isCopy = (record: LogRecord<unknown>): boolean => record.isRedriven

/** The parts of the batch that are no copies. Undefined if it is to be read whole. */
export function originalsOf<Value>(batch: Batch<Value>): Batch<Value>[] | undefined {
  try {
    return batch[Symbol.iterator]().next().value?.isRedriven ? visibleParts(batch, isCopy) : undefined
  } catch {
    // The reader gets the error from the malformed record itself.
    return undefined
  }
}

/** Skips the copies. */
export class OriginalsReader<Value> extends PartitionReader<Value> {
  /** What is left of a batch in which an application has mixed copies with other records. */
  #parts: Batch<Value>[] = []

  override get hasMore(): boolean {
    return this.#parts.length > 0 || super.hasMore
  }

  override take(): Batch<Value> | Gap | undefined {
    while (this.#parts.length === 0) {
      const batch = super.take()
      const parts = batch === undefined || batch.gap !== undefined ? undefined : originalsOf(batch)
      if (parts === undefined) return batch
      this.#parts = parts
    }
    return this.#parts.shift()
  }
}
