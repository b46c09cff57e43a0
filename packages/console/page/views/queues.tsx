// A queue with its jobs in one state, and one job.

import type { JSX } from 'preact'
import type { ShownJob } from '../../dist/index.js'
import { Action, type Plan } from '../actions.js'
import { FULL, ownerName } from '../attention.js'
import { call, type InputOf, type OutputOf, useCall } from '../calls.js'
import { count, counted, duration, preciseDuration, shortId } from '../format.js'
import { DecodeFailure } from '../forms.js'
import {
  Await,
  Badge,
  Card,
  Failure,
  Field,
  Figures,
  Heading,
  Note,
  Preview,
  Table,
  Text,
  Time,
  type Tone,
  Value,
} from '../parts.js'
import { href, type Params, submitTo } from '../route.js'
import { Failures } from './failures.js'
import { JobCharts } from './job-charts.js'
import { Tabs } from './topic.js'

type State = ShownJob['state']

const CANCELLING = 'cancelled, but its handler has not ended'
type Queue = OutputOf<'queue'>

const POLL_MS = 2000
/** A list with few matches for an error reads every job of its state. */
const SEARCH_POLL_MS = 15_000
const PAGE_JOBS = 25

/** Each state's tone, and the name of the time that a list shows. */
export const STATES: Record<State, [tone: Tone, time: string]> = {
  waiting: ['plain', 'Added'],
  delayed: ['plain', 'Due'],
  running: ['info', 'Started'],
  done: ['good', 'Finished'],
  failed: ['bad', 'Finished'],
  cancelled: ['warning', 'Finished'],
}

const hasErrors = (state: string): boolean => state === 'failed' || state === 'delayed'

export const JobLink = ({ topic, text }: { topic: string; text: string }): JSX.Element => (
  <a class="key" href={href('job', { topic, id: text })}>
    <Text text={shortId(text)} />
  </a>
)

const processOf = ({ host, pid }: { host: string | null; pid: number | null }): string =>
  host === null || pid === null ? 'an unknown process' : ownerName({ member: { host, pid } })

