import type { Clock, Timer } from '@walrus-log/core'
import { after } from './timers.js'

export type DueClock = Pick<Clock, 'dateMs' | 'after'> & {
  /** The longest sleep while something is pending. A virtual clock that never jumps can make it infinite. */
  readonly recheckMs?: number | undefined
}

/** Timers do not notice when the date jumps, so an item is late by up to this much after a jump. */
export const RECHECK_MS = 500

export const thisClock: DueClock = { dateMs: () => Date.now(), after }

/**
 * Rings once when the wall clock has reached a time: never before, and never inside `set`. It has no timer while it is not set.
 *
 * Its owner calls `set(index.nextMs)` after each change of a `DueIndex`. When it rings, the owner takes what is due and sets it again.
 */
export class DueAlarm {
  readonly #clock: DueClock
  readonly #ring: (nowMs: number) => void
  readonly #onSetBack: ((byMs: number) => void) | undefined
  #dueMs = Number.POSITIVE_INFINITY
  /** The latest date that it has seen since the last check. */
  #latestMs = Number.NEGATIVE_INFINITY
  #timer: Timer | undefined

  /** `onSetBack` is called, like `ring`, when the alarm is set and finds that the clock has gone back. */
  constructor(clock: DueClock, ring: (nowMs: number) => void, onSetBack?: (byMs: number) => void) {
    this.#onSetBack = onSetBack
    this.#clock = clock
    this.#ring = ring
  }

  /** Replaces the time. An infinite one turns the alarm off. */
  set(dueMs: number): void {
    const previousMs = this.#dueMs
    this.#dueMs = dueMs
    // The running timer ends early enough for a later time.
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
