// In-place msgpack helpers for transcoding: the heads (type and length) of maps, strings and binary data, and validation of values.

import { unpackValue } from '@walrus-log/actors/internal/log/record-parts.js'
import { NESTING_MAX } from '@walrus-log/core'

export const NIL = 0xc0
export const HEAD_BYTES_MAX = 5

const FIXMAP = 0x80
const FIXARRAY = 0x90
const FIXSTR = 0xa0
const NEVER_USED = 0xc1
const BIN_8 = 0xc4
const EXT_8 = 0xc7
const FLOAT_32 = 0xca
const FIXEXT_1 = 0xd4
const STR_8 = 0xd9
const ARRAY_16 = 0xdc
const MAP_16 = 0xde
const NEGATIVE_FIXINT = 0xe0

// Each `put` function returns the position after the head.

export function putMapHead(bytes: Uint8Array, at: number, count: number): number {
  if (count < 16) return putHead(bytes, at, FIXMAP | count, 0, 0)
  return count < 0x1_0000 ? putHead(bytes, at, MAP_16, count, 2) : putHead(bytes, at, MAP_16 + 1, count, 4)
}

export function putStringHead(bytes: Uint8Array, at: number, length: number): number {
  return length < 32 ? putHead(bytes, at, FIXSTR | length, 0, 0) : putLength(bytes, at, STR_8, length)
}

export const putBinaryHead = (bytes: Uint8Array, at: number, length: number): number =>
  putLength(bytes, at, BIN_8, length)

/** `type` is the type byte for a 1-byte length. The next two type bytes are for 2-byte and 4-byte lengths. */
function putLength(bytes: Uint8Array, at: number, type: number, length: number): number {
  const step = length < 0x100 ? 0 : length < 0x1_0000 ? 1 : 2
  return putHead(bytes, at, type + step, length, 1 << step)
}

function putHead(bytes: Uint8Array, at: number, type: number, length: number, width: number): number {
  bytes[at] = type
  for (let index = 1; index <= width; index++) bytes[at + index] = length >>> (8 * (width - index))
  return at + 1 + width
}

const SCALAR = 0
export const STRING = 1
export const BINARY = 2
const EXTENSION = 3
const ARRAY = 4
export const MAP = 5
const INVALID = 6

/** The result of `readHead`. `length` is the number of entries for an array or a map, and otherwise the bytes after the head. */
export const head = { kind: SCALAR, length: 0 }

/** The sizes of the number types, starting at `FLOAT_32`. */
const NUMBER_BYTES = [4, 8, 1, 2, 4, 8, 1, 2, 4, 8]

/** Fills `head`, and returns the position after the head. An extension's type byte counts as part of its content. */
export function readHead(bytes: Uint8Array, at: number): number {
  const type = bytes[at]
  if (type < FIXMAP || type >= NEGATIVE_FIXINT) return found(SCALAR, 0, at)
  if (type < FIXARRAY) return found(MAP, type - FIXMAP, at)
  if (type < FIXSTR) return found(ARRAY, type - FIXARRAY, at)
  if (type < NIL) return found(STRING, type - FIXSTR, at)
  if (type < BIN_8) return found(type === NEVER_USED ? INVALID : SCALAR, 0, at)
  if (type < EXT_8) return foundWithLength(BINARY, bytes, at, 1 << (type - BIN_8))
  if (type < FLOAT_32) return foundWithLength(EXTENSION, bytes, at, 1 << (type - EXT_8))
  if (type < FIXEXT_1) return found(SCALAR, NUMBER_BYTES[type - FLOAT_32], at)
  if (type < STR_8) return found(EXTENSION, 1 + (1 << (type - FIXEXT_1)), at)
  if (type < ARRAY_16) return foundWithLength(STRING, bytes, at, 1 << (type - STR_8))
  return foundWithLength(type < MAP_16 ? ARRAY : MAP, bytes, at, 2 << (type & 1))
}

function found(kind: number, length: number, at: number): number {
  head.kind = kind
  head.length = length
  return at + 1
}

function foundWithLength(kind: number, bytes: Uint8Array, at: number, width: number): number {
  let length = 0
  for (let index = 1; index <= width; index++) length = length * 256 + (bytes[at + index] | 0)
  return found(kind, kind === EXTENSION ? length + 1 : length, at + width)
}

/** Extensions that Walrus writes: `undefined`, large integers, typed arrays and dates. */
const PLAIN_EXTENSIONS = new Set([0x00, 0x42, 0x74, 0xff])
/** These mark the next value as a `Map`, an error, a `Set` or a regular expression. */
const PREFIX_EXTENSIONS = new Set([0x4d, 0x65, 0x73, 0x78])

let hasExtensions = false

/** Whether the bytes are exactly one value that native readers can decode, nested at most `NESTING_MAX` deep. */
export function isMsgpack(bytes: Uint8Array, from: number, end: number): boolean {
  hasExtensions = false
  if (skipValue(bytes, from, end, 0) !== end) return false
  if (!hasExtensions) return true
  // Only the decoder can validate an extension's content.
  try {
    unpackValue(bytes.subarray(from, end))
    return true
  } catch {
    return false
  }
}

/** Returns the position after the value, or a position past `end` if the value is invalid. */
function skipValue(bytes: Uint8Array, from: number, end: number, depth: number): number {
  if (from >= end || depth > NESTING_MAX) return end + 1
  let at = readHead(bytes, from)
  const { kind, length } = head
  if (kind === ARRAY || kind === MAP) {
    for (let left = kind === MAP ? 2 * length : length; left > 0 && at <= end; left--) {
      at = skipValue(bytes, at, end, depth + 1)
    }
    return at
  }
  if (kind !== EXTENSION) return kind === INVALID ? end + 1 : at + length
  hasExtensions = true
  if (PREFIX_EXTENSIONS.has(bytes[at])) return skipValue(bytes, at + length, end, depth + 1)
  return PLAIN_EXTENSIONS.has(bytes[at]) ? at + length : end + 1
}
