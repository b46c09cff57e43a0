// The list of problems that need attention, most urgent first.

import type { JSX } from 'preact'
import { type Bottleneck, bottlenecksOf, causedBy, isFull, waitOf } from './backpressure.js'
import { count, counted, duration, preciseDuration, shortId } from './format.js'
import type { Backlog, GroupSummary, Live, Overview, TopicSummary } from './live.js'
import { Icon, type IconName, Text } from './parts.js'
import { href } from './route.js'

export interface Concern {
  tone: 'bad' | 'warning'
  icon: IconName
  title: string
  detail: string
  link: string
  /** How many records or jobs it concerns, if it is known. Orders the concerns of one tone. */
  size?: number
}

/** A group or a store that lags by more than this is listed. */
const LATE_SECONDS = 60

/** Entities commit their progress every second, and their callers wait, so a much shorter lag is listed. So is a queue without a worker. */
const STALLED_SECONDS = 10

/** A queue is listed if it has retried this many attempts in an hour, and no more jobs were done. */
const RETRIES_MIN = 10

export const isStalled = (backlog?: Backlog): backlog is Backlog & { seconds: number } =>
  (backlog?.seconds ?? 0) > STALLED_SECONDS

export const ownerName = ({ member }: Pick<Backlog['owners'][number], 'member'>): string =>
  member === undefined ? 'no process' : `process ${member.pid ?? '?'} on ${member.host ?? '?'}`

export function concernsOf(overview: Overview, cluster: Live['cluster']['value']): Concern[] {
  const bottlenecks = bottlenecksOf(overview.topics)
  const isExplained = (topic: string, group: string): boolean =>
    waitOf(bottlenecks, topic, group) !== undefined || causedBy(bottlenecks, topic, group) !== undefined
  const concerns = [
    ...ofCluster(cluster),
    ...bottlenecks.map((bottleneck) => ofBottleneck(bottleneck, overview)),
    ...overview.topics.flatMap((topic) => [
      ...ofTopic(topic),
      ...(topic.groups ?? []).flatMap((group) => [
        ...ofGroupFaults(topic.name, group),
        ...(isExplained(topic.name, group.group) ? [] : ofGroupDelays(topic.name, group, overview.knowsMembers)),
      ]),
    ]),
  ]
  const lagSeconds = overview.store?.lagSeconds ?? 0
  if (lagSeconds > LATE_SECONDS) {
    const title = `The object store is ${duration(lagSeconds)} behind`
    concerns.push({
      tone: 'bad',
      icon: 'cluster',
      title,
      detail: 'Newer records are only on this host.',
      link: href('process'),
    })
  }
  // A blocked process is found in each of its groups and queues.
  const isFirst = ({ title }: Concern, at: number): boolean =>
    !title.includes(' is blocked') || concerns.findIndex((other) => other.title === title) === at
  // What has no size concerns a whole node, process or chain of stages.
  const sizeOf = ({ size = Number.MAX_SAFE_INTEGER }: Concern): number => size
  return concerns
    .filter(isFirst)
    .toSorted((one, other) => Number(one.tone !== 'bad') - Number(other.tone !== 'bad') || sizeOf(other) - sizeOf(one))
}

/** Whether the topic or one of its groups is in the list of problems. */
export const needsAttention = (topic: TopicSummary): boolean =>
  isFull(topic) || !ofTopic(topic).next().done || (topic.groups ?? []).some(groupNeedsAttention)

/** 2 if the topic has an urgent problem, 1 if it has another, and otherwise 0. */
export const urgencyOf = (topic: TopicSummary): number =>
  [...ofTopic(topic)].some(({ tone }) => tone === 'bad') ? 2 : Number(needsAttention(topic))

export const groupNeedsAttention = (group: GroupSummary): boolean =>
  !ofGroupFaults('', group).next().done || !ofGroupDelays('', group, false).next().done

