import { createHook } from 'node:async_hooks'
import { onTestFinished } from 'vitest'

/**
 * Counts the intervals that keep the event loop alive, among those created between now and the `onEnd` callback. A count for the whole
 * process would be unreliable, because the test runner starts and stops its own timers.
 */
export function countHeldTimers(onEnd: (callback: () => void) => void = onTestFinished): () => number {
  const made: (NodeJS.Timeout & { _repeat: number | null; _destroyed: boolean })[] = []
  const hook = createHook({
    init: (_id, type, _trigger, resource) => void (type === 'Timeout' && made.push(resource as never)),
  }).enable()
  onEnd(() => hook.disable())
  return () => made.filter((timer) => timer._repeat !== null && !timer._destroyed && timer.hasRef()).length
}
