// Checks the header with a job's options. Pure.

import { invalidOption, shown, timeMsOf, WalrusError } from '@walrus-log/core'
import { isScheduleId, SCHEDULE_ID_EXPECTED } from '../../schedule/protocol.js'
import { type JobHeader, PRIORITY_MAX, QUEUE_HEADER } from './messages.js'

/** A hundred years. */
const DELAY_MS_MAX = 100 * 365 * 86_400_000
const NO_HEADERS: Record<string, unknown> = {}

/** Rounds up, so that a job is never early. Returns undefined if this is no time. */
export function dueMsOf(dueAt: unknown): number | undefined {
  const ms = typeof dueAt === 'number' ? dueAt : timeMsOf(dueAt)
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
  replace: [(replace) => typeof replace === 'boolean', 'true or false'],
  overlap: [(overlap) => overlap === 'skip', "'skip'"],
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
