// The diagnostics channel on which workers publish their attempts.

import { type Channel, channel } from 'node:diagnostics_channel'
import type { AttemptOutcome } from './protocol/messages.js'

/**
 * The message of the diagnostics channel `walrus-log:job:attempt`. A worker publishes one as soon as it has an attempt's outcome, before
 * that is stored. Subscribe in the thread that calls `work`.
 *
 * @example
 * ```js
 * import { subscribe } from 'node:diagnostics_channel'
 *
 * subscribe('walrus-log:job:attempt', ({ queue, id, outcome, error }) => {
 *   if (outcome === 'failed') console.error({ queue, id, error })
 * })
 * ```
 */
export interface JobAttempt {
  /** The queue's name. */
  queue: string
  /** The job's id. */
  id: string
  /** The job's tenant. */
  tenant: string | undefined
  /** The number of the attempt, as in the handler's context. */
  attempt: number
  /** How it has ended. A worker cannot report its own crash. */
  outcome: Exclude<AttemptOutcome, 'crashed'>
  /** How long it took in the worker, in milliseconds. It is 0 if the job has failed without a call, as after its fifth crash. */
  durationMs: number
  /** What was thrown, if the outcome is `'failed'` or `'retried'`. From a job's own thread, it is a copy without its class. */
  error?: unknown
  /** The milliseconds until the job is due again, if the outcome is `'retried'` or `'postponed'`. */
  delayMs?: number | undefined
}

export const attempts: Channel = channel('walrus-log:job:attempt')
