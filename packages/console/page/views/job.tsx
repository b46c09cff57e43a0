// One job.

import type { JSX } from 'preact'
import type { ShownJob } from '../../dist/index.js'
import { useCall } from '../calls.js'
import { count, duration, preciseDuration, shortId } from '../format.js'
import { DecodeFailure } from '../forms.js'
import { Await, Badge, Card, Failure, Heading, Note, Text, Time, Value } from '../parts.js'
import { href, type Params } from '../route.js'
import { JobActions, RemoveAction } from './job-actions.js'
import { CANCELLING, Facts, POLL_MS, STATES } from './job-parts.js'

/** Why the job is held back, and until when. */
function suspicionOf({ state, isSuspect }: ShownJob): string {
  if (!isSuspect) return ''
  if (state === 'delayed') return ', so it is a suspect, and is delayed until it is due'
  return state === 'waiting' ? ', so it is a suspect; a thread starts one of those at a time' : ', so it is a suspect'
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
