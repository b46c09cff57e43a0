// What a handler's error means for its record or job, in every engine. Pure. The first row that applies decides:
//
//   the error                                                       verdict     costs an attempt
//   may be due to a shutdown                                        release     no
//   is an `Outage` of a batch                                       postpone    no
//   is a `NonRetryableError`                                        give up     yes
//   is the log's lack of room, or a timeout that waited for room    postpone    no
//   gets a delay from `retryMs`                                     retry       yes
//   anything else                                                   give up     yes

import { systemErrorCode, WalrusError } from '@walrus-log/core'
import { isLackOfRoom } from '../../runtime/lack-of-room.js'
import { summaryOf } from './error-text.js'
import { RetryFault, type RetryPause } from './handler-options.js'
import { isNonRetryable } from './non-retryable-error.js'

/** Why an attempt does not count. Without `delayMs`, the `RoomPacer` says how long to wait. */
export type Excuse = { kind: 'release' } | { kind: 'postpone'; delayMs?: number }

/** With a `fault`, `retryMs` has thrown, or returned nonsense. Unless that `isInvalid`, it has thrown the attempt's error, or is the package's own. */
export type Verdict =
  Excuse | { kind: 'retry'; delayMs: number } | { kind: 'give up'; fault?: { error: unknown; isInvalid?: true } }

/** What the engine knows besides the error. */
export interface Circumstances {
  /** See `isCausedByShutdown`. */
  isShutdown: boolean
  /** Whether the call has timed out while something that it may have awaited was waiting for room. */
  isLateForRoom: boolean
}

export interface FailedAttempt {
  attempt: number
  pauseMs: RetryPause
  /** The record, job or batch, for a message. */
  name(): string
}

/** Thrown for a record or job of a batch while every call fails. `cause` is the handler's error. */
export class Outage {
  readonly delayMs: number
  readonly cause: unknown
  readonly #brand = true

  constructor(delayMs: number, cause: unknown) {
    this.delayMs = delayMs
    this.cause = cause
  }

  /** Unlike `instanceof`, this cannot throw, whatever a handler has thrown. */
  static is(error: unknown): error is Outage {
    return typeof error === 'object' && error !== null && #brand in error
  }
}

/** Undefined if the record or job may be at fault. */
export function excuseOf(error: unknown, { isShutdown, isLateForRoom }: Circumstances): Excuse | undefined {
  if (isShutdown) return { kind: 'release' }
  if (Outage.is(error)) return { kind: 'postpone', delayMs: error.delayMs }
  return !isNonRetryable(error) && (isLateForRoom || isLackOfRoom(error)) ? { kind: 'postpone' } : undefined
}

export function verdictOf(error: unknown, circumstances: Circumstances, failed: FailedAttempt): Verdict {
  const excuse = excuseOf(error, circumstances)
  if (excuse !== undefined) return excuse
  if (isNonRetryable(error)) return { kind: 'give up' }
  try {
    const delayMs = failed.pauseMs(failed.attempt, error)
    return delayMs === undefined ? { kind: 'give up' } : { kind: 'retry', delayMs }
  } catch (thrown) {
    if (thrown === error || !(thrown instanceof RetryFault)) return { kind: 'give up', fault: { error: thrown } }
    const attempt = `attempt ${failed.attempt} of ${failed.name()}, which failed with ${summaryOf(error)}`
    return { kind: 'give up', fault: { error: thrown.errorFor(attempt), isInvalid: true } }
  }
}

/**
 * Once the log is closing, any error may be. While only this consumer or worker is stopping, its handler may use what the application has
 * closed, or share its signal.
 */
export function isCausedByShutdown(
  error: unknown,
  {
    isLogClosing,
    isStopping,
    signal,
  }: { isLogClosing: boolean; isStopping: boolean; signal?: AbortSignal | undefined },
): boolean {
  if (isLogClosing) return true
  if (!isStopping) return false
  const isCause = (cause: unknown): boolean =>
    systemErrorCode(cause) === 'CLOSED' || (signal?.aborted === true && cause === signal.reason)
  try {
    return isCause(error) || isCause((error as Error | undefined)?.cause)
  } catch {
    // A handler can throw an object whose getters throw.
    return false
  }
}

export function timeoutError(timeoutMs: number, what: 'call' | 'job' = 'call'): WalrusError {
  return new WalrusError(
    'HANDLER_TIMEOUT',
    `the ${what} did not finish within ${timeoutMs} ms; raise timeoutMs, or check what the handler is waiting for`,
  )
}

/** Whether the error has one of these codes. Never throws. */
export function hasCode(error: unknown, ...codes: string[]): boolean {
  try {
    return codes.includes(systemErrorCode(error))
  } catch {
    // A handler can throw an object whose getters throw.
    return false
  }
}
