import { performance as clock } from 'node:perf_hooks'
import * as timers from 'node:timers'
import { mainRealm, processWarning, type Timer } from '@walrus-log/core'

// The thread's timers, captured at import. Applications' tests install fake timers, under which the log would never answer. Dates are not
// captured: records are stamped with the application's `Date.now()`.

export let { clearImmediate, clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = timers
export const { queueMicrotask } = mainRealm
export const { nextTick } = mainRealm.process
export let performance = {
  /** Milliseconds since this thread started. */
  now: clock.now.bind(clock),
  /** When this thread started, on the system's monotonic clock. */
  startMs: Number(mainRealm.process.hrtime.bigint()) / 1e6 - clock.now(),
}

/** A timer that does not keep the process alive. */
export function after(ms: number, action: () => void): Timer {
  const timer = setTimeout(action, ms).unref()
  return { cancel: () => clearTimeout(timer) }
}

/** Resolves after `ms`, and keeps the process alive until then. */
export const sleep = (ms: number): Promise<void> => new Promise((resolve) => void setTimeout(resolve, ms))

const currentTimers = () => ({
  clearImmediate,
  clearInterval,
  clearTimeout,
  setImmediate,
  setInterval,
  setTimeout,
  performance,
})

export type Timers = ReturnType<typeof currentTimers>

/** Lets a simulation run this package on virtual time. Returns the previous timers, which the caller restores. */
export function replaceTimers(next: Timers): Timers {
  const previous = currentTimers()
  ;({ clearImmediate, clearInterval, clearTimeout, setImmediate, setInterval, setTimeout, performance } = next)
  return previous
}

// Warn if the timers are already faked. `node:test` and Sinon also replace `node:timers`, so the real ones are unreachable.
if ('clock' in setImmediate || setImmediate.name.startsWith('bound #')) {
  const words =
    'walrus-log was imported under fake timers, so its calls may never settle; import it before you fake them'
  processWarning(words, 'WALRUS_FAKE_TIMERS')
}