/** One concern for a chain of full buffers, and for the delays of the groups in it. */
function ofBottleneck({ topic, group, buffers, stages }: Bottleneck, { topics, knowsMembers }: Overview): Concern {
  const link = group === null ? href('details', { topic }) : href('group', { topic, group })
  const summary = topics.find(({ name }) => name === topic)!.groups?.find((each) => each.group === group)
  // A rate needs two samples.
  const isStill = summary === undefined || summary.isPaused || summary.rate === 0
  const state = summary?.isPaused ? 'is paused' : isStill ? 'has stalled' : 'is behind'
  const cause = group === null ? `${topic} has no reader` : `${group} ${state}`
  const title = stages.length === 0 ? `${topic} is full` : `${cause}, and holds up ${counted(stages.length, 'stage')}`
  const until = group === null ? 'and no group reads it' : `until ${group} catches up`
  const sentences = [
    ...(stages.length === 0 ? [`Appends are refused or wait, ${until}`] : []),
    ...Array.from(
      summary === undefined || (summary.isPaused && stages.length > 0)
        ? []
        : ofGroupDelays(topic, summary, knowsMembers),
      ({ title }) => title,
    ),
    ...(summary?.error === undefined ? [] : [summary.error]),
    ...(knowsMembers && summary?.members === 0 ? ['It has no members'] : []),
    ...(stages.length === 0
      ? []
      : [`Waiting: ${stages.map(({ group }) => group).join(', ')}`, `Full: ${buffers.join(', ')}`]),
  ]
  return { tone: isStill ? 'bad' : 'warning', icon: 'pause', title, detail: `${sentences.join('. ')}.`, link }
}

function* ofCluster(cluster: Live['cluster']['value']): Generator<Concern> {
  if (!cluster) return
  const common = { icon: 'cluster', link: href('cluster') } as const
  if (!cluster.hasMajority)
    yield { ...common, tone: 'bad', title: 'The cluster has no majority', detail: 'Start the missing nodes.' }
  for (const { id, state, address } of cluster.nodes)
    if (state !== 'up')
      yield { ...common, tone: state === 'gone' ? 'bad' : 'warning', title: `Node ${id} is ${state}`, detail: address }
  const silent = cluster.topics.flatMap(({ name, partitions }) =>
    partitions.filter(({ next }) => next === null).map(({ partition }) => `${name}/${partition}`),
  )
  if (silent.length > 0)
    yield {
      ...common,
      tone: 'bad',
      title: `No leader answers for ${counted(silent.length, 'partition')}`,
      detail: silent.slice(0, 10).join(', '),
    }
}

/** Leaves out its groups, and a full buffer. */
function* ofTopic({ name: topic, letters, reminders, backlog, queue, error }: TopicSummary): Generator<Concern> {
  if (error !== undefined)
    yield {
      tone: 'bad',
      icon: 'alert',
      title: `${topic} cannot be read`,
      detail: error,
      link: href('topic', { topic }),
    }
  if (letters?.pending && (letters.errors[0]?.count > 0 || !letters.isComplete)) {
    const title = `${letters.isComplete ? '' : 'Up to '}${counted(letters.pending, 'dead letter')} in ${topic}`
    yield {
      tone: 'bad',
      icon: 'letters',
      title,
      detail: letters.errors[0]?.example ?? '',
      link: href('letters', { topic }),
      size: letters.pending,
    }
  }
  const link = href('entities', { topic })
  if (backlog?.blocked) yield ofBlocked(backlog.blocked, `It runs entities of ${topic}`, link)
  if (isStalled(backlog)) {
    const title = `${counted(backlog.messages, 'message')} waiting for the entities of ${topic}`
    const owners = backlog.owners.map((owner) => `${count(owner.messages)} assigned to ${ownerName(owner)}`)
    const detail = `For up to ${duration(backlog.seconds)}: ${owners.join(', ')}.`
    yield { tone: 'bad', icon: 'group', title, detail, link, size: backlog.messages }
  }
  if (reminders?.failing) {
    const { key, name, error = 'no error was stored' } = reminders.example!
    const title = `${counted(reminders.failing, 'failing reminder')} in ${topic}`
    yield { tone: 'bad', icon: 'clock', title, detail: `${error} (${name} of ${key})`, link, size: reminders.failing }
  }
  if (reminders?.overdue) {
    const title = `${counted(reminders.overdue, 'overdue reminder')} in ${topic}`
    yield {
      tone: 'warning',
      icon: 'clock',
      title,
      detail: 'No process runs these entities, or it cannot keep up.',
      link,
      size: reminders.overdue,
    }
  }
  if (queue !== undefined) yield* ofQueue(queue)
}

/** What a full index means. */
export const FULL = 'Further jobs wait in the log, where they are not counted or found. Add workers, or clear jobs.'