/** Why the job is held back, and until when. */
function suspicionOf({ state, isSuspect }: ShownJob): string {
  if (!isSuspect) return ''
  if (state === 'delayed') return ', so it is a suspect, and is delayed until it is due'
  return state === 'waiting' ? ', so it is a suspect; a thread starts one of those at a time' : ', so it is a suspect'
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
  const retrying = {
    effect: <p>The job {name} will run again, with all its attempts.</p>,
    run: async () =>
      (await call('retryJob', { queue: topic, id })).retried
        ? 'The job is waiting again.'
        : 'The job was already retried, or removed.',
  }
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
  const running = {
    effect: (
      <p>
        The job {name} will be due now, and keeps its attempts.
        {isSuspect && ' It is a suspect, and may end its worker again.'}
      </p>
    ),
    run: async () =>
      (await call('retryDelayedJob', { queue: topic, id })).retried
        ? 'The job is due now.'
        : 'The job is no longer delayed.',
  }
  return state === 'failed' || state === 'cancelled' ? (
    <Action label="Retry" title="Retry this job?" topic={topic} plan={() => retrying} />
  ) : (
    <span class="actions">
      {state === 'delayed' && <Action label="Run now" title="Run this job now?" topic={topic} plan={() => running} />}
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

function RetryDelayedAction({ topic, tenant, error }: Listing): JSX.Element {
  const plan = {
    effect: (
      <p>
        All delayed jobs of {tenant === undefined ? topic : 'this tenant'}{' '}
        {error === undefined ? 'that have a failed attempt or are suspects' : <WithError error={error} />} will be due
        now. Jobs that were only added for later, or postponed, keep their times.
      </p>
    ),
    run: async () =>
      `Made ${counted((await call('retryDelayedJobs', { queue: topic, tenant, error })).retried, 'job')} due.`,
  }
  return <Action label="Retry now" title="Retry the delayed jobs now?" topic={topic} plan={() => plan} />
}

function RetryFilteredAction({ topic, tenant, error }: Listing & { error: string }): JSX.Element {
  const plan = {
    effect: (
      <p>
        All failed jobs of {tenant === undefined ? topic : 'this tenant'} <WithError error={error} /> will run again,
        with all their attempts.
      </p>
    ),
    run: async () =>
      `Retried ${counted((await call('retryAllJobs', { queue: topic, tenant, error })).retried, 'job')}.`,
  }
  return (
    <Action label="Retry these" title="Retry the jobs with this error?" topic={topic} isPrimary plan={() => plan} />
  )
}

const WithError = ({ error }: { error: string }): JSX.Element => (
  <>
    whose error contains{' '}
    <strong>
      <Text text={shortId(error)} />
    </strong>
  </>
)

function RemoveAction({ topic, job: { id, state } }: { topic: string; job: ShownJob }): JSX.Element {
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

function PauseAction({ queue, isPaused }: Queue): JSX.Element {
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

async function planClear(queue: string, state: InputOf<'clearQueue'>['state']): Promise<Plan> {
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

interface Listing {
  topic: string
  state: State
  tenant: string | undefined
  /** A part of the jobs' errors. */
  error: string | undefined
  /** Where each page up to this one ends. A list can only be read forwards, so the URL holds the way back. */
  ends: number[]
}

function Pages({ ends, next, ...params }: Listing & { next: number | undefined }): JSX.Element | null {
  if (ends.length === 0 && next === undefined) return null
  const link = (label: string, to: number[]): JSX.Element => (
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

function Jobs(listing: Listing): JSX.Element {
  const { topic, state, tenant, error, ends } = listing
  const input = { queue: topic, state, tenant, error, after: ends.at(-1), limit: PAGE_JOBS, isBrief: true }
  const loaded = useCall('jobPage', input, error === undefined ? POLL_MS : SEARCH_POLL_MS)
  // A filtered list has no count, and so no Clear, which would take the other jobs too.
  const { count: all = 0, next } = loaded.value ?? {}
  const hasTenants = tenant === undefined && loaded.value?.jobs.some((job) => job.tenant !== undefined)
  const isComplete = ends.length === 0 && next === undefined
  return (
    <Card
      title={`${state[0].toUpperCase()}${state.slice(1)} jobs`}
      aside={
        <span class="actions">
          {!isComplete && `${STATES[state][1] === 'Finished' ? 'newest' : 'oldest'} first`}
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
              STATES[state][1],
              '#Attempts',
              hasErrors(state) ? '*Error and input' : '*Input',
              '',
            ]}
            empty={`No ${ends.length > 0 ? 'further ' : ''}job ${tenant === undefined ? '' : 'of this tenant '}is ${state}${error === undefined ? '' : ' with this error'}.`}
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

export const JobPreview = ({ job: { input, error, progress, isDamaged } }: { job: ShownJob }): JSX.Element => (
  <>
    {error !== undefined && (
      <span class="error brief">
        <Text text={error} />
      </span>
    )}
    <Preview shown={input} absent={isDamaged ? 'damaged' : 'no input'} />
    {progress && <Preview shown={progress} />}
  </>
)

const Facts = ({
  facts,
}: {
  facts: [name: string, value: JSX.Element | string | false | undefined][]
}): JSX.Element => (
  <dl class="facts">
    {facts.flatMap(([name, value]) =>
      value ? [<dt key={name}>{name}</dt>, <dd key={`${name} value`}>{value}</dd>] : [],
    )}
  </dl>
)

function Workers({ queue, workers, oldestRunning: oldest }: Queue): JSX.Element {
  return (
    <Card title="Workers" aside={workers && count(workers.length)}>
      {oldest && (
        <Facts
          facts={[
            ['Oldest running job', oldest.id === null ? 'damaged' : <JobLink topic={queue} text={oldest.id} />],
            [
              'Started',
              <span key="time">
                <Time ms={oldest.startedAt} isRelative />{' '}
                {oldest.isOverlong && <Badge tone="warning">unusually long</Badge>}
              </span>,
            ],
            ['In', <Text key="process" text={processOf(oldest)} />],
          ]}
        />
      )}
      <Table
        isComplete
        head={['*Worker', 'State', '#Running', '#Parallel']}
        empty={workers ? 'The queue has no worker.' : 'Workers and progress are not stored in the files.'}
        rows={(workers ?? []).map((worker) => [
          <Text key="name" text={processOf(worker)} />,
          worker.blockedSeconds === undefined ? (
            worker.running > 0 ? (
              'busy'
            ) : (
              'idle'
            )
          ) : (
            <Badge key="state" tone="bad">{`blocked for ${duration(worker.blockedSeconds)}`}</Badge>
          ),
          count(worker.running),
          count(worker.parallel),
        ])}
      />
    </Card>
  )
}

function Limits({ limits }: Queue): JSX.Element {
  const { concurrency, concurrencyPerTenant, ratePerSecond, keepMs, keepFailedMs, keepMax, keepBytesMax } = limits
  const kept = (ms: number | undefined, most: number | undefined, bytes?: number): string =>
    `${ms === undefined ? 'without a time limit' : `for ${duration(ms / 1000)}`}${most === undefined ? '' : `, at most ${count(most)}`}${bytes === undefined ? '' : ` and ${count(bytes)} bytes`}`
  return (
    <Card title="Limits">
      <Facts
        facts={[
          ['Running jobs', String(concurrency ?? 'no limit')],
          ['Per tenant', String(concurrencyPerTenant ?? 'no limit')],
          ['Starts per second', String(ratePerSecond ?? 'no limit')],
          ['Done jobs', `kept ${kept(keepMs, keepMax, keepBytesMax)}`],
          ['Failed jobs', `kept ${kept(keepFailedMs, limits.keepFailedMax)}`],
        ]}
      />
    </Card>
  )
}

export function QueueView({ topic = '', state: given = '', tenant, error: searched, after = '' }: Params): JSX.Element {
  const loaded = useCall('queue', { queue: topic }, POLL_MS)
  const state = Object.hasOwn(STATES, given) ? (given as State) : 'waiting'
  const error = (hasErrors(state) && searched) || undefined
  const ends = (after.match(/\d{1,15}/g) ?? []).map(Number)
  return (
    <>
      <Heading kind="Queue" title={topic}>
        {loaded.value?.isPaused && <Badge tone="warning">paused</Badge>}
        {loaded.value && <PauseAction {...loaded.value} />}
      </Heading>
      <Tabs topic={topic} current="queue" />
      <Await of={loaded}>
        {(queue) => (
          <>
            {queue.isDiskFull && (
              <Failure error={{ message: 'The disk is full, so adds are refused. Free some space, or clear jobs.' }} />
            )}
            {queue.isFull && <Failure error={{ message: `The index is full. ${FULL}` }} />}
            {queue.workers?.some(({ blockedSeconds }) => blockedSeconds) && (
              <Failure error={{ message: 'A worker is blocked. The list of workers, below, names its process.' }} />
            )}
            <Figures
              figures={[
                ['Waiting', count(queue.counts.waiting)],
                ['Longest wait', queue.counts.waiting > 0 ? duration(queue.waitingSeconds) : '–'],
                ['Delayed', count(queue.counts.delayed)],
                ['Running', count(queue.counts.running)],
                ['Failed', count(queue.counts.failed), queue.counts.failed > 0 && 'bad'],
              ]}
            />
            <JobCharts key={topic} queue={topic} />
            <Card>
              <div class="searches">
                <form
                  class="filters"
                  onSubmit={submitTo('job', { topic })}
                  onKeyDown={(event) => event.stopPropagation()}
                >
                  <Field label="Find a job by its id" name="id" required autocapitalize="off" />
                  <button type="submit">Find</button>
                </form>
                <form
                  key={JSON.stringify([tenant, error])}
                  class="filters"
                  onSubmit={submitTo('queue', { topic, state })}
                >
                  <Field label="Filter by tenant" name="tenant" defaultValue={tenant} autocapitalize="off" />
                  {hasErrors(state) && (
                    <Field label="Filter by error" name="error" defaultValue={error} autocapitalize="off" />
                  )}
                  <button type="submit">Filter</button>
                </form>
              </div>
              {tenant !== undefined && (
                <p class="status">
                  <span>
                    Only the jobs of{' '}
                    <strong>
                      <Text text={shortId(tenant)} />
                    </strong>{' '}
                    are listed.
                  </span>
                  <a href={href('queue', { topic, state, error })}>Show all tenants</a>
                </p>
              )}
              {error !== undefined && (
                <p class="status">
                  <span>
                    Only the jobs <WithError error={error} /> are listed. Case matters.
                  </span>
                  <a href={href('queue', { topic, state, tenant })}>Show all errors</a>
                </p>
              )}
            </Card>
            <nav class="tabs wraps" aria-label="States">
              {Object.entries(queue.counts).map(([name, jobs]) => (
                <a
                  key={name}
                  href={href('queue', { topic, state: name, tenant, error: hasErrors(name) ? error : undefined })}
                  aria-current={name === state ? 'page' : undefined}
                >
                  {(tenant ?? error) === undefined && count(jobs)} {name}
                </a>
              ))}
            </nav>
            {state === 'failed' && error === undefined && queue.counts.failed > 0 && (
              <Failures key={tenant} queue={queue} tenant={tenant} />
            )}
            <Jobs topic={topic} state={state} tenant={tenant} error={error} ends={ends} />
            <Workers {...queue} />
            <Limits {...queue} />
          </>
        )}
      </Await>
    </>
  )
}

function Job({ job }: { job: ShownJob }): JSX.Element {
  const { state, attempts, tenant, priority, input, progress, saved, result, error, stack, startedAt, durationMs } = job
  const time = (ms: number | undefined): JSX.Element | false => ms !== undefined && <Time ms={ms} />
  const values = {
    Progress: progress,
    'Saved state': saved,
    Result: result,
    Stack: stack !== undefined && ({ form: 'text', text: stack } as const),
  }
  return (
    <>
      {job.isDamaged && <Failure error={{ message: "A part of this job is damaged. Run 'walrus verify'." }} />}
      {error !== undefined && (
        <Card title="Error">
          <div class="error">
            <Value shown={{ form: 'text', text: error }} />
          </div>
        </Card>
      )}
      <Card>
        <Facts
          facts={[
            [
              'State',
              <Badge key="state" tone={STATES[state][0]}>
                {job.isCancelling ? `${state}: ${CANCELLING}` : state}
              </Badge>,
            ],
            ['Attempts', count(attempts)],
            ['Crashes', job.crashes !== undefined && `${job.crashes} in a row${suspicionOf(job)}`],
            [
              'Duration',
              durationMs !== undefined &&
                `${preciseDuration(durationMs / 1000)}${attempts > 1 ? ', in the last attempt' : ''}`,
            ],
            ['Running for', startedAt !== undefined && duration(Math.max(Date.now() - startedAt, 0) / 1000)],
            ['Tenant', tenant !== undefined && <Text text={tenant} />],
            ['Priority', String(priority)],
            ['Added', time(job.addedAt)],
            ['Due', time(job.dueAt)],
            ['Started', time(job.startedAt)],
            ['Finished', time(job.finishedAt)],
          ]}
        />
      </Card>
      <Card title="Input">
        <DecodeFailure shown={input} />
        <Value shown={input} />
      </Card>
      {Object.entries(values).map(
        ([title, shown]) =>
          shown && (
            <Card key={title} title={title}>
              <Value shown={shown} />
            </Card>
          ),
      )}
    </>
  )
}

export function JobView({ topic = '', id = '' }: Params): JSX.Element {
  const loaded = useCall('job', { queue: topic, id }, POLL_MS)
  return (
    <>
      <Heading
        kind={
          <>
            Job of <a href={href('queue', { topic })}>{topic}</a>
          </>
        }
        title={shortId(id)}
      >
        {loaded.value && <JobActions topic={topic} job={loaded.value} />}
        {loaded.value && <RemoveAction topic={topic} job={loaded.value} />}
      </Heading>
      <Await of={loaded}>
        {(job) => (job ? <Job job={job} /> : <Note>No job has this id. It may have expired, or been removed.</Note>)}
      </Await>
    </>
  )
}
