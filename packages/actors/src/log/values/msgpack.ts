import { errorsOf, fieldsOf, isError, type Region } from '@walrus-log/core'
import { bodyOf } from '../../runtime/messages/body-classes.js'
import { builtInClass } from '../../runtime/messages/kinds.js'
import { unpackNatively } from '../../runtime/messages/native-unpacking.js'
import { addExtension, Packr } from '../../runtime/messages/packr.js'
import { isOpaque, mapError, opaqueError } from './opaque.js'
import { StoredMap } from './stored-map.js'

// Values of the codec 'msgpack', and headers: self-contained, without record structures that would have to be kept beside the log. msgpackr
// takes objects, arrays and Maps as they are. For any other object it looks for an extension, and there it is found out whether the object
// would come back. So this costs most values nothing.

const options = () => ({ useRecords: false, moreTypes: true, copyBuffers: true })

let isPacking = false
let hasMaps = false

class ValuePackr extends Packr {
  /** msgpackr asks for this option where it meets a `Map`, and nowhere else. */
  get mapAsEmptyObject(): boolean {
    hasMaps = true
    return false
  }
}

const packr = new ValuePackr(options())
/** For objects with more than 65,535 members; others take it a tenth longer. */
const widePackr = new ValuePackr({ ...options(), variableMapSize: true })
/** Reads each map as a `Map`. */
const mapPackr = new Packr({ ...options(), mapsAsObjects: false })

/** Ends the packing of a value with something in it that would not come back. */
class OpaqueFound extends Error {
  readonly found: object

  constructor(found: object) {
    super('it would not come back')
    this.found = found
  }
}

/**
 * The bytes are a view of msgpackr's buffer, which it fills once and which stays as long as they do. Throws `INVALID_ARGUMENT` with the place of what would not come back, and
 * msgpackr's own errors. `name`: what the caller knows the value as.
 */
export function pack(value: unknown, name: string): Uint8Array {
  // There is one buffer: a getter that packs would write over what is in it.
  if (isPacking) throw new Error('a getter of the value packs another one')
  isPacking = true
  hasMaps = false
  try {
    const bytes = packAny(value)
    if (hasMaps && !isReadable(bytes)) throw mapError(value, name)
    return bytes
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

/** A `Map` is read as an object, which cannot have keys that are objects. */
function isReadable(bytes: Uint8Array): boolean {
  try {
    packr.unpack(bytes)
    return true
  } catch {
    return false
  }
}

/** Of the classes that come most, so that they are not looked at further. */
const KNOWN = new Set<unknown>([Date.prototype, Buffer.prototype, Uint8Array.prototype, Set.prototype])

/** What msgpackr is given for a value: it knows the classes of its own realm. Throws `OpaqueFound` for what would not come back. */
function storedAs(value: object): unknown {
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

/** As JSON does, msgpackr stores what a value makes of itself. */
function hasJson(value: object): boolean {
  const { toJSON } = value as { toJSON?: unknown }
  // It passes over that of `Buffer`, which a class that extends it has too.
  return typeof toJSON === 'function' && toJSON !== Buffer.prototype.toJSON
}

let replacement: unknown

/** The class of all that is stored as something else. */
const Replaced = {
  [Symbol.hasInstance](value: object): boolean {
    if (!isPacking) return false
    replacement = storedAs(value)
    return replacement !== value
  },
}

addExtension({ Class: Replaced as never, write: () => replacement })

// The numbers of these types stand in records. All but that of a `Map` are msgpackr's, which has no room for the errors of an
// `AggregateError` and an error's own fields, and does not read binary data of a class that it does not know.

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

/** Those that were read while maps are read as a `Map`, too. */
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
    return packr.unpack(bytes)
  } catch {
    return unpackMaps(bytes)
  }
}

/** msgpackr makes a `DataView` for each source that it has not seen, which takes longer than unpacking a small value. */
const sources = new WeakMap<Region, Uint8Array>()

/** msgpackr uses its cache of keys, and its fast way to read short strings, only for a value that ends this early in its source. */
const small = new Uint8Array(180)

/** The same for some bytes of a region. */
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

/** Of a producer that took each `Map`: with an object for every map but those that have keys which no object can have. */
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
