// The options that every kind of handler has, with one meaning. See docs/reference/handler-failures.md.

import { checkName, shown, TIMER_MS_MAX, WalrusError } from '@walrus-log/core'
import { inNoContext } from '../../runtime/async-context.js'
import * as z from '../../runtime/schema.js'
import type { CallWatcher } from './call-watcher.js'
import { summaryOf } from './error-text.js'

/** Given an attempt's number and the error that it threw, returns the delay in milliseconds before the next attempt, or undefined to give up. */
export type RetryPause = (attempt: number, error: unknown) => number | undefined

interface HandlerOptions {
  retryMs?: readonly number[] | RetryPause | undefined
  timeoutMs?: number | undefined
  deadLetters?: string | undefined
}

export interface FilledHandlerOptions {
  /** Throws a `RetryFault` if the user's function returns an invalid delay, or throws anything but the attempt's error. */
  pauseMs: RetryPause
  /** The longest delay that `pauseMs` can return. */
  pauseMsMax: number
  timeoutMs: number | undefined
  deadLetters: string | undefined
}

/** What the package's own callers tell an engine about their handler. They pass it among the options, under `HOSTED`. */
export interface Hosted {
  /** Set in one of a stage's threads. */
  watcher?: CallWatcher
  /** Set if the handler passes its calls to child processes. Commits are then sized and paced like those of a stage with one thread. */
  isInProcesses?: boolean
  /**
   * Set if the handler sends its records to entities. A closing log then waits for their answers instead of aborting the calls. `retryMs` is
   * trusted, and if it throws, the attempt does not count.
   */
  subscription?: {
    pauseMsMax: number
    /** Records only pass into a durable queue. Crashes then do not count against the running one, because the cause may be any in that queue. */
    isForwarded: boolean
  }
}

export const HOSTED = Symbol('hosted')

export const hostedOf = (options: object): Hosted => (options as { [HOSTED]?: Hosted })[HOSTED] ?? {}

/** A year. */
const PAUSE_MS_MAX = 365 * 24 * 3_600_000
const PAUSE_WORDS = `a number of milliseconds from 0 to ${PAUSE_MS_MAX}`

export const isPause = (ms: unknown): ms is number => typeof ms === 'number' && ms >= 0 && ms <= PAUSE_MS_MAX

/** A part of each engine's schema. */
export const handlerFields = () => ({
  retryMs: z.optional(
    z.known<readonly number[] | RetryPause>(
      (given) => typeof given === 'function' || (Array.isArray(given) && Array.from(given).every(isPause)),
      `a function, or an array in which each element is ${PAUSE_WORDS}`,
    ),
  ),
  timeoutMs: z.optional(
    z.known<number>((ms) => isPause(ms) && ms > 0, `a number of milliseconds above 0 and up to ${PAUSE_MS_MAX}`),
  ),
  deadLetters: z.optional(z.string()),
})

/** Takes options that have passed `handlerFields`. `topic` is the topic or queue being handled. */
export function fillHandlerOptions(
  { retryMs = [], timeoutMs, deadLetters }: HandlerOptions,
  topic: string,
): FilledHandlerOptions {
  if (deadLetters !== undefined) checkName('topic', deadLetters)
  if (deadLetters === topic)
    throw invalid('deadLetters', `dead letters in ${topic} itself would be redelivered forever; name another topic`)
  const filled = { timeoutMs: timeoutMs && Math.min(timeoutMs, TIMER_MS_MAX), deadLetters }
  if (typeof retryMs === 'function') return { ...filled, pauseMs: checkedPause(retryMs), pauseMsMax: PAUSE_MS_MAX }
  const pauses = [...retryMs]
  const pauseMsMax = pauses.length === 0 ? PAUSE_MS_MAX : pauses.reduce((one, other) => Math.max(one, other))
  return { ...filled, pauseMs: (attempt) => pauses[attempt - 1], pauseMsMax }
}

/** A fault of the user's `retryMs`. Its `cause` is what that function threw, or else the attempt's error. */
export class RetryFault extends Error {
  /** `attempt` names the record and its error. */
  errorFor(attempt: string): WalrusError {
    const message = `retryMs ${this.message} for ${attempt}; it must return ${PAUSE_WORDS}, or undefined to stop retrying`
    return new WalrusError('INVALID_ARGUMENT', message, { field: 'retryMs', cause: this.cause })
  }
}

function checkedPause(pauseMs: RetryPause): RetryPause {
  return (attempt, error) => {
    let ms: unknown
    try {
      ms = inNoContext(() => pauseMs(attempt, error))
    } catch (cause) {
      throw cause === error ? error : new RetryFault(`threw ${summaryOf(cause)}`, { cause })
    }
    if (ms === undefined || isPause(ms)) return ms
    throw new RetryFault(`returned ${shown(ms)}`, { cause: error })
  }
}

export function invalid(field: string, message: string): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', message, { field })
}
