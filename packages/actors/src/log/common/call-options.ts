import { types } from 'node:util'
import { checkOptionNames, checkOptions, unlessAborted, unreadableOptions } from '@walrus-log/core'
import * as z from '../../runtime/schema.js'

/** Accepts only a real `AbortSignal`, not an object that merely inherits its prototype. */
export const abortSignal = z.later(() =>
  z.known<AbortSignal>((value) => {
    try {
      return typeof Reflect.get(AbortSignal.prototype, 'aborted', value) === 'boolean'
    } catch {
      return false
    }
  }, 'an AbortSignal'),
)

/** Options of every call that waits. */
export type CallOptions = {
  /** Aborts the wait: the call rejects with the signal's reason. Work that has started may still complete. */
  signal?: AbortSignal | undefined
}

const CALL_OPTIONS: readonly string[] = ['signal']

/** Throws `INVALID_ARGUMENT` for any option but `signal`. */
export function checkCallOptions(options: CallOptions | undefined): void {
  if (options !== undefined && options !== null) checkOptionNames(options, CALL_OPTIONS)
}

/** Returns the signal of a call that has no other option. Throws `INVALID_ARGUMENT`, or the signal's reason if it has aborted. */
export function signalOf(options: CallOptions | undefined): AbortSignal | undefined {
  checkCallOptions(options)
  return signalAmong(options)
}

/** Like `signalOf`, for a call that checks the names of its options itself. */
export function signalAmong(options: CallOptions | undefined): AbortSignal | undefined {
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

/** Waits for a call such as `close`, which cannot be cancelled. The signal aborts only the wait, and the call continues. */
export async function awaitEnd<Result>(ending: Promise<Result>, options: CallOptions | undefined): Promise<Result> {
  ending.catch(() => {})
  return unlessAborted(signalAmong(options), ending)
}

/** Detects empty options, which need no validation. Building the schema would add a few milliseconds to a thread's first call. */
export function isEmptyObject(options: unknown): boolean {
  if (typeof options !== 'object' || options === null || types.isProxy(options)) return false
  return Object.getPrototypeOf(options) === Object.prototype && Reflect.ownKeys(options).length === 0
}
