// A consumer group: its lag, members and cursors, and the actions on it.

import type { JSX } from 'preact'
import { useRef } from 'preact/hooks'
import type { Shown } from '../../dist/index.js'
import { Action, type Plan } from '../actions.js'
import { ALONE } from '../attention.js'
import { bottlenecksOf, causedBy, waitOf } from '../backpressure.js'
import { call, type OutputOf, settings, useCall } from '../calls.js'
import { Chart } from '../chart.js'
import { count, counted, duration, position, withZone } from '../format.js'
import { lettersOfGroup, useLive } from '../live.js'
import {
  Await,
  Badge,
  Card,
  Figures,
  Heading,
  Key,
  Note,
  Preview,
  Table,
  Text,
  Time,
  TimeField,
  Value,
} from '../parts.js'
import { href, type Params } from '../route.js'
import { RecordLink } from './records.js'

type Name = { topic: string; group: string }

const planPause = (name: Name): Plan => ({
  effect:
    'Its consumers finish the records that they have, and then get none until the group is resumed, also after a restart.',
  run: async () => {
    const { members } = await call('pauseGroup', name)
    return members.some(({ partitions }) => partitions.length > 0)
      ? 'Paused. A member is still finishing its records.'
      : 'The group is paused.'
  },
})

/** The lag also counts the offsets that hold no record for this group. It serves as a bound if the records cannot be read, which must not prevent the action. */
async function waitingIn(name: Name, lag: number): Promise<string> {
  const counting = call('planReset', { ...name, to: 'end' }).then(({ effect }) => effect!)
  const { skipped, isExact } = await counting.catch(() => ({ skipped: lag, isExact: false }))
  return `${isExact ? '' : 'up to '}${counted(skipped, 'record')}`
}

const planResume = async (name: Name, lag: number): Promise<Plan> => ({
  effect: `Its consumers continue at the cursors, with ${await waitingIn(name, lag)} waiting.`,
  run: () => call('resumeGroup', name).then(() => 'The group is resumed.'),
})

/** Whether the group has handled records between two previews. A count that has stopped early says nothing about that. */
function hasMoved(before: OutputOf<'planReset'>, now: OutputOf<'planReset'>): boolean {
  const areExact = before.effect!.isExact && now.effect!.isExact
  const [one, other] = [before, now].map(({ partitions, effect }) =>
    JSON.stringify([partitions.map(({ from }) => from), areExact && effect]),
  )
  return one !== other
}

async function planReset(name: Name, given: string, isPaused: boolean): Promise<Plan> {
  const planned = await call('planReset', { ...name, to: position(given) })
  const { partitions, members, effect } = planned
  const { again, skipped, isExact } = effect!
  const bound = isExact ? '' : 'up to '
  // Reset to the previewed offsets, because `end` or a time could resolve differently a moment later.
  const to = Object.fromEntries(partitions.map(({ partition, to }) => [partition, to]))
  const run = async (): Promise<string> => {
    if (hasMoved(planned, await call('planReset', { ...name, to })))
      throw new Error(
        'The group has handled records since this preview, so nothing was changed. Cancel, and preview the reset again.',
      )
    await call('resetGroup', { ...name, to })
    return 'The cursors are moved.'
  }
  const rows = partitions.map(({ partition, from, to, lag }) => [
    partition,
    from === null ? '–' : count(from),
    count(to),
    count(lag),
  ])
  return {
    effect: (
      <>
        <p>
          The group will get <strong>{bound + counted(again, 'record')} again</strong>, and{' '}
          <strong>skip {bound + count(skipped)}</strong>. Its retries are forgotten. Redriven copies are records too,
          and come again with their originals.
        </p>
        <p>A sink that stores its own positions ignores the cursors, and continues at those.</p>
        <p class="faint">
          Target: <Text text={given} />
        </p>
        <Table isComplete head={['Partition', '#Cursor', '#New cursor', '#New lag']} rows={rows} empty="" />
        {members > 0 && (
          <p class="error">
            {isPaused
              ? `It has ${counted(members, 'member')} with records in flight. Wait for those, fail them, or stop the process.`
              : `It has ${counted(members, 'member')}. Pause the group first.`}
          </p>
        )}
      </>
    ),
    run: members > 0 ? undefined : run,
  }
}

async function planDeletion(name: Name): Promise<Plan> {
  const { lag, members } = await call('planGroupDeletion', name)
  if (members.length > 0) return { effect: `It has ${counted(members.length, 'member')}. Stop them first.` }
  return {
    effect: `Its cursors are deleted, with ${await waitingIn(name, lag)} waiting. Its next consumer starts a new group. This cannot be undone.`,
    run: async () => {
      await call('deleteGroup', name)
      location.hash = href('groups')
      return 'The group is deleted.'
    },
  }
}

/** Links to the topics that a group's transactions have appended to. */
export const outputLinks = (outputs: readonly string[]): JSX.Element[] =>
  outputs.map((topic) => (
    <a key={topic} href={href('topic', { topic })}>
      <Text text={topic} />
    </a>
  ))

