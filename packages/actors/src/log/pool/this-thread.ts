import { decodeError, encodeError, withCode } from '@walrus-log/core'
import { setImmediate } from '../../runtime/timers.js'

/**
 * Runs one of the reader pool's calls in this thread, for a log whose user has agreed to wait for the disk. It settles in a later turn of
 * the event loop, so that a caller that polls starves nothing.
 */
export async function runInThisThread(calls: object, name: string, args: unknown[]): Promise<unknown> {
  try {
    // Copy results and errors, so that they are the same as those from a thread.
    return structuredClone(Reflect.apply(Reflect.get(calls, name), undefined, args))
  } catch (error) {
    throw decodeError(encodeError(withCode(error)))
  } finally {
    await new Promise((resolve) => setImmediate(resolve))
  }
}
