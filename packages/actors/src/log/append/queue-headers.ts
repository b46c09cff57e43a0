import { dueMsOf, jobHeaderError } from '../common/job-headers.js'
import { type JobHeader, QUEUE_HEADER } from '../common/queue.js'
import { REDRIVEN_HEADER } from '../common/redrive.js'
import { DUE_HEADER, JOB_HEADER, MANUAL_HEADER } from '../common/schedule.js'
import { pack, unpack } from '../values/msgpack.js'

/**
 * The headers that a record gets in a queue. Throws `INVALID_ARGUMENT` for an invalid option. Every release must derive the same job from a stored
 * record, so headers that were copied from another record are corrected here, and not when they are read.
 */
export function headersForQueue(packed: Uint8Array, key: Uint8Array | undefined, queue: string): Uint8Array {
  const headers = unpack(packed) as Record<string, unknown>
  // A redrive restores a job as it was, and must not be refused.
  if ((headers[REDRIVEN_HEADER] as { topic?: unknown } | null | undefined)?.topic === queue && key?.length)
    return packed
  const error = jobHeaderError(headers, false)
  if (error !== undefined) throw error
  const header = headers[QUEUE_HEADER] as JobHeader | undefined
  const dueAt = dueMsOf(header?.dueAt)
  const isRounded = dueAt !== undefined && dueAt !== header!.dueAt
  // It would replace the key as the id, so that all jobs that were made from one occurrence would be one.
  const takesId = JOB_HEADER in headers && !keepsId(headers, key)
  // Another topic's `REDRIVEN_HEADER` would let the job replace a failed one.
  if (!isRounded && !takesId && !(REDRIVEN_HEADER in headers)) return packed
  delete headers[REDRIVEN_HEADER]
  if (takesId) delete headers[JOB_HEADER]
  if (isRounded) header!.dueAt = dueAt
  return pack(headers, 'headers')
}

/** Whether the key is the id in spite of `JOB_HEADER`, as in an export. */
const keepsId = (headers: Record<string, unknown>, key: Uint8Array | undefined): boolean =>
  key !== undefined &&
  key.length > 0 &&
  (MANUAL_HEADER in headers ||
    (typeof headers[JOB_HEADER] === 'string' &&
      typeof headers[DUE_HEADER] === 'number' &&
      Buffer.from(`${headers[JOB_HEADER]}@${headers[DUE_HEADER]}`).equals(key)))
