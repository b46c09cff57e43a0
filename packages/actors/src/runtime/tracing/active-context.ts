// The active trace context. Normally the application's context manager holds it. A thread without an SDK uses its own storage, so that
// traces pass through. That storage slows down the thread's promises, so it is created only when a trace arrives.

import { AsyncLocalStorage } from 'node:async_hooks'
import { type Context, EMPTY_CONTEXT, findSdk, traceOf } from './open-telemetry.js'
import type { TraceHeaders } from './trace-headers.js'

/** Whether this thread has seen an SDK or a trace. Never reset. */
export const propagation = { isOn: false }

let storage: AsyncLocalStorage<Context> | undefined

/**
 * Whether code may be running in a trace. This function checks for a newly registered SDK, which is too slow to do for every message, so
 * hot paths read `propagation` instead. It runs only once per kernel run, and in calls that create a promise anyway.
 */
export function isTracing(): boolean {
  if (!propagation.isOn && findSdk() !== undefined) propagation.isOn = true
  return propagation.isOn
}

export function activeContext(): Context {
  if (!propagation.isOn) return EMPTY_CONTEXT
  return findSdk()?.context.active() ?? storage?.getStore() ?? EMPTY_CONTEXT
}

export function activeTrace(): TraceHeaders | undefined {
  return propagation.isOn ? traceOf(activeContext()) : undefined
}

/** Runs code in `context`, inheriting nothing from the caller's context. */
export function inContext<Result>(context: Context, run: () => Result): Result {
  const sdk = findSdk()
  if (sdk === undefined && storage === undefined && context === EMPTY_CONTEXT) return run()
  propagation.isOn = true
  if (sdk !== undefined) return sdk.context.with(context, run)
  storage ??= new AsyncLocalStorage()
  return storage.run(context, run)
}

/** Runs code outside any trace. Work that serves many messages would otherwise inherit the trace of the message that triggered it. */
export function outsideTrace<Result>(run: () => Result): Result {
  return inContext(EMPTY_CONTEXT, run)
}
