/** Steps of polling that take about a millisecond of a core. */
const STEPS_PER_MS = 75_000
const CREDIT_STEPS_MAX = 2 * STEPS_PER_MS
/** Polled in vain for so long, it sleeps. */
const VAIN_STEPS_MAX = 0.5 * STEPS_PER_MS
/** Steps that are earned by a millisecond of work, and of sleep: polling costs at most so much beside them. */
const WORK_SHARE = STEPS_PER_MS
const SLEEP_SHARE = 0.05 * STEPS_PER_MS
/** Who was woken sooner than this had better polled. */
const SHORT_SLEEP_MS = 0.3

/**
 * Decides whether a thread that has nothing to do polls for work before it sleeps, and for how long. Being woken costs some
 * 30 µs on both sides; and two threads that wake each other by turns are left by Linux on one core, beside an idle one,
 * where their messages take four times as long. Only when both want to run for a while is one of them moved.
 *
 * So it polls from the first short sleep on, as KVM does before it halts a processor (Linux, `halt_poll_ns`), until that
 * was in vain. It is counted in steps, not in time: a thread that shares its core with the one it waits for spends most of
 * that time not running. No clock is read here; all times are in milliseconds.
 */
export class PollCredit {
  #steps = CREDIT_STEPS_MAX
  #isWorthIt = false
  #vainSteps = 0
  /** When the thread began to work, or to sleep. */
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

  /** The thread has nothing to do. Returns whether it is to poll. */
  mayPoll(nowMs: number): boolean {
    if (!this.#isWorthIt) return false
    this.#earn((nowMs - this.#fromMs) * WORK_SHARE)
    this.#vainSteps = 0
    return this.#steps > 0
  }

  /** This many steps found no work. Returns whether to continue. */
  mayGoOn(steps: number): boolean {
    this.#steps -= steps
    this.#vainSteps += steps
    this.#isWorthIt = this.#vainSteps < VAIN_STEPS_MAX && this.#steps > 0
    return this.#isWorthIt
  }

  /** There is work, after this many steps. */
  found(steps: number, nowMs: number): void {
    this.#steps -= steps
    this.#fromMs = nowMs
  }

  #earn(steps: number): void {
    this.#steps = Math.min(this.#steps + steps, CREDIT_STEPS_MAX)
  }
}
