// Formats the output of `walrus group`. For a local log, group members are known only through the console of the writing process, or
// by joining a shared log.

import type { GroupDescription, GroupReset, RecordPlace } from '@walrus-log/actors'
import type { ListedGroup } from '@walrus-log/console/internal/operations/groups.js'
import type { OutputOf } from '@walrus-log/console/internal/operations/table.js'
import type { CommonOptions } from '../context.js'
import { locationOf } from '../log/open-log.js'
import { placeFlags } from '../options/hints.js'
import { count, counted, lagNotes } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { fitToLine, printable, shownText, timeText } from '../output/record-text.js'
import { renderTable } from '../output/table.js'

const membersText = (members: number): string => (members === 1 ? '1 member' : `${count(members)} members`)

export function listText(
  groups: readonly ListedGroup[],
  topic: string | undefined,
  options: CommonOptions,
  stdout: Output,
): string {
  if (groups.length === 0)
    return `There are no groups in ${topic === undefined ? locationOf(options) : `topic ${topic}`}`
  const hasMembers = options.cluster !== undefined || groups.some(({ members }) => members.length > 0)
  const memberColumn = (cell: string): string[] => (hasMembers ? [cell] : [])
  const rows = groups.map((each) => [
    each.topic,
    // Escape the group's name, because Kafka clients can put any character in it.
    printable(each.group) + (each.isPaused ? ' (paused)' : ''),
    ...memberColumn(count(each.members.length)),
    count(each.lag),
    each.lagSeconds === undefined ? '-' : count(each.lagSeconds),
    count(each.deliveries?.retrying ?? 0),
    count((each.pendingDeadLetters ?? []).reduce((sum, letters) => sum + letters.count, 0)),
  ])
  const table = renderTable(
    ['topic', 'group', ...memberColumn('members'), 'lag', 'lag in seconds', 'retrying', 'dead letters'],
    rows,
    stdout,
    2,
  )
  return [table, ...lagNotes(groups), ...groups.flatMap(droppedNotes), ...lettersHints(groups, options)].join('\n')
}

function droppedNotes({ topic, group, dropped }: GroupDescription): string[] {
  if (dropped === undefined) return []
  const records = dropped === 1 ? '1 record' : `${count(dropped)} records`
  return [`Retention or a trim has removed ${records} of ${topic} that group ${printable(group)} had not handled`]
}

export const lettersHints = (groups: readonly ListedGroup[], options: CommonOptions): string[] =>
  [...new Set(groups.flatMap(({ pendingDeadLetters = [] }) => pendingDeadLetters.map(({ topic }) => topic)))].map(
    (topic) => `Dead letters are pending in ${topic}; 'walrus dead-letters ${topic}${placeFlags(options)}' shows why`,
  )

export function descriptionText(description: ListedGroup, { cluster }: CommonOptions, stdout: Output): string {
  const { topic, group, members, lag, lagSeconds = 0, isPaused, outputs, deliveries, partitions } = description
  const facts = [
    ...(isPaused ? ['paused'] : []),
    `lag ${count(lag)}${lag > 0 && lagSeconds >= 1 ? ` (${count(lagSeconds)} s)` : ''}`,
  ]
  if (cluster !== undefined || members.length > 0) facts.push(membersText(members.length))
  if (deliveries !== undefined)
    facts.push(`${count(deliveries.retrying)} retrying`, `${count(deliveries.deadLetters)} dead letters so far`)
  for (const letters of description.pendingDeadLetters ?? [])
    facts.push(`${count(letters.count)} pending in ${letters.topic}`)
  const memberColumn = (cell: string): string[] => (members.length === 0 ? [] : [cell])
  const rows = partitions.map(({ partition, first, cursor, next, lag, member }) => [
    ...[partition, first, cursor, next, lag].map(count),
    ...memberColumn(String(member ?? '-')),
  ])
  const head = ['partition', 'first offset', 'cursor', 'next offset', 'lag', ...memberColumn('member')]
  const named = members.map(({ id, name, host, pid }) =>
    [id, name, host, pid].map((cell) => printable(String(cell ?? '-'))),
  )
  return [
    `Group ${printable(group)} of topic ${topic}: ${facts.join(', ')}`,
    ...(outputs === undefined ? [] : [`Writes to ${printable(outputs.join(', '))}`]),
    renderTable(head, rows, stdout),
    ...lagNotes([description]),
    ...droppedNotes(description),
    ...(members.some(({ host }) => host !== undefined)
      ? [renderTable(['member', 'name', 'host', 'process'], named, stdout)]
      : []),
    ...members.flatMap(({ id, blockedMs }) =>
      blockedMs === undefined
        ? []
        : `The thread of member ${id} has been blocked for ${count(Math.floor(blockedMs / 1000))} s`,
    ),
  ].join('\n')
}

