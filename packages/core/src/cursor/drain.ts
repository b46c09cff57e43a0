/** A draining partition starts no new calls for at least this long, which gives ordinary calls time to finish. */
export const DRAIN_HALT_MS = 1000
/** The length of later halts, as a multiple of the mean call duration. It covers 98 % of calls if durations are exponentially distributed. */
const HALT_CALLS = 4

/**
 * Drains a partition before it moves: reaches a moment when no call is running, without letting a long call block other keys. Pure.
 *
 *   halted: no call starts ──the halt expires──▶ resumed: calls start
 *        ▲                                            │
 *        └──── the calls that outlasted it have ended ┘
 *
 * Halts adapt to the mean call duration, so a partition can move even if all of its calls are long.
 *
 * Invariant: a partition with no running call is halted.
 */
export class Drain<Call> {
  /** Calls that could start if the partition were not halted. */
  readonly parked: Call[] = []
  /** Set while the group is paused, so that the halt never expires. */
  #isFinal = false
  #haltMs = DRAIN_HALT_MS
  /** When the current halt began. Unset until the first `maybeResume`. */
  #sinceMs: number | undefined
  /** The calls that outlasted the last halt: their count, how many are still running, and the highest call number. */
  #overdue = 0
  #overdueRunning = 0
  #overdueNumberMax = 0
  /** Calls that have ended since the last halt began. */
  #ended = 0
  /** Whether the last overdue call ended after the most recent `maybeResume`. */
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

  /** Sets whether the halt is permanent. Returns true if this halts the partition. */
  setFinal(isFinal: boolean): boolean {
    const wasHalted = this.isHalted
    this.#isFinal = isFinal
    if (isFinal) this.#overdueRunning = 0
    return isFinal && !wasHalted
  }

  /** Ends the halt if it has expired, and returns whether it did. `running` counts the calls in progress, numbered up to `numberMax`. */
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

  /** Records the end of a call. Returns whether this starts the next halt. */
  ended(number: number): boolean {
    this.#ended++
    if (this.isHalted || number > this.#overdueNumberMax || --this.#overdueRunning > 0) return false
    this.#isRoundOver = true
    return true
  }
}
