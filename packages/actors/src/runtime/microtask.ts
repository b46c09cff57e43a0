import { queueMicrotask } from './timers.js'

const settled = Promise.resolve()

/**
 * Returns a function that queues `call` as a microtask. It is cheaper than `queueMicrotask`, which creates an `AsyncResource` and a bound
 * function for each call. As with `queueMicrotask`, an error from `call` becomes an uncaught exception.
 */
export function asMicrotask(call: () => void): () => void {
  const run = (): void => {
    try {
      call()
    } catch (error) {
      queueMicrotask(() => {
        throw error
      })
    }
  }
  return () => void settled.then(run)
}
