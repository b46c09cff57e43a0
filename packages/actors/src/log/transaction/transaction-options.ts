import type { Producer } from '../append/producer.js'
import type { RecordOptions } from '../append/producer-options.js'

/** Options of `transaction.append`. The default `timestamp` is the time at which the commit is sent. */
export interface TransactionRecordOptions extends Pick<RecordOptions, 'key' | 'headers' | 'timestamp'> {
  /** The partition to append to, regardless of the key. Default: the key chooses. */
  partition?: number | undefined
}

/** Collects records that are appended together: all of them exactly once, or none. */
export interface Transaction {
  /**
   * Encodes a record, which is appended if the transaction commits. Throws `INVALID_ARGUMENT`, `RECORD_TOO_LARGE` if the transaction would
   * exceed its limits, and `CLOSED` once the function that received the transaction has ended. In `transform`, also throws once the call's signal
   * has aborted.
   */
  append<Value>(
    topic: {
      /** Pass a `Topic` of the same log. */
      producer(): Producer<Value>
    },
    value: NoInfer<Value> | null,
    options?: TransactionRecordOptions,
  ): void
}
