// A topic, with tabs for its records, its scheduled records and its details.

import type { JSX } from 'preact'
import { useCall } from '../calls.js'
import { Chart } from '../chart.js'
import { count, counted, percent, rate, size } from '../format.js'
import { useLive, VIEW_OF_KIND } from '../live.js'
import { Await, Card, Figures, Heading, Note, Table, Text } from '../parts.js'
import { href, type Params } from '../route.js'
import { Records } from './records.js'

const OWN_TABS = { entities: 'Entities', 'dead letters': 'Dead letters', queue: 'Jobs' }

/** An entity topic, a dead-letter topic or a queue has an extra tab, which comes first. */
export function Tabs({ topic, current }: { topic: string; current: string }): JSX.Element {
  const kind = useLive().value?.topics.find(({ name }) => name === topic)?.kind ?? 'topic'
  const own = current === 'letters' ? 'dead letters' : current === 'entities' || current === 'queue' ? current : kind
  const tabs = [
    ...(own === 'topic' ? [] : [[VIEW_OF_KIND[own], OWN_TABS[own]]]),
    ['topic', own === 'entities' ? 'Events' : 'Records'],
    ...(own === 'topic' || own === 'queue' ? [['scheduled', 'Scheduled']] : []),
    ['details', 'Details'],
  ]
  return (
    <nav class="tabs" aria-label="Views of the topic">
      {tabs.map(([view, label]) => (
        <a key={view} href={href(view, { topic })} aria-current={view === current ? 'page' : undefined}>
          {label}
        </a>
      ))}
    </nav>
  )
}

export const TopicView = (params: Params): JSX.Element => (
  <>
    <Heading kind="Topic" title={params['topic'] ?? ''} />
    <Tabs topic={params['topic'] ?? ''} current="topic" />
    <Records params={params} />
  </>
)

export function DetailsView({ topic = '' }: Params): JSX.Element {
  const summary = useLive().value?.topics.find(({ name }) => name === topic)
  return (
    <>
      <Heading kind="Topic" title={topic} />
      <Tabs topic={topic} current="details" />
      <Await of={useCall('topic', { topic }, 5000)}>
        {({ stats: { records, storedBytes, scheduled, buffer, partitions, groups }, config }) => (
          <>
            <Figures
              figures={[
                ['Appends', rate(summary?.rate)],
                ['Records', count(records)],
                ['Stored', size(storedBytes)],
                buffer && ['Buffer', `${percent(buffer.fill)} of ${size(buffer.bytesMax)}`],
                scheduled !== undefined && ['Scheduled', count(scheduled)],
              ]}
            />
            {config.owner === 'queue' && (
              <Note>These figures count jobs that are gone, and the queue's own entries.</Note>
            )}
            {buffer && (
              <Note>
                {buffer.slowestGroup === null ? (
                  'This buffer frees nothing until a group reads it.'
                ) : (
                  <>
                    This buffer frees what all groups have read. Its fullest partition waits for{' '}
                    <Text text={buffer.slowestGroup} />.
                  </>
                )}
              </Note>
            )}
            <Chart title="Appends per second" topic={topic} read={({ rate }) => rate} />
            <Card title="Groups">
              <Table
                isComplete
                head={['*Group', '#Lag']}
                empty="No group reads this topic."
                rows={groups.map(({ group, lag }) => [
                  <a key="group" href={href('group', { topic, group })}>
                    <Text text={group} />
                  </a>,
                  count(lag),
                ])}
              />
            </Card>
            <Card title="Partitions" aside={counted(partitions.length, 'partition')}>
              <Table
                isComplete
                head={['Partition', '#First offset', '#Next offset', '#Stored', '#Segments']}
                empty=""
                rows={partitions.map(({ partition, first, next, storedBytes, segments }) => [
                  <a key="partition" href={href('topic', { topic, partition })}>
                    {partition}
                  </a>,
                  ...[count(first), count(next), size(storedBytes), count(segments)],
                ])}
              />
            </Card>
            <Card title="Settings">
              <dl class="facts">
                {Object.entries(config).flatMap(([name, value]) => [
                  <dt key={name}>{name}</dt>,
                  <dd key={`${name} value`} class="mono">
                    {typeof value === 'string' ? value : JSON.stringify(value)}
                  </dd>,
                ])}
              </dl>
            </Card>
          </>
        )}
      </Await>
    </>
  )
}
