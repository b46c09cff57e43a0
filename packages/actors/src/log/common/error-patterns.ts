// Which errors of jobs or dead letters are alike. Pure.

const GROUP_LENGTH_MAX = 200
/** Precedes a status of HTTP or SMTP. */
const STATUS =
  /(?:^\w*Error|\b(?:HTTP|SMTP|status|code|answered|replied|responded|returned|with)):? (?=[45]\d\d(?![\w@-]|\.\d))/
/** What else tells a cause, although it has a digit: the error's name, a status in brackets or in JSON, and an exit code. */
const TELLING =
  /^[A-Z]\w*(?:Error|Exception):|(?<=\()[45]\d\d\)|(?<=(?:status|code)"):[45]\d\d\b|(?<=\bexit(?:ed with)? (?:code|status) )\d{1,3}\b(?!\S*\d)/
/** So does the server that has failed: after a network error's code, as a host and port, or at the start of a URL. */
const SERVER =
  /(?<=\bE(?:CONN[A-Z]+|TIMEDOUT|[A-Z]+UNREACH|NOTFOUND|AI_AGAIN) )(?!\S*@)|(?<=\b(?:to|at|address:) )`?(?!\d+:)[\w.-]+`?:`?\d{2,5}(?![\w:])|https?:\/\/[\w.:-]+(?![^\s/"'),;])/
/** A word begins here, and so does the path of a URL. */
const START = /(?<![^\s"'(=])|(?<=:\/\/[\w.:-]+)(?=\/)/
/** A word with a digit or an `@` is likely an id or an address, unless it is a status. */
export const PARTICULAR = new RegExp(
  `(?:${START.source})(?<!${STATUS.source})(?!${TELLING.source}|${SERVER.source})[^\\s"'()=]*[\\d@][^\\s"'(),;]*`,
  'gi',
)
/** A first line such as `Error: ` or `ZodError: [`, after which the message begins. */
const BARE_NAME = /^[\w$]*:?\W*$/

/** `SERVER`, with the name that follows a network error's code. */
const NAMED_SERVER = new RegExp(`(?:${SERVER.source})[\\w.:[\\]-]*`, 'gi')
/** Errors that differ only in their server are kept apart for up to this many servers. More are customers' hosts, as with webhooks. */
const SERVERS_MAX = 10
/** How many patterns a `FrequentPatterns` follows, and from which count on it names them. */
const FOLLOWED_MAX = 100
const FREQUENT_MIN = 10

export function headlineOf(error: string): string {
  const start = error.slice(0, GROUP_LENGTH_MAX)
  const [line] = start.split('\n', 1)
  return line.length < start.length && BARE_NAME.test(line) ? start.replace(/\s+/g, ' ') : line
}

/** What errors of the same kind have in common. */
export const groupOf = (error: string): string =>
  headlineOf(error)
    .replace(PARTICULAR, '…')
    .replace(/…(?: …)+/g, '…')
    .toWellFormed()

/** The pattern for all servers. */
const withAnyServer = (pattern: string): string => pattern.replace(NAMED_SERVER, '<server>')

/** Whether a listed pattern selects an error's own. */
export const selects = (listed: string, own: string): boolean => own === listed || withAnyServer(own) === listed

/** Joins the patterns that differ only in their server, once there are too many. */
export class ServerPatterns {
  /** By the pattern for all servers. Null once they are joined. */
  readonly #apart = new Map<string, Set<string> | null>()

  /** The pattern under which to count this one. */
  listed(pattern: string): string {
    const any = withAnyServer(pattern)
    return this.#apart.get(any) === null ? any : pattern
  }

  /** Call for each new `listed` pattern. Returns the patterns that must now be joined, under their new `listed` one. */
  add(pattern: string): Iterable<string> {
    const any = withAnyServer(pattern)
    if (any === pattern) return []
    const apart = this.#apart.getOrInsertComputed(any, () => new Set())!.add(pattern)
    if (apart.size <= SERVERS_MAX) return []
    this.#apart.set(any, null)
    return apart
  }
}

/** Finds the frequent ones among the patterns for which a table had no room, so that a second count can admit them (Misra and Gries). */
export class FrequentPatterns {
  readonly #counts = new Map<string, number>()

  add(pattern: string, count: number): void {
    const counts = this.#counts
    counts.set(pattern, (counts.get(pattern) ?? 0) + count)
    if (counts.size <= FOLLOWED_MAX) return
    const least = counts.values().reduce((one, other) => Math.min(one, other))
    for (const [each, own] of counts) {
      if (own === least) counts.delete(each)
      else counts.set(each, own - least)
    }
  }

  get frequent(): Set<string> {
    return new Set(this.#counts.keys().filter((pattern) => this.#counts.get(pattern)! >= FREQUENT_MIN))
  }
}
