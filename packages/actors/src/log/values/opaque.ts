import { types } from 'node:util'
import { isError, tagOf, WalrusError } from '@walrus-log/core'
import { bodyKindOf } from '../../runtime/messages/body-classes.js'
import { builtInClass } from '../../runtime/messages/kinds.js'
import { describeObject, stepTo } from '../../runtime/messages/naming.js'
import { isSharedView } from '../../runtime/transfer.js'

/** `findMember` gives up beyond this depth or number of objects. */
const DEPTH_MAX = 100
const OBJECTS_MAX = 10_000

/**
 * Whether a value keeps its content outside its properties, so that it would be decoded as an empty object or not at all: a function, a
 * promise, a `WeakMap`, an iterator, a `URL`, or binary data of a class without a type number. Do not pass plain objects or arrays.
 */
export function isOpaque(value: object): boolean {
  if (typeof value === 'function' || types.isBoxedPrimitive(value)) return true
  if (ArrayBuffer.isView(value)) return bodyKindOf(value) < 0
  // Built-in classes that msgpack cannot represent have a tag. A user's class may have one too, but its fields can be stored.
  if (tagOf(value) === undefined || types.isSet(value) || types.isArrayBuffer(value) || isError(value)) return false
  return types.isMap(value) ? builtInClass(value) === undefined : Object.keys(value).length === 0
}

/** Why msgpack refuses a value that `isOpaque`, or a view that messages share. It follows the value's path in a message. */
export function opaqueReason(value: object): string {
  if (types.isSharedArrayBuffer(value) || isSharedView(value))
    return 'is shared memory, which can change at any time; store a copy of its content'
  const remedy = types.isPromise(value)
    ? 'await it first'
    : ArrayBuffer.isView(value)
      ? 'store its bytes as a Uint8Array'
      : 'store its content as plain data'
  return `is ${describeObject(value)}, which msgpack cannot represent; ${remedy}`
}

/** `root` is the name of the whole value in the message. */
export function opaqueError(value: object, whole: unknown, root: string): WalrusError {
  const field = `${root}${findMember((member) => member === value, whole) ?? ''}`
  return new WalrusError('INVALID_ARGUMENT', `${field} ${opaqueReason(value)}`, { field })
}

/** Returns the path to the first matching member, such as `.list[1]`, or `''` for the value itself. Searches plain objects and arrays. */
function findMember(isWanted: (value: unknown) => boolean, whole: unknown): string | undefined {
  const seen = new Set<object>()
  const search = (value: unknown, depth: number): string | undefined => {
    if (isWanted(value)) return ''
    if (typeof value !== 'object' || value === null || types.isProxy(value)) return undefined
    if (depth > DEPTH_MAX || seen.size > OBJECTS_MAX || seen.has(value)) return undefined
    seen.add(value)
    for (const [key, { value: member }] of Object.entries(Object.getOwnPropertyDescriptors(value))) {
      const rest = search(member, depth + 1)
      if (rest !== undefined) return `${Array.isArray(value) ? `[${key}]` : stepTo(key)}${rest}`
    }
    return undefined
  }
  return search(whole, 0)
}
