// The timeline of one key, newest first.

import type { JSX } from 'preact'
import type { Sighting } from '../../dist/index.js'
import { useSearch } from '../calls.js'
import { count, counted } from '../format.js'
import { Badge, Card, Failure, Heading, Icon, type IconName, Note, Preview, Text, Time, type Tone } from '../parts.js'
import { href, type Params, useRepeats } from '../route.js'
import { ReminderCall, RunReminder } from './entities.js'
import { JobActions } from './job-actions.js'
import { JobLink, JobPreview, STATES } from './job-parts.js'
import { LetterActions } from './letter-actions.js'
import { RecordLink } from './records.js'
import { ScheduledActions } from './scheduled.js'

const ICON_OF: Record<Sighting['kind'], IconName> = {
  record: 'topic',
  event: 'entities',
  'dead letter': 'letters',
  reminder: 'clock',
  scheduled: 'clock',
  job: 'queue',
}
const SHOWN_MAX = 500

function toneOf(sighting: Sighting): Tone {
  if (sighting.kind === 'dead letter') return sighting.isPending ? 'bad' : 'plain'
  if (sighting.kind === 'job') return STATES[sighting.job.state][0]
  if (sighting.kind === 'reminder') return sighting.reminder.failures ? 'bad' : 'info'
  return sighting.kind === 'scheduled' ? 'info' : 'plain'
}

function Entry({ sighting, name }: { sighting: Sighting; name: string }): JSX.Element {
  const { topic, at, kind } = sighting
  const isPaused = kind === 'scheduled' ? sighting.isPaused : undefined
  return (
    <li class={toneOf(sighting)}>
      <span class="symbol">
        <Icon name={ICON_OF[kind]} />
      </span>
      <div class="stack">
        <span class="line wraps">
          <strong>{kind[0].toUpperCase() + kind.slice(1)}</strong> in{' '}
          <a href={href(kind === 'job' ? 'queue' : 'topic', { topic })}>{topic}</a>
          {kind === 'job' && <JobLink topic={topic} text={sighting.job.id} />}
          {kind === 'job' && <Badge tone={toneOf(sighting)}>{sighting.job.state}</Badge>}
          {'record' in sighting && <RecordLink topic={topic} record={sighting.record} />}
          {'record' in sighting && sighting.record.redriven && <Badge tone="info">redriven</Badge>}
          {'waitingFor' in sighting && sighting.waitingFor.length > 0 && (
            <Badge tone="warning">
              waiting for <Text text={sighting.waitingFor.join(', ')} />
            </Badge>
          )}
          {kind === 'dead letter' && (
            <Badge tone={toneOf(sighting)}>{sighting.isPending ? 'pending' : 'redriven or discarded'}</Badge>
          )}
          {kind === 'scheduled' && sighting.schedule && <Badge tone="info">recurring</Badge>}
          {isPaused ? <Badge tone="warning">paused</Badge> : <Time ms={at} />}
        </span>
        {kind === 'dead letter' && (
          <span class="error">
            <Text text={`${sighting.record.deadLetter!.group}: ${sighting.record.deadLetter!.error}`} />
          </span>
        )}
        {kind === 'reminder' ? (
          <ReminderCall reminder={sighting.reminder} />
        ) : kind === 'job' ? (
          <JobPreview job={sighting.job} />
        ) : (
          <Preview shown={kind === 'scheduled' ? sighting.value : sighting.record.value} />
        )}
      </div>
      {kind === 'dead letter' && sighting.isPending && (
        <LetterActions choice={{ topic, partition: sighting.record.partition, offset: sighting.record.offset }} />
      )}
      {kind === 'job' && <JobActions topic={topic} job={sighting.job} />}
      {kind === 'reminder' && <RunReminder topic={topic} reminder={{ ...sighting.reminder, key: name }} />}
      {kind === 'scheduled' && <ScheduledActions record={{ ...sighting, dueAt: at, isPaused }} />}
    </li>
  )
}

export function TimelineView({ key = '' }: Params): JSX.Element {
  const { value: found, error, isRunning, cancel } = useSearch('find', { key }, useRepeats())
  const ending = isRunning
    ? 'Searching…'
    : error || found?.end === 'failed'
      ? 'Incomplete.'
      : found?.end === 'complete'
        ? 'Complete.'
        : 'Cancelled.'
  const timeline = found?.timeline.toReversed().slice(0, SHOWN_MAX) ?? []
  const omitted = found === undefined ? 0 : found.omitted + found.timeline.length - timeline.length
  return (
    <>
      <Heading kind="Key" title={key}>
        {found?.entities.map(({ topic }) => (
          <a key={topic} class="button" href={href('entity', { topic, key })}>
            Entity in {topic}
          </a>
        ))}
      </Heading>
      <Card>
        <div class="status">
          <output>
            <strong>{ending}</strong>{' '}
            {found &&
              `Searched ${counted(found.recordsSearched, 'record')}, and ${count(found.topicsSearched)} of ${counted(found.topics, 'topic')}.`}
          </output>
          {isRunning && (
            <progress aria-label="Progress of the search" value={found?.topicsSearched} max={found?.topics} />
          )}
          {isRunning && (
            <button type="button" onClick={cancel}>
              Cancel
            </button>
          )}
        </div>
        <Failure error={error} />
        {found?.failures.slice(0, 20).map(({ topic, error }) => (
          <Failure key={topic} error={{ message: `${topic}: ${error}` }} />
        ))}
        <ol class="timeline">
          {timeline.map((sighting, index) => (
            <Entry key={index} sighting={sighting} name={key} />
          ))}
        </ol>
        {timeline.length === 0 && !isRunning && <Note>None of the searched records has exactly this key.</Note>}
        {omitted > 0 && <Note>{count(omitted)} older ones are left out. Search a topic for this key to see them.</Note>}
      </Card>
    </>
  )
}
