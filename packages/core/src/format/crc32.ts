// CRC-32 (IEEE 802.3, as in zlib) for headers and small files. Batch bodies use a faster hash, `Region.hash`.

import { crc32 } from 'node:zlib'
import type { Region } from './region.js'

/** The CRC-32 of `region` from `from` up to `to`, computed by zlib. Best for whole files. */
export function checksum(region: Region, from: number, to: number): number {
  return crc32(region.u8.subarray(from, to))
}

/** Four lookup tables of 256 entries each. Table n holds the CRC contribution of a byte that is followed by n more bytes. */
const TABLES = new Int32Array(4 * 256)
for (let byte = 0; byte < 256; byte++) {
  let remainder = byte
  for (let bit = 0; bit < 8; bit++) remainder = remainder & 1 ? (remainder >>> 1) ^ 0xedb8_8320 : remainder >>> 1
  TABLES[byte] = remainder
}
for (let at = 256; at < TABLES.length; at++) {
  const before = TABLES[at - 256]
  TABLES[at] = (before >>> 8) ^ TABLES[before & 0xff]
}

/**
 * The same CRC-32 in plain JavaScript. It needs no native call or view, so it suits short headers. Processes four bytes
 * per step, with independent table lookups.
 */
export function checksumSmall(region: Region, from: number, to: number): number {
  const { u8, u32 } = region
  let crc = -1
  let at = from
  for (; (at & 3) === 0 && at + 4 <= to; at += 4) {
    crc ^= u32[at >>> 2]
    crc =
      TABLES[768 + (crc & 0xff)] ^
      TABLES[512 + ((crc >>> 8) & 0xff)] ^
      TABLES[256 + ((crc >>> 16) & 0xff)] ^
      TABLES[crc >>> 24]
  }
  for (; at < to; at++) crc = (crc >>> 8) ^ TABLES[(crc ^ u8[at]) & 0xff]
  return ~crc >>> 0
}

/** Adds a little-endian 32-bit word to a running digest. The initial digest is 0. */
export function digestWord(digest: number, word: number): number {
  let crc = ~digest
  for (let shift = 0; shift < 32; shift += 8) crc = (crc >>> 8) ^ TABLES[(crc ^ (word >>> shift)) & 0xff]
  return ~crc >>> 0
}
