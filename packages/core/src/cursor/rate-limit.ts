/** A start that is at most this late does not shift the schedule. Otherwise slightly late timers would lower the rate. */
const RATE_SLACK_MS = 10
/** How far a backlog may fall behind its schedule, and still catch up. It covers two commits of 125 ms between two rounds of starts. */
export const RATE_BURST_MS = 250

/**
 * Spaces starts evenly. A backlog that was held up, as by a slow commit, catches up. Time in which nothing waits earns no credit. Pure.
 *
 * Invariant: any period of t ms has at most 1 + (t + RATE_BURST_MS) / #intervalMs starts.
 */
export class RateLimit {
  readonly #intervalMs: number
  /** The schedule is a base time plus a count, because adding tiny intervals to a timestamp would lose them to rounding. */
  #sinceMs = Number.NEGATIVE_INFINITY
  #starts = 0
  #hasBacklog = false

  constructor(perSecond: number) {
    this.#intervalMs = 1000 / perSecond
  }

  /** The earliest time for the next start. */
  get nextMs(): number {
    return this.#sinceMs + this.#starts * this.#intervalMs
  }

  /** From this time on, a new limit may replace this one. */
  get expiresMs(): number {
    return this.nextMs + (this.#hasBacklog ? RATE_BURST_MS : 0)
  }

  /** `hasBacklog` says whether anything waits behind this start. */
  started(nowMs: number, hasBacklog = false): void {
    if (nowMs > this.nextMs + (this.#hasBacklog ? RATE_BURST_MS : RATE_SLACK_MS)) {
      this.#sinceMs = nowMs
      // Only whole starts are made up for, so that a slow rate keeps its full interval after a long wait.
      this.#starts = this.#hasBacklog ? -Math.floor(RATE_BURST_MS / this.#intervalMs) : 0
    }
    this.#starts++
    this.#hasBacklog = hasBacklog
  }
}
