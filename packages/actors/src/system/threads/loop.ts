/** How a thread comes to its turns. Times are in milliseconds. */
export interface Loop {
  /** The thread has something to do. */
  wantRun(): void
  /** It will have something to do in so long; instead of what was said before. Undefined: it will not. */
  wantRunIn(inMs: number | undefined): void
  /** Keeps the process alive until as many `unref`. */
  ref(): void
  unref(): void
  /** The event loop has something to do that the thread's actors wait for, until as many calls with false: it never blocks. */
  stayOpen(isNeeded: boolean): void
  /** No more turns. */
  close(): void
}
