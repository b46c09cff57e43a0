// The overview, and the lists of all topics, queues and groups.

import type { JSX } from 'preact'
import { Attention, concernsOf } from '../attention.js'
import { isFull } from '../backpressure.js'
import { Diagram, drawnTopics, topicsInFlow } from '../diagram.js'
import { count, counted, duration, percent, rate, size } from '../format.js'
import { lettersOfGroup, type TopicSummary, upTo, useLive, VIEW_OF_KIND } from '../live.js'
import { Await, Badge, Card, Field, type Figure, Figures, Heading, Note, Table, Text } from '../parts.js'
import { href, type Params } from '../route.js'
import { outputLinks } from './group.js'
import { BusiestQueues, countCell, failedCell, nameCell, queueFigures, waitCell, workersCell } from './queue-summary.js'

export function OverviewView({ all }: Params): JSX.Element {
  const live = useLive()
  return (
    <>
      <Heading title="Overview" />
      <Await of={live}>
        {(overview) => {
          const { store } = overview
          const queues = overview.topics.filter(({ kind }) => kind === 'queue')
          const topics = overview.topics.filter(({ kind }) => kind !== 'queue')
          const has = (wanted: TopicSummary['kind']): boolean => topics.some(({ kind }) => kind === wanted)
          // A log that has only queues, and their dead letters, is described by its jobs.
          const hasRecords =
            queues.length === 0 || has('topic') || has('entities') || queues.some(({ groups }) => groups?.length)
          const sum = (of: (topic: TopicSummary) => number | undefined): number =>
            topics.reduce((all, topic) => all + (of(topic) ?? 0), 0)
          const pending = sum(({ letters }) => letters?.pending)
          const bound = upTo(topics.find(({ letters }) => letters?.isComplete === false)?.letters)
          // A zero is not known before every topic has been checked.
          const total = (value: number): string =>
            value === 0 && overview.covered < overview.topics.length ? '…' : count(value)
          const lag = overview.topics.flatMap(({ groups = [] }) => groups).reduce((all, group) => all + group.lag, 0)
          const letters: Figure = ['Dead letters', bound + total(pending), pending > 0 && 'bad']
          const storeLag: Figure | undefined = store && ["Store's lag", duration(store.lagSeconds)]
          const flowing = topicsInFlow(overview.topics)
          const drawn = drawnTopics(flowing)
          return (
            <>
              <Attention
                concerns={concernsOf(overview, live.cluster.value)}
                overview={overview}
                showsAll={all !== undefined}
              />
              {queues.length > 0 && (
                <Figures
                  figures={[
                    ...queueFigures(queues, total),
                    ...(hasRecords ? [] : [has('dead letters') && letters, storeLag]),
                  ]}
                />
              )}
              {queues.length > 0 && <BusiestQueues topics={queues} />}
              {hasRecords && (
                <Figures
                  figures={[
                    ['Appends', rate(live.history.length === 0 ? undefined : sum(({ rate }) => rate))],
                    ['Records', total(sum(({ records }) => records))],
                    ['Lag in records, at most', total(lag)],
                    letters,
                    has('entities') && ['Reminders', total(sum(({ reminders }) => reminders?.pending))],
                    storeLag,
                  ]}
                />
              )}
              {hasRecords && (
                <Card
                  title="Flow"
                  aside={
                    drawn.length < flowing.length && (
                      <a href={href('topics')}>
                        {drawn.length} of {counted(flowing.length, 'topic')}; list all
                      </a>
                    )
                  }
                >
                  {drawn.length === 0 ? <Note>There are no topics yet.</Note> : <Diagram topics={drawn} />}
                </Card>
              )}
            </>
          )
        }}
      </Await>
    </>
  )
}

const ROWS_AT_ONCE = 100

/** A list with a filter, which is kept in the URL without adding to the history. */
function Filtered<Item>(props: {
  view: string
  title: string
  filter: string | undefined
  head: string[]
  children?: JSX.Element
  items(topics: TopicSummary[]): Item[]
  textOf(item: Item): string
  row(item: Item): JSX.Element['props']['children'][]
}): JSX.Element {
  const { view, title, filter = '', head, items, textOf, row } = props
  const type = (event: InputEvent): void =>
    location.replace(href(view, { filter: (event.currentTarget as HTMLInputElement).value || undefined }))
  return (
    <>
      <Heading title={title}>
        {props.children}
        <Field label="Filter by name" type="search" defaultValue={filter} onInput={type} />
      </Heading>
      <Await of={useLive()}>
        {({ topics, covered }) => {
          const found = items(topics).filter((item) => textOf(item).toLowerCase().includes(filter.toLowerCase()))
          return (
            <Card>
              <Table
                head={head}
                rows={found.map(row)}
                isComplete
                rowsAtOnce={ROWS_AT_ONCE}
                empty={`There are no ${filter && 'such '}${title.toLowerCase()}.`}
              />
              {covered < topics.length && (
                <Note>
                  Checked {count(covered)} of {counted(topics.length, 'topic')} so far…
                </Note>
              )}
            </Card>
          )
        }}
      </Await>
    </>
  )
}

