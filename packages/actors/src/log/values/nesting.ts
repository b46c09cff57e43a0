import { NESTING_MAX } from '@walrus-log/core'

const [QUOTE, BACKSLASH, OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('"\\[]{}')

/** Whether the JSON text in [from, end) is nested more than `NESTING_MAX` levels deep. It allocates nothing, so call it before parsing. */
export function isJsonTooDeep(bytes: Uint8Array, from = 0, end = bytes.length): boolean {
  if (end - from <= NESTING_MAX) return false
  let depth = 0
  for (let at = from; at < end; at++) {
    const byte = bytes[at]
    if (byte === QUOTE) {
      for (at++; at < end && bytes[at] !== QUOTE; at++) if (bytes[at] === BACKSLASH) at++
    } else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--
    else if ((byte === OPEN_ARRAY || byte === OPEN_OBJECT) && ++depth > NESTING_MAX) return true
  }
  return false
}
