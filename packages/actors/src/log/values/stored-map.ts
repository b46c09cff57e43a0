import { types } from 'node:util'
import { isPlainObject, WalrusError } from '@walrus-log/core'
import { isOpaque, opaqueError } from './opaque.js'

/**
 * Wraps a `Map` so that the `'msgpack'` codec decodes it as a `Map`. msgpack has only one map type, which is decoded as an object. This is
 * extension type 0x4d: an array of alternating keys and values.
 */
export class StoredMap {
  readonly entries: readonly unknown[]

  constructor(entries: readonly unknown[]) {
    this.entries = entries
  }
}

/** Members that are nested deeper than this are left unchanged. */
const DEPTH_MAX = 500
const SIMPLE_DEPTH_MAX = 8

/**
 * Replaces every `Map` in the value with a `StoredMap`, or returns the same value if there is none. Throws `INVALID_ARGUMENT` if a member
 * would lose its content, or if the value is circular.
 */
export function withStoredMaps(value: unknown): unknown {
  return isSimple(value, SIMPLE_DEPTH_MAX) ? value : storedValue(value, [])
}

/** Whether the value has only plain objects, arrays and bytes, and is not deeply nested, like most values. Allocates nothing. */
function isSimple(value: unknown, depthLeft: number): boolean {
  if (typeof value !== 'object' || value === null) return true
  if (depthLeft === 0) return false
  const prototype = Object.getPrototypeOf(value)
  if (prototype === Object.prototype) {
    for (const name in value) if (!isSimple((value as Record<string, unknown>)[name], depthLeft - 1)) return false
    return true
  }
  if (!Array.isArray(value)) return prototype === Uint8Array.prototype
  for (let index = 0; index < value.length; index++) if (!isSimple(value[index], depthLeft - 1)) return false
  return true
}

/** `above` lists the objects that contain `value`. */
function storedValue(value: unknown, above: object[]): unknown {
  if (typeof value !== 'object' || value === null || above.length > DEPTH_MAX) return value
  if (above.includes(value)) throw containsItself()
  above.push(value)
  const stored = storedObject(value, above)
  above.pop()
  return stored
}

function storedObject(value: object, above: object[]): unknown {
  if (types.isMap(value)) {
    const entries: unknown[] = []
    for (const [key, member] of value) entries.push(storedValue(key, above), storedValue(member, above))
    return new StoredMap(entries)
  }
  if (Array.isArray(value)) return storedMembers(value, above) ?? value
  if (types.isSet(value)) {
    const members = storedMembers([...value], above)
    return members === undefined ? value : new Set(members)
  }
  if (!isPlainObject(value)) {
    // Reject an opaque value even if it has a `toJSON`, because a journal must restore exactly what the actor had.
    if (isOpaque(value)) throw opaqueError(value, above[0], 'value')
    return value
  }
  const members = storedMembers(Object.values(value), above)
  return members === undefined
    ? value
    : Object.fromEntries(Object.keys(value).map((key, index) => [key, members[index]]))
}

/** Returns undefined if none of the members contains a `Map`. */
function storedMembers(members: readonly unknown[], above: object[]): unknown[] | undefined {
  let stored: unknown[] | undefined
  for (const [index, member] of members.entries()) {
    const one = storedValue(member, above)
    if (one === member) continue
    stored ??= [...members]
    stored[index] = one
  }
  return stored
}

function containsItself(): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    'a value that contains itself cannot be stored; replace the circular reference with an id',
    {
      field: 'value',
    },
  )
}
