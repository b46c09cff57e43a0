import { types } from 'node:util'
import { type Codec, type Region, shown, WalrusError } from '@walrus-log/core'
import { DIGITS_MIN, parseJson } from './json.js'
import { pack, unpackIn } from './msgpack.js'
import { shortText } from './short-text.js'
import { HAS_LONE_SURROGATE, type StoredForm, storable } from './storable.js'

/** A value for `putPrepared`: text that is encoded in place, or bytes that are copied. */
export type PreparedValue = string | Uint8Array

/** Converts a topic's values to and from bytes. A value is first prepared, and then written straight into the lane. */
export interface ValueCodec {
  readonly name: Codec
  /** The topic's name, for error messages; see `codecOf`. */
  readonly topic?: string
  /**
   * Validates a value and converts it to text or bytes, which are valid until the next call. This runs the value's getters and `toJSON`,
   * which may themselves send records, so never call it while space in a lane is reserved. `topic` is used in messages.
   */
  prepare(value: unknown, topic?: string): PreparedValue
  /** Encodes a value without using a shared buffer. */
  encode(value: unknown, topic?: string): Uint8Array
  /** Decodes [at, at + length). The `bytes` codec returns a view; the others return independent values. */
  decode(region: Region, at: number, length: number): unknown
}

const bytesCodec: ValueCodec = {
  name: 'bytes',
  prepare: requireBytes,
  encode: requireBytes,
  decode: (region, at, length) => region.view(at, length),
}

const textIn = (region: Region, at: number, length: number): string =>
  shortText(region.u8, at, length) ?? region.bytes.toString('utf8', at, at + length)

const utf8Codec: ValueCodec = {
  name: 'utf8',
  prepare: requireString,
  encode: (value, topic) => Buffer.from(requireString(value, topic), 'utf8'),
  decode: textIn,
}

const jsonCodec: ValueCodec = {
  name: 'json',
  prepare: stringify,
  encode: (value) => Buffer.from(stringify(value), 'utf8'),
  decode: (region, at, length) =>
    length < DIGITS_MIN ? JSON.parse(textIn(region, at, length)) : parseJson(textIn(region, at, length)),
}

const msgpackCodec: ValueCodec = {
  name: 'msgpack',
  prepare: (value) => packValue(value, 'msgpack', 'value'),
  encode: (value) => Uint8Array.prototype.slice.call(packValue(value, 'msgpack', 'value')),
  decode: unpackIn,
}

/** The default value type of each codec. As with `JSON.parse`, values are not validated. */
export interface CodecValues {
  /** Raw bytes. */
  bytes: Uint8Array
  /** Text. */
  utf8: string
  /** The result of `JSON.parse`, except that an integer whose digits would change as a number is a `bigint`. */
  // biome-ignore lint/suspicious/noExplicitAny: stored values are untyped
  json: any
  /** Plain objects and arrays, dates, sets, errors and bytes. */
  // biome-ignore lint/suspicious/noExplicitAny: stored values are untyped
  msgpack: any
}

export const CODECS: Record<Codec, ValueCodec> = {
  bytes: bytesCodec,
  utf8: utf8Codec,
  json: jsonCodec,
  msgpack: msgpackCodec,
}

/** The codec for the readers of one topic. */
export function codecOf({ name, codec }: { name: string; codec: Codec }): ValueCodec {
  return { ...CODECS[codec], topic: name }
}

/** Encodes a prepared value into [at, limit) of `region`. Returns its length, or -1 if it does not fit. */
export function putPrepared(value: PreparedValue, region: Region, at: number, limit: number): number {
  const room = limit - at
  if (typeof value === 'string') {
    // A UTF-16 unit needs at most three bytes, so the exact length is computed only if the value might not fit.
    if (value.length * 3 > room && Buffer.byteLength(value, 'utf8') > room) return -1
    return region.bytes.write(value, at, room, 'utf8')
  }
  const { length } = value
  if (length > room) return -1
  region.put(at, value)
  return length
}

/** The stored length of a prepared value. */
export function preparedBytes(value: PreparedValue): number {
  return typeof value === 'string' ? Buffer.byteLength(value, 'utf8') : value.length
}

/** Checks a value and packs it. Returns a view of the packer's buffer. `name` is the root of the path in an error. */
export function packValue(value: unknown, form: Exclude<StoredForm, 'json'>, name: string): Uint8Array {
  try {
    return pack(storable(value, form, name), name)
  } catch (cause) {
    if (cause instanceof WalrusError) throw cause
    if (name !== 'headers') throw invalidValue('msgpack', value, cause)
    const message = `headers must be an object that msgpack can hold; got ${shown(value)}`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'headers', cause })
  }
}

function stringify(value: unknown): string {
  let text: string | undefined
  try {
    text = JSON.stringify(storable(value, 'json', 'value'))
  } catch (cause) {
    if (cause instanceof WalrusError) throw cause
    throw invalidValue('json', value, cause)
  }
  if (text === undefined) throw invalidValue('json', value)
  return text
}

function requireBytes(value: unknown, topic?: string): Uint8Array {
  if (isBytes(value)) return value
  throw invalidValue('bytes', value, undefined, topic)
}

/**
 * Whether the value is a Uint8Array that still has its memory. An array whose buffer was transferred or shrunk has length 0, and would look
 * like an empty value.
 */
export function isBytes(value: unknown): value is Uint8Array {
  return types.isUint8Array(value) && (value.length > 0 || hasMemory(value))
}

function hasMemory(bytes: Uint8Array): boolean {
  try {
    Uint8Array.prototype.at.call(bytes, 0)
    return true
  } catch {
    return false
  }
}

