// Decides whether a value that the application passes would be read back with its content, and converts the parts that need it. The
// encoder then reads the value again, so a getter runs twice.

import { types } from 'node:util'
import {
  errorsOf,
  fieldsOf,
  isError,
  isPlainObject,
  NESTING_MAX,
  RECORD_BYTES_MAX,
  WalrusError,
} from '@walrus-log/core'
import { bodyKindOf } from '../../runtime/messages/body-classes.js'
import { builtInClass } from '../../runtime/messages/kinds.js'
import { describeObject, stepTo } from '../../runtime/messages/naming.js'
import { StoredMap } from './msgpack.js'
import { isOpaque, opaqueReason } from './opaque.js'

/**
 * How a value is stored. `'state'` is msgpack in which a `Map` stays a `Map`, for journals and entities. `'unchecked'` is the same for
 * values that Walrus has built or has read from the log, which must not be refused.
 */
export type StoredForm = 'json' | 'msgpack' | 'state' | 'unchecked'

/**
 * Returns what to encode in place of the value. Only objects that contain a converted member are copied, so that is usually the value itself.
 * Throws `INVALID_ARGUMENT` with the path, from `root`, of a part that would change. Throws `RECORD_TOO_LARGE` as soon as the value is certain
 * to exceed a record, which bounds the time for a value that refers to the same objects many times. `levelsMax` limits the nesting.
 */
export function storable(value: unknown, form: StoredForm, root: string, levelsMax = NESTING_MAX): unknown {
  if (typeof value === 'number' && Number.isFinite(value)) return value
  try {
    return new Walk(form).member(value, '', levelsMax)
  } catch (thrown) {
    throw thrown instanceof Refusal ? thrown.toError(root) : thrown
  }
}

/** Limit on the length of the path in an error. */
const STEPS_SHOWN_MAX = 20
const TOO_DEEP = `is nested more than ${NESTING_MAX} levels deep; flatten it`
const TOO_LARGE = `is over the limit of ${RECORD_BYTES_MAX} bytes for a record; split it into several`
export const HAS_LONE_SURROGATE =
  'has a lone surrogate, such as half an emoji, which UTF-8 cannot encode; split strings between characters, or call toWellFormed()'

/** Ends a walk. It collects its path while it unwinds, so that a walk that succeeds builds none. */
class Refusal {
  readonly #why: string
  /** From the root on. */
  readonly #steps: { holder: object; step: string }[] = []

  constructor(why: string) {
    this.#why = why
  }

  /** Returns what was thrown for a member of `holder`. */
  static within(thrown: unknown, holder: object, step: string): unknown {
    if (thrown instanceof Refusal) thrown.#steps.unshift({ holder, step })
    return thrown
  }

  toError(root: string): WalrusError {
    const holders = this.#steps.map(({ holder }) => holder)
    const cycleAt = holders.findIndex((holder, index) => holders.indexOf(holder) < index)
    const isOfWhole = cycleAt < 0 && (this.#why === TOO_DEEP || this.#why === TOO_LARGE)
    const count = isOfWhole ? 0 : cycleAt < 0 ? holders.length : cycleAt
    const steps = this.#steps.slice(0, Math.min(count, STEPS_SHOWN_MAX)).map(({ step }) => step)
    const field = `${root}${steps.join('')}${count > STEPS_SHOWN_MAX ? '…' : ''}`
    const why = cycleAt < 0 ? this.#why : 'contains itself; replace the circular reference with an id'
    return new WalrusError(why === TOO_LARGE ? 'RECORD_TOO_LARGE' : 'INVALID_ARGUMENT', `${field} ${why}`, { field })
  }
}

const objectPrototype = Object.prototype
const arrayPrototype = Array.prototype
const uint8Prototype = Uint8Array.prototype
const bufferPrototype = Buffer.prototype
const isOwn = objectPrototype.hasOwnProperty
const dateToJson = Date.prototype.toJSON

const KEYS_KEPT = 64
/** Valid keys, by their position in a walk. Most values have the keys of an earlier one, and comparing a key is faster than checking it. */
const checkedKeys = new Array<string>(KEYS_KEPT).fill('')

type Key = string | number
type WithToJson = { toJSON?: unknown }

/** One pass over a value. `levels` is the number of objects and arrays that may still be opened. */
class Walk {
  #form: StoredForm
  /** A member counts as one byte, and a string or binary data as its length. */
  #bytesLeft = RECORD_BYTES_MAX
  #keys = 0

  constructor(form: StoredForm) {
    this.#form = form
  }

