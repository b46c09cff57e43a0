import { pushAll } from '@walrus-log/core'

// Matches topic names against subscription patterns in RE2 syntax. Clients supply the patterns, so JavaScript's backtracking engine is
// unsafe. A Thompson automaton is used instead, whose time is bounded by the pattern's size times the name's length.

/** Limit on automaton states, counted after repetitions such as `{3}` are expanded. */
const STATES_MAX = 16_384
/** As in RE2. */
const REPEAT_MAX = 1000
const NESTING_MAX = 100

type Node =
  | { readonly kind: 'character'; readonly test: RegExp }
  | { readonly kind: 'assertion'; readonly holds: Assertion }
  | { readonly kind: 'sequence' | 'choice'; readonly nodes: readonly Node[] }
  | { readonly kind: 'repeat'; readonly node: Node; readonly min: number; readonly max: number }

type Assertion = (name: string, at: number) => boolean

/** A state with `test` consumes one character. Any other state is an epsilon transition, taken if `holds` is absent or true. */
interface State {
  readonly test?: RegExp
  readonly holds?: Assertion
  readonly next: State[]
  /** The step in which the state was last reached. */
  seen: number
}

const isBoundary: Assertion = (name, at) => /\w/.test(name[at - 1] ?? '') !== /\w/.test(name[at] ?? '')
const isStart: Assertion = (_, at) => at === 0
const isEnd: Assertion = (name, at) => at === name.length
const ASSERTIONS: Readonly<Record<string, Assertion>> = {
  '^': isStart,
  '\\A': isStart,
  $: isEnd,
  '\\z': isEnd,
  '\\b': isBoundary,
  '\\B': (name, at) => !isBoundary(name, at),
}

/** Topic names contain only letters, digits, `.`, `_` and `-`, so these classes omit all other characters. */
const POSIX_CLASSES = new Map(
  Object.entries({
    alnum: 'a-zA-Z0-9',
    alpha: 'a-zA-Z',
    ascii: '\\w.\\-',
    digit: '0-9',
    graph: '\\w.\\-',
    lower: 'a-z',
    print: '\\w.\\-',
    punct: '._\\-',
    space: '\\s',
    upper: 'A-Z',
    word: '\\w',
    xdigit: '0-9a-fA-F',
  }),
)

const literal = (character: string): string => `\\u{${character.codePointAt(0)!.toString(16)}}`

class Parser {
  #rest: string
  #ignoresCase = false

  constructor(source: string) {
    this.#rest = source
  }

