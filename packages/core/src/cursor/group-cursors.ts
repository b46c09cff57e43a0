import {
  type CursorEntry,
  type CursorKey,
  type CursorTable,
  groupKeyText,
  isGroupData,
  isPaused,
  pauseKey,
} from './cursor.js'
import { countsDrops, type DropTally, hasKafkaData, tallyOf, untallied } from './dropped.js'
import { type Cursor, cursorWithin, openCount } from './marks.js'
import { outputsOf } from './outputs.js'

/** A group's state in one topic. */
export interface GroupCursors extends Omit<CursorKey, 'partition'> {
  /** How many consumers the group has now. */
  members: number
  /** The partitions of each member. */
  assignments?: Assignment[] | undefined
  /** Whether Kafka clients are the group's current or most recent readers of the topic. */
  isKafka?: boolean
  /** While the group is paused, its members get no partitions. */
  isPaused?: boolean
  /** Incremented with each pause and resume. Omitted if it is 0. */
  pauseGeneration?: number
  /** The topics that the group's transactions have appended to. Omitted if there are none. */
  outputs?: string[]
  /**
   * With `outputs`: the tokens of the group's committed transactions whose records cannot all be read yet. Null while the coordinator is
   * recovering. Omitted by a read-only log, and by 0.9.0.
   */
  applying?: string[] | null
  /** Sorted by partition. */
  cursors: (CursorEntry & {
    /** What retention and trims have taken from the group in this partition. */
    tally?: DropTally
  })[]
}

/** Identifies the consumer that a member represents. Kafka's clients do not send it, and other clients need not. */
export interface MemberIdentity {
  /** The name of the host that the consumer runs on. */
  host?: string | undefined
  /** The consumer's process id. */
  pid?: number | undefined
  /** The consumer's `name` option. */
  name?: string | undefined
}

/** The maximum length of `host` and `name`. */
export const MEMBER_NAME_MAX = 255

/** The partitions of one member. */
export interface Assignment extends MemberIdentity {
  /** The member's number in its group. */
  id: number
  /** The partitions that the member reads. */
  partitions: number[]
  /** Set while the member's thread is blocked: for at least how many milliseconds. */
  blockedMs?: number | undefined
}

/** The number of unhandled records in a partition with the offsets [first, next). */
export function cursorLag(cursor: Cursor, first: number, next: number): number {
  const { offset, marks } = cursorWithin(cursor, first, next)
  return marks === undefined ? next - offset : openCount(marks) + next - marks.end
}

/** The records that retention or a trim has removed before a group handled them. */
export interface GroupDrops {
  dropped: number
  /** When the group last skipped such records. Omitted while it has yet to skip some. */
  droppedAt?: number
}

/** The group's losses by partition, given each partition's first offset. Has no entry for a partition without losses. */
export function groupDrops(group: GroupCursors, firsts: readonly number[]): Map<number, GroupDrops> {
  const drops = new Map<number, GroupDrops>()
  if (!countsDrops(group)) return drops
  // A member may have read records that it has not committed yet. It tallies its own losses.
  const held = new Set(group.isKafka ? [] : group.assignments?.flatMap(({ partitions }) => partitions))
  const known = new Map(group.cursors.map((cursor) => [cursor.partition, cursor]))
  const ofAdded = group.isKafka || group.members > 0 ? undefined : { offset: 0 }
  for (const [partition, first] of firsts.entries()) {
    const tally = known.get(partition)?.tally
    const cursor = held.has(partition) ? undefined : (known.get(partition) ?? ofAdded)
    const ahead = cursor === undefined ? 0 : untallied(cursor, tally, first)
    if (ahead > 0) drops.set(partition, { dropped: (tally?.count ?? 0) + ahead })
    else if (tally !== undefined) drops.set(partition, { dropped: tally.count, droppedAt: tally.at })
  }
  return drops
}

/** Totals of the marks that `consumer.each` stores in cursors. */
export interface MarkCounts {
  waiting: number
  retrying: number
  failed: number
  deadLetters: number
}

/** Counts a cursor's marks within the offsets [first, next). Returns undefined if it has no marks. */
export function cursorDeliveries(cursor: Cursor, first: number, next: number): MarkCounts | undefined {
  const { marks } = cursorWithin(cursor, first, next)
  if (marks === undefined) return undefined
  return {
    waiting: openCount(marks),
    retrying: marks.retries.length / 3,
    failed: marks.failed,
    deadLetters: marks.dead,
  }
}

export function addDeliveries(sum: MarkCounts, more: MarkCounts): void {
  for (const name of ['waiting', 'retrying', 'failed', 'deadLetters'] as const) sum[name] += more[name]
}

/** All groups that have a cursor in `topic` (by default, in any topic), sorted by name. */
export function groupsOf(
  table: CursorTable,
  topic: string | undefined,
  assignmentsOf: (key: CursorKey) => Assignment[] | undefined = () => undefined,
  isKafka: (key: CursorKey) => boolean = ({ group }) => hasKafkaData(table, group),
): GroupCursors[] {
  const groups = new Map<string, GroupCursors>()
  for (const entry of table.entries()) {
    if (entry.isDeleted || isGroupData(entry) || (topic !== undefined && entry.topic !== topic)) continue
    const { group, createdMs } = entry
    const key = groupKeyText(entry)
    if (!groups.has(key)) {
      const assignments = assignmentsOf(entry) ?? []
      groups.set(key, { group, topic: entry.topic, createdMs, members: assignments.length, assignments, cursors: [] })
      if (isKafka(entry)) groups.get(key)!.isKafka = true
      if (isPaused(table, entry)) groups.get(key)!.isPaused = true
      const outputs = outputsOf(table, entry)
      if (outputs.length > 0) groups.get(key)!.outputs = outputs
      const pauseGeneration = table.generationOf(pauseKey(entry))
      if (pauseGeneration > 0) groups.get(key)!.pauseGeneration = pauseGeneration
    }
    const tally = tallyOf(table, entry)
    groups.get(key)!.cursors.push(tally === undefined ? entry : { ...entry, tally })
  }
  for (const { cursors } of groups.values()) cursors.sort((one, other) => one.partition - other.partition)
  return [...groups.values()].sort((one, other) => (one.group < other.group ? -1 : 1))
}
