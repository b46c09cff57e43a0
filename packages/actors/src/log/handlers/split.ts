// Finds the bad records of a batch that has failed, for `eachBatch`, `transformBatch` and `workBatch`. Pure, and nothing of it is stored.
//
// A part that fails is divided, and the first piece runs next. A record that fails alone may be bad, or the database may be down. So a
// *witness* runs next, and the record's failure counts only if the witness succeeds and the record then fails again. If no witness succeeds,
// the failure counts only while few records are failing, because there is then no backlog to protect.
//
// Invariants: `#parts` has the unresolved items in their order; `#witness` is set only while the first part is one item that has failed alone.

import { backoffMs, systemErrorCode } from '@walrus-log/core'
import { isNonRetryable } from './non-retryable-error.js'

/** If more records than this fail alone, with no success in between, that is an outage. */
const FEW = 3
/** A crash or a timeout is dear, so such a batch is divided into many parts at once. */
const DEAR_PARTS = 32
const DEAR = /^HANDLER_(CRASHED|TIMEOUT)$/
const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 5000
/** Its multiples spread the witnesses evenly, so that one soon lies beyond any run of bad records. */
const GOLDEN_RATIO = 0.618_033_988_75

export const spread = <Item>(items: readonly Item[], number: number): Item =>
  items[Math.floor(((number * GOLDEN_RATIO) % 1) * items.length)]

/** What one handler's calls have shown, across its batches. */
export class Evidence {
  /** The calls that have succeeded, including empty ones. */
  successes = 0
  /** These three count from the last record that has succeeded. */
  witnesses = 0
  pauses = 0
  readonly #failing = new Set<string>()

  get isOutage(): boolean {
    return this.#failing.size > FEW
  }

  succeeded(hadItems: boolean): void {
    this.successes++
    if (!hadItems) return
    this.witnesses = 0
    this.pauses = 0
    this.#failing.clear()
  }

  failedAlone(id: string): void {
    if (!this.isOutage) this.#failing.add(id)
  }

  nextPauseMs(): number {
    return backoffMs(this.pauses++, PAUSE_MS_MIN, PAUSE_MS_MAX)
  }
}

/** `call`: call `next` now. `outage`: pause first. `counts`: an attempt of `first` has failed with `error`. */
export type SplitVerdict = 'call' | 'outage' | 'counts'

export interface SplitRules<Item> {
  evidence: Evidence
  idOf(item: Item): string
  /** No item may run early, so the witness is a call without items. */
  hasEmptyWitness?: boolean
  /** Whether a witness has to run again, because this earlier item has succeeded after it. */
  follows?(witness: Item, earlier: Item): boolean
}

export class Split<Item> {
  /** The error with which `first` has last failed. */
  error: unknown
  readonly #rules: SplitRules<Item>
  #parts: Item[][]
  #witness: Item[] | undefined
  /** The witnesses that have succeeded. They keep their place, in case they must run again. */
  readonly #early = new Set<Item>()
  /** `evidence.successes` when an item has last failed alone. */
  readonly #failedAt = new Map<Item, number>()
  #hasSought = false

  constructor(items: Item[], rules: SplitRules<Item>) {
    this.#parts = [items]
    this.#rules = rules
  }

  /** The items of the next call. Undefined once all are resolved. */
  get next(): Item[] | undefined {
    if (this.#witness !== undefined) return this.#witness
    while (this.#early.size > 0 && this.#parts.length > 0) {
      const part = this.#parts[0]
      while (this.#early.delete(part[0])) part.shift()
      const earlyAt = part.findIndex((item) => this.#early.has(item))
      if (earlyAt > 0) this.#parts.splice(1, 0, part.splice(earlyAt))
      if (part.length > 0) break
      this.#parts.shift()
    }
    return this.#parts[0]
  }

  get first(): Item {
    return this.#parts[0][0]
  }

  get isWitnessing(): boolean {
    return this.#witness !== undefined
  }

  get left(): Item[] {
    return this.#parts.flat().filter((item) => !this.#early.has(item))
  }

  /** Whether more items would help to tell a bad record from an outage. */
  get wantsWitnesses(): boolean {
    return !this.#rules.hasEmptyWitness && this.left.length <= FEW + 1
  }

  add(items: Item[]): void {
    if (items.length > 0) this.#parts.push(items)
  }

  /** Only between calls. */
  drop(isGone: (item: Item) => boolean): void {
    if (this.#parts.length > 0 && (isGone(this.first) || this.#witness?.some(isGone))) this.#witness = undefined
    this.#parts = this.#parts.map((part) => part.filter((item) => !isGone(item))).filter((part) => part.length > 0)
  }

  /** Resolves `first` after `counts`. Otherwise it runs again. */
  shift(): void {
    this.#parts.shift()
  }

  succeeded(): void {
    const { evidence, follows } = this.#rules
    const items = this.#witness ?? this.#parts.shift()!
    evidence.succeeded(items.length > 0)
    if (this.#witness !== undefined) for (const item of items) this.#early.add(item)
    if (follows !== undefined)
      for (const early of this.#early) if (items.some((item) => follows(early, item))) this.#early.delete(early)
    this.#witness = undefined
    this.#hasSought = false
  }

  failed(error: unknown): SplitVerdict {
    const { evidence, idOf } = this.#rules
    const items = this.#witness ?? this.#parts[0]
    const isWitness = this.#witness !== undefined
    this.#witness = undefined
    if (items.length === 0) return 'outage'
    if (items.length > 1) {
      const size = Math.ceil(items.length / (DEAR.test(systemErrorCode(error)) ? DEAR_PARTS : 2))
      const pieces = Array.from({ length: Math.ceil(items.length / size) }, (_, at) =>
        items.slice(at * size, (at + 1) * size),
      )
      this.#parts = [...pieces, ...this.#parts.slice(1)]
      return 'call'
    }
    const [item] = items
    if (!isWitness) this.error = error
    if (!isWitness && isNonRetryable(error)) return 'counts'
    const isWitnessed = (this.#failedAt.get(item) ?? evidence.successes) < evidence.successes
    this.#failedAt.set(item, evidence.successes)
    evidence.failedAlone(idOf(item))
    if (isWitness || !isWitnessed) return this.#seekWitness()
    this.#failedAt.delete(item)
    return 'counts'
  }

  #seekWitness(): SplitVerdict {
    const { evidence, hasEmptyWitness } = this.#rules
    if (hasEmptyWitness) {
      this.#witness = []
      return 'call'
    }
    const others = this.left.slice(1)
    const untried = others.filter((item) => this.#failedAt.get(item) !== evidence.successes)
    if (!evidence.isOutage && untried.length === 0) return 'counts'
    // During an outage, each round has one witness.
    if (evidence.isOutage && (this.#hasSought || others.length === 0)) {
      this.#hasSought = false
      return 'outage'
    }
    const among = untried.length > 0 ? untried : others
    const number = evidence.witnesses++
    this.#witness = [number < 2 ? among[0] : spread(among, number)]
    this.#hasSought = true
    return 'call'
  }
}
