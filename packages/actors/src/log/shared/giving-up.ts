import { checkOptions, unlessAborted, unreadableOptions } from '@walrus-log/core'
import { abortSignal, type CallOptions } from './options.js'

/** The signal among a call's options, whatever else they have. Throws `INVALID_ARGUMENT`, and the reason of one that has aborted. */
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

/** For calls that end something, which they do whatever their signal says: the signal only ends the wait for `ending`. */
export async function awaitEnd<Result>(ending: Promise<Result>, options: CallOptions | undefined): Promise<Result> {
  ending.catch(() => {})
  return unlessAborted(signalOf(options), ending)
}