export const TopicsView = ({ filter }: Params): JSX.Element => (
  <Filtered
    view="topics"
    title="Topics"
    filter={filter}
    head={['*Topic', 'Codec', '#Partitions', '#Records', '#Size', '#Rate', '#Groups']}
    items={(topics) => topics}
    textOf={({ name, kind }) => (kind === 'topic' ? name : `${name} ${kind}`)}
    row={({
      name,
      kind,
      codec,
      partitions,
      records,
      storedBytes,
      rate: perSecond,
      groups,
      letters,
      backlog,
      buffer,
      error,
    }) => [
      <>
        <a href={href(VIEW_OF_KIND[kind], { topic: name })}>{name}</a>{' '}
        {(kind === 'entities' || kind === 'queue') && <Badge tone="info">{kind}</Badge>}
        {buffer && <Badge tone={isFull({ buffer }) ? 'warning' : 'plain'}>{percent(buffer.fill)} full</Badge>}
        {backlog && <Badge>{count(backlog.messages)} waiting</Badge>}
        {letters && (
          <Badge tone={letters.pending > 0 ? 'bad' : 'plain'}>
            {upTo(letters) + counted(letters.pending, 'dead letter')}
          </Badge>
        )}
        {error && <Badge tone="bad">cannot be read</Badge>}
      </>,
      ...[
        codec,
        count(partitions),
        // Most of a queue's records are its own entries.
        kind === 'queue' ? '–' : records === undefined ? '…' : count(records),
        storedBytes === undefined ? '…' : size(storedBytes),
        rate(kind === 'queue' ? undefined : perSecond),
        groups?.length ?? '…',
      ],
    ]}
  >
    <a class="button" href={href('recurring')}>
      Recurring records
    </a>
  </Filtered>
)

const QUEUE_COLUMNS = [
  '#Waiting',
  '#Delayed',
  '#Running',
  '#Done',
  '#Failed',
  '#Cancelled',
  '#Longest wait',
  '#Workers',
]

export const QueuesView = ({ filter }: Params): JSX.Element => (
  <Filtered
    view="queues"
    title="Queues"
    filter={filter}
    head={['*Queue', ...QUEUE_COLUMNS]}
    items={(topics) => topics.filter(({ kind }) => kind === 'queue')}
    textOf={({ name }) => name}
    row={(topic) => {
      const { queue } = topic
      if (queue === undefined) return [nameCell(topic), ...QUEUE_COLUMNS.map(() => '…')]
      const { waiting, delayed, running, done, cancelled } = queue.counts
      return [
        nameCell(topic),
        ...[waiting, delayed, running, done].map(countCell),
        failedCell(queue),
        countCell(cancelled),
        waitCell(queue),
        workersCell(queue),
      ]
    }}
  />
)

export const GroupsView = ({ filter }: Params): JSX.Element => {
  const overview = useLive().value
  const lettersCell = (topic: string, group: string): JSX.Element | string => {
    const { pending, text } = lettersOfGroup(overview, topic, group)
    return pending > 0 ? <Badge tone="bad">{text}</Badge> : text
  }
  return (
    <Filtered
      view="groups"
      title="Groups"
      filter={filter}
      head={['*Group', 'Topic', 'Writes to', '#Members', '#Rate', '#Lag', '#Behind', '#Retrying', '#Dead letters']}
      items={(topics) => topics.flatMap(({ name, groups = [] }) => groups.map((group) => ({ ...group, topic: name })))}
      textOf={({ topic, group, outputs = [] }) => [group, topic, ...outputs].join(' ')}
      row={({ topic, group, outputs, isPaused, members, rate: perSecond, lag, lagSeconds, retrying }) => [
        <>
          <a href={href('group', { topic, group })}>
            <Text text={group} />
          </a>{' '}
          {isPaused && <Badge tone="warning">paused</Badge>}
        </>,
        <a key="topic" href={href('topic', { topic })}>
          {topic}
        </a>,
        outputs ? (
          <div key="outputs">
            {outputLinks(outputs).flatMap((link, index) => [index > 0 && <br key={index} />, link])}
          </div>
        ) : (
          '–'
        ),
        ...[
          overview?.knowsMembers ? count(members) : '?',
          rate(perSecond),
          count(lag),
          lagSeconds === undefined ? '?' : duration(lagSeconds),
        ],
        count(retrying),
        lettersCell(topic, group),
      ]}
    />
  )
}
