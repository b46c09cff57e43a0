// The headers that decide about a job's id and options. Pure.

import { types } from 'node:util'
import { invalidOption, shown, WalrusError } from '@walrus-log/core'
import { REDRIVEN_HEADER } from '../read/batch.js'
import { pack, unpack } from '../values/msgpack.js'
import { type JobHeader, PRIORITY_MAX, QUEUE_HEADER } from './queue.js'
import { DUE_HEADER, isScheduleId, JOB_HEADER, MANUAL_HEADER, SCHEDULE_ID_EXPECTED } from './schedule.js'

/** A hundred years. */
const DELAY_MS_MAX = 100 * 365 * 86_400_000
const NO_HEADERS: Record<string, unknown> = {}

/** Anyone may have written a job, so headers that cannot be decoded count as absent. */
export function headersOf(packed: Uint8Array | null): Record<string, unknown> {
  try {
    const headers = packed === null ? null : unpack(packed)
    return typeof headers === 'object' && headers !== null ? (headers as Record<string, unknown>) : NO_HEADERS
  } catch {
    return NO_HEADERS
  }
}

/** Rounds up, so that a job is never early. Returns undefined if this is no time. */
export function dueMsOf(dueAt: unknown): number | undefined {
  const ms = types.isDate(dueAt) ? dueAt.getTime() : dueAt
  return typeof ms === 'number' && Number.isSafeInteger(Math.ceil(ms)) ? Math.ceil(ms) : undefined
}

export const isPriority = (priority: unknown): priority is number =>
  Number.isInteger(priority) && Math.abs(priority as number) <= PRIORITY_MAX

const isDelay = (ms: unknown): boolean => typeof ms === 'number' && ms >= 0 && ms <= DELAY_MS_MAX

/** Each field's check, and what it wants. */
const FIELDS: Record<keyof JobHeader, [(value: unknown) => boolean, string]> = {
  tenant: [isScheduleId, SCHEDULE_ID_EXPECTED],
  priority: [isPriority, `an integer from -${PRIORITY_MAX} to ${PRIORITY_MAX}`],
  dueAt: [(dueAt) => dueMsOf(dueAt) !== undefined, 'a Date, or milliseconds since 1970'],
  retryMs: [
    (delays) => Array.isArray(delays) && delays.every(isDelay),
    `an array of milliseconds from 0 to ${DELAY_MS_MAX}`,
  ],
  failed: [Array.isArray, 'omitted'],
}

/** Describes the first field that a queue would ignore. A field that is null is absent. An unknown one may come from a later release. */
export function jobHeaderError(headers: Record<string, unknown>, allowsUnknown: boolean): WalrusError | undefined {
  const header = headers[QUEUE_HEADER] ?? NO_HEADERS
  if (Object.getPrototypeOf(header) !== Object.prototype)
    return invalidOption(`the header ${QUEUE_HEADER}`, 'an object such as { tenant, dueAt }', header)
  for (const name in header) {
    const value = (header as Record<string, unknown>)[name]
    if (value == null) continue
    if (Object.hasOwn(FIELDS, name)) {
      const [isValid, expected] = FIELDS[name as keyof JobHeader]
      if (!isValid(value)) return invalidOption(`${QUEUE_HEADER}.${name}`, expected, value)
    } else if (!allowsUnknown) {
      const message = `the header ${QUEUE_HEADER} has no field ${shown(name)}; use tenant, priority, dueAt or retryMs`
      return new WalrusError('INVALID_ARGUMENT', message, { field: 'headers' })
    }
  }
  return undefined
}

/**
 * The headers that a record gets in a queue. Throws `INVALID_ARGUMENT` for an invalid option. Every release must derive the same job from a stored
 * record, so headers that were copied from another record are corrected here, and not when they are read.
 */
export function headersForQueue(packed: Uint8Array, key: Uint8Array | undefined, queue: string): Uint8Array {
  const headers = headersOf(packed)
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
