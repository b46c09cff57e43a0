import { types } from 'node:util'
import { tagOf } from '@walrus-log/core'

// Classifies the values of messages, whichever realm made them. See `realms.ts` in core.

/**
 * The name of the built-in class that a value is an instance of: of lists, times, patterns and binary data. Undefined for any other, and
 * for what extends one of these, since that has more to it. Node's `Buffer` is none here.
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

/** Whether a subclass adds no method and no field, like the `Date` of fake timers. */
function isBareSubclass(value: object): boolean {
  return Object.keys(value).length === 0 && Reflect.ownKeys(Object.getPrototypeOf(value)).length <= 1
}

/** How many there are, one above the other. The uppermost is `Object.prototype` of some realm. */
function prototypesOf(value: object): number {
  let count = 0
  for (let above = Object.getPrototypeOf(value); above !== null; above = Object.getPrototypeOf(above)) count++
  return count
}

/** Whether the memory of a binary value was transferred to another thread: it has no bytes then, like an empty one. */
export function isDetached(memory: ArrayBufferLike): boolean {
  if (memory.byteLength > 0) return false
  try {
    // Throws where the memory is gone.
    new Uint8Array(memory, 0, 0)
    return false
  } catch {
    return true
  }
}