  member(value: unknown, key: Key, levels: number): unknown {
    if (typeof value === 'string') {
      this.#spend(value.length)
      return this.#form === 'json' || value.isWellFormed() ? value : this.#refuse(value, HAS_LONE_SURROGATE)
    }
    if (typeof value === 'number') {
      if (Number.isFinite(value) || this.#form !== 'json') return value
      throw new Refusal(`is ${value}, which JSON would store as null; store null or a string, or use codec 'msgpack'`)
    }
    if (typeof value === 'boolean' || value === null || value === undefined) return value
    return this.#form === 'json' ? this.#json(value, key, levels) : this.#msgpack(value, levels)
  }

  #json(value: unknown, key: Key, levels: number): unknown {
    const { toJSON } = value as WithToJson
    if (typeof toJSON !== 'function') return this.#jsonContent(value, levels)
    if (toJSON === dateToJson && types.isDate(value)) {
      if (!Number.isNaN(value.getTime())) return value
      throw new Refusal('is an invalid Date, which JSON would store as null; store null or a valid date')
    }
    if (toJSON === bufferPrototype.toJSON) return this.#bytes(value as Buffer)
    // The result takes the value's place, so that `toJSON` runs once. As in `JSON.stringify`, it is not converted again.
    const result: unknown = toJSON.call(value, String(key))
    if (Object(result) !== result && typeof result !== 'bigint') return this.member(result, key, levels)
    const content = this.#jsonContent(result, levels)
    return typeof (content as WithToJson).toJSON === 'function' ? { toJSON: () => content } : content
  }

  #jsonContent(value: unknown, levels: number): unknown {
    if (typeof value === 'bigint') return JSON.rawJSON(String(value))
    // `JSON.stringify` omits functions and symbols.
    if (typeof value !== 'object') return value
    const object = value as object
    if (Array.isArray(object)) return this.#array(object, levels)
    if (object.constructor === Object || isPlainObject(object)) return this.#object(object, levels)
    if (types.isUint8Array(object))
      throw new Refusal(
        "is a Uint8Array, which JSON would store as an object; store toBase64(), or use codec 'msgpack'",
      )
    if (types.isBoxedPrimitive(object)) return this.member(object.valueOf(), '', levels)
    if (!isLostInJson(object)) return this.#object(object, levels)
    throw new Refusal(`is ${describeObject(object)}, whose content JSON would drop; ${remedyFor(object)}`)
  }

