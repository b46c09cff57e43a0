// Lists, describes, resets and deletes a topic's groups. It runs in the caller's thread, and plans alike on one host and in a cluster. Only
// the change itself is left to the group's coordinator (core/cursor/group-change.ts).

import {
  checkName,
  type GroupChange,
  type GroupCursors,
  isDate,
  isGroupId,
  mayBeOfEntities,
  ownerBySettings,
  requireNotOfEntities,
  requireOffset,
  unknownGroup,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import { currentPartitions } from '../client/added-partitions.js'
import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import { choosePartitions, highWatermark, type ReadAccess } from '../read/reader.js'
import { signalOf } from '../shared/giving-up.js'
import type { CallOptions, ConsumeFrom } from '../shared/options.js'
import { readFirstOffset } from '../shared/shared-partition.js'
import {
  checkDeleteGroupOptions,
  checkResetGroupOptions,
  type DeleteGroupOptions,
  type GroupDescription,
  type GroupReset,
  type ResetGroupOptions,
} from './group-admin-options.js'
import { groupStats } from './group-stats.js'
import { offsetOfTime } from './offset-of-time.js'

export interface AdministeredTopic {
  client: LogClient
  place: TopicPlace
  access: ReadAccess
}

/** See `Topic.groups`. */
export async function listGroups(topic: AdministeredTopic, options?: CallOptions): Promise<GroupDescription[]> {
  const groups = await unlessAborted(signalOf(options), readGroups(topic))
  return groups.map((cursors) => describe(topic, cursors))
}

/** See `Topic.describeGroup`. */
export async function describeGroup(
  topic: AdministeredTopic,
  group: string,
  options?: CallOptions,
): Promise<GroupDescription> {
  return describe(topic, await unlessAborted(signalOf(options), readGroup(topic, group)))
}

/** See `Topic.resetGroup`. */
export async function resetGroup(
  topic: AdministeredTopic,
  group: string,
  options: ResetGroupOptions,
): Promise<GroupReset> {
  const { to, partition, dryRun = false, signal } = checkResetGroupOptions(options)
  if (!dryRun) topic.client.requireWritable('resetting a group')
  signal?.throwIfAborted()
  const known = await unlessAborted(signal, readChangeable(topic, group))
  const planned = targetsOf(topic.place, to, partition).map(async ([partition, target]) => {
    const cursor = known.cursors.find((cursor) => cursor.partition === partition)
    const offset = await offsetOf(topic, partition, target)
    return { partition, from: cursor?.offset ?? null, generation: cursor?.generation ?? null, offset }
  })
  const moves = await unlessAborted(signal, Promise.all(planned))
  if (!dryRun) {
    const cursors = moves.map(({ from: _from, ...cursor }) => cursor)
    await change(topic, known, { cursors, isWhole: partition === undefined && isPosition(to) }, signal)
  }
  return {
    topic: known.topic,
    group,
    dryRun,
    members: dryRun ? known.members : 0,
    partitions: moves.map(({ partition, from, offset }) => ({
      partition,
      from,
      to: offset,
      lag: endsOf(topic, partition).next - offset,
    })),
  }
}

/** See `Topic.deleteGroup`. */
export async function deleteGroup(
  topic: AdministeredTopic,
  group: string,
  options: DeleteGroupOptions = {},
): Promise<GroupDescription> {
  const { dryRun = false, signal } = checkDeleteGroupOptions(options)
  if (!dryRun) topic.client.requireWritable('deleting a group')
  signal?.throwIfAborted()
  const known = await unlessAborted(signal, readChangeable(topic, group))
  const description = describe(topic, known)
  const cursors = known.cursors.map(({ partition, generation }) => ({ partition, generation, offset: null }))
  if (!dryRun) await change(topic, known, { cursors, isWhole: true }, signal)
  return description
}

/** Afterwards this thread knows the partitions and their ends as of the cursors, or later. */
async function readGroups({ client, place }: AdministeredTopic): Promise<GroupCursors[]> {
  client.requireTaking()
  const groups = await client.control.groupCursors(place.config.name, place.config.createdMs)
  currentPartitions(client.memory, place)
  return groups
}

async function readGroup(topic: AdministeredTopic, group: string): Promise<GroupCursors> {
  // Kafka's clients may give a group any name.
  if (!isGroupId(group)) checkName('group', group)
  const known = (await readGroups(topic)).find((cursors) => cursors.group === group)
  if (known !== undefined) return known
  checkName('group', group)
  throw unknownGroup({ group, topic: topic.place.config.name })
}

async function readChangeable(topic: AdministeredTopic, group: string): Promise<GroupCursors> {
  const known = await readGroup(topic, group)
  if (!mayBeOfEntities(group)) return known
  const configs = await topic.client.control.topics()
  const configOf = (name: string) => configs.find((config) => config.name === name)
  requireNotOfEntities(known, ownerBySettings(configOf(known.topic) ?? topic.place.config, configOf))
  return known
}

function change(
  { client }: AdministeredTopic,
  { group, topic, createdMs }: GroupCursors,
  what: Pick<GroupChange, 'cursors' | 'isWhole'>,
  signal: AbortSignal | undefined,
): Promise<void> {
  signal?.throwIfAborted()
  return unlessAborted(signal, client.control.changeGroup({ group, topic, createdMs, ...what }))
}

const isPosition = (to: ResetGroupOptions['to']): to is ConsumeFrom => typeof to !== 'object' || isDate(to)

function targetsOf(
  place: TopicPlace,
  to: ResetGroupOptions['to'],
  partition: number | undefined,
): [partition: number, target: ConsumeFrom][] {
  if (isPosition(to)) return choosePartitions(place, partition).map((chosen) => [chosen.partition, to])
  if (partition === undefined)
    return Object.entries(to).map(([key, offset]) => [choosePartitions(place, Number(key))[0].partition, offset])
  throw new WalrusError('INVALID_ARGUMENT', 'option to names its partitions itself; leave out option partition', {
    field: 'partition',
  })
}

async function offsetOf(topic: AdministeredTopic, partition: number, target: ConsumeFrom): Promise<number> {
  const { client, place, access } = topic
  if (isDate(target))
    return offsetOfTime(client, place, { partition, timestampMs: target.getTime(), fileSystem: access.fileSystem })
  const { first, next } = endsOf(topic, partition)
  if (typeof target === 'string') return target === 'start' ? first : next
  requireOffset(target, place.config.name, partition, first, next)
  return target
}

function endsOf({ client, place }: AdministeredTopic, partition: number): { first: number; next: number } {
  const at = place.partitions[partition]
  return { first: readFirstOffset(client.memory, at.slot), next: highWatermark(client, at) }
}

function describe(topic: AdministeredTopic, cursors: GroupCursors): GroupDescription {
  const { assignments = [] } = cursors
  if (assignments.length < cursors.members)
    throw new WalrusError(
      'UNKNOWN_MESSAGE',
      "the group coordinator's version cannot name a group's members; use topic.stats() until all nodes are upgraded",
    )
  const [{ group, lag, deliveries, partitions }] = groupStats(topic.client, topic.place, [cursors])
  const owners = new Map(assignments.flatMap(({ id, partitions }) => partitions.map((partition) => [partition, id])))
  return {
    topic: cursors.topic,
    group,
    members: assignments,
    lag,
    ...(deliveries && { deliveries }),
    partitions: partitions.map((stats) => ({
      ...stats,
      ...endsOf(topic, stats.partition),
      member: owners.get(stats.partition) ?? null,
    })),
  }
}