const LACK_OF_ROOM = /\b(?:TOPIC|DISK)_FULL: /
const IN_FLIGHT_SHOWN = 100
const IN_FLIGHT_AT_ONCE = 20

function InFlight(name: Name): JSX.Element {
  const loaded = useCall('inFlight', { ...name, limit: IN_FLIGHT_SHOWN }, 2000)
  const isComplete = (loaded.value?.records.length ?? 0) < IN_FLIGHT_SHOWN
  const { topic } = name
  const plan = (repair: 'retryNow' | 'failNow', partition: number, offset: number, value?: Shown | null): Plan => ({
    effect: (
      <>
        <p>
          {repair === 'retryNow'
            ? `The next attempt at record ${partition}/${offset} starts as soon as its consumer has room.`
            : `Record ${partition}/${offset} gets no more attempts, and becomes a dead letter. A running call is aborted, but a handler that ignores its signal keeps running.`}
        </p>
        {value !== undefined && <Value shown={value} />}
      </>
    ),
    run: async () => {
      const { isDone } = await call(repair, { ...name, partition, offset })
      if (!isDone) return 'Nothing was changed, because the record has moved on.'
      return repair === 'retryNow' ? 'The retry is due.' : 'The record is a dead letter.'
    },
  })
  return (
    <Card title="In flight" aside={!isComplete && `the oldest ${IN_FLIGHT_SHOWN}`}>
      {loaded.value?.blocked.map(({ id, pid, host }) => (
        <p key={id} class="error">
          <Text text={`The running records of process ${pid} on ${host} are missing, because its thread is blocked.`} />
        </p>
      ))}
      {loaded.value?.records
        .filter(({ isAlone }) => isAlone)
        .map(({ partition, offset }) => (
          <Note key={`${partition}/${offset}`}>
            Record {partition}/{offset} {ALONE}. Its consumer starts no other call until it ends.
          </Note>
        ))}
      <Await of={loaded}>
        {({ records, blocked }) => (
          <Table
            isComplete={isComplete}
            rowsAtOnce={IN_FLIGHT_AT_ONCE}
            head={[
              'Record',
              'Key',
              '*Value and last error',
              'State',
              '#Attempt',
              'Started',
              'Next attempt',
              '#Process',
              '',
            ]}
            empty={`No ${blocked.length > 0 ? 'other ' : ''}record is running or waiting for a retry.`}
            rows={records.map(
              ({ partition, offset, key, value, state, isAlone, attempt, startedAt, dueAt, error, member }) => [
                <RecordLink key="record" topic={topic} record={{ partition, offset }} />,
                <Key key="key" shown={key} />,
                <span key="value" class="stack">
                  {value === undefined ? '–' : <Preview shown={value} />}
                  {error !== null && (
                    <span class="error">
                      <Text text={error} />
                    </span>
                  )}
                </span>,
                <Badge key="state" tone={state === 'running' && !isAlone ? 'info' : 'warning'}>
                  {isAlone
                    ? 'running alone'
                    : state === 'retrying' && LACK_OF_ROOM.test(error ?? '')
                      ? 'waits for room'
                      : state}
                </Badge>,
                attempt,
                startedAt === null ? '–' : <Time key="started" ms={startedAt} isRelative />,
                dueAt === null ? '–' : dueAt <= Date.now() ? 'due' : <Time key="due" ms={dueAt} isRelative />,
                member?.pid ?? '–',
                member && (
                  <div key="actions" class="actions">
                    {state === 'retrying' && (
                      <Action
                        label="Retry now"
                        title="Retry this record now?"
                        topic={topic}
                        plan={() => plan('retryNow', partition, offset, value)}
                      />
                    )}
                    <Action
                      label="Fail now"
                      title="Fail this record now?"
                      topic={topic}
                      isDestructive
                      plan={() =>
                        call('planFailNow', { ...name, partition, offset }).then(() =>
                          plan('failNow', partition, offset, value),
                        )
                      }
                    />
                  </div>
                ),
              ],
            )}
          />
        )}
      </Await>
    </Card>
  )
}

function Backpressure({ topic, group }: Name): JSX.Element | null {
  const bottlenecks = bottlenecksOf(useLive().value?.topics ?? [])
  const held = causedBy(bottlenecks, topic, group)
  if (held !== undefined)
    return (
      <Card title="Holds a full buffer">
        <Note>
          <Text
            text={`Full: ${held.buffers.join(', ')}.${held.stages.length > 0 ? ` Waiting: ${held.stages.map((stage) => stage.group).join(', ')}.` : ''}`}
          />
        </Note>
      </Card>
    )
  const wait = waitOf(bottlenecks, topic, group)
  if (wait === undefined) return null
  const { output, cause } = wait
  return (
    <Card title="Waits for room">
      <Note>
        Its output <a href={href('details', { topic: output })}>{output}</a> is full, because{' '}
        {cause.group === null ? (
          `no group reads ${cause.topic}.`
        ) : (
          <>
            <a href={href('group', { topic: cause.topic, group: cause.group })}>
              <Text text={cause.group} />
            </a>{' '}
            is behind on {cause.topic}.
          </>
        )}
      </Note>
    </Card>
  )
}