  #msgpack(value: unknown, levels: number): unknown {
    if (typeof value === 'bigint') return value
    if (typeof value === 'symbol')
      return this.#refuse(value, 'is a symbol, which msgpack cannot represent; store a string')
    const object = value as object
    const prototype = Object.getPrototypeOf(object)
    if (prototype === objectPrototype) return this.#object(object, levels)
    if (prototype === arrayPrototype) return this.#array(object as unknown[], levels)
    if (prototype === uint8Prototype || prototype === bufferPrototype) return this.#bytes(object as Uint8Array)
    if (isPlainObject(object)) return this.#object(object, levels)
    if (object instanceof StoredMap) {
      this.#array(object.entries, levels)
      return object
    }
    switch (builtInClass(object)) {
      case 'Array':
        return this.#array(object as unknown[], levels)
      case 'Set':
        return this.#set(object as Set<unknown>, levels)
      case 'Map':
        if (this.#form !== 'msgpack') return this.#map(object as Map<unknown, unknown>, levels)
        throw new Refusal(`is a Map, which would be read back as an object; ${remedyFor(object)}`)
      case 'Date':
      case 'RegExp':
        return object
      case 'ArrayBuffer':
        return this.#bytes(object as ArrayBuffer)
    }
    if (isError(object)) return this.#error(object, levels)
    if (ArrayBuffer.isView(object) && bodyKindOf(object) >= 0) return this.#bytes(object)
    if (isOpaque(object)) return this.#refuse(object, opaqueReason(object))
    return this.#refuse(
      object,
      `is ${describeObject(object)}, which would be read back without its class; ${PLAIN_DATA}`,
    )
  }

  /** The object may list the parts of `holder`, an error. */
  #object(object: object, levels: number, holder: object = object): object {
    if (levels === 0) return this.#refuse(object, TOO_DEEP)
    const members = object as Record<string, unknown>
    const isJson = this.#form === 'json'
    let copy: Record<string, unknown> | undefined
    let bytes = 0
    for (const key in members) {
      if (!isOwn.call(members, key)) continue
      const member = members[key]
      bytes++
      try {
        if (!isJson && key !== checkedKeys[this.#keys++ % KEYS_KEPT]) this.#checkKey(key)
        // Most members are handled here, without a call.
        if (typeof member === 'number' ? Number.isFinite(member) : typeof member === 'boolean') continue
        if (typeof member === 'string' && isJson) {
          bytes += member.length
          continue
        }
        const stored = this.member(member, key, levels - 1)
        if (Object.is(stored, member)) continue
        copy ??= { ...members }
        copy[key] = stored
      } catch (thrown) {
        throw Refusal.within(thrown, holder, stepTo(key))
      }
    }
    this.#spend(bytes)
    return copy ?? object
  }

  /** Checks the parts that are stored of an error. It is never copied, so a `Map` in it is refused even in a state. */
  #error(error: Error, levels: number): Error {
    const form = this.#form
    if (form === 'unchecked' || typeof (error as WithToJson).toJSON === 'function') return error
    const { name, message, cause } = error
    this.#form = 'msgpack'
    this.#object({ ...fieldsOf(error), name, message, cause, errors: errorsOf(error) }, levels, error)
    this.#form = form
    return error
  }

  #checkKey(key: string): void {
    if (key === '__proto__') this.#refuse(key, 'would be read back under another name; rename the property')
    else if (!key.isWellFormed()) this.#refuse(key, `has a name that ${HAS_LONE_SURROGATE}`)
    else checkedKeys[(this.#keys - 1) % KEYS_KEPT] = key
  }

  /** The array may list the members of `holder`, a collection, which are then named by `step`. */
  #array(array: readonly unknown[], levels: number, holder: object = array, step?: StepOf): readonly unknown[] {
    if (levels === 0) return this.#refuse(array, TOO_DEEP)
    const { length } = array
    this.#spend(length)
    let copy: unknown[] | undefined
    for (let index = 0; index < length; index++) {
      const member = array[index]
      if (typeof member === 'number' && Number.isFinite(member)) continue
      try {
        const stored = this.member(member, index, levels - 1)
        if (Object.is(stored, member)) continue
        copy ??= [...array]
        copy[index] = stored
      } catch (thrown) {
        throw Refusal.within(thrown, holder, step?.(index) ?? `[${index}]`)
      }
    }
    return copy ?? array
  }

  #set(set: Set<unknown>, levels: number): Set<unknown> {
    const members = [...set]
    const stored = this.#array(members, levels, set, () => '.values()')
    return stored === members ? set : new Set(stored)
  }

  #map(map: Map<unknown, unknown>, levels: number): StoredMap {
    const entries: unknown[] = []
    for (const [key, member] of map) entries.push(key, member)
    const step: StepOf = (index) => (index % 2 === 0 ? '.keys()' : `.get(${shownKey(entries[index - 1])})`)
    return new StoredMap(this.#array(entries, levels, map, step))
  }

  #bytes<Bytes extends { byteLength: number }>(bytes: Bytes): Bytes {
    this.#spend(bytes.byteLength)
    return bytes
  }

  #spend(bytes: number): void {
    this.#bytesLeft -= bytes
    if (this.#bytesLeft < 0) throw new Refusal(TOO_LARGE)
  }

  #refuse<Value>(value: Value, why: string): Value {
    if (this.#form === 'unchecked') return value
    throw new Refusal(why)
  }
}

type StepOf = (index: number) => string

function shownKey(key: unknown): string {
  return typeof key === 'string' ? JSON.stringify(key) : typeof key === 'object' ? '…' : String(key)
}

/** Whether the object keeps its content outside its enumerable properties. */
function isLostInJson(object: object): boolean {
  if (ArrayBuffer.isView(object)) return types.isDataView(object)
  if (types.isMap(object) || types.isSet(object) || isError(object)) return true
  return (
    types.isPromise(object) ||
    types.isRegExp(object) ||
    types.isAnyArrayBuffer(object) ||
    isOpaque(object) ||
    hasOnlyHiddenContent(object)
  )
}

/** Whether an instance has no properties, although one of its classes has a getter or uses a private field. */
function hasOnlyHiddenContent(object: object): boolean {
  for (const key in object) if (isOwn.call(object, key)) return false
  // The last prototype is `Object.prototype` of some realm.
  for (
    let at = Object.getPrototypeOf(object);
    at !== null && Object.getPrototypeOf(at) !== null;
    at = Object.getPrototypeOf(at)
  ) {
    if (Object.values(Object.getOwnPropertyDescriptors(at)).some(({ get }) => get !== undefined)) return true
    // Only a class's source shows its private fields.
    if (typeof at.constructor === 'function' && Function.prototype.toString.call(at.constructor).includes('this.#'))
      return true
  }
  return false
}

const PLAIN_DATA = 'store its content as plain data'

function remedyFor(object: object): string {
  if (types.isPromise(object)) return 'await it first'
  if (types.isMap(object)) return 'store Object.fromEntries(map), or its entries: [...map]'
  if (types.isSet(object)) return 'store its members: [...set]'
  return isError(object) ? 'store its message, or other fields' : PLAIN_DATA
}