/** Why a queue's workers postpone their jobs. */
export const holdupsOf = ({
  workers,
}: NonNullable<TopicSummary['queue']>): Record<'outage' | 'shortage', string | undefined> => ({
  outage: workers?.find((worker) => worker.outage !== undefined)?.outage,
  shortage: workers?.find((worker) => worker.shortage !== undefined)?.shortage,
})

function* ofQueue(summary: NonNullable<TopicSummary['queue']>): Generator<Concern> {
  const {
    queue: topic,
    counts,
    waitingSeconds,
    isPaused,
    workers,
    oldestRunning: oldest,
    usualSeconds,
    lastHour,
  } = summary
  const common = { tone: 'warning', icon: 'queue', link: href('queue', { topic }), size: counts.waiting } as const
  const waiting = `${counted(counts.waiting, 'job')} ${counts.waiting === 1 ? 'is' : 'are'} waiting`
  const detail = `${waiting}${counts.waiting > 0 ? `, for up to ${duration(waitingSeconds)}` : ''}.`
  if (summary.isFull) yield { ...common, tone: 'bad', title: `The index of ${topic} is full`, detail: FULL }
  const { outage, shortage } = holdupsOf(summary)
  const unfinished = counts.waiting + counts.delayed + counts.running
  if (isPaused) yield { ...common, icon: 'pause', title: `${topic} is paused`, detail }
  else if (shortage !== undefined)
    yield { ...common, icon: 'pause', title: `${topic} waits for room`, detail: shortage }
  else if (outage !== undefined)
    yield {
      ...common,
      tone: 'bad',
      icon: 'retry',
      title: `Every batch of ${topic} fails`,
      detail: `${counted(unfinished, 'job')} cannot finish. ${outage}`,
      size: unfinished,
    }
  else if (workers?.length === 0 && waitingSeconds > STALLED_SECONDS)
    yield { ...common, tone: 'bad', title: `${topic} has no worker`, detail }
  else if (waitingSeconds > LATE_SECONDS)
    yield { ...common, title: `${topic} is ${duration(waitingSeconds)} behind`, detail }
  for (const worker of workers ?? [])
    if (worker.blockedSeconds !== undefined)
      yield {
        ...common,
        tone: 'bad',
        icon: 'alert',
        title: `A worker is blocked in ${ownerName({ member: { host: worker.host ?? undefined, pid: worker.pid ?? undefined } })}`,
        detail: `It has not answered ${topic} for ${duration(worker.blockedSeconds)}. Restart the process if it stays blocked.`,
      }
  if (oldest?.isOverlong) {
    const { id, seconds = 0 } = oldest
    const usual = usualSeconds === undefined ? '' : ` Recent jobs took up to ${preciseDuration(usualSeconds)}.`
    yield {
      ...common,
      icon: 'clock',
      title: `A job of ${topic} has run for ${duration(seconds)}`,
      detail: `${id === null ? 'Its record is damaged' : `Its id is ${shortId(id)}`}.${usual}`,
      link: id === null ? href('queue', { topic, state: 'running' }) : href('job', { topic, id }),
    }
  }
  if (lastHour && counts.delayed > 0 && lastHour.retried >= Math.max(RETRIES_MIN, lastHour.done))
    yield {
      ...common,
      icon: 'retry',
      title: `Most attempts of ${topic} fail`,
      detail: `In the last hour, ${count(lastHour.retried)} were retried, and ${counted(lastHour.done, 'job')} done.`,
      link: href('queue', { topic, state: 'delayed' }),
      size: counts.delayed,
    }
  if (counts.failed > 0)
    yield {
      ...common,
      title: `${counted(counts.failed, 'failed job')} in ${topic}`,
      detail: 'See them by error, and retry them.',
      link: href('queue', { topic, state: 'failed' }),
      size: counts.failed,
    }
}

function ofBlocked(member: NonNullable<GroupSummary['blocked']>, role: string, link: string): Concern {
  const title = `A thread of ${ownerName({ member })} is blocked`
  const kept =
    member.partitions.length > 0 ? `still has ${counted(member.partitions.length, 'partition')}` : 'has no partitions'
  const detail = `${role}, has not run for ${duration(member.blockedMs! / 1000)}, and ${kept}. Restart the process if it stays blocked.`
  return { tone: 'bad', icon: 'alert', title, detail, link }
}

/** Why a consumer starts no other call. */
export const ALONE = 'runs alone, because it is suspected of crashing its process'

