// Packs the arrays of entries and grants into the same bytes as `pack`, to which it leaves all but numbers, short ids and buffers. msgpackr's packer is
// one large function, which V8 compiles again for each new kind of value. The queue's README has the gain.

import { pack } from '../../values/msgpack.js'

const KEPT_BYTES = 64 * 1024
/** Up to this length, a loop copies a text faster than a native call. */
const SHORT_TEXT_MAX = 64
/** Any value fits into this, unless `putBytes` writes it. */
const VALUE_BYTES_MAX = 2 + SHORT_TEXT_MAX
/** Below this, a loop is faster than `set`. */
const SHORT_BYTES = 32

/** msgpackr's extension for it. */
const UNDEFINED = Uint8Array.of(0xd4, 0, 0)

const kept = new DataView(new ArrayBuffer(KEPT_BYTES))
const keptBytes = new Uint8Array(kept.buffer)
let view: DataView = kept
let bytes: Uint8Array = keptBytes

/** Returns a view that is valid until the next call. */
export function packRows(value: readonly unknown[]): Uint8Array {
  try {
    const end = put(value, 0)
    return bytes.subarray(0, end)
  } finally {
    view = kept
    bytes = keptBytes
  }
}

function reserve(end: number): void {
  if (end <= bytes.length) return
  const old = bytes
  bytes = new Uint8Array(end + old.length)
  bytes.set(old)
  view = new DataView(bytes.buffer)
}

/** Like the other `put` functions, it returns the position after the value. */
function put(value: unknown, at: number): number {
  reserve(at + VALUE_BYTES_MAX)
  if (typeof value === 'number') return putNumber(value, at)
  if (value === null || typeof value === 'boolean') {
    bytes[at] = value === null ? 0xc0 : value ? 0xc3 : 0xc2
    return at + 1
  }
  if (value === undefined) return putBytes(UNDEFINED, at)
  if (!Array.isArray(value)) return putOther(value, at)
  const { length } = value
  bytes[at] = 0x90 + length
  let next = length < 16 ? at + 1 : putLength(0xdc, length, at)
  for (let index = 0; index < length; index++) next = put(value[index], next)
  return next
}

/** `type` is for 16 bits, and the next one for 32. */
function putLength(type: number, length: number, at: number): number {
  const isShort = length < 0x1_0000
  bytes[at] = isShort ? type : type + 1
  if (isShort) view.setUint16(at + 1, length)
  else view.setUint32(at + 1, length)
  return at + (isShort ? 3 : 5)
}

function putNumber(value: number, at: number): number {
  if (value >>> 0 === value) {
    if (value >= 0x100) return putLength(0xcd, value, at)
    const end = value < 0x80 ? at + 1 : at + 2
    bytes[at] = 0xcc
    bytes[end - 1] = value
    return end
  }
  const isInteger = (value | 0) === value
  if (isInteger && value >= -0x8000) return putBytes(pack(value, 'rows'), at)
  bytes[at] = isInteger ? 0xd2 : 0xcb
  if (isInteger) view.setInt32(at + 1, value)
  else view.setFloat64(at + 1, value)
  return at + (isInteger ? 5 : 9)
}

function putOther(value: unknown, at: number): number {
  if (typeof value === 'string' && value.length <= SHORT_TEXT_MAX) {
    const end = maybePutAscii(value, at)
    if (end >= 0) return end
  }
  if (!Buffer.isBuffer(value)) return putBytes(pack(value, 'rows'), at)
  bytes[at] = 0xc4
  bytes[at + 1] = value.length
  return putBytes(value, value.length < 0x100 ? at + 2 : putLength(0xc5, value.length, at))
}

/** Returns -1 if the text has other characters. */
function maybePutAscii(text: string, at: number): number {
  const { length } = text
  bytes[at] = length < 32 ? 0xa0 + length : 0xd9
  bytes[at + 1] = length
  const from = length < 32 ? at + 1 : at + 2
  for (let index = 0; index < length; index++) {
    const code = text.charCodeAt(index)
    if (code >= 0x80) return -1
    bytes[from + index] = code
  }
  return from + length
}

function putBytes(source: Uint8Array, at: number): number {
  reserve(at + source.length)
  if (source.length >= SHORT_BYTES) bytes.set(source, at)
  else for (let index = 0; index < source.length; index++) bytes[at + index] = source[index]
  return at + source.length
}
