import type { Timer } from '@walrus-log/core'
import type { QueuePort } from '../protocol/messages.js'

/** A pause has two steps, because callers that wait for the workers still add jobs in the first. */
export const STEP_MS = 2
export const PAUSE_MS = 2 * STEP_MS
/** Pausing pays if an entry for each new job would keep the log busy for this share of the time. */
const BUSY_SHARE = 1 / 4
/** After pauses in vain, up to this many chances of a pause are passed over. Such pauses then take under 1 % of the time. */
const SKIPS_MAX = 256

/**
 * Decides when the next entry should wait. While jobs keep arriving, each entry makes an `add` wait for a second sync, and costs a worker two
 * requests. A pause is in vain if the jobs stop arriving, as when their callers wait for the workers. Pure.
 *
 * `arrived` is the number of job records that the service has read.
 */
export class EntryPacer {
  readonly #port: Pick<QueuePort, 'clock' | 'nowMs'>
  readonly #onStep: () => void
  #timer: Timer | undefined
  #stepsLeft = 0
  #waitTimer: Timer | undefined
  #hasWaited = true
  /** Whether the last pause has paid, so that the next entry begins another. */
  #hasPaid = false
  /** When the arrivals were last counted, and their number then. */
  #countedMs = 0
  #counted = 0
  #entryMs = 0
  /** How long an entry takes, as a moving average. */
  #writeMs = 0
  /** The pauses in vain since the last one that has paid. The first few are put down to hiccups. */
  #failures = 0
  #skipsLeft = 0

  constructor(port: Pick<QueuePort, 'clock' | 'nowMs'>, onStep: () => void) {
    this.#port = port
    this.#onStep = onStep
  }

  get isPaused(): boolean {
    return this.#stepsLeft > 0
  }

  /**
   * Call before an entry is written. It may begin a pause, unless a result `isAwaited`. Nothing is put off then, so a pause would only cost the
   * entry's offer.
   */
  noteEntry(arrived: number, isAwaited: boolean): void {
    const nowMs = this.#port.nowMs?.()
    if (nowMs === undefined) return
    this.#entryMs = nowMs
    if (isAwaited) return this.#endPause()
    const isRecent = nowMs - this.#countedMs < PAUSE_MS
    if (this.isPaused || (isRecent && !this.#hasPaid)) return
    if (this.#count(arrived, nowMs) ? --this.#skipsLeft < 0 : isRecent) this.#beginStep(2)
    this.#hasPaid = false
  }

  noteWritten(): void {
    this.#hasWaited = this.#port.nowMs === undefined
    this.#waitTimer?.cancel()
    this.#waitTimer = undefined
    const tookMs = (this.#port.nowMs?.() ?? 0) - this.#entryMs
    this.#writeMs += (Math.min(tookMs, STEP_MS) - this.#writeMs) / 16
  }

  /** Call in each turn, after the new records have been read. Returns true if a pause has paid, and ends now. */
  advance(arrived: number): boolean {
    if (!this.isPaused || this.#timer !== undefined) return false
    const pays = this.#count(arrived, this.#port.nowMs!())
    if (pays && this.#stepsLeft > 1) {
      this.#beginStep(1)
      return false
    }
    this.#stepsLeft = 0
    this.#hasPaid = pays
    this.#failures = pays ? 0 : this.#failures + 1
    this.#skipsLeft = Math.min(Math.floor(2 ** (this.#failures - 3)), SKIPS_MAX)
    return pays
  }

  /** Whether something may still wait for the next entry. That is allowed for one step after each, at whose end `onStep` is called. */
  maybeWait(): boolean {
    if (this.#hasWaited) return false
    this.#waitTimer ??= this.#port.clock.after(STEP_MS, () => {
      this.#hasWaited = true
      this.#onStep()
    })
    return true
  }

  /** Returns whether enough jobs have arrived since the last call. */
  #count(arrived: number, nowMs: number): boolean {
    const pays = (arrived - this.#counted) * this.#writeMs > BUSY_SHARE * (nowMs - this.#countedMs)
    this.#counted = arrived
    this.#countedMs = nowMs
    return pays
  }

  #beginStep(left: number): void {
    this.#stepsLeft = left
    this.#timer = this.#port.clock.after(STEP_MS, () => {
      this.#timer = undefined
      this.#onStep()
    })
  }

  #endPause(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#stepsLeft = 0
    this.#hasPaid = false
  }

  cancel(): void {
    this.#timer?.cancel()
    this.#waitTimer?.cancel()
  }
}
