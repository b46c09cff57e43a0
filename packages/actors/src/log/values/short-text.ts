/** V8 joins strings up to this length by copying. Longer ones would become ropes. */
const SHORT_BYTES_MAX = 12

/** Decodes a short ASCII string, such as most keys, faster than Node's decoder. Returns undefined if it is too long or not ASCII. */
export function shortText(bytes: Uint8Array, from: number, length: number): string | undefined {
  if (length > SHORT_BYTES_MAX) return undefined
  const end = from + length
  let text = ''
  let bits = 0
  let at = from
  for (; at + 4 <= end; at += 4) {
    const a = bytes[at]
    const b = bytes[at + 1]
    const c = bytes[at + 2]
    const d = bytes[at + 3]
    bits |= a | b | c | d
    text += String.fromCharCode(a, b, c, d)
  }
  for (; at < end; at++) {
    bits |= bytes[at]
    text += String.fromCharCode(bytes[at])
  }
  return bits < 0x80 ? text : undefined
}
