import type { Time } from '@walrus-log/core'
import type { OpenOptions } from '../walrus/open-options.js'
import type { Walrus } from '../walrus/walrus.js'

/** Options of `withTestKit`. */
export type TestKitOptions = {
  /** Determines ids, `Math.random()`, and the order in which appends are acknowledged. The same seed repeats the run. Default: 1. */
  seed?: number | undefined
  /** The date at which the clock starts, as a `Date` or in milliseconds since 1970. Default: 1 January 2030, 00:00 UTC. */
  now?: Time | number | undefined
  /** After this many steps at one instant, the kit reports an endless loop. One record takes about 5 steps. Default: 20,000. */
  eventsMax?: number | undefined
  /** Called with the events of the log and its actors, as with `Walrus.open`. Default: failures become process warnings. */
  onEvent?: OpenOptions['onEvent'] | undefined
}

/** A log in memory with a virtual clock, which stands still until the test moves it. */
export interface TestKit {
  /** The log of the simulated process. `crash` and `restart` replace it. */
  readonly walrus: Walrus
  /** The seed of this run. */
  readonly seed: number
  /** Runs until nothing is left to do at the current time. */
  settle(): Promise<void>
  /**
   * Advances the clock by `ms` milliseconds. Everything that becomes due on the way runs at its scheduled time. Idle time costs no real
   * time.
   */
  advance(ms: number): Promise<void>
  /** Advances the clock until the promise settles. Rejects if that takes more than `withinMs`, by default an hour. */
  until<Value>(promise: Promise<Value>, withinMs?: number): Promise<Value>
  /**
   * Kills the simulated process immediately, and starts a new one with the stored records. Pending promises of the old process never
   * settle, and no hook runs. Start the application again with the new `walrus`, which loads each module that is passed by URL afresh.
   */
  crash(options?: {
    /** Advances the clock by this many milliseconds before the new process starts. Nothing runs during that outage. Default: 0. */
    downMs?: number | undefined
  }): Promise<void>
  /** Closes the log and reopens it in a new process. The clock advances if closing takes time. */
  restart(): Promise<void>
  /** Resolves after `ms` milliseconds of virtual time, unless the process ends first. Use it to fake slow services. */
  sleep(ms: number): Promise<void>
  /** Stops the clock until real work, such as I/O, has ended. Settles like the promise, unless the process ends first. */
  hold<Value>(promise: Promise<Value>): Promise<Value>
}
