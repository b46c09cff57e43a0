// What the handler of `workBatch` gets and returns, in the worker's thread, in one of its own, or in a process.

import { shown, WalrusError } from '@walrus-log/core'
import type { ValueCodec } from '../values/codec.js'
import { decodeValue, encodeResult } from './job-context.js'
import type { BatchJob, WorkBatch, WorkBatchContext } from './work-batch.js'

export type EncodedJob = BatchJob<Uint8Array | null>

/** For each job, what `encodeResult` has returned. Undefined if the handler has returned nothing. */
export type EncodedResults = (Uint8Array | null | Error)[] | undefined

export async function callWorkBatch(
  handle: WorkBatch<unknown, unknown>,
  codec: ValueCodec,
  encoded: readonly EncodedJob[],
  context: { signal: AbortSignal; walrus: unknown },
): Promise<EncodedResults> {
  const jobs = encoded.map(({ id, tenant, attempt, input }) => ({
    id,
    tenant,
    attempt,
    input: decodeValue(codec, input),
  }))
  const given = [...jobs]
  const results: unknown = await handle(given, context as WorkBatchContext)
  if (results === undefined) return undefined
  const isComplete = Array.isArray(results) && results.length === encoded.length
  if (isComplete && jobs.every((job, at) => job === given[at]))
    return Array.from(results, (result) => encodeResult(codec, result))
  // The work is done, so splitting the batch would only repeat it.
  const got = Array.isArray(results) ? `an array of ${results.length}` : shown(results)
  const message = isComplete
    ? 'the handler has changed its array of jobs, so its results cannot be matched with them; change a copy, and return the results in the original order'
    : `the handler has finished a batch of ${encoded.length}, but has returned ${got}; return an array with a result for each job, or nothing`
  return Array<Error>(encoded.length).fill(new WalrusError('INVALID_ARGUMENT', message))
}
