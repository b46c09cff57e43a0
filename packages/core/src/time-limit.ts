/** The timeout is divided into this many checks, so that a late check reveals that the process was frozen. */
const STEPS = 8
const STEP_MS_MIN = 20
const STEP_MS_MAX = 1000
/** If a check is later than this, the process was suspended or blocked, and could not read responses. */
const LATE_MS = 500
/** After this many attempts have made progress and then failed, progress is ignored, because the same bytes are being resent. */
const SETBACKS_MAX = 3

/**
 * A timeout for waiting on another host. It counts only time without progress, and only while this process is running. Pure: the owner
 * sets a timer for `nextCheckMs`, and calls `check` when it fires.
 */
export class TimeLimit {
  readonly #limitMs: number
  readonly #stepMs: number
  #sinceMs: number
  #plannedAtMs = 0
  #dueMs = Number.POSITIVE_INFINITY
  #hasProgressed = false
  #setbacks = 0

  constructor(limitMs: number, nowMs: number) {
    this.#limitMs = limitMs
    this.#stepMs = Math.min(Math.max(limitMs / STEPS, STEP_MS_MIN), STEP_MS_MAX)
    this.#sinceMs = nowMs
  }

  /** Begins a new wait. */
  restart(nowMs: number): void {
    this.#sinceMs = nowMs
    this.#hasProgressed = false
    this.#setbacks = 0
  }

  /** Records progress on the request or its response. */
  progressed(nowMs: number): void {
    if (this.#setbacks >= SETBACKS_MAX) return
    this.#sinceMs = nowMs
    this.#hasProgressed = true
  }

  /** Records a failed attempt, whose progress is lost. */
  attemptFailed(): void {
    if (this.#hasProgressed) this.#setbacks++
    this.#hasProgressed = false
  }

  /** Plans the next check, and returns the delay until then. */
  nextCheckMs(nowMs: number): number {
    const leftMs = this.#sinceMs + this.#limitMs - nowMs
    const delayMs = Math.ceil(leftMs > 0 ? Math.min(leftMs, this.#stepMs) : STEP_MS_MIN)
    this.#plannedAtMs = nowMs
    this.#dueMs = nowMs + delayMs
    return delayMs
  }

  /** Returns the remaining time, which is zero or negative once the limit is reached. */
  check(nowMs: number): number {
    if (nowMs - this.#dueMs > LATE_MS) this.#sinceMs += nowMs - Math.max(this.#plannedAtMs, this.#sinceMs)
    return this.#sinceMs + this.#limitMs - nowMs
  }
}
