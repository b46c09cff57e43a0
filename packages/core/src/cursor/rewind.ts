// What a shortened log writes to its cursor log, so that no group skips the records that get the lost offsets. Pure.

import { type CursorEntry, type CursorKey, type CursorTable, isGroupData } from './cursor.js'
import { cursorEnd, cursorWithin } from './marks.js'
import type { NewEntry } from './shared-writes.js'

/** `endOf` returns undefined for the partitions that are not meant. */
export function cursorsPastEnd(table: CursorTable, endOf: (key: CursorKey) => number | undefined): CursorEntry[] {
  return [...table.entries()].filter((entry) => cursorEnd(entry) > (endOf(entry) ?? Number.POSITIVE_INFINITY))
}

/** The cursor at `end` or before. Its generation is new, so the late commits of its partition's owner do not count. */
export const rewound = (entry: CursorEntry, end: number): NewEntry => ({
  ...entry,
  ...cursorWithin(entry, 0, end),
  generation: entry.generation + 1,
})

/**
 * Deletes the records of Kafka's groups, and leaves their cursors. A member keeps its position in memory, where it may be past the end
 * although its last commit is not. As an unknown member it cannot commit that position: it rejoins, and resumes at the cursor.
 */
export function forgetKafkaMembers(table: CursorTable): NewEntry[] {
  return [...table.entries()]
    .filter((entry) => isGroupData(entry, 'record') && !entry.isDeleted)
    .map(({ data: _data, ...entry }) => ({ ...entry, isDeleted: true }))
}
