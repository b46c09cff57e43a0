/** A drain halts its partition for at least this long, so that ordinary calls end within it. */
export const DRAIN_HALT_MS = 1000
/** A later halt lasts this many mean call durations. Of calls with exponential durations, 98 % end within it. */
const HALT_CALLS = 4

/**
 * Brings a partition that is to move to a moment at which no call runs, without letting a long call block the other keys. Pure.
 *
 *   halted: no call starts ──the halt expires──▶ resumed: calls start
 *        ▲                                            │
 *        └──── the calls that outlasted it have ended ┘
 *
 * Halts adapt to the mean duration of a call, so a partition whose calls are all long moves too.
 *
 * Invariant: a partition in which no call runs is halted.
 */
export class Drain<Call> {
  /** Calls that could start if the partition were not halted. */
  readonly parked: Call[] = []
  /** The group is paused, so no halt expires. */
  #isFinal = false
  #haltMs = DRAIN_HALT_MS
  /** When this halt began, from the first `maybeResume` on. */
  #sinceMs: number | undefined
  /** The calls that outlasted the last halt: how many there were, how many still run, and a bound on their numbers. */
  #overdue = 0
  #overdueRunning = 0
  #overdueNumberMax = 0
  /** Calls that have ended since the last halt began. */
  #ended = 0
  /** The last of the overdue calls has ended since the last `maybeResume`. */
  #isRoundOver = false

  get isHalted(): boolean {
    return this.#overdueRunning === 0
  }

  /** When the halt expires; infinite if there is none. */
  get expiresMs(): number {
    return this.isHalted && !this.#isFinal && this.#sinceMs !== undefined
      ? this.#sinceMs + this.#haltMs
      : Number.POSITIVE_INFINITY
  }

  /** Returns whether a halt begins with that. */
  setFinal(isFinal: boolean): boolean {
    const wasHalted = this.isHalted
    this.#isFinal = isFinal
    if (isFinal) this.#overdueRunning = 0
    return isFinal && !wasHalted
  }

  /** Ends a halt that has expired, and returns whether it did. `running` calls run, with numbers up to `numberMax`. */
  maybeResume(nowMs: number, running: number, numberMax: number): boolean {
    this.#sinceMs ??= nowMs
    if (this.#isRoundOver) {
      const meanMs = ((nowMs - this.#sinceMs) * this.#overdue) / this.#ended
      this.#haltMs = Math.max(DRAIN_HALT_MS, HALT_CALLS * meanMs)
      this.#sinceMs = nowMs
      this.#ended = 0
      this.#isRoundOver = false
    }
    if (running === 0 || nowMs < this.expiresMs) return false
    this.#overdue = running
    this.#overdueRunning = running
    this.#overdueNumberMax = numberMax
    return true
  }

  /** The call with that number has ended. Returns whether the next halt begins with that. */
  ended(number: number): boolean {
    this.#ended++
    if (this.isHalted || number > this.#overdueNumberMax || --this.#overdueRunning > 0) return false
    this.#isRoundOver = true
    return true
  }
}
