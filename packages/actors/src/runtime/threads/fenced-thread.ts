// What a thread with an addon does once its parent has fenced it. `thread-fence.ts` has the order of steps.

import { executionAsyncResource } from 'node:async_hooks'
import {
  adoptFenceWords,
  FENCED_AT,
  INTERRUPT_AT,
  INTERRUPT_CLAIMED,
  INTERRUPT_HOLDING,
  INTERRUPT_IDLE,
  INTERRUPT_KEY,
  PULSE_AT,
} from '../thread-fence.js'
import { performance, setInterval } from '../timers.js'
import { isSearchingHeap } from './inspector.js'
import { watchAddons } from './thread-addons.js'
import { drainThread, releaseLoop } from './thread-drain.js'
import { IS_NODE } from './thread-flags.js'

/** Well below the interval at which the parent looks. */
const PULSE_MS = 25
const RELEASE_MS = 500
/** How long an interrupt holds the thread for a parent that is busy. The parent then sends another. */
const HOLD_MS_MAX = 5000

/** Call this before the application's code runs. `onFenced` must stop the package's own work in this thread. */
export function prepareForFence(words: Int32Array, onFenced: () => void): void {
  adoptFenceWords(words)
  if (!IS_NODE) return
  watchAddons(words, () => {
    Object.defineProperty(globalThis, Symbol.for(INTERRUPT_KEY), { value: (pulse?: number) => interrupt(words, pulse) })
    void Promise.resolve(Atomics.waitAsync(words, FENCED_AT, 0).value).then(() => {
      const pulse = (): unknown => Atomics.add(words, PULSE_AT, 1)
      pulse()
      ignoreErrors()
      onFenced()
      setInterval(pulse, PULSE_MS).unref()
      // The code that is left behind may start further timers.
      setInterval(releaseLoop, RELEASE_MS).unref()
      drainThread(true)
      releaseLoop()
    })
  })
}

/** The code that is left behind finds the log closed. An uncaught error would end the thread while an addon may be at work. */
function ignoreErrors(): void {
  process.removeAllListeners('uncaughtExceptionMonitor')
  for (const event of ['uncaughtException', 'unhandledRejection']) process.removeAllListeners(event).on(event, () => {})
}

/** With `pulse`, holds the thread for the parent, unless its event loop has turned since the parent read that. */
function interrupt(words: Int32Array, pulse: number | undefined): void {
  ignoreErrors()
  if (isSearchingHeap()) Atomics.add(words, PULSE_AT, 1)
  if (pulse === Atomics.load(words, PULSE_AT) && isUnwound(words)) finishCallback()
  Atomics.store(words, INTERRUPT_AT, INTERRUPT_IDLE)
}

/** Does the work of Node's `finally` blocks, which unwinding skips. */
function finishCallback(): void {
  // A timer that is running would keep the thread for ever.
  const running: { unref?(): void } = executionAsyncResource()
  running.unref?.()
  // Node ends the process if a callback leaves its async ID behind. Only its handling of an uncaught error clears those.
  const internals = process as unknown as { _fatalException(error: Error): void }
  internals._fatalException(new Error('the thread was fenced'))
}

/** Spins, because the interrupted code may itself be in `Atomics.wait`, which cannot nest. */
function isUnwound(words: Int32Array): boolean {
  const untilMs = performance.now() + HOLD_MS_MAX
  Atomics.store(words, INTERRUPT_AT, INTERRUPT_HOLDING)
  while (Atomics.load(words, INTERRUPT_AT) === INTERRUPT_HOLDING && performance.now() < untilMs);
  if (Atomics.compareExchange(words, INTERRUPT_AT, INTERRUPT_HOLDING, INTERRUPT_IDLE) === INTERRUPT_HOLDING)
    return false
  while (Atomics.load(words, INTERRUPT_AT) === INTERRUPT_CLAIMED);
  return true
}
