// Gives each call of a handler an empty async context. `inNoContext` does the same with a new resource for each call, which is slower.
// Here all calls share one. Leaving its scope discards the stores that a call has entered.

import { AsyncLocalStorage, type AsyncResource } from 'node:async_hooks'
import { inNoContext, newContext } from '../../../runtime/async-context.js'
import { simulation } from '../../../runtime/simulation.js'

/** With `--no-async-context-frame`, a store stays on the resource in which it was entered, so calls cannot share one. */
const STORES_ON_RESOURCES = '_propagate' in AsyncLocalStorage.prototype

let shared: AsyncResource | undefined

/** Whether the caller runs in the test kit. */
export const isSimulated = (): boolean => simulation.bind(newContext) !== newContext

export function inEmptyContexts<First, Second>(
  handle: (first: First, second: Second) => unknown,
): (first: First, second: Second) => unknown {
  if (STORES_ON_RESOURCES || isSimulated()) return (first, second) => inNoContext(() => handle(first, second))
  shared ??= inNoContext(newContext)
  const resource = shared
  return (first, second) => resource.runInAsyncScope(handle, undefined, first, second)
}
