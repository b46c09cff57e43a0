import { types } from 'node:util'
import { tagOf } from '@walrus-log/core'

// Classifies the values in messages, regardless of the realm that created them. See `realms.ts` in core.

/**
 * The name of the value's built-in class, if it is a collection, date, regular expression or binary type. Undefined for all other values,
 * including `Buffer` and subclasses, which may carry more state.
 */
export function builtInClass(value: object): string | undefined {
  switch (prototypesOf(value)) {
    case 2:
      if (Array.isArray(value)) return 'Array'
      if (types.isDate(value)) return 'Date'
      if (types.isMap(value)) return 'Map'
      if (types.isSet(value)) return 'Set'
      if (types.isRegExp(value)) return 'RegExp'
      if (types.isArrayBuffer(value)) return 'ArrayBuffer'
      return types.isDataView(value) ? 'DataView' : undefined
    case 3:
      if (types.isDate(value)) return isBareSubclass(value) ? 'Date' : undefined
      return types.isTypedArray(value) ? String(tagOf(value)) : undefined
    default:
      return undefined
  }
}

/** Whether the value's class adds no methods or fields to its base class. The `Date` of fake timers is an example. */
function isBareSubclass(value: object): boolean {
  return Object.keys(value).length === 0 && Reflect.ownKeys(Object.getPrototypeOf(value)).length <= 1
}

/** The length of the prototype chain, which ends at some realm's `Object.prototype`. */
function prototypesOf(value: object): number {
  let count = 0
  for (let above = Object.getPrototypeOf(value); above !== null; above = Object.getPrototypeOf(above)) count++
  return count
}

/** Whether the buffer was transferred to another thread. A detached buffer has length 0, like an empty one. */
export function isDetached(memory: ArrayBufferLike): boolean {
  if (memory.byteLength > 0) return false
  try {
    // Throws if the buffer is detached.
    new Uint8Array(memory, 0, 0)
    return false
  } catch {
    return true
  }
}
