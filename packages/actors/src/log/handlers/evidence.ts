// What the calls of one batch handler have shown so far: whether its records are bad, or whatever it writes to is down. Pure, and not stored.

import { backoffMs } from '@walrus-log/core'

/** If more records than this fail alone, with no success in between, that is an outage. */
export const FEW = 3
const PAUSE_MS_MIN = 100
const PAUSE_MS_MAX = 5000
/** Beyond this, the oldest doubts are forgotten, which costs each of their records one more witness. */
const DOUBTS_MAX = 1000

export class Evidence {
  /** How many witnesses were called, and how many pauses were made, since a record last succeeded. */
  witnesses = 0
  pauses = 0
  /** The calls that have succeeded, including empty ones. */
  #successes = 0
  /** The records that have failed alone since one last succeeded, unless they are known to be bad. */
  readonly #failing = new Set<string>()
  /** For each record in doubt: `#successes` when it last failed alone. */
  readonly #doubts = new Map<string, number>()

  get isOutage(): boolean {
    return this.#failing.size > FEW
  }

  succeeded<Item>(items: readonly Item[], idOf: (item: Item) => string): void {
    this.#successes++
    if (items.length === 0) return
    this.witnesses = 0
    this.pauses = 0
    this.#failing.clear()
    if (this.#doubts.size > 0) for (const item of items) this.#doubts.delete(idOf(item))
  }

  /** A record that has lost an attempt before is no sign of an outage. */
  failedAlone(id: string, isRetry: boolean): void {
    if (!isRetry && !this.isOutage) this.#failing.add(id)
    this.#doubts.delete(id)
    this.#doubts.set(id, this.#successes)
    if (this.#doubts.size > DOUBTS_MAX) this.#doubts.delete(this.#doubts.keys().next().value!)
  }

  /** Whether the record has failed alone, and a call has succeeded since. */
  isWitnessed(id: string): boolean {
    return (this.#doubts.get(id) ?? this.#successes) < this.#successes
  }

  /** Whether the record has failed alone since the last success. */
  isTried(id: string): boolean {
    return this.#doubts.get(id) === this.#successes
  }

  /** Call when the record loses an attempt. `isProven` says that the fault was its own. */
  counted(id: string, isProven: boolean): void {
    this.#doubts.delete(id)
    if (isProven) this.#failing.delete(id)
  }

  nextPauseMs(): number {
    return backoffMs(this.pauses++, PAUSE_MS_MIN, PAUSE_MS_MAX)
  }
}
