import type { ReplicaContext, ReplicaThread } from './replica-calls.js'
import type { ReplicaGuard } from './replica-guard.js'

/** After this many idle turns, a replica wakes less often, so that an idle node sleeps. */
const IDLE_TURNS_MAX = 8

/**
 * Decides when a replica takes a turn: after activity, at its next deadline, and on a tick. It owns the timers for those. Use it only in the replica's
 * thread.
 *
 * Invariants: at most one turn is queued, and `#isDue` says whether one is; once `#idleTurns` reaches `IDLE_TURNS_MAX`, the thread's `resting` timer
 * replaces the tick.
 */
export class ReplicaTurns {
  readonly #thread: ReplicaThread
  readonly #timers: ReplicaContext['timers']
  readonly #guard: ReplicaGuard
  readonly #tickMs: number
  readonly #turn: () => void
  #isDue = false
  #dueMs = Number.POSITIVE_INFINITY
  #idleTurns = 0

  constructor({ args: { thread, limits }, timers }: ReplicaContext, guard: ReplicaGuard, turn: () => void) {
    this.#thread = thread
    this.#timers = timers
    this.#guard = guard
    this.#tickMs = Math.min(limits.beatMs, limits.leaseCheckMs)
    this.#turn = () => {
      this.#isDue = false
      turn()
    }
  }

  /** Whether there was activity since the last tick. */
  get isActive(): boolean {
    return this.#idleTurns === 0
  }

  /** Queues a turn, but leaves an idle replica idle. */
  readonly request = (): void => {
    if (!this.#isDue) this.#thread.storage.soon(this.#turn)
    this.#isDue = true
  }

  /** Queues a turn after activity. Messages that arrive together share one sync and one send. */
  readonly wake = (): void => {
    const isIdle = this.#idleTurns >= IDLE_TURNS_MAX
    this.#idleTurns = 0
    if (isIdle && !this.#guard.isOver) {
      this.#thread.resting.delete(this.request)
      this.scheduleTick()
    }
    this.request()
  }

  /** Sets a timer, unless an earlier one is set. */
  requestAt(dueMs: number, nowMs: number): void {
    if (dueMs >= this.#dueMs) return
    this.#dueMs = dueMs
    this.#thread.machine.after(Math.ceil(dueMs - nowMs), () => {
      this.#dueMs = Number.POSITIVE_INFINITY
      this.request()
    })
  }

  /** Starts or restarts the tick. */
  scheduleTick(): void {
    if (this.#idleTurns >= IDLE_TURNS_MAX) return this.#thread.resting.add(this.request)
    this.#timers.once('tick', this.#tickMs, () => {
      this.#idleTurns++
      this.request()
      this.scheduleTick()
    })
  }

  /** The tick ends with the actor. */
  close(): void {
    this.#thread.resting.delete(this.request)
  }
}