  parse(): Node {
    const node = this.#choice(0)
    if (this.#rest !== '') throw new SyntaxError('it has an unmatched )')
    return node
  }

  #take(token: RegExp): RegExpExecArray | null {
    const found = token.exec(this.#rest)
    if (found !== null) this.#rest = this.#rest.slice(found[0].length)
    return found
  }

  #choice(depth: number): Node {
    if (depth > NESTING_MAX) throw new SyntaxError(`it nests more than ${NESTING_MAX} groups`)
    const choices: Node[] = []
    do {
      const nodes: Node[] = []
      while (!/^(?:$|[|)])/.test(this.#rest)) nodes.push(this.#repeated(this.#atom(depth)))
      choices.push({ kind: 'sequence', nodes })
    } while (this.#take(/^\|/))
    return { kind: 'choice', nodes: choices }
  }

  #repeated(node: Node): Node {
    // Ignore a lazy `?` suffix, because it does not change which names match.
    const found = this.#take(/^(?:([*+?])|\{(\d+)(,(\d*))?\})\??/)
    if (found === null) return node
    const [, sign, from, comma, to] = found
    if (sign) return { kind: 'repeat', node, min: sign === '+' ? 1 : 0, max: sign === '?' ? 1 : Infinity }
    const min = Number(from)
    const max = comma === undefined ? min : to === '' ? Infinity : Number(to)
    if (min > max || (to ? max : min) > REPEAT_MAX) throw new SyntaxError(`${found[0]} is not a valid repetition`)
    return { kind: 'repeat', node, min, max }
  }

  #atom(depth: number): Node {
    if (this.#take(/^(?:[*+?]|\{\d+(?:,\d*)?\})/)) throw new SyntaxError('a repetition has nothing to repeat')
    const assertion = this.#take(/^(?:[$^]|\\[AzbB])/)
    if (assertion) return { kind: 'assertion', holds: ASSERTIONS[assertion[0]] }
    const quoted = this.#take(/^\\Q(.*?)(?:\\E|$)/s)
    if (quoted) return { kind: 'sequence', nodes: [...quoted[1]].map((one) => this.#character(literal(one))) }
    if (this.#rest.startsWith('(')) return this.#group(depth)
    if (this.#take(/^\./)) return this.#character('.')
    return this.#character(this.#take(/^\[/) ? this.#class() : this.#single())
  }

  #group(depth: number): Node {
    const outer = this.#ignoresCase
    const flags = this.#take(/^\(\?([imsU]*)(?:-([imsU]+))?([:)])/)
    if (flags) {
      this.#ignoresCase = (outer || flags[1].includes('i')) && !flags[2]?.includes('i')
      if (flags[3] === ')') return { kind: 'sequence', nodes: [] }
    } else if (!this.#take(/^\((?:\?P?<\w+>|(?!\?))/)) throw new SyntaxError('lookaround is not supported')
    const node = this.#choice(depth + 1)
    if (!this.#take(/^\)/)) throw new SyntaxError('a ( is not closed')
    this.#ignoresCase = outer
    return node
  }

  #class(): string {
    let source = this.#take(/^\^/) ? '[^' : '['
    do {
      if (this.#rest === '') throw new SyntaxError('a [ is not closed')
      const posix = this.#take(/^\[:(\^?\w+):\]/)
      if (posix && !POSIX_CLASSES.has(posix[1])) throw new SyntaxError(`${posix[0]} is not supported`)
      source += posix ? POSIX_CLASSES.get(posix[1]) : this.#single()
      if (!posix && !/\\[dsw]$/i.test(source) && this.#take(/^-(?=[^\]])/)) source += `-${this.#single()}`
    } while (!this.#take(/^\]/))
    return `${source}]`
  }

  /** One character or escape, in JavaScript's syntax. */
  #single(): string {
    const same = this.#take(/^\\(?:[dDsSwWfnrtv]|x[0-9a-fA-F]{2}|[pP]\{\w+\})/)
    if (same) return same[0]
    const plain = this.#take(/^(?:\\([^a-zA-Z0-9])|([^\\]))/u)
    if (plain === null) throw new SyntaxError(`the escape ${this.#rest.slice(0, 2)} is not supported`)
    return literal(plain[1] ?? plain[2])
  }

  /** Uses a JavaScript RegExp, which is safe here: testing one character against one class cannot backtrack. */
  #character(source: string): Node {
    return { kind: 'character', test: new RegExp(source, this.#ignoresCase ? 'iu' : 'u') }
  }
}

export class TopicPattern {
  /** The number of states visited so far, so that the caller can limit the work. */
  work = 0
  readonly #accept: State = { next: [], seen: 0 }
  readonly #start: State
  #size = 0
  #step = 0

  /** Throws a `SyntaxError` if the pattern is invalid. */
  constructor(source: string) {
    this.#start = this.#compile(new Parser(source).parse(), this.#accept)
  }

  /** Whether the whole name matches. */
  matches(name: string): boolean {
    let reached = [this.#start]
    for (let at = 0; reached.length > 0; at++) {
      const step = ++this.#step
      const following: State[] = []
      for (let state = reached.pop(); state !== undefined; state = reached.pop()) {
        this.work++
        if (state.seen === step) continue
        state.seen = step
        if (state.test !== undefined) {
          if (at < name.length && state.test.test(name[at])) following.push(state.next[0])
        } else if (state.holds?.(name, at) ?? true) pushAll(reached, state.next)
      }
      if (at === name.length) return this.#accept.seen === step
      reached = following
    }
    return false
  }

  /** Returns the state that matches `node` and then continues at `next`. */
  #compile(node: Node, next: State): State {
    if (++this.#size > STATES_MAX) throw new SyntaxError('it is too large')
    switch (node.kind) {
      case 'character':
        return { test: node.test, next: [next], seen: 0 }
      case 'assertion':
        return { holds: node.holds, next: [next], seen: 0 }
      case 'sequence':
        return node.nodes.reduceRight((rest, one) => this.#compile(one, rest), next)
      case 'choice':
        return { next: node.nodes.map((one) => this.#compile(one, next)), seen: 0 }
      case 'repeat': {
        let start = next
        if (node.max === Infinity) {
          start = { next: [next], seen: 0 }
          start.next.push(this.#compile(node.node, start))
        } else {
          for (let n = node.min; n < node.max; n++) start = { next: [next, this.#compile(node.node, start)], seen: 0 }
        }
        for (let n = 0; n < node.min; n++) start = this.#compile(node.node, start)
        return start
      }
    }
  }
}
