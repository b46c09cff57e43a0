// A queue's failed jobs by error, and the actions that retry many of them.

import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { Action, type Plan } from '../actions.js'
import { call, type Loaded, type OutputOf, usePolling } from '../calls.js'
import { count, counted, shortId } from '../format.js'
import { Await, Card, Note, Preview, Table, Text, Time } from '../parts.js'
import { href } from '../route.js'
import { pauseNoteOf } from './job-actions.js'

type Queue = OutputOf<'queue'>

interface Choice {
  queue: string
  tenant: string | undefined
  pattern?: string
}

const RELOAD_MS = 5000
/** The jobs may change although their count does not. They are then grouped again after this multiple of the time that it took, or a minute. */
const SAME_COUNT_PAUSE_FACTOR = 50
const SAME_COUNT_PAUSE_MS_MAX = 60_000
const GROUPS_SHOWN = 8

/** Grouping reads every failed job's error, so it is repeated only after an action, or if the queue's figures have changed. */
function useFailures({ queue, counts, end }: Queue, tenant: string | undefined): Loaded<OutputOf<'failures'>> {
  const [loaded, setLoaded] = useState<Loaded<OutputOf<'failures'>>>({})
  const last = useRef<{ failed: number; end: number; againMs: number } | undefined>(undefined)
  usePolling(
    async (signal, changed) => {
      const [before, beganMs] = [last.current, performance.now()]
      const isCurrent = before?.failed === counts.failed && (before.end === end || beganMs < before.againMs)
      if (isCurrent && changed === undefined) return RELOAD_MS
      try {
        setLoaded({ value: await call('failures', { queue, tenant }, { signal }) })
        const pauseMs = Math.min(SAME_COUNT_PAUSE_FACTOR * (performance.now() - beganMs), SAME_COUNT_PAUSE_MS_MAX)
        // After an action, the queue's figures are still those from before it.
        last.current = changed === undefined ? { failed: counts.failed, end, againMs: beganMs + pauseMs } : undefined
      } catch (error) {
        last.current = undefined
        if (!signal.aborted) setLoaded(({ value }) => ({ value, error: error as Error }))
      }
      return RELOAD_MS
    },
    JSON.stringify([queue, tenant]),
  )
  return loaded
}

async function planRetry(choice: Choice): Promise<Plan> {
  const { queue, tenant, pattern } = choice
  const { count: all, groups, end, countedAt } = await call('failures', { queue, tenant })
  const chosen = groups.filter((group) => pattern === undefined || group.pattern === pattern)
  const jobs = pattern === undefined ? all : (chosen[0]?.count ?? 0)
  if (jobs === 0) return { effect: 'No such job is failed any more.' }
  const variants = pattern === undefined ? undefined : chosen[0].variants
  const shown = chosen.slice(0, GROUPS_SHOWN)
  const others = shown.reduce((left, group) => left - group.count, jobs)
  return {
    effect: (
      <>
        <p>
          <strong>{counted(jobs, 'failed job')}</strong>
          {tenant !== undefined && (
            <>
              {' of the tenant '}
              <strong>
                <Text text={shortId(tenant)} />
              </strong>
            </>
          )}{' '}
          will run again, with all {jobs === 1 ? 'its' : 'their'} attempts.{await pauseNoteOf(queue)}
        </p>
        <Table
          isComplete={others === 0}
          head={['*Error', '#Jobs']}
          rows={shown.map((group) => [<Text key="error" text={group.pattern} />, count(group.count)])}
          empty=""
        />
        {others > 0 && <Note>And {counted(others, 'job')} with other errors.</Note>}
      </>
    ),
    // `end` and `countedAt` limit the action to the jobs in the preview.
    run: async () =>
      `Retried ${counted((await call('retryJobs', { ...choice, variants, end, countedAt })).retried, 'job')}.`,
  }
}

export const RetryGroupAction = (choice: Required<Choice>): JSX.Element => (
  <Action
    label="Retry these"
    title="Retry the jobs with this error?"
    topic={choice.queue}
    plan={() => planRetry(choice)}
  />
)

export function Failures({ queue: described, tenant }: { queue: Queue; tenant: string | undefined }): JSX.Element {
  const { queue } = described
  const loaded = useFailures(described, tenant)
  const { value } = loaded
  return (
    <Card
      title="By error"
      aside={
        value &&
        value.count !== 0 && (
          <span class="actions">
            {counted(value.count, 'job')}
            <Action
              label="Retry all"
              title="Retry all failed jobs?"
              topic={queue}
              isPrimary
              plan={() => planRetry({ queue, tenant })}
            />
          </span>
        )
      }
    >
      <Await of={loaded}>
        {({ groups, others }) => (
          <>
            <Table
              isComplete={others === 0}
              rowsAtOnce={GROUPS_SHOWN}
              head={['*Error', '#Jobs', 'First', 'Last', '']}
              empty={`No job ${tenant === undefined ? '' : 'of this tenant '}is failed.`}
              rows={groups.map(({ pattern, variants, count: jobs, firstAt, lastAt, example: { error } }) => [
                <span key="error" class="stack">
                  <a
                    class="error"
                    href={href('queue', {
                      topic: queue,
                      state: 'failed',
                      tenant,
                      pattern,
                      variants: variants?.join('-'),
                    })}
                  >
                    <Text text={pattern || '(no message)'} />
                  </a>
                  {error !== pattern && <Preview shown={{ form: 'text', text: error }} />}
                </span>,
                count(jobs),
                <Time key="first" ms={firstAt} isRelative />,
                <Time key="last" ms={lastAt} isRelative />,
                <RetryGroupAction key="retry" {...{ queue, tenant, pattern }} />,
              ])}
            />
            {others > 0 && <Note>And {counted(others, 'job')} with other errors.</Note>}
          </>
        )}
      </Await>
    </Card>
  )
}
