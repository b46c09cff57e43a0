import { WalrusError } from '@walrus-log/core'
import { REDRIVEN_HEADER } from '../common/redrive.js'
import { dueMsOf, jobHeaderError } from '../queue/protocol/job-headers.js'
import { type JobHeader, MAY_REVISE, QUEUE_HEADER } from '../queue/protocol/messages.js'
import { DUE_HEADER, JOB_HEADER, MANUAL_HEADER } from '../schedule/protocol.js'
import { EncodedHeaders } from '../values/codec.js'
import { pack, unpack } from '../values/msgpack.js'

/**
 * The headers that a record gets in a queue. Throws `INVALID_ARGUMENT` for an invalid option. Every release must derive the same job from a stored
 * record, so headers that were copied from another record are corrected here, and not when they are read. `packed` is the encoding of `given`.
 */
export function headersForQueue(
  given: object,
  packed: Uint8Array,
  key: Uint8Array | undefined,
  queue: string,
): Uint8Array {
  const headers = unpack(packed) as Record<string, unknown>
  // A redrive restores a job as it was, and must not be refused.
  if ((headers[REDRIVEN_HEADER] as { topic?: unknown } | null | undefined)?.topic === queue && key?.length)
    return packed
  const error = jobHeaderError(headers, false)
  if (error !== undefined) throw error
  const header = headers[QUEUE_HEADER] as JobHeader | undefined
  const dueAt = dueMsOf(header?.dueAt)
  const isRounded = dueAt !== undefined && dueAt !== header!.dueAt
  // Encoded headers are those of an append that has been here before, and had to wait.
  const revises =
    (header?.replace || header?.overlap != null) &&
    !(MAY_REVISE in given) &&
    EncodedHeaders.bytesOf(given) === undefined
  if (revises) removeRevision(headers, header!)
  // It would replace the key as the id, so that all jobs that were made from one occurrence would be one.
  const takesId = JOB_HEADER in headers && !keepsId(headers, key)
  // Another topic's `REDRIVEN_HEADER` would let the job replace a failed one.
  if (!isRounded && !revises && !takesId && !(REDRIVEN_HEADER in headers)) return packed
  delete headers[REDRIVEN_HEADER]
  if (takesId) delete headers[JOB_HEADER]
  if (isRounded) header!.dueAt = dueAt
  return pack(headers, 'headers')
}

/** Only `add` waits until no release is left that ignores these options. A copy of an occurrence or a dead letter does without them. */
function removeRevision(headers: Record<string, unknown>, header: JobHeader): void {
  if (!(JOB_HEADER in headers) && header.failed == null) {
    const name = header.replace ? 'replace' : 'overlap'
    const message = `the header ${QUEUE_HEADER} cannot set ${name}; remove that field, or pass it as an option to the queue's add`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'headers' })
  }
  delete header.replace
  delete header.overlap
}

/** Whether the key is the id in spite of `JOB_HEADER`, as in an export. */
const keepsId = (headers: Record<string, unknown>, key: Uint8Array | undefined): boolean =>
  key !== undefined &&
  key.length > 0 &&
  (MANUAL_HEADER in headers ||
    (typeof headers[JOB_HEADER] === 'string' &&
      typeof headers[DUE_HEADER] === 'number' &&
      Buffer.from(`${headers[JOB_HEADER]}@${headers[DUE_HEADER]}`).equals(key)))
