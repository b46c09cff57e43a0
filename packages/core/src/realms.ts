// Type checks that work across realms. Jest and Vitest's vm pools run this package in a separate context, while Node's modules and ports
// create values in the main one. Fake timers replace `Date`. `instanceof` and `isDeepStrictEqual` fail in both cases.

import { isDeepStrictEqual, types } from 'node:util'
import { runInThisContext } from 'node:vm'
import { isError, tagOf } from './is-error.js'

/** The thread's real globals. Jest gives its context a copy of `process`, and can fake that context's timers before any import. */
export const mainRealm: typeof globalThis = runInThisContext('globalThis')

export const { isDate, isUint8Array } = types

export const isPromise = types.isPromise as <Value>(value: Value | Promise<Value>) => value is Promise<Value>

export const isUrlObject = (value: unknown): value is URL => hasTag(value, 'URL')

export const isAbortSignal = (value: unknown): value is AbortSignal => hasTag(value, 'AbortSignal')

/** A cross-realm `instanceof` for built-in error classes. */
export const isErrorOf = (name: 'RangeError' | 'SyntaxError' | 'TypeError', value: unknown): value is Error =>
  isError(value) && value.name === name

const hasTag = (value: unknown, tag: string): boolean =>
  typeof value === 'object' && value !== null && tagOf(value) === tag

/** A `Date`, a `Temporal.Instant` or a `Temporal.ZonedDateTime`. The last two are spelt out, so that a program needs no types for `Temporal`. */
export type Time =
  | Date
  | {
      /** Milliseconds since 1970. */
      readonly epochMilliseconds: number
      /** The class. */
      readonly [Symbol.toStringTag]: 'Temporal.Instant' | 'Temporal.ZonedDateTime'
    }

/** The milliseconds since 1970 of a `Time`. Returns undefined for other values, and for an invalid date. Never throws. */
export function timeMsOf(value: unknown): number | undefined {
  try {
    const isTemporal = hasTag(value, 'Temporal.Instant') || hasTag(value, 'Temporal.ZonedDateTime')
    const ms = isTemporal
      ? (value as Temporal.Instant).epochMilliseconds
      : isDate(value) && Date.prototype.getTime.call(value)
    return Number.isSafeInteger(ms) ? (ms as number) : undefined
  } catch {
    return undefined
  }
}

/** An object literal, or an object without a prototype. */
export function isPlainObject(value: object): boolean {
  const prototype = Object.getPrototypeOf(value)
  return prototype === null || prototype === Object.prototype || Object.getPrototypeOf(prototype) === null
}

/** Like `isDeepStrictEqual`, but ignores the prototypes of plain data. So a `Buffer` equals a `Uint8Array` with the same bytes. */
export function isDeepEqual(one: unknown, other: unknown): boolean {
  if (Object.is(one, other)) return true
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return false
  if (Array.isArray(one) && Array.isArray(other))
    return one.length === other.length && one.every((member, index) => isDeepEqual(member, other[index]))
  if (isPlainObject(one) && isPlainObject(other)) {
    const entries = Object.entries(one)
    return (
      entries.length === Object.keys(other).length &&
      entries.every(([key, member]) => Object.hasOwn(other, key) && isDeepEqual(member, Reflect.get(other, key)))
    )
  }
  if (isUint8Array(one) && isUint8Array(other)) return Buffer.compare(one, other) === 0
  if (isDate(one) && isDate(other)) return Object.is(one.getTime(), other.getTime())
  if ((types.isMap(one) && types.isMap(other)) || (types.isSet(one) && types.isSet(other)))
    return haveSameMembers([...one], [...other])
  return isDeepStrictEqual(one, other)
}

/** Compares the members regardless of their order. Takes linear time if both lists are in the same order. */
function haveSameMembers(members: unknown[], unmatched: unknown[]): boolean {
  if (members.length !== unmatched.length) return false
  return members.reverse().every((member) => {
    const index = unmatched.findLastIndex((candidate) => isDeepEqual(member, candidate))
    return index >= 0 && unmatched.splice(index, 1).length > 0
  })
}
