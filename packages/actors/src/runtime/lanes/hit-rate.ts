/** A miss cancels this many hits, so attempts continue as long as about two in three succeed. */
const MISS_WEIGHT = 2
/** Sixteen misses in a row reach this. Fewer, as during a garbage collection, change nothing. */
const DEBT_MAX = 16 * MISS_WEIGHT
/** While attempts miss, this many are skipped after each. The rest notice when they pay again. */
const SKIPS = 15

/**
 * Decides whether to make an attempt that saves time if it hits, and wastes CPU time if it misses.
 *
 * Invariants: `0 <= #debt <= DEBT_MAX`; `#skips > 0` only if `#debt === DEBT_MAX`.
 */
export class HitRate {
  #debt = 0
  #skips = 0

  /** Call once for each opportunity. If it returns true, make the attempt and `note` its result. */
  shouldTry(): boolean {
    if (this.#skips === 0) return true
    this.#skips--
    return false
  }

  note(isHit: boolean): void {
    this.#debt = isHit ? Math.max(this.#debt - 1, 0) : Math.min(this.#debt + MISS_WEIGHT, DEBT_MAX)
    if (this.#debt === DEBT_MAX) this.#skips = SKIPS
  }
}
