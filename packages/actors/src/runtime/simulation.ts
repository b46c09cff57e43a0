/** The user's modules in one simulated process. */
interface SimulatedModules {
  /** The exports of each URL. */
  readonly loaded: Map<string, Readonly<Record<string, unknown>>>
  /** The URL under which this process imports a file. */
  copyOf(url: string): string
}

/** Hooks that the test kit replaces to simulate a process inside the test's thread. They do nothing otherwise. */
export const simulation = {
  /** Binds `call` to the caller's simulated process, regardless of the async context it is later called in. */
  bind: <Result>(call: () => Result): (() => Result) => call,
  /** Registers cleanup that a real process exit would make unnecessary, such as removing an entry from a module's table. */
  onKill(_release: () => void): void {},
  /** Whether the caller is in a simulated process. Undefined without the kit, because it is asked for each message. */
  isRunning: undefined as (() => boolean) | undefined,
  /** Undefined unless the caller is in a simulated process. */
  modules: (): SimulatedModules | undefined => undefined,
  /** A random UUID that follows the seed. */
  uuid: (): string | undefined => undefined,
  /** Like `wait`, for a pause that only saves wake-ups. It ends when the test stops moving the clock, so that the test finds all work done. */
  whileClockMoves: (wait: Promise<unknown>): Promise<unknown> => wait,
  /** Resolves after the log's next write, trim or deletion. It replaces the pause of a poll, because the clock may stand still. */
  nextChange: (): Promise<void> | undefined => undefined,
  /** Like `wait`, but also resolves once nothing is left to do and the test is not moving the clock. */
  unlessStalled: (wait: Promise<unknown>): Promise<unknown> => wait,
}
