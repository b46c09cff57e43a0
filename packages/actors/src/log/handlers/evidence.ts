// What the calls of one batch handler have shown so far: whether its records are bad, or whatever it writes to is down. Pure, and not stored.
//
// A record is bad if it fails, a witness succeeds, and it fails again. A rate limit produces the same pattern, because the witness uses up the
// quota. So two signs raise the bar, until calls have gone well for a while:
//
//   wary    a witness has failed, or the handler is flaky   two witnesses must each succeed at once, and the record must then fail four times
//                                                           in a row. A steady rate limit allows the one or the other, but not both
//   flaky   a record that had failed alone has succeeded    what fails is first repeated whole, after pauses

import { backoffMs } from '@walrus-log/core'

/** If more records than this fail alone, with no success in between, that is an outage. */
export const FEW = 3
const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 5000
/** Beyond this, the oldest doubts are forgotten, which costs each of their records one more witness. */
const DOUBTS_MAX = 1000
const WARY_WITNESSES = 2
const WARY_FAILURES = 4
/** These take about six seconds, and so outlast a limit of ten calls a minute. */
const FLAKY_PAUSES = 6
/** So many successes in a row end both states. */
const CALM_CALLS = 100

/** A record that has failed alone. */
interface Doubt {
  /** `Evidence.#successes` at its last failure. */
  successes: number
  /** How many of its failures in a row were followed by a witness's success. It is -1 once the witness of the last one has failed. */
  witnessed: number
  /** How often it has failed since the last success. */
  failures: number
}

/** What must follow a record's failure. */
export type Finding = 'bad' | 'repeat' | 'witness'

export class Evidence {
  /** How many witnesses were called, and how many pauses were made, since a record last succeeded. */
  witnesses = 0
  pauses = 0
  /** The calls that have succeeded, including empty ones, in all and at the last failure. */
  #successes = 0
  #calmSince = 0
  #isWary = false
  #isFlaky = false
  /** The records that have failed alone since one last succeeded, unless they are known to be bad. */
  readonly #failing = new Set<string>()
  readonly #doubts = new Map<string, Doubt>()

  get isOutage(): boolean {
    return this.#failing.size > FEW
  }

  succeeded<Item>(items: readonly Item[], idOf: (item: Item) => string): void {
    if (++this.#successes - this.#calmSince >= CALM_CALLS) this.#isWary = this.#isFlaky = false
    if (items.length === 0) return
    this.witnesses = 0
    this.pauses = 0
    this.#failing.clear()
    const { size } = this.#doubts
    if (size > 0) for (const item of items) this.#doubts.delete(idOf(item))
    if (this.#doubts.size < size) this.#isWary = this.#isFlaky = true
  }

  /** Call for each failure. Returns whether to pause, and then make the same call again. */
  failed(): boolean {
    this.#calmSince = this.#successes
    this.#isFlaky &&= this.pauses < FLAKY_PAUSES
    return this.#isFlaky
  }

  /** A record that has lost an attempt before is no sign of an outage. */
  failedAlone(id: string, isRetry: boolean): Finding {
    const isWitnessed = this.isWitnessed(id)
    const doubt = this.#doubt(id, isRetry)
    if (isWitnessed) doubt.witnessed++
    doubt.failures = isWitnessed ? 1 : doubt.failures + 1
    if (!this.#isWary) return isWitnessed ? 'bad' : 'witness'
    if (doubt.witnessed < WARY_WITNESSES) return 'witness'
    return doubt.failures < WARY_FAILURES ? 'repeat' : 'bad'
  }

  witnessFailed(id: string, isRetry: boolean, suspect: string): void {
    const doubt = this.#doubts.get(suspect)
    // A witness that was in doubt itself says little.
    if (doubt !== undefined && !this.isDoubted(id) && !isRetry) {
      doubt.witnessed = -1
      this.#isWary = true
    }
    this.#doubt(id, isRetry)
  }

  #doubt(id: string, isRetry: boolean): Doubt {
    if (!isRetry && !this.isOutage) this.#failing.add(id)
    const doubt = this.#doubts.getOrInsert(id, { successes: 0, witnessed: 0, failures: 0 })
    doubt.successes = this.#successes
    if (this.#doubts.size > DOUBTS_MAX) this.#doubts.delete(this.#doubts.keys().next().value!)
    return doubt
  }

  isDoubted(id: string): boolean {
    return this.#doubts.has(id)
  }

  /** Whether the record has failed alone, and a call has succeeded since. */
  isWitnessed(id: string): boolean {
    return (this.#doubts.get(id)?.successes ?? this.#successes) < this.#successes
  }

  /** Whether the record has failed alone since the last success. */
  isTried(id: string): boolean {
    return this.#doubts.get(id)?.successes === this.#successes
  }

  /** Call when the record loses an attempt. `isProven` says that the fault was its own. */
  counted(id: string, isProven: boolean): void {
    this.#doubts.delete(id)
    if (!isProven) return
    this.#failing.delete(id)
    this.#isWary = this.#isFlaky
  }

  nextPauseMs(): number {
    return backoffMs(this.pauses++, PAUSE_MS_MIN, PAUSE_MS_MAX)
  }
}
