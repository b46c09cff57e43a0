import type { Clock, Timer } from '@walrus-log/core'
import { after } from './timers.js'

export type DueClock = Pick<Clock, 'dateMs' | 'after'> & {
  /** The maximum interval at which an active alarm checks the clock. It can be infinite for a virtual clock that never jumps. */
  readonly recheckMs?: number | undefined
}

/** How often the wall clock is checked. Timers do not notice when it jumps, so after a jump an item may be late by up to this much. */
export const RECHECK_MS = 500

export const thisClock: DueClock = { dateMs: () => Date.now(), after }

/**
 * Rings once when the wall clock reaches a given time: never early, and never inside `set`. An alarm that is not set has no timer.
 *
 * The owner calls `set(index.nextMs)` after each change to a `DueIndex`. When the alarm rings, the owner takes the due items and sets the
 * alarm again.
 */
export class DueAlarm {
  readonly #clock: DueClock
  readonly #ring: (nowMs: number) => void
  readonly #onSetBack: ((byMs: number) => void) | undefined
  #dueMs = Number.POSITIVE_INFINITY
  /** The latest date observed since the last check. */
  #latestMs = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined

  /** `onSetBack` is called from the timer if the clock has moved backwards while the alarm was set. */
  constructor(clock: DueClock, ring: (nowMs: number) => void, onSetBack?: (byMs: number) => void) {
    this.#onSetBack = onSetBack
    this.#clock = clock
    this.#ring = ring
  }

  /** Replaces the due time. `Infinity` turns the alarm off. */
  set(dueMs: number): void {
    const previousMs = this.#dueMs
    this.#dueMs = dueMs
    // The running timer already fires before the new time.
    if (dueMs >= previousMs && dueMs !== Number.POSITIVE_INFINITY) return
    this.#timer?.cancel()
    this.#timer = undefined
    if (dueMs !== Number.POSITIVE_INFINITY) this.#sleep(this.#clock.dateMs())
  }

  cancel(): void {
    this.set(Number.POSITIVE_INFINITY)
  }

  #sleep(nowMs: number): void {
    this.#latestMs = Math.max(this.#latestMs, nowMs)
    const ms = Math.min(Math.max(Math.ceil(this.#dueMs - nowMs), 0), this.#clock.recheckMs ?? RECHECK_MS)
    this.#timer = this.#clock.after(ms, this.#check)
  }

  readonly #check = (): void => {
    const nowMs = this.#clock.dateMs()
    const backMs = this.#latestMs - nowMs
    this.#latestMs = nowMs
    if (nowMs < this.#dueMs) {
      this.#sleep(nowMs)
      if (backMs > 0) this.#onSetBack?.(backMs)
      return
    }
    this.#timer = undefined
    this.#dueMs = Number.POSITIVE_INFINITY
    if (backMs > 0) this.#onSetBack?.(backMs)
    this.#ring(nowMs)
  }
}
