// The diagnostics channels on which handlers' attempts are published. Their messages differ only in how they name a job or a record.

import { type Channel, channel } from 'node:diagnostics_channel'

/** What the messages about jobs and about records have in common. */
export interface Attempt {
  /** The number of the attempt, as in the handler's context. */
  attempt: number
  /** How it has ended. Only a job can be `'cancelled'`. A process cannot report its own crash. */
  outcome: 'done' | 'retried' | 'failed' | 'postponed' | 'released' | 'cancelled'
  /** The handler's own time, in milliseconds. In a batch, it is that of the last call with this job or record. It is 0 if a job has failed without a call, as after its fifth crash. */
  durationMs: number
  /** What was thrown, if the outcome is `'failed'` or `'retried'`. From another thread or process, it is a copy without its class. */
  error?: unknown
  /** The milliseconds until the next attempt is due, if the outcome is `'retried'` or `'postponed'`. */
  delayMs?: number | undefined
}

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
export interface JobAttempt extends Attempt {
  /** The queue's name. */
  queue: string
  /** The job's id. */
  id: string
  /** The job's tenant. */
  tenant: string | undefined
}

/**
 * The message of the diagnostics channel `walrus-log:record:attempt`, which is to consumers and subscriptions what `walrus-log:job:attempt` is to
 * workers. Each record of a batch has its own. Subscribe in the thread that starts the handler, before it does.
 */
export interface RecordAttempt extends Attempt {
  /** The topic's name. */
  topic: string
  /** The consumer group. */
  group: string
  /** The record's partition. */
  partition: number
  /** The record's offset. */
  offset: number
}

export const jobAttempts: Channel = channel('walrus-log:job:attempt')
export const recordAttempts: Channel = channel('walrus-log:record:attempt')

/** Leaves out the error and the delay unless the outcome has them. Call it only if the channel has subscribers. */
export function publishAttempt(to: Channel, { error, delayMs, ...message }: JobAttempt | RecordAttempt): void {
  const { outcome } = message
  to.publish({
    ...message,
    ...((outcome === 'failed' || outcome === 'retried') && { error }),
    ...((outcome === 'postponed' || outcome === 'retried') && { delayMs: Math.ceil(delayMs ?? 0) }),
  })
}
