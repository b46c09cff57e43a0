// Which errors of jobs are alike, and which a filter selects. Pure.

import type { FailureFilter, FailureGroup, JobNote } from '../../common/queue.js'
import { NOTE_ERROR } from './queue-format.js'

const GROUP_LENGTH_MAX = 200
/** Precedes a status of HTTP or SMTP. */
const STATUS =
  /(?:^\w*Error|\b(?:HTTP|SMTP|status|code|answered|replied|responded|returned|with)):? (?=[45]\d\d(?![\w@-]|\.\d))/
/** A word with a digit or an `@` is likely an id or an address, unless it is a status. */
const PARTICULAR = new RegExp(`(?<![^\\s"'(=])(?<!${STATUS.source})[^\\s"'()=]*[\\d@][^\\s"'(),;]*`, 'gi')

export const errorOf = (note: JobNote): string => (Array.isArray(note) ? note[NOTE_ERROR] : 'the error is damaged')

/** What errors of the same kind have in common. */
export function groupOf(error: string): string {
  const [line] = error.slice(0, GROUP_LENGTH_MAX).split('\n', 1)
  return line
    .replace(PARTICULAR, '…')
    .replace(/…(?: …)+/g, '…')
    .toWellFormed()
}

/** Ignores the filter's tenant. */
export function isSelected(note: JobNote, { error, group }: FailureFilter): boolean {
  if (error != null && !(Array.isArray(note) && note[NOTE_ERROR].includes(error))) return false
  return group == null || groupOf(errorOf(note)) === group
}

/** Adds the part to its group. Returns false if there is no such group yet. */
export function maybeMerge(groups: Map<string, FailureGroup>, part: FailureGroup): boolean {
  const known = groups.get(part.group)
  if (known === undefined) return false
  known.count += part.count
  known.firstMs = Math.min(known.firstMs, part.firstMs)
  known.lastMs = Math.max(known.lastMs, part.lastMs)
  return true
}
