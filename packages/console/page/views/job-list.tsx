// A page of a queue's jobs in one state.

import type { JSX } from 'preact'
import { Action } from '../actions.js'
import { useCall } from '../calls.js'
import { count, counted, shortId } from '../format.js'
import { Await, Badge, Card, Table, Text, Time } from '../parts.js'
import { href } from '../route.js'
import { RetryGroupAction } from './failures.js'
import { JobActions, planClear, RetryDelayedAction, RetryFilteredAction } from './job-actions.js'
import { CANCELLING, hasErrors, JobLink, JobPreview, type Listing, POLL_MS, STATES } from './job-parts.js'

/** A list with few matches for an error reads every job of its state. */
const SEARCH_POLL_MS = 15_000
const PAGE_JOBS = 25

function Pages({ ends, next, ...params }: Listing & { next: string | undefined }): JSX.Element | null {
  if (ends.length === 0 && next === undefined) return null
  const link = (label: string, to: string[]): JSX.Element => (
    <a
      class="button"
      href={href('queue', { ...params, after: to.join('-') || undefined })}
      onClick={({ currentTarget }) => currentTarget.closest('.card')!.scrollIntoView()}
    >
      {label}
    </a>
  )
  return (
    <footer>
      Page {count(ends.length + 1)}
      <nav class="actions" aria-label="Pages">
        {ends.length > 1 && link('First', [])}
        {ends.length > 0 && link('Previous', ends.slice(0, -1))}
        {next !== undefined && link('Next', [...ends, next])}
      </nav>
    </footer>
  )
}

/** How many jobs have the error, if they fill several pages. */
function Matches({ topic, state, tenant, error }: Listing & { error: string }): JSX.Element {
  const { value } = useCall(
    'planRetryJobs',
    { queue: topic, tenant, error, delayed: state === 'delayed' },
    SEARCH_POLL_MS,
  )
  return <span>{value && counted(value.count, 'job')}</span>
}

export function Jobs(listing: Listing): JSX.Element {
  const { topic, state, tenant, error, pattern, ends } = listing
  const variants = listing.variants?.match(/\d{1,15}/g)?.map(Number)
  const [after, afterAt] = ends.at(-1)?.split('_').map(Number) ?? []
  const input = {
    queue: topic,
    state,
    tenant,
    error,
    pattern,
    variants,
    byTime: state !== 'waiting',
    after,
    afterAt,
    limit: PAGE_JOBS,
    isBrief: true,
  }
  const loaded = useCall('jobPage', input, (error ?? pattern) === undefined ? POLL_MS : SEARCH_POLL_MS)
  // A filtered list has no count, and so no Clear, which would take the other jobs too.
  const { count: all = 0, next: nextJob, nextAt = 0 } = loaded.value ?? {}
  const next = nextJob === undefined ? undefined : `${nextJob}_${nextAt}`
  const [, time] = STATES[state]
  const hasTenants = tenant === undefined && loaded.value?.jobs.some((job) => job.tenant !== undefined)
  const isComplete = ends.length === 0 && next === undefined
  return (
    <Card
      title={`${state[0].toUpperCase()}${state.slice(1)} jobs`}
      aside={
        <span class="actions">
          {isComplete
            ? (tenant ?? error ?? pattern) !== undefined && loaded.value && counted(loaded.value.jobs.length, 'job')
            : `${time === 'Finished' ? 'newest' : time === 'Due' ? 'soonest' : 'oldest'} first`}
          {!isComplete && error !== undefined && <Matches {...listing} error={error} />}
          {state === 'failed' && pattern !== undefined && error === undefined && Boolean(loaded.value?.jobs.length) && (
            <RetryGroupAction {...{ queue: topic, tenant, pattern }} />
          )}
          {state === 'delayed' && Boolean(loaded.value?.jobs.length) && <RetryDelayedAction {...listing} />}
          {state === 'failed' && error !== undefined && Boolean(loaded.value?.jobs.length) && (
            <RetryFilteredAction {...listing} error={error} />
          )}
          {all > 0 && state !== 'running' && (
            <Action
              label="Clear"
              title={`Clear the ${state} jobs?`}
              topic={topic}
              isDestructive
              plan={() => planClear(topic, state)}
            />
          )}
        </span>
      }
    >
      <Await of={loaded}>
        {({ jobs }) => (
          <Table
            isComplete={isComplete}
            head={[
              'Id',
              ...(hasTenants ? ['Tenant'] : []),
              time,
              '#Attempts',
              hasErrors(state) ? '*Error and input' : '*Input',
              '',
            ]}
            empty={`No ${ends.length > 0 ? 'further ' : ''}job ${tenant === undefined ? '' : 'of this tenant '}is ${state}${(error ?? pattern) === undefined ? '' : ' with this error'}.`}
            rows={jobs.map((job) => [
              <JobLink key="id" topic={topic} text={job.id} />,
              ...(hasTenants
                ? [
                    job.tenant !== undefined && (
                      <a key="tenant" class="key" href={href('queue', { topic, state, tenant: job.tenant, error })}>
                        <Text text={shortId(job.tenant)} />
                      </a>
                    ),
                  ]
                : []),
              <Time key="time" ms={job.finishedAt ?? job.startedAt ?? job.dueAt ?? job.addedAt} isRelative />,
              count(job.attempts),
              <span key="input" class="stack">
                {job.isCancelling && <Badge tone="warning">{CANCELLING}</Badge>}
                {job.crashes && (
                  <Badge tone="warning">{`${job.isSuspect ? 'suspect after ' : ''}${job.crashes} ${job.crashes === 1 ? 'crash' : 'crashes'}`}</Badge>
                )}
                <JobPreview job={job} />
              </span>,
              <JobActions key="actions" topic={topic} job={job} />,
            ])}
          />
        )}
      </Await>
      <Pages {...listing} next={next} />
    </Card>
  )
}
