import { checkObject } from '../kernel/checks.js'

// What users see of remote objects. Theirs alone: comlink's own types want the DOM's, which Node's users have not.

declare const stays: unique symbol

/** A value marked by `proxy`. It is not copied: the receiver gets a `Remote` of it. */
export interface Proxied {
  readonly [stays]: true
}

// biome-ignore lint/suspicious/noExplicitAny: any function is one
type AnyFunction = (...args: any[]) => unknown

type Received<Value> = Value extends AnyFunction | Proxied ? Remote<Value> : Value

/** A parameter that the object calls from its thread may be a function that answers at once. */
type Given<Value> = Value extends (...args: infer Args) => infer Result
  ? (...args: Args) => Result | Awaited<Result>
  : Value

type Arguments<Args extends unknown[]> = { [Index in keyof Args]: Given<Args[Index]> }

/**
 * An object, function or class in another thread. Its methods and `new` return promises, and each field is a promise of its
 * value. Mark functions among the arguments with `proxy`.
 */
export type Remote<Target> = {
  readonly [Name in keyof Target as Name extends typeof stays ? never : Name]: Target[Name] extends
    | AnyFunction
    | Proxied
    ? Remote<Target[Name]>
    : Promise<Awaited<Target[Name]>>
} & (Target extends (...args: infer Args) => infer Result
  ? (...args: Arguments<Args>) => Promise<Received<Awaited<Result>>>
  : unknown) &
  (Target extends new (
    ...args: infer Args
  ) => infer Instance
    ? new (
        ...args: Arguments<Args>
      ) => Promise<Remote<Instance>>
    : unknown)

/**
 * Objects that stay where they are. Copies of this package in one process share one comlink, whose table has the handlers of the copy
 * that was loaded last: so they share this too.
 */
const PLACE = Symbol.for('walrus-log.proxied')
const shared = globalThis as { [PLACE]?: WeakSet<object> }
shared[PLACE] ??= new WeakSet()
const proxied = shared[PLACE]

/**
 * Marks an object or function that stays in its thread. When it is an argument or the result of a remote call, the other side
 * receives a remote object for it, which is valid as long as the connection. (comlink's own `proxy` needs ports, which lanes
 * cannot carry.)
 */
export function proxy<Value extends object>(value: Value): Value & Proxied {
  if (typeof value !== 'function') checkObject('proxy', 'value', value)
  proxied.add(value)
  return value as Value & Proxied
}

export function isProxied(value: object): boolean {
  return proxied.has(value)
}
