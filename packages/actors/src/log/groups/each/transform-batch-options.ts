import { checkOptions, invalidOption, OPEN_RECORDS_MAX } from '@walrus-log/core'
import * as z from '../../../runtime/schema.js'
import { type BatchLimits, batchFields, callsFor } from '../../handlers/batch-limits.js'
import { fillHandlerOptions, HOSTED, hostedOf } from '../../handlers/handler-options.js'
import { withoutModuleOptions } from '../../handlers/module-options.js'
import type { LogRecord } from '../../read/batch.js'
import type { Transaction } from '../../transaction/transaction-options.js'
import {
  checkTransform,
  type EachOptions,
  eachFields,
  type FilledEachOptions,
  type TransformOptions,
} from './each-options.js'

/** The second argument of the function passed to `transformBatch`. */
export interface TransformBatchContext {
  /** Aborts if the call times out, or if the consumer is closed or loses all of the batch's partitions. */
  readonly signal: AbortSignal
  /** The transaction of one of the batch's records. What is appended to it is stored if and only if that record counts as handled. */
  readonly transactionOf: (record: LogRecord) => Transaction
}

/** Handles a batch, which is never empty. If the function throws or rejects, none of its output counts, and the batch is split. */
export type TransformBatch<Value> = (records: LogRecord<Value>[], context: TransformBatchContext) => unknown

/** Options of `consumer.transformBatch`. `retryMs` and `deadLetters` apply to a record that has failed alone, and `timeoutMs` to a call. */
export type TransformBatchOptions = Pick<EachOptions, 'retryMs' | 'timeoutMs' | 'deadLetters' | 'coalesce'> &
  Pick<TransformOptions, 'onAssigned'> & {
    /** The maximum number of records in a batch. Times `parallel`, it is at most 10,000. Default: 100. */
    recordsMax?: number | undefined
    /** How long a batch that is not full waits for more records, in milliseconds. Default: 0. */
    waitMs?: number | undefined
    /** The maximum number of concurrent calls. Default: 1. */
    parallel?: number | undefined
    /** With `'key'`, a record waits for earlier records with its key, so a batch has each key at most once. With `'none'`, it does not. Default: `'key'`. */
    order?: 'key' | 'none' | undefined
  }

const batchOptions = z.later(() => {
  const { retryMs, timeoutMs, deadLetters, coalesce } = eachFields()
  const { itemsMax: recordsMax, waitMs } = batchFields(OPEN_RECORDS_MAX)
  return z.optionsOf<TransformBatchOptions>()({
    recordsMax,
    waitMs,
    parallel: z._default(z.whole(1, OPEN_RECORDS_MAX), 1),
    order: z.optional(z.enum(['key', 'none'])),
    retryMs,
    timeoutMs,
    deadLetters,
    coalesce,
    onAssigned: z.optional(z.callback<(partition: number) => unknown>()),
  })
})

export function checkTransformBatch(
  handle: unknown,
  options: TransformBatchOptions,
  topic: string,
): { limits: BatchLimits; each: FilledEachOptions; timeoutMs: number | undefined } {
  const checked = checkOptions(batchOptions(), withoutModuleOptions(options))
  const { recordsMax, waitMs, parallel, timeoutMs: _, ...others } = checked
  if (recordsMax * parallel > OPEN_RECORDS_MAX)
    throw invalidOption('recordsMax', `at most ${OPEN_RECORDS_MAX} divided by parallel`, recordsMax)
  const { timeoutMs } = fillHandlerOptions(checked, topic)
  const limits = { itemsMax: recordsMax, waitMs, parallel, timeoutMs }
  const ofRecords = { ...others, parallel: callsFor(limits), [HOSTED]: hostedOf(options) }
  return { limits, each: checkTransform(handle, ofRecords, topic), timeoutMs }
}
