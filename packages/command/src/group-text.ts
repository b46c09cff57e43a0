// What `walrus group` prints for people. Only a cluster knows a group's members: those of a directory are in the process that writes it.

import type { GroupDescription, GroupReset } from '@walrus-log/actors'
import type { CommonOptions } from './context.js'
import { count } from './numbers.js'
import { placeOf } from './open-log.js'
import type { Output } from './output.js'
import { printable } from './record-text.js'
import { renderTable } from './table.js'

const membersText = (members: number): string => (members === 1 ? '1 member' : `${count(members)} members`)

export function listText(
  groups: readonly GroupDescription[],
  topic: string | undefined,
  options: CommonOptions,
  stdout: Output,
): string {
  if (groups.length === 0) return `There are no groups in ${topic === undefined ? placeOf(options) : `topic ${topic}`}`
  const ofCluster = (cell: string): string[] => (options.cluster === undefined ? [] : [cell])
  const rows = groups.map(({ topic, group, members, lag }) => [
    topic,
    // Kafka's clients may give a group any name.
    printable(group),
    ...ofCluster(count(members.length)),
    count(lag),
  ])
  return renderTable(['topic', 'group', ...ofCluster('members'), 'lag'], rows, stdout, 2)
}

export function descriptionText(description: GroupDescription, { cluster }: CommonOptions, stdout: Output): string {
  const { topic, group, members, lag, deliveries, partitions } = description
  const facts = [`lag ${count(lag)}`]
  if (cluster !== undefined) facts.push(membersText(members.length))
  if (deliveries !== undefined)
    facts.push(`${count(deliveries.retrying)} retrying`, `${count(deliveries.deadLetters)} dead letters`)
  const ofMembers = (cell: string): string[] => (members.length === 0 ? [] : [cell])
  const rows = partitions.map(({ partition, first, cursor, next, lag, member }) => [
    ...[partition, first, cursor, next, lag].map(count),
    ...ofMembers(String(member ?? '-')),
  ])
  const head = ['partition', 'first offset', 'cursor', 'next offset', 'lag', ...ofMembers('member')]
  return `Group ${printable(group)} of topic ${topic}: ${facts.join(', ')}\n${renderTable(head, rows, stdout)}`
}

export function resetText(
  { topic, group, dryRun, members, partitions }: GroupReset,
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
  return dryRun ? `Would reset ${name}\n${table}\n${dryRunText(members)}` : `Reset ${name}\n${table}`
}

export function deletionText({ topic, group, members, lag }: GroupDescription, dryRun: boolean): string {
  const name = `group ${printable(group)} of topic ${topic}, with a lag of ${count(lag)}`
  return dryRun ? `Would delete ${name}\n${dryRunText(members.length)}` : `Deleted ${name}`
}

function dryRunText(members: number): string {
  const first = members === 0 ? '' : `stop the group's ${membersText(members)}, and `
  return `Nothing was changed; ${first}run this again without --dry-run`
}
