import { decodeError, encodeError, isError, WalrusError } from '@walrus-log/core'
import type { End } from './definition.js'

/** Converts any thrown value to an `Error`. */
export function toError(thrown: unknown): Error {
  try {
    return isError(thrown) ? thrown : new Error(String(thrown), { cause: thrown })
  } catch {
    // The value cannot be converted to a string.
    return new Error('a value was thrown that is not an error and cannot be converted to a string')
  }
}

/** The reason of an `askSignal` whose ask was cancelled. */
export class Cancelled extends Error {
  override name = 'AbortError'

  constructor() {
    super('the ask was cancelled')
  }
}

/** Libraries wrap a signal's reason in errors of their own, and Node's calls do too. */
const CAUSES_MAX = 4

/** Whether a handler has only given up because its ask was cancelled. */
export function isCancellation(thrown: unknown): boolean {
  try {
    for (let error = thrown, depth = 0; isError(error) && depth <= CAUSES_MAX; error = error.cause, depth++)
      if (error instanceof Cancelled) return true
  } catch {
    // A handler can throw an object whose getters throw.
  }
  return false
}

type SentError = ReturnType<typeof encodeError>

/** Encodes an `End` for another kernel. */
export function endToSend(end: End): unknown {
  return [end.reason, errorToSend(end.error)]
}

export function endFrom(sent: unknown): End {
  const [reason, error] = sent as [End['reason'], SentError | undefined]
  const end: End = { reason }
  if (error != null) end.error = decodeError(error)
  return end
}

export function errorToSend(error: Error | undefined): unknown {
  return error === undefined ? undefined : encodeError(error)
}

export function errorFrom(sent: unknown): Error {
  return decodeError(sent as SentError)
}

/** `cause` is the error that the actor failed with, if known. */
export function stoppedError(method: string, cause?: Error): WalrusError {
  const why = cause === undefined ? '' : ` (${cause.message})`
  return new WalrusError(
    'ACTOR_STOPPED',
    `the actor has ended${why} and did not answer '${method}'; spawn it again, or find another`,
    { cause },
  )
}

export function failedError(method: string, cause: unknown): WalrusError {
  return new WalrusError('ACTOR_FAILED', `the actor failed before it answered '${method}'; see the cause`, {
    cause,
  })
}

export function unsendableError(method: string, cause: unknown): WalrusError {
  return new WalrusError('ACTOR_FAILED', `the answer to '${method}' cannot be sent; see the cause`, {
    cause,
    field: 'answer',
  })
}
