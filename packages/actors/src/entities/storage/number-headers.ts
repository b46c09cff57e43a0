// Most events and answers have only numbers and flags as headers. This encodes them as `pack` does, but faster, and without an allocation.

import { EncodedHeaders } from '../../log/values/codec.js'

const [MAP_16, FIXED_STRING, TRUE, UINT_8, UINT_16, UINT_32, FLOAT_64] = [0xde, 0xa0, 0xc3, 0xcc, 0xcd, 0xce, 0xcb]

const bytes = new Uint8Array(128)
const view = new DataView(bytes.buffer)
/** The starts of `bytes`, by length. */
const results: (Record<string, unknown> | undefined)[] = Array.from({ length: bytes.length + 1 })

/** The names must be ASCII, and shorter than 32. Returns undefined for other values. The result is valid until the next call. */
export function encodeNumberHeaders(headers: Record<string, unknown>): Record<string, unknown> | undefined {
  let at = 1 + 2
  let count = 0
  for (const name in headers) {
    const value = headers[name]
    const isEncodable = value === true || (typeof value === 'number' && value >= 0)
    if (!isEncodable || at + 1 + name.length + 1 + 8 > bytes.length) return undefined
    bytes[at++] = FIXED_STRING | name.length
    for (let index = 0; index < name.length; index++) bytes[at++] = name.charCodeAt(index)
    if (value === true) bytes[at++] = TRUE
    else at = putNumber(value as number, at)
    count++
  }
  bytes[0] = MAP_16
  view.setUint16(1, count)
  results[at] ??= EncodedHeaders.of(bytes.subarray(0, at))
  return results[at]
}

/** Returns the position after the number. */
function putNumber(value: number, at: number): number {
  if (value >>> 0 !== value) {
    bytes[at] = FLOAT_64
    view.setFloat64(at + 1, value)
    return at + 1 + 8
  }
  if (value < 0x80) {
    bytes[at] = value
    return at + 1
  }
  const size = value <= 0xff ? 1 : value <= 0xffff ? 2 : 4
  bytes[at] = size === 1 ? UINT_8 : size === 2 ? UINT_16 : UINT_32
  view.setUint32(at + 1, value << (32 - 8 * size))
  return at + 1 + size
}
