import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { simulation } from './simulation.js'
import { queueMicrotask } from './timers.js'

/**
 * A new resource inherits the current store of every `AsyncLocalStorage`, which may belong to a request. Node keeps the stores under
 * private symbols, so deleting those leaves an empty context.
 */
const emptyContext = new AsyncResource('WALRUS')
// The resource stays usable, but Jest no longer reports it as an open handle.
emptyContext.emitDestroy()
for (const symbol of Object.getOwnPropertySymbols(emptyContext)) {
  if (/store|frame/i.test(symbol.description ?? '')) Reflect.deleteProperty(emptyContext, symbol)
}

const MANUAL_DESTROY = { requireManualDestroy: true }

/** Captures the current context, in a resource that does not count as an open handle. */
export function newContext(): AsyncResource {
  const resource = new AsyncResource('WALRUS', MANUAL_DESTROY)
  // On Bun, this call does not return the resource.
  resource.emitDestroy()
  return resource
}

/**
 * Runs shared code in an empty async context. It would otherwise inherit the context of the code that woke it, and a handler could see
 * another request's data in an `AsyncLocalStorage`.
 */
export function inNoContext<Result>(call: () => Result): Result {
  // With `--no-async-context-frame`, `enterWith` changes the running resource for good, so `call` must not run in `emptyContext` itself.
  return emptyContext.runInAsyncScope(newContext).runInAsyncScope(simulation.bind(call))
}

/** Node's class for the stores of a context. It reads and replaces the current ones several times faster than a resource's scope does. */
interface Frames {
  current(): unknown
  set(frame: unknown): void
}

/** Null under `--no-async-context-frame`, and in other runtimes. */
let frames: Frames | null | undefined

function findFrames(): Frames | null {
  const storage = new AsyncLocalStorage<true>()
  const resource = inNoContext(() => {
    storage.enterWith(true)
    return newContext()
  })
  storage.disable()
  const found = Object.getOwnPropertySymbols(resource)
    .map((symbol): Partial<Frames> | undefined => Reflect.get(resource, symbol)?.constructor)
    .find((candidate) => typeof candidate?.current === 'function' && typeof candidate.set === 'function')
  return (found as Frames | undefined) ?? null
}

/** True only if no store is set. The hottest callers ask this first, because a direct call is cheaper than `callInNoContext`. */
export const isContextEmpty = (): boolean => frames !== undefined && frames !== null && frames.current() === undefined

/** Like `inNoContext`, for a call per message: it normally allocates nothing. */
export function callInNoContext<Self, Argument, Result>(
  method: (this: Self, argument: Argument) => Result,
  self: Self,
  argument: Argument,
): Result {
  if (frames === undefined) frames = findFrames()
  if (frames === null || simulation.isRunning?.()) return inNoContext(method.bind(self, argument))
  const outer = frames.current()
  frames.set(undefined)
  try {
    return method.call(self, argument)
  } finally {
    frames.set(outer)
  }
}

/** Like `storage.run`, which copies all stores a second time to restore them. */
export function applyWithStore<Store>(
  storage: AsyncLocalStorage<Store>,
  store: Store,
  code: (...args: never[]) => unknown,
  self: unknown,
  args: unknown[],
): unknown {
  if (frames === undefined) frames = findFrames()
  if (frames === null) return storage.run(store, Reflect.apply, code, self, args)
  const outer = frames.current()
  storage.enterWith(store)
  try {
    return Reflect.apply(code, self, args)
  } finally {
    frames.set(outer)
  }
}

/** Calls the user's listener. If it throws, the error is rethrown in a microtask so that the caller is not interrupted. */
export function notifyUser<Event>(onEvent: (event: Event) => void, event: Event): void {
  try {
    inNoContext(() => onEvent(event))
  } catch (error) {
    queueMicrotask(() => {
      throw error
    })
  }
}
