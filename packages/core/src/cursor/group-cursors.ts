import {
  type CursorEntry,
  type CursorKey,
  type CursorTable,
  groupKeyText,
  isGroupData,
  isPaused,
  pauseKey,
} from './cursor.js'
import { type Cursor, cursorWithin, openCount } from './marks.js'

/** Where a group stands in a topic. */
export interface GroupCursors extends Omit<CursorKey, 'partition'> {
  /** How many consumers the group has now. */
  members: number
  /** Which partitions each of them has. Older nodes leave it out. */
  assignments?: Assignment[] | undefined
  /** Kafka's clients read the topic in this group, or were the last to. Older nodes leave it out. */
  isKafka?: boolean
  /** Its members get no partitions. */
  isPaused?: boolean
  /** Rises with each pause and with its end. Left out while it is 0, and by older nodes. */
  pauseGeneration?: number
  /** In the order of their partitions. */
  cursors: CursorEntry[]
}

/** Which consumer a member is. Older clients and Kafka's say nothing of it. */
export interface MemberIdentity {
  /** The name of the host that it runs on. */
  host?: string | undefined
  /** The id of its process there. */
  pid?: number | undefined
  /** The consumer's option `name`. */
  name?: string | undefined
}

/** The longest `host` or `name`. */
export const MEMBER_NAME_MAX = 255

/** The partitions of one member. */
export interface Assignment extends MemberIdentity {
  /** The member's number in its group. */
  id: number
  /** The partitions that it reads. */
  partitions: number[]
}

/** How many records a committed cursor has not handled, of a partition that has the offsets [first, next). */
export function cursorLag(cursor: Cursor, first: number, next: number): number {
  const { offset, marks } = cursorWithin(cursor, first, next)
  return marks === undefined ? next - offset : openCount(marks) + next - marks.end
}

/** What `consumer.each` has noted in cursors. */
export interface MarkCounts {
  waiting: number
  retrying: number
  failed: number
  deadLetters: number
}

/** Of the same; undefined where the cursor has no marks. */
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

/** All groups that have a cursor in that topic, or in any, in the order of their names. */
export function groupsOf(
  table: CursorTable,
  topic: string | undefined,
  assignmentsOf: (key: CursorKey) => Assignment[] | undefined = () => undefined,
  isKafka: (key: CursorKey) => boolean = () => false,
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
      const pauseGeneration = table.generationOf(pauseKey(entry))
      if (pauseGeneration > 0) groups.get(key)!.pauseGeneration = pauseGeneration
    }
    groups.get(key)!.cursors.push(entry)
  }
  for (const { cursors } of groups.values()) cursors.sort((one, other) => one.partition - other.partition)
  return [...groups.values()].sort((one, other) => (one.group < other.group ? -1 : 1))
}
