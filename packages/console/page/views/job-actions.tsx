// The actions on a queue and its jobs.

import type { JSX } from 'preact'
import type { ShownJob } from '../../dist/index.js'
import { Action, type Plan } from '../actions.js'
import { call, type InputOf } from '../calls.js'
import { counted, shortId } from '../format.js'
import { Text } from '../parts.js'
import { type Listing, type Queue, WithError } from './job-parts.js'

/** A sentence for the preview of an action that makes jobs due. */
export async function pauseNoteOf(queue: string): Promise<string> {
  const { isPaused } = await call('queue', { queue })
  return isPaused ? ' The queue is paused, so nothing starts until it is resumed.' : ''
}

export function JobActions({
  topic,
  job: { id, state, isSuspect },
}: {
  topic: string
  job: ShownJob
}): JSX.Element | null {
  if (state === 'done') return null
  const name = (
    <strong>
      <Text text={shortId(id)} />
    </strong>
  )
  const retrying = async (): Promise<Plan> => ({
    effect: (
      <p>
        The job {name} will run again, with all its attempts.{await pauseNoteOf(topic)}
      </p>
    ),
    run: async () =>
      (await call('retryJob', { queue: topic, id })).retried
        ? 'The job is waiting again.'
        : 'The job was already retried, or removed.',
  })
  const cancelling = {
    effect: (
      <p>
        The job {name} will not start again. If it is running, its signal aborts, and it is cancelled once its handler
        has ended.
      </p>
    ),
    run: async () =>
      (await call('cancelJob', { queue: topic, id })).cancelled
        ? 'The job is cancelled.'
        : 'The job has already finished, or was removed.',
  }
  const running = async (): Promise<Plan> => ({
    effect: (
      <p>
        The job {name} will be due now, and keeps its attempts.
        {isSuspect && ' It is a suspect, and may end its worker again.'}
        {await pauseNoteOf(topic)}
      </p>
    ),
    run: async () =>
      (await call('retryDelayedJob', { queue: topic, id })).retried
        ? 'The job is due now.'
        : 'The job is no longer delayed.',
  })
  return state === 'failed' || state === 'cancelled' ? (
    <Action label="Retry" title="Retry this job?" topic={topic} plan={retrying} />
  ) : (
    <span class="actions">
      {state === 'delayed' && <Action label="Run now" title="Run this job now?" topic={topic} plan={running} />}
      <Action
        label="Cancel job"
        dismissLabel="Keep job"
        title="Cancel this job?"
        topic={topic}
        isDestructive
        plan={() => cancelling}
      />
    </span>
  )
}

export function RetryDelayedAction({ topic, tenant, error }: Listing): JSX.Element {
  const choice = { queue: topic, tenant, error }
  const plan = async (): Promise<Plan> => {
    const { count } = await call('planRetryJobs', { ...choice, delayed: true })
    const others = 'Jobs that were only added for later, or postponed, keep their times.'
    if (count === 0) return { effect: `No such job waits for a retry. ${others}` }
    return {
      effect: (
        <p>
          <strong>{counted(count, 'delayed job')}</strong> of {tenant === undefined ? topic : 'this tenant'}{' '}
          {error === undefined ? 'with a failed attempt or a crash' : <WithError error={error} />} will be due now.{' '}
          {others}
          {await pauseNoteOf(topic)}
        </p>
      ),
      run: async () => `Made ${counted((await call('retryDelayedJobs', choice)).retried, 'job')} due.`,
    }
  }
  return <Action label="Retry now" title="Retry the delayed jobs now?" topic={topic} plan={plan} />
}

export function RetryFilteredAction({ topic, tenant, error }: Listing & { error: string }): JSX.Element {
  const choice = { queue: topic, tenant, error }
  const plan = async (): Promise<Plan> => {
    const { count, ...limits } = await call('planRetryJobs', choice)
    if (count === 0) return { effect: 'No such job is failed any more.' }
    return {
      effect: (
        <p>
          <strong>{counted(count, 'failed job')}</strong> of {tenant === undefined ? topic : 'this tenant'}{' '}
          <WithError error={error} /> will run again, with all {count === 1 ? 'its' : 'their'} attempts.
          {await pauseNoteOf(topic)}
        </p>
      ),
      run: async () => `Retried ${counted((await call('retryJobs', { ...choice, ...limits })).retried, 'job')}.`,
    }
  }
  return <Action label="Retry these" title="Retry the jobs with this error?" topic={topic} isPrimary plan={plan} />
}

export function RemoveAction({ topic, job: { id, state } }: { topic: string; job: ShownJob }): JSX.Element {
  const plan = {
    effect: (
      <p>
        The job{' '}
        <strong>
          <Text text={shortId(id)} />
        </strong>{' '}
        will be {state === 'running' ? 'cancelled and removed' : 'removed'}, and its id becomes free. This cannot be
        undone.
      </p>
    ),
    run: async () =>
      (await call('removeJob', { queue: topic, id })).removed ? 'The job is removed.' : 'The job was already removed.',
  }
  return <Action label="Remove" title="Remove this job?" topic={topic} isDestructive plan={() => plan} />
}

export function PauseAction({ queue, isPaused }: Queue): JSX.Element {
  const label = isPaused ? 'Resume' : 'Pause'
  const plan = {
    effect: isPaused ? (
      <p>The workers of {queue} start its waiting jobs again.</p>
    ) : (
      <p>
        No job of {queue} starts until it is resumed, also after a restart. Running jobs continue, and jobs can be
        added.
      </p>
    ),
    run: async () => {
      await call('pauseQueue', { queue, isPaused: !isPaused })
      return `The queue is ${isPaused ? 'resumed' : 'paused'}.`
    },
  }
  return <Action label={label} title={`${label} this queue?`} topic={queue} plan={() => plan} />
}

export async function planClear(queue: string, state: InputOf<'clearQueue'>['state']): Promise<Plan> {
  const { counts, end, countedAt } = await call('queue', { queue })
  if (counts[state] === 0) return { effect: `No job is ${state} any more.` }
  return {
    effect: (
      <p>
        <strong>{counted(counts[state], `${state} job`)}</strong> will be removed from {queue}, and their ids become
        free. This cannot be undone.
      </p>
    ),
    run: async () => `Cleared ${counted((await call('clearQueue', { queue, state, end, countedAt })).cleared, 'job')}.`,
  }
}
