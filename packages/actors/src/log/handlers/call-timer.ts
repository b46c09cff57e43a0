// Measures a handler's own time. An engine starts several calls in one go, so a call that is over at once is resumed only after the others have
// run up to their first `await`. That time is theirs. The state belongs to the thread.

import { nextTick, performance, queueMicrotask } from '../../runtime/timers.js'

/** A shorter start is not worth counting. */
const SLOW_MS = 1

/** The total of all slow starts, and what it was before the event loop's current turn. */
let startsMs = 0
let earlierStartsMs = 0

function endTurn(): void {
  earlierStartsMs = startsMs
}

export class CallTimer {
  #startedMs: number | undefined
  /** `startsMs` after this call's start. */
  #seenMs = 0
  #durationMs: number | undefined

  /** Call just before the handler, and again if the call is repeated. */
  start(nowMs = performance.now()): void {
    this.#startedMs = nowMs
    this.#seenMs = startsMs
    this.#durationMs = undefined
  }

  /** Undoes the start of an item that has yet to get into a batch. */
  cancel(): void {
    this.#startedMs = undefined
  }

  /** Call when the handler has returned, thrown, or reached its first `await`. */
  yielded(nowMs = performance.now()): void {
    const tookMs = nowMs - (this.#startedMs ?? nowMs)
    if (tookMs < SLOW_MS) return
    // A tick that a microtask requests follows all other microtasks.
    if (startsMs === earlierStartsMs) queueMicrotask(() => nextTick(endTurn))
    startsMs += tookMs
    this.#seenMs = startsMs
  }

  /** Like `yielded`, for the items of one batch. */
  static yieldedTogether(timers: readonly CallTimer[]): void {
    timers[0]?.yielded()
    for (const timer of timers) timer.#seenMs = startsMs
  }

  /** Returns the call's duration, which only another start changes. It is 0 without a start. */
  stop(nowMs?: number): number {
    if (this.#durationMs !== undefined) return this.#durationMs
    const elapsedMs = this.#startedMs === undefined ? 0 : (nowMs ?? performance.now()) - this.#startedMs
    this.#durationMs = Math.max(elapsedMs - (startsMs - Math.max(this.#seenMs, earlierStartsMs)), 0)
    return this.#durationMs
  }
}
