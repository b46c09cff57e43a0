import type { Machine } from '../machine.js'

/** Added to each call's measured time, to account for receiving its frame. */
const CALL_MS = 0.005

/**
 * Owns whether a replica is over, and the time that its calls and turns have taken. Use it only in the replica's thread.
 *
 * Invariant: `isOver` never becomes false again, and no guarded call runs once it is true.
 */
export class ReplicaGuard {
  readonly #machine: Pick<Machine, 'nowMs'>
  readonly #stopActor: (error: Error) => void
  #isOver = false
  #costMs = 0

  constructor(machine: Pick<Machine, 'nowMs'>, stopActor: (error: Error) => void) {
    this.#machine = machine
    this.#stopActor = stopActor
  }

  /** Whether the replica is frozen or has stopped. */
  get isOver(): boolean {
    return this.#isOver
  }

  end(): void {
    this.#isOver = true
  }

  /** Ends the replica, and stops its actor. */
  readonly fail = (error: unknown): void => {
    this.#isOver = true
    this.#stopActor(error as Error)
  }

  /** As with messages, an exception in the returned function stops the replica, and later calls are ignored. */
  wrap<Args extends unknown[], Result>(method: (...args: Args) => Result): (...args: Args) => Result | undefined {
    const machine = this.#machine
    return (...args) => {
      if (this.#isOver) return undefined
      const sinceMs = machine.nowMs()
      try {
        return method(...args)
      } catch (error) {
        this.fail(error)
        return undefined
      } finally {
        this.#costMs += machine.nowMs() - sinceMs + CALL_MS
      }
    }
  }

  addCostMs(ms: number): void {
    this.#costMs += ms
  }

  takeCostMs(): number {
    const takenMs = this.#costMs
    this.#costMs = 0
    return takenMs
  }
}
