import { AsyncResource } from 'node:async_hooks'
import { simulation } from './simulation.js'
import { queueMicrotask } from './timers.js'

/**
 * A new resource takes over the stores of all `AsyncLocalStorage`s, perhaps while a request is served. Node keeps
 * them under symbols of its own. Without these, the resource stands for no context at all.
 */
const nowhere = new AsyncResource('WALRUS')
// It stays usable, and Jest no longer takes it for an open handle.
nowhere.emitDestroy()
for (const symbol of Object.getOwnPropertySymbols(nowhere)) {
  if (/store|frame/i.test(symbol.description ?? '')) Reflect.deleteProperty(nowhere, symbol)
}

/**
 * Calls what serves many, in no async context: else it would run in that of the code that happened to wake it, and a handler would find
 * another request's user in an `AsyncLocalStorage`.
 */
export function inNoContext<Result>(call: () => Result): Result {
  return nowhere.runInAsyncScope(simulation.bind(call))
}

/** Calls the user's listener. An error that it throws is rethrown later, where it interrupts nothing. */
export function tellUser<Event>(onEvent: (event: Event) => void, event: Event): void {
  try {
    inNoContext(() => onEvent(event))
  } catch (error) {
    queueMicrotask(() => {
      throw error
    })
  }
}
