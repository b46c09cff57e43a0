// Gives each call of a handler an empty async context. `inNoContext` does the same with a new resource, which adds 90 ns instead of 20.
// Here all calls share one, and the stores that a call has entered are removed after it.

import { AsyncResource } from 'node:async_hooks'
import { inNoContext } from '../../../runtime/async-context.js'
import { simulation } from '../../../runtime/simulation.js'

const { runInAsyncScope } = AsyncResource.prototype
/** Before Node 24, an `AsyncLocalStorage` sets its store as a property of the running resource. These are the keys of those properties. */
const entered: PropertyKey[] = []
let shared: AsyncResource | undefined

function newResource(): AsyncResource {
  const resource = new AsyncResource('WALRUS', { requireManualDestroy: true }).emitDestroy()
  for (const key of Object.getOwnPropertySymbols(resource))
    if (/store/i.test(key.description ?? '')) Reflect.deleteProperty(resource, key)
  // A prototype's trap sees only the properties that the resource does not have yet.
  const noting = new Proxy(AsyncResource.prototype, {
    set(prototype, key, value, receiver) {
      entered.push(key)
      return Reflect.set(prototype, key, value, receiver)
    },
  })
  return Object.setPrototypeOf(resource, noting)
}

/** Wraps a handler. Wrapped handlers must not call each other. */
export function inEmptyContexts<First, Second>(
  handle: (first: First, second: Second) => unknown,
): (first: First, second: Second) => unknown {
  const isSimulated = simulation.bind(newResource) !== newResource
  if (isSimulated) return (first, second) => inNoContext(() => handle(first, second))
  shared ??= inNoContext(newResource)
  const resource = shared
  return (first, second) => {
    try {
      return runInAsyncScope.call(resource, handle, undefined, first, second)
    } finally {
      while (entered.length > 0) Reflect.deleteProperty(resource, entered.pop()!)
    }
  }
}
