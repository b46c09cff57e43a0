/** This thread's abort callbacks, by signal. */
const callsOf = new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Runs `call` when the signal aborts, and returns a function that unsubscribes. The signal must not have aborted yet.
 * All callbacks of a signal share one listener, because Node warns of a leak above ten listeners.
 */
export function whenAborted(signal: AbortSignal, call: () => void): () => void {
  const calls = callsOf.get(signal) ?? listen(signal)
  calls.add(call)
  return () => {
    if (calls.delete(call) && calls.size === 0) forget(signal)
  }
}

/** Settles like `work`, or rejects with the signal's reason as soon as the signal aborts. The work itself is not cancelled. */
export function unlessAborted<Value>(signal: AbortSignal | undefined, work: Promise<Value>): Promise<Value> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    if (signal.aborted) reject(signal.reason)
    const unsubscribe = signal.aborted ? undefined : whenAborted(signal, () => reject(signal.reason))
    void work.then(resolve, reject).finally(unsubscribe)
  })
}

function listen(signal: AbortSignal): Set<() => void> {
  const calls = new Set<() => void>()
  callsOf.set(signal, calls)
  signal.addEventListener('abort', onAbort)
  return calls
}

function forget(signal: AbortSignal): void {
  callsOf.delete(signal)
  signal.removeEventListener('abort', onAbort)
}

function onAbort({ target }: Event): void {
  const signal = target as AbortSignal
  const calls = callsOf.get(signal)
  forget(signal)
  for (const call of [...(calls ?? [])]) call()
}
