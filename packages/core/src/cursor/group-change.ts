// Resetting, deleting, pausing and resuming a group: the request to its coordinator, the checks, and the records to write. Pure.
//
// The caller reads the group's cursors, chooses new ones, and sends both. The change applies only if no partition was granted in between,
// so a repeated or delayed request cannot undo the group's later progress.

import { pushAll } from '../arrays.js'
import { WalrusError } from '../errors.js'
import type { TopicOwner } from '../log/topics/topic-store.js'
import { type CursorEntry, type CursorKey, type CursorTable, isPaused, pauseKey, REDRIVE_GROUP } from './cursor.js'
import { deletedTally } from './dropped.js'
import { deletedOutputs } from './outputs.js'

/** The group that assigns the partitions of an entity type, in that type's inbox. */
const ENTITIES_GROUP = 'entities'

/** A request to pause or resume a group, or to change its cursors while its members own no partitions. */
export interface GroupChange extends Omit<CursorKey, 'partition'> {
  /** At most one for each partition. */
  cursors: readonly CursorChange[]
  /** If true, the change is refused unless it covers all of the group's cursors. */
  isWhole: boolean
  /** Set for a pause or resume, which changes no cursors. */
  pause?: PauseChange | undefined
}

interface PauseChange {
  /** False resumes the group. */
  isPaused: boolean
  /** The `GroupCursors.pauseGeneration` that the caller read. */
  generation: number
}

export interface CursorChange {
  /** The partition of the cursor. */
  partition: number
  /** The generation that the caller read; null if there was no cursor. */
  generation: number | null
  /** null deletes the cursor. */
  offset: number | null
}

/**
 * The records that apply the change. Each has no marks and a new generation, which fences the late commits of former members. Throws
 * `GROUP_ACTIVE` if the group was used or changed since the caller read it, and `UNKNOWN_GROUP` for a reset of a group without cursors.
 */
export function changedCursors(table: CursorTable, change: GroupChange): Omit<CursorEntry, 'version'>[] {
  const { group, topic, createdMs, cursors, isWhole } = change
  const named = new Set(cursors.map(({ partition }) => partition))
  const existing = table
    .entriesOf(group)
    .filter((entry) => !entry.isDeleted && entry.topic === topic && entry.createdMs === createdMs)
  // A reset must not create a group, or the partitions that it omits would look newly added, and `from` would not apply to them.
  if (existing.length === 0 && cursors.some(({ offset }) => offset !== null)) throw unknownGroupError(change)
  if (isWhole && existing.some(({ partition }) => !named.has(partition))) throw changedConcurrently(change)
  const entries: Omit<CursorEntry, 'version'>[] = cursors.map(({ partition, generation, offset }) => {
    const key = { group, topic, createdMs, partition }
    const known = table.get(key)
    // Accept a change that is already in effect, because an earlier attempt may have succeeded although its reply was lost.
    const isApplied = (known?.offset ?? null) === offset && known?.marks === undefined
    if ((known?.generation ?? null) !== generation && !isApplied) throw changedConcurrently(change)
    const cursor = offset === null ? { offset: 0, isDeleted: true } : { offset }
    return { ...key, ...cursor, generation: table.generationOf(key) + 1 }
  })
  pushAll(
    entries,
    entries.flatMap((cursor) => deletedTally(table, cursor)),
  )
  const isDeletion = cursors.some(({ offset }) => offset === null)
  if (isDeletion) pushAll(entries, deletedOutputs(table, change))
  return isDeletion && isPaused(table, change) ? [...entries, pauseEntry(table, change, false)] : entries
}

/** The record that pauses or resumes the group, or none if it is already in that state. Throws like `changedCursors`. */
export function changedPause(table: CursorTable, change: GroupChange): Omit<CursorEntry, 'version'>[] {
  const { isPaused: isWanted, generation } = change.pause!
  if (isPaused(table, change) === isWanted) return []
  const isOwn = ({ topic, createdMs, isDeleted }: CursorEntry): boolean =>
    topic === change.topic && createdMs === change.createdMs && !isDeleted
  if (isWanted && !table.entriesOf(change.group).some(isOwn)) throw unknownGroupError(change)
  if (table.generationOf(pauseKey(change)) === generation) return [pauseEntry(table, change, isWanted)]
  throw new WalrusError('GROUP_ACTIVE', `${described(change)} was paused or resumed during this call; try again`)
}

function pauseEntry(table: CursorTable, change: GroupChange, isWanted: boolean): Omit<CursorEntry, 'version'> {
  const key = pauseKey(change)
  const state = isWanted ? { data: Uint8Array.of(1) } : { isDeleted: true }
  return { ...key, offset: 0, generation: table.generationOf(key) + 1, ...state }
}

/** Whether `requireNotEntityGroup` could refuse this group. If not, the caller need not look up the topic's owner. */
export const mayBeEntityGroup = (group: string): boolean => group === ENTITIES_GROUP

export const isEntityGroup = (group: string, owner: TopicOwner | undefined): boolean =>
  owner === 'inbox' && mayBeEntityGroup(group)

/** Throws `INVALID_ARGUMENT` if this is the internal consumer group of an entity type. */
export function requireNotEntityGroup({ group, topic }: GroupName, owner: TopicOwner | undefined): void {
  if (!isEntityGroup(group, owner)) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `entities run on ${described({ group, topic })}, and keep their position with their states; leave this group to them`,
    { field: 'group' },
  )
}

/** Throws `INVALID_ARGUMENT` for the redrive group, because pausing it would only block redrives. */
export function requirePausable({ group }: GroupName): void {
  if (group !== REDRIVE_GROUP) return
  const message = `the group ${group} only records which dead letters were redriven or discarded; pause a group that has consumers`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'group' })
}

/** Throws `INVALID_ARGUMENT` unless a dead letter may return to this topic with another value. */
export function requireEditableIn({ name, cleanup }: { name: string; cleanup?: string | undefined }): void {
  if (cleanup !== 'compact') return
  const message = `the letter came from the compacted topic ${name}, in which another value would replace its key's value for all groups; append that value there, and discard the letter`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'value' })
}

type GroupName = Pick<CursorKey, 'group' | 'topic'>

const described = ({ group, topic }: GroupName): string => `group ${group} of topic ${topic}`

export function groupHasMembersError(name: GroupName, members: number, isReset = false): WalrusError {
  const who = members === 1 ? '1 member' : `${members} members`
  return new WalrusError(
    'GROUP_ACTIVE',
    `${described(name)} has ${who}; stop its consumers${isReset ? ' or pause the group' : ''}, then try again`,
  )
}

export function groupFinishingError(name: GroupName): WalrusError {
  return new WalrusError(
    'GROUP_ACTIVE',
    `${described(name)} is paused, but a member still has records in flight; try again when it has handled them`,
  )
}

function changedConcurrently(name: GroupName): WalrusError {
  return new WalrusError(
    'GROUP_ACTIVE',
    `${described(name)} was used or changed during this call; stop its consumers, then try again`,
  )
}

export function unknownGroupError({ group, topic }: GroupName): WalrusError {
  return new WalrusError(
    'UNKNOWN_GROUP',
    `topic ${topic} has no group ${JSON.stringify(group)}; check the list of its groups. A new group starts at the position in its first consumer's from option`,
    { field: 'group' },
  )
}
