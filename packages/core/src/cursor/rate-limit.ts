/** A call that starts at most this late does not shift the schedule. Otherwise slightly late timers would lower the rate. */
export const RATE_SLACK_MS = 10

/**
 * Spaces the starts of calls evenly. Idle time earns no credit, so there are no bursts. Pure.
 *
 * Invariant: any period of t ms has at most 1 + (t + RATE_SLACK_MS) / #intervalMs starts.
 */
export class RateLimit {
  readonly #intervalMs: number
  /** The schedule is a base time plus a count, because adding tiny intervals to a timestamp would lose them to rounding. */
  #sinceMs = Number.NEGATIVE_INFINITY
  #starts = 0

  constructor(perSecond: number) {
    this.#intervalMs = 1000 / perSecond
  }

  /** The earliest time for the next start. */
  get nextMs(): number {
    return this.#sinceMs + this.#starts * this.#intervalMs
  }

  started(nowMs: number): void {
    if (nowMs > this.nextMs + RATE_SLACK_MS) {
      this.#sinceMs = nowMs
      this.#starts = 0
    }
    this.#starts++
  }
}
