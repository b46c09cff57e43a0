/** The number of polling steps in about a millisecond of CPU time. */
const STEPS_PER_MS = 75_000
const CREDIT_STEPS_MAX = 2 * STEPS_PER_MS
/** The thread sleeps after this many steps without finding work. */
const IDLE_STEPS_MAX = 0.5 * STEPS_PER_MS
/** Polling steps earned per millisecond of work, and per millisecond of sleep. These rates limit the overhead of polling. */
const WORK_SHARE = STEPS_PER_MS
const SLEEP_SHARE = 0.05 * STEPS_PER_MS
/** If a sleep is shorter than this, polling would have been cheaper. */
const SHORT_SLEEP_MS = 0.3

/**
 * Decides whether an idle thread polls for work before it sleeps, and for how long. A wake-up is expensive for both sides. Also, if two
 * threads take turns waking each other, Linux keeps them on one core even if another is idle, which slows down their messages. It migrates
 * one of them only if both stay runnable for a while.
 *
 * So a thread starts polling after its first short sleep, like KVM's `halt_poll_ns`, and stops once polling finds nothing. The budget is in
 * steps instead of time, because a thread that shares a core with its peer spends most of the time descheduled. The caller supplies all
 * times, in milliseconds.
 */
export class PollCredit {
  #steps = CREDIT_STEPS_MAX
  #isWorthIt = false
  #idleSteps = 0
  /** When the thread last started working or sleeping. */
  #fromMs = 0

  sleeps(nowMs: number): void {
    this.#fromMs = nowMs
  }

  wakes(nowMs: number): void {
    const sleptMs = nowMs - this.#fromMs
    if (sleptMs < SHORT_SLEEP_MS) this.#isWorthIt = true
    this.#earn(sleptMs * SLEEP_SHARE)
    this.#fromMs = nowMs
  }

  /** Called when the thread is idle. Returns whether it should poll. */
  mayPoll(nowMs: number): boolean {
    if (!this.#isWorthIt) return false
    this.#earn((nowMs - this.#fromMs) * WORK_SHARE)
    this.#idleSteps = 0
    return this.#steps > 0
  }

  /** Called after `steps` polling steps have found no work. Returns whether to keep polling. */
  mayContinue(steps: number): boolean {
    this.#steps -= steps
    this.#idleSteps += steps
    this.#isWorthIt = this.#idleSteps < IDLE_STEPS_MAX && this.#steps > 0
    return this.#isWorthIt
  }

  /** Called when polling has found work after `steps` steps. */
  found(steps: number, nowMs: number): void {
    this.#steps -= steps
    this.#fromMs = nowMs
  }

  #earn(steps: number): void {
    this.#steps = Math.min(this.#steps + steps, CREDIT_STEPS_MAX)
  }
}