const ALONE =
  'runs alone, because it is suspected of crashing its process; its consumer starts no other call for up to 30 s'

export function inFlightText({ records, blocked }: OutputOf<'inFlight'>, stdout: Output): string {
  const missing = blocked.map(({ pid, host }) =>
    printable(`The running records of process ${pid} on ${host} are missing, because its thread is blocked`),
  )
  if (records.length === 0) return missing.join('\n') || 'No record is running or waiting for a retry'
  const time = (ms: number | null): string => (ms === null ? '-' : timeText(ms))
  const rows = records.map(({ partition, offset, key, state, isAlone, attempt, startedAt, dueAt, member }) => [
    ...[
      `${partition}/${offset}`,
      key === null ? '-' : printable(shownText(key)),
      isAlone ? 'running alone' : state,
      String(attempt),
      time(startedAt),
      time(dueAt),
    ],
    member === null ? '-' : printable(`${member.pid} on ${member.host}`),
  ])
  const details = records.flatMap(({ partition, offset, value, error, isAlone }) => {
    const name = `${partition}/${offset}`
    return [
      ...(value === undefined ? [] : [fitToLine(`${name} = ${shownText(value)}`, stdout)]),
      ...(error === null ? [] : [`${name}: ${printable(error)}`]),
      ...(isAlone ? [`${name} ${ALONE}`] : []),
    ]
  })
  return [
    renderTable(['record', 'key', 'state', 'attempt', 'started', 'next attempt', 'process'], rows, stdout, 3),
    ...details,
    ...missing,
  ].join('\n')
}

export function repairText(verb: 'retry' | 'fail', { partition, offset }: RecordPlace, isDone: boolean): string {
  const name = `record ${partition}/${offset}`
  if (isDone) return verb === 'retry' ? `The retry of ${name} is due` : `Made ${name} a dead letter`
  return `Nothing was changed, because no consumer has ${name} ${verb === 'retry' ? 'in a backoff' : 'in flight'}`
}

export function pauseText({ topic, group, members, lag, isPaused }: GroupDescription): string {
  const done = `${isPaused ? 'Paused' : 'Resumed'} group ${printable(group)} of topic ${topic}, with a lag of ${count(lag)}`
  const busy = members.filter(({ partitions }) => isPaused && partitions.length > 0).length
  return busy === 0 ? done : `${done}\nRecords are still in flight in ${membersText(busy)}`
}

export function resetText(
  { topic, group, effect, members, partitions }: GroupReset,
  date: string | undefined,
  stdout: Output,
): string {
  const rows = partitions.map(({ partition, from, to, lag }) => [
    count(partition),
    from === null ? '-' : count(from),
    count(to),
    count(lag),
  ])
  const table = renderTable(['partition', 'old cursor', 'new cursor', 'new lag'], rows, stdout)
  const name = `group ${printable(group)} of topic ${topic}${date === undefined ? '' : ` to ${date}`}`
  if (effect === undefined) return `Reset ${name}\n${table}`
  const bound = effect.isExact ? '' : 'up to '
  const change = `The group would get ${bound}${counted(effect.again, 'record')} again, and skip ${bound}${count(effect.skipped)}, unless it is a sink that stores its own positions`
  return `Would reset ${name}\n${table}\n${change}\n${dryRunText(members, 'pause the group and let it finish, or ')}`
}

export function deletionText({ topic, group, members, lag }: GroupDescription, dryRun: boolean): string {
  const name = `group ${printable(group)} of topic ${topic}, with a lag of ${count(lag)}`
  return dryRun ? `Would delete ${name}\n${dryRunText(members.length)}` : `Deleted ${name}`
}

function dryRunText(members: number, otherWay = ''): string {
  const first = members === 0 ? '' : `${otherWay}stop the group's ${membersText(members)}, and `
  return `Nothing was changed; ${first}run this again without --dry-run`
}
