// Decompresses LZ4 frames. Core's LZ4 library needs each block's exact length, which a frame does not contain.
// Frame checksums are skipped, because the batch's CRC covers the same bytes.

import { viewOf } from './kafka-batch.js'

const FRAME_MAGIC = 0x184d_2204
const VERSION_MASK = 0b1100_0000
const VERSION = 0b0100_0000
const HAS_BLOCK_CHECKSUMS = 0b1_0000
const HAS_CONTENT_SIZE = 0b1000
const HAS_CONTENT_CHECKSUM = 0b100
const HAS_DICTIONARY = 0b1
/** Magic, flags, block size and header checksum. */
const FRAME_HEADER_BYTES = 7
const MATCH_BYTES_MIN = 4
/** If a length field has this value, the length continues in the following bytes. */
const LENGTH_CONTINUES = 15
/** Up to this length, a loop is faster than `copyWithin`. */
const LOOP_BYTES_MAX = 64

const MALFORMED = -1
const TOO_LARGE = -2

/**
 * Decompresses the frames in `bytes[0, end)` into `bytes[end, limit)`. The array must have 8 spare bytes after `limit`, which may be
 * overwritten. Returns the end of the output.
 */
export function decompressLz4(bytes: Uint8Array, end: number, limit: number): number | 'malformed' | 'too-large' {
  const view = viewOf(bytes)
  let to = end
  let at = 0
  while (at < end) {
    if (end - at < FRAME_HEADER_BYTES || view.getUint32(at, true) !== FRAME_MAGIC) return 'malformed'
    const flags = bytes[at + 4]
    if ((flags & (VERSION_MASK | HAS_DICTIONARY)) !== VERSION) return 'malformed'
    at += FRAME_HEADER_BYTES + (flags & HAS_CONTENT_SIZE ? 8 : 0)
    for (const first = to; ;) {
      if (end - at < 4) return 'malformed'
      const word = view.getInt32(at, true)
      at += 4
      if (word === 0) break
      const blockEnd = at + (word & 0x7fff_ffff)
      if (blockEnd > end) return 'malformed'
      if (word > 0) to = decompressBlock(bytes, view, at, blockEnd, first, to, limit)
      else if (blockEnd - at > limit - to) to = TOO_LARGE
      else to = copy(bytes, view, at, to, blockEnd - at)
      if (to < 0) return to === TOO_LARGE ? 'too-large' : 'malformed'
      at = blockEnd + (flags & HAS_BLOCK_CHECKSUMS ? 4 : 0)
    }
    if (flags & HAS_CONTENT_CHECKSUM) at += 4
  }
  return at === end ? to : 'malformed'
}

/** `first` is the start of the frame's output. A match may reference earlier blocks of the frame, but nothing before it. */
function decompressBlock(
  bytes: Uint8Array,
  view: DataView,
  from: number,
  end: number,
  first: number,
  target: number,
  limit: number,
): number {
  let at = from
  let to = target
  while (at < end) {
    const token = bytes[at++]
    let length = token >>> 4
    if (length === LENGTH_CONTINUES) {
      do length += bytes[at]
      while (bytes[at++] === 0xff && at < end)
    }
    if (length > end - at) return MALFORMED
    if (length > limit - to) return TOO_LARGE
    to = copy(bytes, view, at, to, length)
    at += length
    if (at === end) return to

    const distance = view.getUint16(at, true)
    at += 2
    length = token & 0xf
    if (length === LENGTH_CONTINUES) {
      do length += bytes[at]
      while (bytes[at++] === 0xff && at < end)
    }
    length += MATCH_BYTES_MIN
    if (distance === 0 || distance > to - first) return MALFORMED
    if (length > limit - to) return TOO_LARGE
    if (distance >= length || (distance >= 4 && length <= LOOP_BYTES_MAX))
      to = copy(bytes, view, to - distance, to, length)
    else to = repeat(bytes, view, to - distance, to, length)
  }
  // The block did not end with literals, as a valid block must.
  return MALFORMED
}

/** A match that overlaps its own output repeats a pattern. Each step doubles the length available to copy. */
function repeat(bytes: Uint8Array, view: DataView, from: number, target: number, length: number): number {
  const end = target + length
  for (let to = target; to < end;) to = copy(bytes, view, from, to, Math.min(to - from, end - to))
  return end
}

function copy(bytes: Uint8Array, view: DataView, from: number, to: number, length: number): number {
  if (length > LOOP_BYTES_MAX) bytes.copyWithin(to, from, from + length)
  else for (let at = 0; at < length; at += 4) view.setInt32(to + at, view.getInt32(from + at, true), true)
  return to + length
}
