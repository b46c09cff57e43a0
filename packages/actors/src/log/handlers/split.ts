// Finds the bad records of a batch that has failed, for `eachBatch`, `transformBatch` and `workBatch`. Pure, and nothing of it is stored.
//
// A part that fails is divided, and its first piece runs next. A record that fails alone may be bad, or the database may be down. So another
// record, the *witness*, runs next, and the failure counts only if the witness succeeds and the record then fails again (`evidence.ts`). If there is no witness
// to be had, the failure counts only while few records are failing, because there is then no backlog to protect.
//
// Invariants:
//
//   #parts has each unresolved item once, and none of them is empty
//   #early is a subset of those items
//   #witness !== undefined  =>  #parts[0] is one item, which has failed alone

import { assert } from '@walrus-log/core'
import { ITEMS_MAX } from './batch-limits.js'
import { type Evidence, FEW } from './evidence.js'
import { isNonRetryable } from './non-retryable-error.js'
import { hasCode } from './verdict.js'

/** A crash or a timeout is expensive, so such a batch is divided into many parts at once. */
const COSTLY_PARTS = 32
/** Its multiples spread the witnesses evenly, so that one soon lies beyond any run of bad records. */
const GOLDEN_RATIO = 0.618_033_988_75

/** The first item for number 0. */
export const spread = <Item>(items: readonly Item[], number: number): Item =>
  items[Math.floor(((number * GOLDEN_RATIO) % 1) * items.length)]

/** `call`: call `next` now. `outage`: pause first. `counts`: an attempt of `head` has failed with `error`. */
export type SplitStep = 'call' | 'outage' | 'counts'

export interface SplitRules<Item> {
  evidence: Evidence
  idOf(item: Item): string
  /** Whether the item has lost an attempt before. */
  isRetry(item: Item): boolean
  /** The batch is never divided, and each of its failures counts. */
  isWhole?: boolean
  /** No item may run early, so the witness is a call without items. */
  hasEmptyWitness?: boolean
  /** Whether `later` must take effect after `earlier`. A witness that has overtaken such an item runs again in its turn. */
  follows?(later: Item, earlier: Item): boolean
}

export class Split<Item> {
  /** The error with which `head` has last failed. */
  error: unknown
  readonly #rules: SplitRules<Item>
  #parts: Item[][]
  #witness: Item[] | undefined
  /** The witnesses that have succeeded. They keep their place, in case they must run again. */
  readonly #early = new Set<Item>()
  /** Whether a witness was called since the last success or pause. */
  #hasSought = false

  constructor(items: Item[], rules: SplitRules<Item>) {
    assert(items.length > 0 && items.length <= ITEMS_MAX, 'a batch has from 1 to ITEMS_MAX items')
    this.#parts = [items]
    this.#rules = rules
  }

  get isDone(): boolean {
    return this.#parts.length === 0
  }

  /** The first unresolved part. */
  get head(): readonly Item[] {
    return this.#parts[0]
  }

  /** The items of the next call: `head`, or its witness. */
  get next(): readonly Item[] {
    return this.#witness ?? this.head
  }

  /** The items that may yet have to run. */
  get unresolved(): Item[] {
    return this.#parts.flat() as Item[]
  }

  /** Whether more items would help to tell a bad record from an outage. */
  get wantsWitnesses(): boolean {
    const { isWhole, hasEmptyWitness } = this.#rules
    const count = this.#parts.reduce((sum, { length }) => sum + length, -this.#early.size)
    return !isWhole && !hasEmptyWitness && count <= FEW + 1
  }

  /**
   * Rises as the failure of the next call would say more about its first item: as that call gets smaller, with each attempt, and after a
   * witness. A stage's thread makes no call whose rank is as low as that of one that has ended a thread.
   */
  rankOf(attempt: number): number {
    const { evidence, idOf, isWhole } = this.#rules
    const { length, 0: first } = this.next
    if (isWhole) return attempt
    return length === 1 ? ITEMS_MAX + 2 * attempt + Number(evidence.isWitnessed(idOf(first))) : ITEMS_MAX - length
  }

  /** The attempt of a call that has this rank. */
  attemptOf(rank: number): number {
    return this.#rules.isWhole ? rank : Math.max(Math.floor((rank - ITEMS_MAX) / 2), 1)
  }

  add(items: Item[]): void {
    if (items.length > 0) this.#parts.push(items)
  }

  /** Ends `head` before the first of its later items that passes the test. */
  cutBefore(startsPart: (item: Item) => boolean): void {
    const at = this.#rules.isWhole ? -1 : this.head.findIndex((item, index) => index > 0 && startsPart(item))
    if (at > 0) this.#parts.splice(1, 0, this.#parts[0].splice(at))
  }