function ofRunning(
  group: string,
  running: NonNullable<GroupSummary['running']>,
  waiting: string,
  link: string,
): Concern {
  const { partition, offset, key, member, seconds, isAlone } = running
  const title = `Record ${partition}/${offset} has run ${isAlone ? 'alone ' : ''}for ${duration(seconds)}`
  const whose = key?.form === 'text' ? `, key ${key.text}${key.isCut ? '…' : ''}` : ''
  const where = `Group ${group}${whose}, in ${ownerName({ member: member ?? undefined })}`
  return {
    tone: 'warning',
    icon: 'clock',
    title,
    detail: `${where}. ${isAlone ? `It ${ALONE}. ` : ''}${waiting}.`,
    link,
  }
}

function* ofGroupFaults(topic: string, { group, blocked, hasNewDrops, dropped = 0 }: GroupSummary): Generator<Concern> {
  const link = href('group', { topic, group })
  if (blocked) yield ofBlocked(blocked, `It consumes ${topic} for ${group}`, link)
  if (hasNewDrops) {
    const detail = `Retention or a trim removed records of ${topic} before the group had handled them.`
    yield {
      tone: 'bad',
      icon: 'group',
      title: `${group} has lost ${counted(dropped, 'record')}`,
      detail,
      link,
      size: dropped,
    }
  }
}

/** What a full buffer could also cause. */
function* ofGroupDelays(topic: string, summary: GroupSummary, knowsMembers: boolean): Generator<Concern> {
  const { group, lag, lagSeconds = 0, isPaused, members, retrying, running, error } = summary
  const isHeld = running !== undefined && (running.isAlone || running.seconds > LATE_SECONDS)
  const common = { tone: 'warning', link: href('group', { topic, group }), size: lag } as const
  const waiting = `Up to ${counted(lag, 'record')} of ${topic} ${lag === 1 ? 'is' : 'are'} waiting${retrying > 0 && !isHeld && lagSeconds > LATE_SECONDS ? `, for up to ${duration(lagSeconds)}` : ''}`
  if (isHeld) yield { ...ofRunning(group, running, waiting, common.link), size: lag }
  if (isPaused) yield { ...common, icon: 'pause', title: `${group} is paused`, detail: `${waiting}.` }
  else if (retrying > 0)
    yield {
      ...common,
      tone: retrying >= RETRIES_MIN && summary.rate === 0 ? 'bad' : 'warning',
      icon: 'retry',
      title: `${group} is retrying ${counted(retrying, 'record')}`,
      detail: error === undefined ? `${waiting}.` : `${waiting}. ${error}`,
    }
  else if (lagSeconds > LATE_SECONDS && !isHeld) {
    const detail = `${waiting}${knowsMembers && members === 0 ? ', and the group has no members' : ''}.`
    yield { ...common, icon: 'group', title: `${group} is ${duration(lagSeconds)} behind`, detail }
  }
}

const SHOWN_MAX = 6

export function Attention({
  concerns,
  overview,
  showsAll,
}: {
  concerns: Concern[]
  overview: Overview
  showsAll: boolean
}): JSX.Element {
  const { covered, topics } = overview
  const shown = showsAll ? concerns : concerns.slice(0, SHOWN_MAX)
  return (
    <section aria-label="Needs attention">
      <ul class="concerns">
        {shown.map(({ tone, icon, title, detail, link }) => (
          <li key={link + icon + title.replace(/[\d,.]/g, '')}>
            <a class={`concern ${tone}`} href={link}>
              <span class="symbol">
                <Icon name={icon} />
              </span>
              <span class="words">
                <strong>
                  <Text text={title} />
                </strong>
                <span title={detail}>
                  <Text text={detail} />
                </span>
              </span>
              <Icon name="next" />
            </a>
          </li>
        ))}
        {concerns.length === 0 && covered === topics.length && (
          <li class="concern good">
            <span class="symbol">
              <Icon name="check" />
            </span>
            <span class="words">
              <strong>Nothing needs attention</strong>
              <span>No dead letters, failing reminders, failed jobs, stalled entities or late groups were found.</span>
            </span>
          </li>
        )}
      </ul>
      {concerns.length > shown.length && (
        <a class="more" href={href('', { all: 1 })}>
          Show all {count(concerns.length)}
        </a>
      )}
      {covered < topics.length && (
        <p class="more loading">
          Checked {count(covered)} of {counted(topics.length, 'topic')} so far…
        </p>
      )}
    </section>
  )
}
