import { errorsOf, fieldsOf, isError, type Region } from '@walrus-log/core'
import { bodyOf } from '../../runtime/messages/body-classes.js'
import { builtInClass } from '../../runtime/messages/kinds.js'
import { unpackNatively } from '../../runtime/messages/native-unpacking.js'
import { addExtension, Packr } from '../../runtime/messages/packr.js'
import { isSharedView } from '../../runtime/transfer.js'
import { isOpaque, opaqueError } from './opaque.js'

// Packs headers, and the values of the 'msgpack' codec. Each result is self-contained, without record structures that would have to be
// stored outside the log. msgpackr packs objects, arrays and Maps directly, and consults its extensions for any other object. An
// extension refuses what could not be unpacked at all. An application's values first pass the stricter checks of storable.ts.

const options = () => ({ useRecords: false, moreTypes: true, copyBuffers: true })

let isPacking = false

const packr = new Packr(options())
/** A packer for objects with more than 65,535 properties. It is slower, so it is not used for other objects. */
const widePackr = new Packr({ ...options(), variableMapSize: true })
/** Decodes every map as a `Map`. */
const mapPackr = new Packr({ ...options(), mapsAsObjects: false })

/** Aborts the packing of a value that contains something that would not survive a round trip. */
class OpaqueFound extends Error {
  readonly found: object

  constructor(found: object) {
    super('the value cannot be stored')
    this.found = found
  }
}

/**
 * Returns a view of msgpackr's buffer, which is never overwritten and lives as long as the view. Throws `INVALID_ARGUMENT` with the path of
 * any part that would not survive a round trip, or msgpackr's own errors. `name` is the root of that path.
 */
export function pack(value: unknown, name: string): Uint8Array {
  // There is only one buffer, so a getter that packs another value would overwrite it.
  if (isPacking) throw new Error('a getter of the value tried to encode another value')
  isPacking = true
  try {
    return packAny(value)
  } catch (cause) {
    throw cause instanceof OpaqueFound ? opaqueError(cause.found, value, name) : cause
  } finally {
    isPacking = false
  }
}

function packAny(value: unknown): Uint8Array {
  try {
    return packr.pack(value)
  } catch (cause) {
    if (cause instanceof OpaqueFound) throw cause
    return widePackr.pack(value)
  }
}

/** The prototypes of the most common classes, which need no further checks. */
const KNOWN = new Set<unknown>([Date.prototype, Buffer.prototype, Uint8Array.prototype, Set.prototype])

/** Returns the object to pack in place of `value`, as msgpackr knows only its own realm's classes. Throws `OpaqueFound` if it cannot be stored. */
function storedAs(value: object): unknown {
  if (isSharedView(value)) throw new OpaqueFound(value)
  if (KNOWN.has(Object.getPrototypeOf(value))) return value
  if (!hasJson(value)) {
    if (isOpaque(value)) throw new OpaqueFound(value)
    if (isError(value)) return new StoredError(value)
  }
  if (value instanceof Object) return value
  switch (builtInClass(value)) {
    case undefined:
    case 'Array':
      return value
    case 'Map':
      return new Map(value as Map<unknown, unknown>)
    case 'Set':
      return new Set(value as Set<unknown>)
    default:
      return structuredClone(value)
  }
}

/** Like JSON, msgpackr stores the result of `toJSON`. */
function hasJson(value: object): boolean {
  const { toJSON } = value as { toJSON?: unknown }
  // msgpackr ignores `Buffer`'s `toJSON`, which subclasses inherit.
  return typeof toJSON === 'function' && toJSON !== Buffer.prototype.toJSON
}

let replacement: unknown

/** A pseudo-class that matches every value for which `storedAs` has a replacement. */
const Replaced = {
  [Symbol.hasInstance](value: object): boolean {
    if (!isPacking) return false
    replacement = storedAs(value)
    return replacement !== value
  },
}

addExtension({ Class: Replaced as never, write: () => replacement })

// These extension type numbers are stored in records. All except that of `Map` are msgpackr's own. They are overridden because msgpackr
// drops the errors of an `AggregateError` and an error's own fields, and cannot read binary data of a class that it does not know.

type ErrorParts = [name: string, message: string, cause: unknown, errors?: readonly unknown[], fields?: object]

class StoredError {
  readonly parts: ErrorParts

