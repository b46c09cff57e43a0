// A queue, with its jobs in one state.

import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { FULL, holdupsOf, ownerName } from '../attention.js'
import { useCall } from '../calls.js'
import { count, duration, shortId } from '../format.js'
import { Await, Badge, Card, Failure, Field, Figures, Heading, Table, Text, Time } from '../parts.js'
import { href, type Params, submitTo, trimField } from '../route.js'
import { Failures } from './failures.js'
import { PauseAction } from './job-actions.js'
import { JobCharts } from './job-charts.js'
import { Jobs } from './job-list.js'
import { Facts, hasErrors, JobLink, POLL_MS, type Queue, STATES, type State, WithError } from './job-parts.js'
import { Tabs } from './topic.js'

const processOf = ({ host, pid }: { host: string | null; pid: number | null }): string =>
  host === null || pid === null ? 'an unknown process' : ownerName({ member: { host, pid } })

function WorkerState({
  blockedSeconds,
  outage,
  shortage,
  running,
}: NonNullable<Queue['workers']>[number]): JSX.Element {
  if (blockedSeconds !== undefined) return <Badge tone="bad">{`blocked for ${duration(blockedSeconds)}`}</Badge>
  if (shortage !== undefined) return <Badge tone="warning">waits for room</Badge>
  if (outage !== undefined) return <Badge tone="bad">every batch fails</Badge>
  return <span>{running > 0 ? 'busy' : 'idle'}</span>
}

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
        head={['*Worker', 'State', '#Running jobs', '#At most']}
        empty={workers ? 'The queue has no worker.' : 'Workers and progress are not stored in the files.'}
        rows={(workers ?? []).map((worker) => [
          <Text key="name" text={processOf(worker)} />,
          <WorkerState key="state" {...worker} />,
          count(worker.running),
          count(worker.parallel),
        ])}
      />
    </Card>
  )
}

function Outage(queue: Queue): JSX.Element | null {
  const { outage, shortage } = holdupsOf(queue)
  if (shortage !== undefined)
    return <Failure error={{ message: `Jobs wait for room, which costs no attempt: ${shortage}` }} />
  if (outage === undefined) return null
  return (
    <Failure error={{ message: `Every batch fails, so the worker pauses, and no job loses an attempt. ${outage}` }} />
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

export function QueueView(params: Params): JSX.Element {
  const { topic = '', state: given = '', tenant, error: searched, span, after = '' } = params
  const loaded = useCall('queue', { queue: topic }, POLL_MS)
  const state = Object.hasOwn(STATES, given) ? (given as State) : 'waiting'
  const error = (hasErrors(state) && searched) || undefined
  const { pattern, variants } = state === 'failed' && error === undefined ? params : ({} as Params)
  const filters = useRef<HTMLFormElement>(null)
  // The fields follow the URL, and keep the focus.
  useEffect(() => filters.current?.reset(), [tenant, error])
  const ends = after.match(/\d{1,15}_\d{1,15}(?:\.\d+)?/g) ?? []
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
            <Outage {...queue} />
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
            <JobCharts key={topic} queue={topic} params={params} />
            <Card>
              <div class="searches">
                <form
                  class="filters"
                  onSubmit={submitTo('job', { topic })}
                  onKeyDown={(event) => event.stopPropagation()}
                >
                  <Field label="Find a job by its id" name="id" required autocapitalize="off" onChange={trimField} />
                  <button type="submit">Find</button>
                </form>
                <form ref={filters} class="filters" onSubmit={submitTo('queue', { topic, state, span })}>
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
                  <a href={href('queue', { topic, state, span, error })}>Show all tenants</a>
                </p>
              )}
              {error !== undefined && (
                <p class="status">
                  <span>
                    Only the jobs <WithError error={error} /> are listed. Case matters.
                  </span>
                  <a href={href('queue', { topic, state, span, tenant })}>Show all errors</a>
                </p>
              )}
              {pattern !== undefined && (
                <p class="status">
                  <span>
                    Only the jobs that have failed with{' '}
                    <strong>
                      <Text text={pattern} />
                    </strong>{' '}
                    are listed.
                  </span>
                  <a href={href('queue', { topic, state, span, tenant })}>Show all errors</a>
                </p>
              )}
            </Card>
            <nav class="tabs wraps" aria-label="States">
              {Object.entries(queue.counts).map(([name, jobs]) => (
                <a
                  key={name}
                  href={href('queue', { topic, state: name, span, tenant, error: hasErrors(name) ? error : undefined })}
                  aria-current={name === state ? 'page' : undefined}
                >
                  {(tenant ?? error) === undefined && count(jobs)} {name}
                </a>
              ))}
            </nav>
            {state === 'failed' && (error ?? pattern) === undefined && queue.counts.failed > 0 && (
              <Failures key={tenant} queue={queue} tenant={tenant} />
            )}
            <Jobs
              topic={topic}
              state={state}
              tenant={tenant}
              error={error}
              pattern={pattern}
              variants={variants}
              ends={ends}
            />
            <Workers {...queue} />
            <Limits {...queue} />
          </>
        )}
      </Await>
    </>
  )
}