  /** Resolves the items that pass the test. Only between calls. */
  drop(isGone: (item: Item) => boolean): void {
    if (this.#witness !== undefined && (this.head.some(isGone) || this.#witness.some(isGone))) this.#witness = undefined
    for (const item of this.#early) if (isGone(item)) this.#early.delete(item)
    this.#parts = this.#parts.map((part) => part.filter((item) => !isGone(item))).filter(({ length }) => length > 0)
    this.#passEarly()
  }

  /** Makes the item the `head`, by itself. Only between calls. */
  isolate(item: Item): void {
    this.#witness = undefined
    this.#early.delete(item)
    const others = this.#parts.map((part) => part.filter((other) => other !== item))
    this.#parts = [[item], ...others.filter(({ length }) => length > 0)]
  }

  /** Resolves `head` after `counts`. Otherwise it runs again. */
  shift(): void {
    assert(this.#witness === undefined, 'no witness is due')
    this.#parts.shift()
    this.#passEarly()
  }

  /** Resolves the witnesses whose turn has come, and ends `head` before the next one. */
  #passEarly(): void {
    while (this.#early.size > 0) {
      const [part] = this.#parts
      while (this.#early.delete(part[0])) part.shift()
      if (part.length > 0) {
        this.cutBefore((item) => this.#early.has(item))
        return
      }
      this.#parts.shift()
    }
  }

  /** Call when `next` has succeeded. */
  succeeded(): void {
    const { evidence, idOf, follows } = this.#rules
    const items = this.#witness ?? this.#parts.shift()!
    evidence.succeeded(items, idOf)
    if (follows !== undefined)
      for (const early of this.#early) if (items.some((item) => follows(early, item))) this.#early.delete(early)
    for (const item of this.#witness ?? []) this.#early.add(item)
    this.#witness = undefined
    this.#hasSought = false
    this.#passEarly()
  }

  /** Call when `next` has failed, and has no excuse. */
  failed(error: unknown): SplitStep {
    const { evidence, idOf, isRetry, isWhole, hasEmptyWitness } = this.#rules
    const items = this.next
    const isWitness = this.#witness !== undefined
    this.#witness = undefined
    if (!isWitness) this.error = error
    if (isWhole) return 'counts'
    const isFlaky = evidence.failed() && !isNonRetryable(error) && !hasCode(error, 'HANDLER_CRASHED')
    if (items.length === 0 || isFlaky) return 'outage'
    if (items.length > 1) return this.#divide(hasCode(error, 'HANDLER_CRASHED', 'HANDLER_TIMEOUT') ? COSTLY_PARTS : 2)
    const [item, id] = [items[0], idOf(items[0])]
    // A witness may have failed only because it has overtaken its own key.
    if (isNonRetryable(error) && !(isWitness && this.#hasOvertaken(item))) {
      if (isWitness) this.isolate(item)
      this.error = error
      evidence.counted(id, true)
      return 'counts'
    }
    if (isWitness) evidence.witnessFailed(id, isRetry(item), idOf(this.head[0]))
    const finding = isWitness ? 'witness' : evidence.failedAlone(id, isRetry(item))
    if (finding === 'witness') return this.#seekWitness()
    if (finding === 'repeat') return 'call'
    // An empty call may succeed while every record fails, as after a broken deploy.
    evidence.counted(id, !hasEmptyWitness)
    return 'counts'
  }

  #hasOvertaken(item: Item): boolean {
    const { follows } = this.#rules
    return follows !== undefined && this.unresolved.some((other) => follows(item, other))
  }

  #divide(count: number): SplitStep {
    const [items, ...others] = this.#parts
    const size = Math.ceil(items.length / count)
    const pieces = Array.from({ length: Math.ceil(items.length / size) }, (_, at) =>
      items.slice(at * size, (at + 1) * size),
    )
    this.#parts = [...pieces, ...others]
    return 'call'
  }

  #seekWitness(): SplitStep {
    const { evidence, idOf, hasEmptyWitness, follows } = this.#rules
    if (hasEmptyWitness) {
      this.#witness = []
      return 'call'
    }
    const [first, ...others] = this.unresolved.filter((item) => !this.#early.has(item))
    const untried = others.filter((item) => !evidence.isTried(idOf(item)))
    if (!evidence.isOutage && untried.length === 0) {
      evidence.counted(idOf(first), false)
      return 'counts'
    }
    // During an outage, each round has one witness.
    if (evidence.isOutage && (this.#hasSought || others.length === 0)) {
      this.#hasSought = false
      return 'outage'
    }
    const fresh = untried.filter((item) => !evidence.isDoubted(idOf(item)))
    const unrelated = follows === undefined ? fresh : fresh.filter((item) => !follows(item, first))
    this.#witness = [
      spread([unrelated, fresh, untried, others].find(({ length }) => length > 0)!, evidence.witnesses++),
    ]
    this.#hasSought = true
    return 'call'
  }
}
