import { checkOptions, unlessAborted, unreadableOptions } from '@walrus-log/core'
import { abortSignal, type CallOptions } from './options.js'

/** Returns the signal from a call's options, and ignores the other options. Throws `INVALID_ARGUMENT`, or the signal's reason if it has aborted. */
export function signalOf(options: CallOptions | undefined): AbortSignal | undefined {
  let given: AbortSignal | undefined
  try {
    given = options?.signal
  } catch (cause) {
    throw unreadableOptions(cause)
  }
  if (given === undefined) return undefined
  const signal = checkOptions(abortSignal(), given, { name: 'signal' })
  signal.throwIfAborted()
  return signal
}

/** For calls such as `close`, which proceed regardless of their signal. The signal only aborts the wait for `ending`. */
export async function awaitEnd<Result>(ending: Promise<Result>, options: CallOptions | undefined): Promise<Result> {
  ending.catch(() => {})
  return unlessAborted(signalOf(options), ending)
}
