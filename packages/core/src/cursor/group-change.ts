// Resetting, deleting, pausing and resuming a group: what is asked of its coordinator, when that refuses, and what it writes. Pure.
//
// The caller reads the group's cursors, decides on new ones, and sends both. The change applies only if no partition was granted in
// between, so an attempt that is repeated, or arrives late, cannot undo what the group has done since.

import { WalrusError } from '../errors.js'
import type { TopicOwner } from '../log/topics/topic-store.js'
import { type CursorEntry, type CursorKey, type CursorTable, isPaused, pauseKey, REDRIVE_GROUP } from './cursor.js'

/** The group that assigns the partitions of an entity type, in that type's inbox. */
const ENTITIES_GROUP = 'entities'

/** New cursors for a group whose members have no partitions; or a pause, or its end. */
export interface GroupChange extends Omit<CursorKey, 'partition'> {
  /** At most one for each partition. */
  cursors: readonly CursorChange[]
  /** It is meant for all of the group's cursors, and is refused if it leaves one out. */
  isWhole: boolean
  /** In place of cursors. */
  pause?: PauseChange | undefined
}

interface PauseChange {
  /** False ends the pause. */
  isPaused: boolean
  /** `GroupCursors.pauseGeneration`, as the caller has read it. */
  generation: number
}

export interface CursorChange {
  /** The partition of the cursor. */
  partition: number
  /** Of the cursor as the caller has read it; null: there was none. */
  generation: number | null
  /** null deletes the cursor. */
  offset: number | null
}

/**
 * The records that carry out the change. Each has a new generation, so the late commits of former members do not count, and none has marks.
 * Throws `GROUP_ACTIVE` if the group was used or changed since the caller read it, and `UNKNOWN_GROUP` for a reset of a group without cursors.
 */
export function changedCursors(table: CursorTable, change: GroupChange): Omit<CursorEntry, 'version'>[] {
  const { group, topic, createdMs, cursors, isWhole } = change
  const named = new Set(cursors.map(({ partition }) => partition))
  const existing = [...table.entries()].filter(
    (entry) => !entry.isDeleted && entry.group === group && entry.topic === topic && entry.createdMs === createdMs,
  )
  // A reset begins no group: the partitions that it leaves out would pass for added ones, and ignore the first consumer's `from`.
  if (existing.length === 0 && cursors.some(({ offset }) => offset !== null)) throw unknownGroup(change)
  if (isWhole && existing.some(({ partition }) => !named.has(partition))) throw overtaken(change)
  const entries = cursors.map(({ partition, generation, offset }) => {
    const key = { group, topic, createdMs, partition }
    const known = table.get(key)
    // Such as by an earlier attempt whose answer was lost. Writing it again moves nothing.
    const isThere = (known?.offset ?? null) === offset && known?.marks === undefined
    if ((known?.generation ?? null) !== generation && !isThere) throw overtaken(change)
    const cursor = offset === null ? { offset: 0, isDeleted: true } : { offset }
    return { ...key, ...cursor, generation: table.generationOf(key) + 1 }
  })
  const isDeletion = cursors.some(({ offset }) => offset === null)
  return isDeletion && isPaused(table, change) ? [...entries, pauseEntry(table, change, false)] : entries
}

/** The record that pauses or resumes the group, unless it is so already. Throws as `changedCursors` does. */
export function changedPause(table: CursorTable, change: GroupChange): Omit<CursorEntry, 'version'>[] {
  const { isPaused: isWanted, generation } = change.pause!
  if (isPaused(table, change) === isWanted) return []
  const isOwn = ({ topic, createdMs, isDeleted }: CursorEntry): boolean =>
    topic === change.topic && createdMs === change.createdMs && !isDeleted
  if (isWanted && !table.entriesOf(change.group).some(isOwn)) throw unknownGroup(change)
  if (table.generationOf(pauseKey(change)) === generation) return [pauseEntry(table, change, isWanted)]
  throw new WalrusError('GROUP_ACTIVE', `${described(change)} was paused or resumed during this call; try again`)
}

function pauseEntry(table: CursorTable, change: GroupChange, isWanted: boolean): Omit<CursorEntry, 'version'> {
  const key = pauseKey(change)
  const state = isWanted ? { data: Uint8Array.of(1) } : { isDeleted: true }
  return { ...key, offset: 0, generation: table.generationOf(key) + 1, ...state }
}

/** Whether `requireNotOfEntities` can refuse a group of that name, so that the topic's owner is worth finding out. */
export const mayBeOfEntities = (group: string): boolean => group === ENTITIES_GROUP

export const isOfEntities = (group: string, owner: TopicOwner | undefined): boolean =>
  owner === 'inbox' && mayBeOfEntities(group)

/** Throws `INVALID_ARGUMENT` for the group that entities run on. */
export function requireNotOfEntities({ group, topic }: GroupName, owner: TopicOwner | undefined): void {
  if (!isOfEntities(group, owner)) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `entities run on ${described({ group, topic })}, and keep their position with their states; leave this group to them`,
    { field: 'group' },
  )
}

/** Throws `INVALID_ARGUMENT` for the group of redrives, whose pause would only make them wait. */
export function requirePausable({ group }: GroupName): void {
  if (group !== REDRIVE_GROUP) return
  const message = `the group ${group} only notes which dead letters are done with; pause a group that has consumers`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'group' })
}

type GroupName = Pick<CursorKey, 'group' | 'topic'>

const described = ({ group, topic }: GroupName): string => `group ${group} of topic ${topic}`

export function groupHasMembers(name: GroupName, members: number, isReset = false): WalrusError {
  const who = members === 1 ? '1 member' : `${members} members`
  return new WalrusError(
    'GROUP_ACTIVE',
    `${described(name)} has ${who}; stop its consumers${isReset ? ' or pause the group' : ''}, then try again`,
  )
}

export function groupIsFinishing(name: GroupName): WalrusError {
  return new WalrusError(
    'GROUP_ACTIVE',
    `${described(name)} is paused, but a member still has records in flight; try again when it has handled them`,
  )
}

function overtaken(name: GroupName): WalrusError {
  return new WalrusError(
    'GROUP_ACTIVE',
    `${described(name)} was used or changed during this call; stop its consumers, then try again`,
  )
}

export function unknownGroup({ group, topic }: GroupName): WalrusError {
  return new WalrusError(
    'UNKNOWN_GROUP',
    `topic ${topic} has no group ${JSON.stringify(group)}; check the list of its groups. A new group begins where its first consumer's option from says`,
    { field: 'group' },
  )
}
