// Counts the records that retention or a trim has removed before a group handled them. Pure.
//
// A cursor that is before its partition's first offset shows such a loss by itself. Whatever moves the cursor past the loss first writes a
// tally beside it: a grant, the member that holds the partition, or the commit of a Kafka client.
//
// Invariant: a tally's generation is at most that of its cursor, so the next grant's member can replace it.

import {
  type CursorEntry,
  type CursorKey,
  type CursorTable,
  groupDataKey,
  groupInTopicOf,
  groupKeyText,
  isGroupData,
  type NewEntry,
  REDRIVE_GROUP,
} from './cursor.js'
import { type Cursor, unhandledSpans } from './marks.js'

/** The records that a group has lost in one partition. */
export interface DropTally {
  /** The number of records. */
  count: number
  /** The losses before this offset are in `count`. The cursor may still be before it, if its member has not committed since. */
  to: number
  /** When the group last skipped records, in milliseconds since 1970. */
  at: number
}

type GroupName = Pick<CursorKey, 'group' | 'topic'>

/** False for the groups that Walrus keeps for itself. Entities, for example, trim their inbox without waiting for their group's commits. */
export const countsDrops = ({ group, topic }: GroupName): boolean =>
  group !== REDRIVE_GROUP && group !== '__get' && !(group === 'entities' && topic.endsWith('.inbox'))

/** Kafka clients may leave a partition without a cursor. In any other group, such a partition was added later, and is due from offset 0. */
export const hasKafkaData = (table: CursorTable, group: string): boolean =>
  table.get(groupDataKey(group, 'usage')) !== undefined || table.get(groupDataKey(group, 'record')) !== undefined

const tallyKey = (key: CursorKey): CursorKey => groupDataKey(`${key.partition}/${groupKeyText(key)}`, 'dropped')

/** The key of the cursor that an entry is the tally of. Undefined for any other entry. */
export function talliedKey(entry: CursorKey): CursorKey | undefined {
  if (!isGroupData(entry, 'dropped')) return undefined
  const key = groupInTopicOf(entry)
  const [partition, ...group] = key.group.split('/')
  return { ...key, group: group.join('/'), partition: Number(partition) }
}

/** Returns undefined for an invalid tally too, because clients write tallies. */
export function tallyOf(table: CursorTable, key: CursorKey): DropTally | undefined {
  const data = table.get(tallyKey(key))?.data
  const numbers = data && /^(\d{1,16}) (\d{1,16}) (\d{1,16})$/.exec(Buffer.from(data).toString())
  return numbers ? { count: Number(numbers[1]), to: Number(numbers[2]), at: Number(numbers[3]) } : undefined
}

/** The entry that stores the tally of a cursor. */
export function tallyEntry(
  cursor: CursorKey & Pick<CursorEntry, 'generation'>,
  { count, to, at }: DropTally,
): NewEntry {
  const data = Buffer.from(`${count} ${to} ${Math.floor(at)}`)
  return { ...tallyKey(cursor), offset: 0, generation: cursor.generation, data }
}

/** The tombstone of the tally of a cursor that is reset or deleted, if it has one. */
export const deletedTally = (table: CursorTable, cursor: NewEntry): NewEntry[] =>
  table.get(tallyKey(cursor)) === undefined
    ? []
    : [{ ...tallyKey(cursor), offset: 0, generation: cursor.generation, isDeleted: true }]

/** The number of unhandled offsets before `first` that the tally does not have yet. */
export function untallied(
  cursor: Cursor & Pick<CursorEntry, 'negativeOffset'>,
  tally: DropTally | undefined,
  first: number,
): number {
  const from = tally?.to ?? 0
  if (cursor.offset >= first || from >= first || cursor.negativeOffset !== undefined) return 0
  const spans = unhandledSpans(cursor, from, first)
  let count = 0
  for (let index = 0; index < spans.length; index += 2) count += spans[index + 1] - spans[index]
  return count
}

/** The text of the warning. */
export const droppedText = (group: string, dropped: number): string =>
  `retention or a trim has removed ${dropped === 1 ? '1 record' : `${dropped} records`} that group ${JSON.stringify(group)} had not handled; keep records longer, or consume them sooner`