function requireString(value: unknown, topic?: string): string {
  if (typeof value !== 'string') throw invalidValue('utf8', value, undefined, topic)
  if (value.isWellFormed()) return value
  throw new WalrusError('INVALID_ARGUMENT', `value ${HAS_LONE_SURROGATE}`, { field: 'value' })
}

const NEEDS: Record<Codec, string> = {
  bytes: 'a Uint8Array whose buffer was not transferred',
  utf8: 'a string',
  json: 'a value that JSON can hold',
  msgpack: 'a value that msgpack can hold',
}

function invalidValue(codec: Codec, value: unknown, cause?: unknown, topic?: string): WalrusError {
  // A getter may have thrown anything.
  const message = Error.isError(cause) ? Object.getOwnPropertyDescriptor(cause, 'message')?.value : undefined
  const reason = typeof message === 'string' ? ` (${message.split('\n')[0]})` : ''
  return new WalrusError(
    'INVALID_ARGUMENT',
    `a topic with codec '${codec}' requires ${NEEDS[codec]}, but got ${shown(value)}${reason}; ${remedy(value, topic)}`,
    {
      field: 'value',
      cause,
    },
  )
}

/** Returns advice for a value that the codec rejects. Usually the topic was created without a codec, and so defaults to `'bytes'`. */
function remedy(value: unknown, topic: string | undefined): string {
  const suggested = codecFor(value)
  if (topic === undefined || suggested === undefined) return 'convert it, or choose another codec'
  return `set the codec when you create the topic: walrus.topic('${topic}', { codec: '${suggested}' }). An existing topic keeps its codec: if it is empty, delete it first with walrus.deleteTopic('${topic}'); if not, choose another name, or convert the value`
}

/** Returns the codec that accepts the value as it is, or undefined if the value itself is probably a mistake. */
function codecFor(value: unknown): Codec | undefined {
  switch (typeof value) {
    case 'string':
      return 'utf8'
    case 'number':
    case 'boolean':
      return 'json'
    case 'object':
      if (value === null || types.isProxy(value)) return undefined
      return types.isUint8Array(value) ? (isBytes(value) ? 'bytes' : undefined) : 'json'
    default:
      return undefined
  }
}

export function encodeKey(key: unknown): Uint8Array | undefined {
  if (key === undefined || key === null) return undefined
  if (typeof key === 'string') {
    // UTF-8 cannot encode a lone surrogate, so two different keys could become equal.
    if (key.isWellFormed()) return Buffer.from(key, 'utf8')
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `the key ${JSON.stringify(key)} has a lone surrogate, which UTF-8 cannot encode; split strings between characters, or pass bytes`,
      { field: 'key' },
    )
  }
  if (isBytes(key)) return key
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `key must be a string or a Uint8Array whose buffer was not transferred; got ${shown(key)}`,
    { field: 'key' },
  )
}

/** Headers of Walrus's own that are encoded once for many records. */
export class EncodedHeaders {
  #bytes: Uint8Array

  constructor(headers: Record<string, unknown>) {
    this.#bytes = pack(headers, 'headers')
  }

  /** Wraps headers that are already encoded. */
  static of(bytes: Uint8Array): Record<string, unknown> {
    const headers = new EncodedHeaders({})
    headers.#bytes = bytes
    return headers as object as Record<string, unknown>
  }

  /** Returns undefined for any other object. Avoids `instanceof`, which would run a proxy's traps and might throw. */
  static bytesOf(headers: object): Uint8Array | undefined {
    return #bytes in headers ? headers.#bytes : undefined
  }
}

/** Headers that were read from a log, and are appended to another. They are packed as they are, and never refused. */
export class CopiedHeaders {
  readonly #source: object

  private constructor(source: object) {
    this.#source = source
  }

  /** Returns a producer's `headers` option. A `Map` becomes a msgpack map. */
  static of(source: object): Record<string, unknown> {
    return new CopiedHeaders(source) as object as Record<string, unknown>
  }

  /** Returns undefined for any other object. */
  static bytesOf(headers: object): Uint8Array | undefined {
    return #source in headers ? pack(headers.#source, 'headers') : undefined
  }
}

/** Encodes a record's headers as a msgpack map. The result is a view of the packer's buffer. */
export function encodeHeaders(headers: unknown): Uint8Array | undefined {
  if (headers === undefined || headers === null) return undefined
  const encoded =
    typeof headers === 'object' ? (EncodedHeaders.bytesOf(headers) ?? CopiedHeaders.bytesOf(headers)) : undefined
  if (encoded !== undefined) return encoded
  const bytes = typeof headers === 'object' ? packValue(headers, formOfHeaders(headers), 'headers') : undefined
  // An object that is packed as anything but a map (a date, a set, an array) could not be read back as headers.
  if (bytes !== undefined && isMap(bytes[0])) return bytes
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `headers must be an object such as { name: value }; got ${shown(headers)}`,
    { field: 'headers' },
  )
}

/** A dead letter and a redriven record repeat stored headers, which must not be refused. */
function formOfHeaders(headers: object): 'msgpack' | 'unchecked' {
  if (types.isProxy(headers)) return 'msgpack'
  const isCopy = 'walrus-dead-letter' in headers || 'walrus-redriven' in headers || 'walrus-was-redriven' in headers
  return isCopy ? 'unchecked' : 'msgpack'
}

/** Whether this is the first byte of a msgpack `fixmap`, `map 16` or `map 32`. */
function isMap(first: number): boolean {
  return (first & 0xf0) === 0x80 || first === 0xde || first === 0xdf
}

export function decodeHeaders(region: Region, at: number, length: number): Record<string, unknown> {
  return unpackIn(region, at, length) as Record<string, unknown>
}