export function GroupView({ topic = '', group = '' }: Params): JSX.Element {
  const name = { topic, group }
  const loaded = useCall('group', name, 2000)
  const overview = useLive().value
  const reset = useRef<HTMLFormElement>(null)
  const target = (): string => withZone(new FormData(reset.current!).get('to') as string)
  const letters = (overview?.topics ?? []).flatMap(({ name, letters }) =>
    (letters?.errors ?? [])
      .filter((error) => error.topic === topic && error.group === group && error.count > 0)
      .map((error) => ({ ...error, name })),
  )
  const dead = lettersOfGroup(overview, topic, group)
  const { value } = loaded
  return (
    <>
      <Heading
        kind={
          <>
            Group of <a href={href('topic', { topic })}>{topic}</a>
          </>
        }
        title={group}
      >
        {value?.isPaused && <Badge tone="warning">paused</Badge>}
        {value?.isPaused && (
          <Action
            label="Resume"
            title={`Resume ${group}?`}
            topic={topic}
            isPrimary
            plan={() => planResume(name, value.lag)}
          />
        )}
        {value && !value.isPaused && (
          <Action label="Pause" title={`Pause ${group}?`} topic={topic} plan={() => planPause(name)} />
        )}
        {value && (
          <Action
            label="Delete"
            title={`Delete the group ${group}?`}
            topic={topic}
            isDestructive
            plan={() => planDeletion(name)}
          />
        )}
      </Heading>
      <Await of={loaded}>
        {({ lag, lagSeconds, dropped = 0, outputs, deliveries, members, partitions }) => (
          <>
            <Figures
              figures={[
                ['Lag in records, at most', count(lag)],
                ['Lag in time', lagSeconds === undefined ? '?' : duration(lagSeconds)],
                ['Retrying', count(deliveries?.retrying ?? 0), Boolean(deliveries?.retrying) && 'warning'],
                ['Failed attempts', count(deliveries?.failed ?? 0)],
                ['Dead letters', dead.text, dead.pending > 0 && 'bad'],
                ['Dropped unread', count(dropped), dropped > 0 && 'bad'],
              ]}
            />
            <Backpressure {...name} />
            <InFlight {...name} />
            {outputs && (
              <Card title="Writes to">
                <Table isComplete head={['*Topic']} empty="" rows={outputLinks(outputs).map((link) => [link])} />
              </Card>
            )}
            {letters.length > 0 && (
              <Card title="Dead letters">
                <Table
                  head={['*Error', '#Letters']}
                  empty=""
                  rows={letters.map(({ name, pattern, count: each }) => [
                    <a key="error" href={href('letters', { topic: name, source: topic, group, pattern })}>
                      <Text text={pattern} />
                    </a>,
                    count(each),
                  ])}
                />
              </Card>
            )}
            <Chart
              title="Lag in records"
              topic={topic}
              read={({ groups }) => groups?.find((each) => each.group === group)?.lag}
            />
            <Card title="Members">
              <Table
                isComplete
                head={['Name', 'Host', '#Process', 'Thread', '*Partitions']}
                empty={
                  overview?.knowsMembers === false
                    ? 'Members are only known while the application runs, and has a shared log or has called listenConsole.'
                    : 'No consumer is running.'
                }
                rows={members.map(({ name, host, pid, blockedMs, partitions }) => [
                  <Text key="name" text={name ?? '–'} />,
                  <Text key="host" text={host ?? '–'} />,
                  pid ?? '–',
                  blockedMs ? (
                    <Badge key="thread" tone="bad">{`blocked for ${duration(blockedMs / 1000)}`}</Badge>
                  ) : (
                    '–'
                  ),
                  partitions.join(', ') || 'none',
                ])}
              />
            </Card>
            <Card title="Cursors">
              <Table
                isComplete
                head={['Partition', 'Next record', '#End', '#Lag', '#Retrying']}
                empty=""
                rows={partitions.map(({ partition, cursor, next, lag, deliveries }) => [
                  partition,
                  lag > 0 ? <RecordLink key="next" topic={topic} record={{ partition, offset: cursor }} /> : '–',
                  ...[next, lag, deliveries?.retrying ?? 0].map(count),
                ])}
              />
              {!settings.isReadOnly && (
                <form ref={reset} class="filters">
                  <TimeField
                    name="to"
                    label="Move the cursors to"
                    required
                    placeholder="start, end, time, offset, 0=120,2=75"
                  />
                  <Action
                    label="Reset"
                    title={`Move the cursors of ${group}?`}
                    topic={topic}
                    isDestructive
                    plan={() => planReset(name, target(), value?.isPaused === true)}
                  />
                </form>
              )}
            </Card>
          </>
        )}
      </Await>
    </>
  )
}
