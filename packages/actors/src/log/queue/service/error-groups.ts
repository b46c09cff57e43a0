// Groups the errors of jobs, and says which a filter selects. Pure.

import {
  FrequentPatterns,
  groupOf,
  headlineOf,
  PARTICULAR,
  ServerPatterns,
  selects,
} from '../../common/error-patterns.js'
import { type FailureFilter, type FailureGroup, type JobNote, VARIANTS_MAX } from '../protocol/messages.js'
import { hashOfId } from './job-table.js'
import { NOTE_ERROR } from './queue-format.js'

/** What `PARTICULAR` would take if the word had a digit. */
const WORD = /[^\s"'(),;]*/y
/** A code such as `ECONNRESET` or `NO_QUORUM`. */
const CODE = /^(?:E[A-Z]+|[A-Z]+_[A-Z_]+)\W*$/
/** A count or a status, whose place no id takes. */
const SHORT_NUMBER = /^\W*\d{1,5}\W*$/
/** The ids of one source differ in length by at most this. */
const ID_LENGTHS_APART_MAX = 2
/** Only groups of at least this size take variants, and only so many of the largest. */
const TAKING_JOBS_MIN = 10
const TAKING_GROUPS_MAX = 100
/** A variant has one job, or at most this share of its group's. A more frequent word is no random id. */
const VARIANT_SHARE_MAX = 0.01
/** The limits on the groups that are collected, with errors of this length, and on those that are left once variants have joined theirs. */
const COLLECTED_MAX = 10_000
const EXAMPLE_LENGTH_MAX = 1000
const GROUPS_MAX = 1000

export const errorOf = (note: JobNote): string => (Array.isArray(note) ? note[NOTE_ERROR] : 'the error is damaged')

/** 48 bits of a hash, because a list of the patterns themselves would not fit into a request. */
function variantOf(group: string): number {
  const [first, second] = hashOfId(group)
  return (first >>> 0) * 0x1_0000 + (second >>> 16)
}

/** Ignores the filter's tenant. */
export function selectorOf({ error, group, variants }: FailureFilter): (note: JobNote) => boolean {
  const others = variants && new Set(variants)
  return (note) => {
    if (error != null && !(Array.isArray(note) && note[NOTE_ERROR].includes(error))) return false
    if (group == null) return true
    const own = groupOf(errorOf(note))
    return selects(group, own) || others?.has(variantOf(own)) === true
  }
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

/** A group's example, as its particulars and the texts before, between and after them. */
interface Template {
  group: FailureGroup
  particulars: string[]
  texts: string[]
}

function templateOf(group: FailureGroup): Template {
  const line = headlineOf(group.error)
  return { group, particulars: line.match(PARTICULAR) ?? [], texts: line.split(PARTICULAR) }
}

/** Whether a line, with `…` for its particulars, differs from the template only by words that may be ids without a digit. */
function isVariant(line: string, { particulars, texts }: Template): boolean {
  let at = 0
  for (const [index, particular] of particulars.entries()) {
    if (!line.startsWith(texts[index], at)) return false
    WORD.lastIndex = at + texts[index].length
    const [word] = WORD.exec(line)!
    at = WORD.lastIndex
    if (word === '…') continue
    const isAsLong = word.length > 0 && Math.abs(word.length - particular.length) <= ID_LENGTHS_APART_MAX
    if (!isAsLong || CODE.test(word) || SHORT_NUMBER.test(particular)) return false
  }
  return line.slice(at) === texts.at(-1)
}

const largestFirst = (groups: Iterable<FailureGroup>): FailureGroup[] =>
  [...groups].sort((one, other) => other.count - one.count)

/**
 * Joins the pages of `groupFailures`. No rule can tell a random id without a digit from a word. But the other errors of its cause have an id of
 * that length in its place, so a rare *variant* of a group joins that group.
 *
 * Invariant: a group's `count` is that of the jobs which its `group` and `variants` select.
 */
export class FailureGroups {
  readonly #groups = new Map<string, FailureGroup>()
  /** By variant: the group that it has joined. */
  readonly #joined = new Map<number, FailureGroup>()
  /** Chosen when they are first needed. */
  #templates: Template[] | undefined
  #others = 0
  readonly #servers = new ServerPatterns()
  readonly #admitted: ReadonlySet<string>
  /** The groups for which there was no room. */
  readonly omitted = new FrequentPatterns()

  /** `admitted` are the groups that an earlier count has omitted, although they are frequent. */
  constructor(admitted: ReadonlySet<string> = new Set()) {
    this.#admitted = admitted
  }

  add(given: FailureGroup): void {
    const part = { ...given, group: this.#servers.listed(given.group) }
    if (maybeMerge(this.#groups, part)) return
    if (this.#groups.size >= COLLECTED_MAX && !this.#admitted.has(part.group)) {
      // Its other pages are unknown, so it joins however frequent it is.
      if (this.#maybeJoin(part, () => true)) return
      this.#others += part.count
      return this.omitted.add(part.group, part.count)
    }
    // A slice would keep the whole error alive.
    this.#groups.set(part.group, { ...part, error: Buffer.from(part.error.slice(0, EXAMPLE_LENGTH_MAX)).toString() })
    for (const pattern of this.#servers.add(part.group)) {
      const own = { ...this.#groups.get(pattern)!, group: this.#servers.listed(pattern) }
      this.#groups.delete(pattern)
      if (!maybeMerge(this.#groups, own)) this.#groups.set(own.group, own)
    }
  }

  #maybeJoin(part: FailureGroup, isRareIn: (group: FailureGroup) => boolean): boolean {
    this.#templates ??= largestFirst(this.#groups.values())
      .filter(({ group, count, error }) => count >= TAKING_JOBS_MIN && group.includes('…') && groupOf(error) === group)
      .slice(0, TAKING_GROUPS_MAX)
      .map(templateOf)
    // A variant stands for one pattern, and not for those of all servers.
    if (
      this.#templates.length === 0 ||
      groupOf(part.error) !== part.group ||
      this.#templates.some(({ group }) => group === part)
    )
      return false
    const [line, variant] = [headlineOf(part.error).replace(PARTICULAR, '…'), variantOf(part.group)]
    let group = this.#joined.get(variant)
    if (group === undefined && this.#joined.size < VARIANTS_MAX) {
      group = this.#templates.find((template) => isRareIn(template.group) && isVariant(line, template))?.group
      if (group === undefined) return false
      this.#joined.set(variant, group)
      group.variants ??= []
      group.variants.push(variant)
    }
    if (group !== undefined) merge(group, part)
    return group !== undefined
  }

  /** The largest group is first. `others` counts the jobs for which there were too many groups. */
  finish(): { groups: FailureGroup[]; others: number } {
    const groups = largestFirst(
      [...this.#groups.values()].filter(
        (part) => !this.#maybeJoin(part, ({ count }) => part.count <= Math.max(1, VARIANT_SHARE_MAX * count)),
      ),
    )
    return { groups, others: groups.splice(GROUPS_MAX).reduce((sum, { count }) => sum + count, this.#others) }
  }
}
