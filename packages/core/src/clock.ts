/**
 * Time and randomness. Code that a simulation drives takes this interface, or the methods of it that it needs, instead of using the globals.
 */
export interface Clock {
  /** Monotonic milliseconds. */
  nowMs(): number
  /** The wall clock, as by `Date.now`. It may jump either way. */
  dateMs(): number
  /** Runs the action after that time on the monotonic clock. Does not keep the process alive. */
  after(ms: number, action: () => void): Timer
  /** Runs the action in the next turn of the event loop. */
  soon(action: () => void): void
  /** At least 0, and less than 1. */
  random(): number
  randomBytes(count: number): Buffer
}

export interface Timer {
  cancel(): void
}