  constructor(error: Error) {
    const errors = errorsOf(error)
    const fields = fieldsOf(error)
    const hasFields = Object.keys(fields).length > 0
    this.parts = [error.name, error.message, error.cause]
    if (errors !== undefined || hasFields) this.parts.push(errors)
    if (hasFields) this.parts.push(fields)
  }
}

const ERRORS = [EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError]

addExtension({
  Class: StoredError,
  type: 0x65,
  write: ({ parts }: StoredError) => parts,
  read([name, message, cause, errors, fields]: ErrorParts) {
    if (errors !== undefined || name === 'AggregateError') {
      return Object.assign(new AggregateError(errors ?? [], message, { cause }), fields)
    }
    const error = new (ERRORS.find((kind) => kind.name === name) ?? Error)(message, { cause })
    if (error.name !== name) error.name = name
    return Object.assign(error, fields)
  },
})

addExtension({
  type: 0x74,
  unpack: (data: Uint8Array) => bodyOf(Uint8Array.prototype.slice.call(data, 1).buffer as ArrayBuffer, data[0]),
})

/**
 * Wraps a `Map` so that it is decoded as a `Map`. msgpack has only one map type, which is decoded as an object. This is extension type 0x4d:
 * an array of alternating keys and values.
 */
export class StoredMap {
  readonly entries: readonly unknown[]

  constructor(entries: readonly unknown[]) {
    this.entries = entries
  }
}

/** The `StoredMap`s decoded during `unpackMaps`, which must stay `Map`s. */
let storedMaps: Set<unknown> | undefined

addExtension({
  Class: StoredMap,
  type: 0x4d,
  write: ({ entries }: StoredMap) => entries,
  read(entries: readonly unknown[]) {
    const map = new Map<unknown, unknown>()
    for (let at = 0; at < entries.length; at += 2) map.set(entries[at], entries[at + 1])
    storedMaps?.add(map)
    return map
  },
})

export function unpack(bytes: Uint8Array): unknown {
  unpackNatively()
  try {
    // Binary values get the class of their source.
    const copy = bytes.constructor === Uint8Array ? small : bytes.constructor === Buffer ? smallBuffer : undefined
    if (copy === undefined || bytes.length >= copy.length) return packr.unpack(bytes)
    copy.set(bytes)
    return packr.unpack(copy, bytes.length)
  } catch {
    return unpackMaps(bytes)
  }
}

/** msgpackr creates a `DataView` for each new source, which takes longer than unpacking a small value. */
const sources = new WeakMap<Region, Uint8Array>()

/** A buffer for small values. msgpackr uses its key cache and its fast path for short strings only in the first 180 bytes of a source. */
const small = new Uint8Array(180)
const smallBuffer = Buffer.from(small.buffer)

/** Like `unpack`, for a range of a region. */
export function unpackIn(region: Region, at: number, length: number): unknown {
  unpackNatively()
  const { u8 } = region
  try {
    if (length >= small.length || !isMapOrShortArray(u8[at]))
      return packr.unpack(sourceOf(region), { start: at, end: at + length })
    for (let index = 0; index < length; index++) small[index] = u8[at + index]
    return packr.unpack(small, length)
  } catch {
    return unpackMaps(region.view(at, length))
  }
}

const isMapOrShortArray = (first: number): boolean => first === 0xde || (first >= 0x80 && first < 0xa0)

function sourceOf(region: Region): Uint8Array {
  let source = sources.get(region)
  if (source === undefined) {
    source = region.view(0, region.byteLength)
    sources.set(region, source)
  }
  return source
}

/** Decodes a value from a producer that accepted any `Map`. Maps become objects, unless they have keys that an object cannot have. */
function unpackMaps(bytes: Uint8Array): unknown {
  storedMaps = new Set()
  try {
    return withObjects(mapPackr.unpack(bytes))
  } finally {
    storedMaps = undefined
  }
}

function withObjects(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withObjects)
  if (value instanceof Set) return new Set([...value].map(withObjects))
  if (!(value instanceof Map)) return value
  const entries = [...value].map(([key, member]) => [withObjects(key), withObjects(member)] as const)
  const isMap = storedMaps?.has(value) || entries.some(([key]) => typeof key === 'object' && key !== null)
  return isMap ? new Map(entries) : Object.fromEntries(entries)
}
