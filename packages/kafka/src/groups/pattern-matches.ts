// Caches which topics match each pattern, because every heartbeat needs the result.

import { isErrorOf } from '@walrus-log/core'
import { PATTERN_LENGTH_MAX, PATTERN_WORK_MAX } from './limits.js'
import { TopicPattern } from './topic-pattern.js'

/** Limit on cached patterns. Beyond it, the least recently used pattern is evicted. */
const PATTERNS_MAX = 128

interface Matches {
  readonly pattern: TopicPattern
  /** The results for the names passed to the last call. */
  readonly verdicts: ReadonlyMap<string, boolean>
}

export class PatternMatches {
  /** A string value is the reason why the pattern is refused. */
  readonly #known = new Map<string, Matches | string>()

  /** The names that match, or why the pattern is refused. */
  matching(source: string, names: readonly string[]): string[] | string {
    if (source.length > PATTERN_LENGTH_MAX) return `it has more than ${PATTERN_LENGTH_MAX} characters`
    const before = this.#known.get(source) ?? compile(source)
    const after = typeof before === 'string' ? before : match(before, names)
    this.#known.delete(source)
    this.#known.set(source, after)
    if (this.#known.size > PATTERNS_MAX) this.#known.delete(this.#known.keys().next().value!)
    return typeof after === 'string' ? after : names.filter((name) => after.verdicts.get(name))
  }
}

function compile(source: string): Matches | string {
  try {
    return { pattern: new TopicPattern(source), verdicts: new Map() }
  } catch (error) {
    if (isErrorOf('SyntaxError', error)) return error.message
    throw error
  }
}

function match({ pattern, verdicts: known }: Matches, names: readonly string[]): Matches | string {
  const verdicts = new Map<string, boolean>()
  pattern.work = 0
  for (const name of names) {
    verdicts.set(name, known.get(name) ?? pattern.matches(name))
    if (pattern.work > PATTERN_WORK_MAX) return 'it takes too long to match'
  }
  return { pattern, verdicts }
}
