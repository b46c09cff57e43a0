/** Schedules a thread's turns. Times are in milliseconds. */
export interface Loop {
  /** Requests a run soon. */
  wantRun(): void
  /** Requests a run after `inMs`, replacing the previous request. Undefined cancels it. */
  wantRunIn(inMs: number | undefined): void
  /** Keeps the process alive until the matching `unref`. */
  ref(): void
  unref(): void
  /** Prevents blocking while actors depend on the event loop. Calls with true and false are counted, and must balance. */
  stayOpen(isNeeded: boolean): void
  close(): void
}
