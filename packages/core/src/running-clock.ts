import type { Clock, Timer } from './clock.js'

/** How often the clock looks at the time while it has timers. */
const TICK_MS = 500
/** The most that one gap between two looks counts. It is not 0, so that the timers of a thread that is always late still fire. */
const GAP_MS_MAX = 1000

/**
 * A clock for timeouts that blame another party. It leaves out the time in which its own thread was suspended or blocked, because the thread
 * could not hear from anyone then. It can notice such a pause only while it has a timer. Leases must not use it: they expire in real time.
 */
export class RunningClock implements Pick<Clock, 'nowMs' | 'after'> {
  readonly #clock: Pick<Clock, 'nowMs' | 'after'>
  #lookedMs = 0
  #pausedMs = 0
  #timers = 0
  /** Invariant: set if and only if `#timers > 0`. */
  #tick: Timer | undefined

  constructor(clock: Pick<Clock, 'nowMs' | 'after'>) {
    this.#clock = clock
  }

  nowMs(): number {
    const nowMs = this.#clock.nowMs()
    if (this.#tick !== undefined) this.#pausedMs += Math.max(nowMs - this.#lookedMs - GAP_MS_MAX, 0)
    this.#lookedMs = nowMs
    return nowMs - this.#pausedMs
  }

  after(ms: number, action: () => void): Timer {
    const dueMs = this.nowMs() + ms
    const check = (): void => {
      const leftMs = dueMs - this.nowMs()
      // Timers have a resolution of a millisecond.
      if (leftMs >= 1) timer = this.#clock.after(Math.ceil(leftMs), check)
      else if (cancel()) action()
    }
    const cancel = (): boolean => {
      if (timer === undefined) return false
      timer.cancel()
      timer = undefined
      if (--this.#timers === 0) this.#stop()
      return true
    }
    let timer: Timer | undefined = this.#clock.after(ms, check)
    this.#timers++
    this.#tick ??= this.#clock.after(TICK_MS, this.#onTick)
    return { cancel }
  }

  readonly #onTick = (): void => {
    this.nowMs()
    this.#tick = this.#clock.after(TICK_MS, this.#onTick)
  }

  #stop(): void {
    this.nowMs()
    this.#tick!.cancel()
    this.#tick = undefined
  }
}
