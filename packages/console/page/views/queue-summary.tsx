// The queues at a glance, for the overview and their list.

import type { JSX } from 'preact'
import { urgencyOf } from '../attention.js'
import { count, counted, duration, timeText, zoneName } from '../format.js'
import type { TopicSummary } from '../live.js'
import { Badge, Card, type Figure, Note, Sorted, Table } from '../parts.js'
import { href } from '../route.js'

type Queue = NonNullable<TopicSummary['queue']>

const QUEUES_SHOWN = 10

/** Zeros are faint, so that the other numbers stand out. */
export const countCell = (value: number): JSX.Element => <span class={value === 0 ? 'faint' : ''}>{count(value)}</span>

export const failedCell = ({ queue: topic, counts: { failed } }: Queue): JSX.Element =>
  failed === 0 ? (
    countCell(0)
  ) : (
    <a class="badge bad" href={href('queue', { topic, state: 'failed' })}>
      {count(failed)}
    </a>
  )

export const waitCell = ({ counts, waitingSeconds }: Queue): JSX.Element | string =>
  counts.waiting > 0 ? duration(waitingSeconds) : <span class="faint">–</span>

export function workersCell({ workers, counts }: Queue): JSX.Element | string {
  if (workers === undefined) return '?'
  const blocked = workers.filter(({ blockedSeconds }) => blockedSeconds !== undefined).length
  if (blocked > 0)
    return (
      <Sorted by={workers.length}>
        <Badge tone="bad">{`${count(blocked)} of ${count(workers.length)} blocked`}</Badge>
      </Sorted>
    )
  return workers.length === 0 && counts.waiting > 0 ? <Badge tone="warning">0</Badge> : countCell(workers.length)
}

export const nameCell = ({ name, queue, error }: TopicSummary): JSX.Element => (
  <>
    <a href={href('queue', { topic: name })}>{name}</a> {queue?.isPaused && <Badge tone="warning">paused</Badge>}
    {error && <Badge tone="bad">cannot be read</Badge>}
  </>
)

/** `total` formats a sum that may still be incomplete. */
export function queueFigures(topics: TopicSummary[], total: (value: number) => string): (Figure | false)[] {
  const queues = topics.flatMap(({ queue }) => queue ?? [])
  const sum = (of: (queue: Queue) => number | undefined): number =>
    queues.reduce((all, queue) => all + (of(queue) ?? 0), 0)
  const [waiting, failed] = [sum(({ counts }) => counts.waiting), sum(({ counts }) => counts.failed)]
  const longest = queues.reduce((most, { waitingSeconds }) => Math.max(most, waitingSeconds), 0)
  return [
    ['Waiting jobs', total(waiting)],
    ['Longest wait', waiting > 0 ? duration(longest) : '–'],
    ['Running jobs', total(sum(({ counts }) => counts.running))],
    queues.some(({ lastHour }) => lastHour) && ['Done in the last hour', total(sum(({ lastHour }) => lastHour?.done))],
    ['Failed jobs', total(failed), failed > 0 && 'bad'],
  ]
}

/** The attempts that a queue has made lately, or has yet to make. */
function workOf({ queue }: TopicSummary): number {
  const { done = 0, failed = 0, retried = 0 } = queue?.lastHour ?? {}
  return done + failed + retried + (queue ? queue.counts.running + queue.counts.waiting : 0)
}

const failedOf = ({ queue }: TopicSummary): number => queue?.counts.failed ?? 0

export function BusiestQueues({ topics }: { topics: TopicSummary[] }): JSX.Element {
  const urgencies = new Map(topics.map((topic) => [topic, urgencyOf(topic)]))
  const shown = topics
    .toSorted(
      (one, other) =>
        urgencies.get(other)! - urgencies.get(one)! || failedOf(other) - failedOf(one) || workOf(other) - workOf(one),
    )
    .slice(0, QUEUES_SHOWN)
  const sinceMs = topics.reduce((latest, { queue }) => Math.max(latest, queue?.countedSince ?? 0), 0)
  const head = [
    '*Queue',
    '#Waiting',
    '#Delayed',
    '#Running',
    '#Done in the last hour',
    '#Failed',
    '#Longest wait',
    '#Workers',
  ]
  return (
    <Card
      title="Queues"
      aside={
        shown.length < topics.length && (
          <a href={href('queues')}>
            {shown.length} of {counted(topics.length, 'queue')}; list all
          </a>
        )
      }
    >
      <Table
        head={head}
        isComplete={shown.length === topics.length}
        empty=""
        rows={shown.map((topic) => {
          const { queue } = topic
          if (queue === undefined) return [nameCell(topic), ...head.slice(1).map(() => '…')]
          return [
            nameCell(topic),
            countCell(queue.counts.waiting),
            countCell(queue.counts.delayed),
            countCell(queue.counts.running),
            queue.lastHour ? countCell(queue.lastHour.done) : '?',
            failedCell(queue),
            waitCell(queue),
            workersCell(queue),
          ]
        })}
      />
      {sinceMs > 0 && (
        <Note>
          Done jobs are counted in full since {timeText(sinceMs).slice(11, 16)} {zoneName()}, when a queue's service
          started. Before that, only those that were still kept count.
        </Note>
      )}
    </Card>
  )
}
