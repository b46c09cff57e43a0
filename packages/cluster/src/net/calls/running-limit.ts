import { TimeLimit, type Timer } from '@walrus-log/core'
import type { Machine } from '../../machine.js'

/** A `TimeLimit` with its timer. Calls `onExpired` once, unless it is cancelled. */
export class RunningLimit implements Timer {
  readonly #machine: Pick<Machine, 'nowMs' | 'after'>
  readonly #limit: TimeLimit
  readonly #onExpired: () => void
  #timer: Timer

  /** The limit begins after `waitMs`, for which a long poll may wait. That saves its checks. */
  constructor(machine: Pick<Machine, 'nowMs' | 'after'>, limitMs: number, onExpired: () => void, waitMs = 0) {
    const nowMs = machine.nowMs()
    this.#machine = machine
    this.#limit = new TimeLimit(limitMs, nowMs)
    this.#onExpired = onExpired
    this.#timer = waitMs === 0 ? this.#checkLater(nowMs) : machine.after(waitMs, () => this.#restart())
  }

  #restart(): void {
    const nowMs = this.#machine.nowMs()
    this.#limit.restart(nowMs)
    this.#timer = this.#checkLater(nowMs)
  }

  #checkLater(nowMs: number): Timer {
    return this.#machine.after(this.#limit.nextCheckMs(nowMs), () => {
      const checkedMs = this.#machine.nowMs()
      if (this.#limit.check(checkedMs) > 0) this.#timer = this.#checkLater(checkedMs)
      else this.#onExpired()
    })
  }

  progressed(): void {
    this.#limit.progressed(this.#machine.nowMs())
  }

  attemptFailed(): void {
    this.#limit.attemptFailed()
  }

  cancel(): void {
    this.#timer.cancel()
  }
}
