// How a handler's error is stored in a job or a dead letter, and shown in a message.

import { inspect } from 'node:util'
import { CAUSES_MAX, ERROR_LENGTH_MAX, isError, suppressedBy } from '@walrus-log/core'

/** A long message is cut to leave room for its code and causes, but not below this length. */
const MESSAGE_LENGTH_MIN = 500
const STACK_LENGTH_MAX = 4000

/** Cuts a long message first, so that the frames fit. */
export function stackOf(error: unknown): { stack?: string } {
  try {
    // The frames of a `SuppressedError` only show where the disposal ran.
    const { stack } = (suppressedBy(error)[0] ?? error) as Error
    if (typeof stack !== 'string') return {}
    const framesAt = Math.max(stack.indexOf('\n    at '), 0)
    const message = stack.slice(0, Math.min(framesAt, MESSAGE_LENGTH_MIN))
    return { stack: (message + stack.slice(framesAt, framesAt + STACK_LENGTH_MAX - message.length)).toWellFormed() }
  } catch {
    return {}
  }
}

/** Formats an error with its code and causes. An `AggregateError`, or an error of `fetch`, is meaningless without them. */
export function errorText(error: unknown): string {
  const seen = new Set<unknown>()
  const format = (thrown: unknown): string => {
    if (!isError(thrown)) return typeof thrown === 'string' ? thrown : inspect(thrown)
    seen.add(thrown)
    const { code, cause, errors } = thrown as Error & { code?: unknown; errors?: unknown }
    const causes: string[] = []
    for (const each of [cause, ...suppressedBy(thrown), ...(Array.isArray(errors) ? errors.slice(0, CAUSES_MAX) : [])])
      if (each !== undefined && !seen.has(each) && seen.size <= CAUSES_MAX) causes.push(format(each))
    const message = String(thrown)
    const hasCode = (typeof code === 'string' || typeof code === 'number') && !message.includes(String(code))
    const suffix = `${hasCode ? ` [code ${code}]` : ''}${causes.length > 0 ? ` (${causes.join('; ')})` : ''}`
    return `${message.slice(0, Math.max(ERROR_LENGTH_MAX - suffix.length, MESSAGE_LENGTH_MIN))}${suffix}`
  }
  try {
    return format(error).slice(0, ERROR_LENGTH_MAX).toWellFormed()
  } catch {
    return 'something that cannot be shown'
  }
}

/** An error's first line, in quotes. */
export const summaryOf = (error: unknown): string => JSON.stringify(errorText(error).split('\n', 1)[0])
