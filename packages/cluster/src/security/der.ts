// Encodes the few ASN.1 types that a certificate needs, in DER. Parsing is left to OpenSSL.

import { assert } from '@walrus-log/core'

export function tagged(tag: number, ...parts: Uint8Array[]): Buffer {
  const body = Buffer.concat(parts)
  const { length } = body
  assert(length < 0x10000, 'a length fits two bytes')
  const size = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.from([tag, ...size]), body])
}

export const TRUE = tagged(0x01, Buffer.of(0xff))
/** Encodes an integer from big-endian bytes. If there are several bytes, the first must be 1 to 127. */
export const integer = (...bytes: number[]): Buffer => tagged(0x02, Buffer.from(bytes))
export const bitString = (bytes: Uint8Array, unusedBits = 0): Buffer => tagged(0x03, Buffer.of(unusedBits), bytes)
export const octetString = (bytes: Uint8Array): Buffer => tagged(0x04, bytes)
export const utf8String = (text: string): Buffer => tagged(0x0c, Buffer.from(text))
export const utcTime = (text: string): Buffer => tagged(0x17, Buffer.from(text))
export const generalizedTime = (text: string): Buffer => tagged(0x18, Buffer.from(text))
export const sequence = (...parts: Uint8Array[]): Buffer => tagged(0x30, ...parts)
export const set = (part: Uint8Array): Buffer => tagged(0x31, part)
export const explicit = (number: number, part: Uint8Array): Buffer => tagged(0xa0 + number, part)
export const implicit = (number: number, bytes: Uint8Array): Buffer => tagged(0x80 + number, bytes)

export function objectId(dotted: string): Buffer {
  const [first, second, ...rest] = dotted.split('.').map(Number)
  const bytes = [40 * first + second, ...rest].flatMap((arc) => {
    const digits = [arc & 0x7f]
    for (let high = arc >> 7; high > 0; high >>= 7) digits.unshift(0x80 | (high & 0x7f))
    return digits
  })
  return tagged(0x06, Buffer.from(bytes))
}
