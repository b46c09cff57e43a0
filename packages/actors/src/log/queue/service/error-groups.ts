// Which errors of jobs are alike, and which a filter selects. Pure.

import type { FailureFilter, FailureGroup, JobNote } from '../../common/queue.js'
import { NOTE_ERROR } from './queue-format.js'

const GROUP_LENGTH_MAX = 200
/** Precedes a status of HTTP or SMTP. */
const STATUS =
  /(?:^\w*Error|\b(?:HTTP|SMTP|status|code|answered|replied|responded|returned|with)):? (?=[45]\d\d(?![\w@-]|\.\d))/
/** A word with a digit or an `@` is likely an id or an address, unless it is a status. */
const PARTICULAR = new RegExp(`(?<![^\\s"'(=])(?<!${STATUS.source})[^\\s"'()=]*[\\d@][^\\s"'(),;]*`, 'gi')
/** Splits a pattern into its words, at the even indexes, and what lies between them. */
const BETWEEN_WORDS = /([\s"'()=,;]+)/
/** A word that may be an id which happens to have no digit. A code such as `ECONNRESET` or `NO_QUORUM` is none. */
const MAYBE_ID = /^(?!E[A-Z]+\W*$|[A-Z]+_[A-Z_]+\W*$)\D{4,}$/
/** A pattern with fewer words, such as `Error: …`, says too little to have variants. */
const WORDS_MIN = 3
/** A variant joins a group if it has one job, or at most this share of the group's. A more frequent word is no random id. */
const VARIANT_SHARE_MAX = 0.01
/** How many of the largest groups may take variants. */
const TAKING_GROUPS_MAX = 100
/** The limits on the groups that are collected, with errors of this length, and on those that are left once variants have joined theirs. */
const COLLECTED_MAX = 10_000
const EXAMPLE_LENGTH_MAX = 1000
const FAILURE_GROUPS_MAX = 1000

export const errorOf = (note: JobNote): string => (Array.isArray(note) ? note[NOTE_ERROR] : 'the error is damaged')

/** What errors of the same kind have in common. */
export function groupOf(error: string): string {
  const [line] = error.slice(0, GROUP_LENGTH_MAX).split('\n', 1)
  return line
    .replace(PARTICULAR, '…')
    .replace(/…(?: …)+/g, '…')
    .toWellFormed()
}

/** Whether a pattern differs from another only by words without a digit where that has `…`. Both are split at `BETWEEN_WORDS`. */
function isVariant(words: readonly string[], of: readonly string[]): boolean {
  let at = 0
  for (const [index, wanted] of of.entries()) {
    const word = words[at++]
    if (word !== wanted && !(wanted === '…' && MAYBE_ID.test(word ?? ''))) return false
    if (wanted !== '…') continue
    // One `…` also stands for several particulars in a row.
    const next = (): string => (words[at] === ' ' ? words[at + 1] : '')
    if (word === '…' && MAYBE_ID.test(next()) && next() !== of[index + 2]) at += 2
    if (next() === '…') at += 2
  }
  return at === words.length
}

/** Ignores the filter's tenant. */
export function isSelected(note: JobNote, { error, group, except }: FailureFilter): boolean {
  if (error != null && !(Array.isArray(note) && note[NOTE_ERROR].includes(error))) return false
  if (group == null) return true
  const own = groupOf(errorOf(note))
  if (own === group || except == null) return own === group
  return isVariant(own.split(BETWEEN_WORDS), group.split(BETWEEN_WORDS)) && !except.includes(own)
}

/** Adds the part to its group. Returns false if there is no such group yet. */
export function maybeMerge(groups: Map<string, FailureGroup>, part: FailureGroup): boolean {
  const known = groups.get(part.group)
  if (known !== undefined) merge(known, part)
  return known !== undefined
}

function merge(group: FailureGroup, part: FailureGroup): void {
  group.count += part.count
  group.firstMs = Math.min(group.firstMs, part.firstMs)
  group.lastMs = Math.max(group.lastMs, part.lastMs)
}

const largestFirst = (groups: Iterable<FailureGroup>): FailureGroup[] =>
  [...groups].sort((one, other) => other.count - one.count)

/**
 * Joins the pages of `groupFailures`. No rule can tell a random id without a digit from a word. But the other errors of its cause have `…` in its
 * place, so a rare variant of a group joins that group.
 */
export class FailureGroups {
  readonly #groups = new Map<string, FailureGroup>()
  /** Chosen when they are first needed. */
  #taking: [group: FailureGroup, words: string[]][] | undefined
  #others = 0

  add(part: FailureGroup): void {
    if (maybeMerge(this.#groups, part)) return
    // A slice would keep the whole error alive.
    const error = Buffer.from(part.error.slice(0, EXAMPLE_LENGTH_MAX)).toString()
    if (this.#groups.size < COLLECTED_MAX) this.#groups.set(part.group, { ...part, error })
    else if (!this.#maybeJoin(part)) this.#others += part.count
  }

  #maybeJoin(part: FailureGroup): boolean {
    this.#taking ??= largestFirst(this.#groups.values())
      .filter(({ group }) => group.includes('…') && group.match(/[^\s…]+/g)?.[WORDS_MIN - 1] !== undefined)
      .slice(0, TAKING_GROUPS_MAX)
      .map((group) => [group, group.group.split(BETWEEN_WORDS)])
    const words = part.group.split(BETWEEN_WORDS)
    const isRare = ({ count }: FailureGroup): boolean => part.count <= Math.max(1, VARIANT_SHARE_MAX * count)
    const [group] =
      this.#taking.find(
        ([group, of]) => group !== part && this.#groups.has(group.group) && isRare(group) && isVariant(words, of),
      ) ?? []
    if (group === undefined) return false
    merge(group, part)
    group.except = []
    return true
  }

  /** The largest group is first. `others` counts the jobs for which there were too many groups. */
  finish(): { groups: FailureGroup[]; others: number } {
    for (const part of largestFirst(this.#groups.values()).reverse())
      if (part.except === undefined && this.#maybeJoin(part)) this.#groups.delete(part.group)
    const groups = largestFirst(this.#groups.values())
    const others = groups.splice(FAILURE_GROUPS_MAX).reduce((sum, { count }) => sum + count, this.#others)
    for (const [group, of] of this.#taking ?? [])
      group.except &&= groups.flatMap((other) =>
        other !== group && isVariant(other.group.split(BETWEEN_WORDS), of) ? other.group : [],
      )
    return { groups, others }
  }
}
