/** Schedules a thread's turns. Times are in milliseconds. */
export interface Loop {
  /** Requests a run soon. */
  wantRun(): void
  /** Requests a run after `inMs`, replacing the previous request. Undefined cancels it. */
  wantRunIn(inMs: number | undefined): void
  /** Keeps the process alive until the matching `unref`. */
  ref(): void
  unref(): void
  /** Keeps the loop from blocking while actors depend on the event loop. Each call with true must be matched by a call with false. */
  stayOpen(isNeeded: boolean): void
  close(): void
}
