// Finds JSON that is nested too deeply, without parsing it. `JSON.parse` needs over 50 bytes of memory for each level.

import { isJsonTooDeep } from '@walrus-log/actors/internal/log/record-parts.js'
import { NESTING_MAX } from '@walrus-log/core'
import { NEWLINE } from '../boundaries/boundaries.js'

const BRACKET_OPEN = 0x5b
const BRACE_OPEN = 0x7b

export const TOO_DEEP = `the value is nested more than ${NESTING_MAX} levels deep`

/** The positions of the records that are too deep. Without `spans`, each line is a record. */
export function tooDeepIn(bytes: Buffer, spans: Uint32Array | undefined): number[] {
  const starts: number[] = []
  const [braces, brackets] = [counterOf(bytes, BRACE_OPEN), counterOf(bytes, BRACKET_OPEN)]
  const check = (start: number, end: number): void => {
    // Few records have enough brackets, and a search for one byte is much faster than a scan.
    if (end - start <= NESTING_MAX || braces(start, end) + brackets(start, end) <= NESTING_MAX) return
    if (isJsonTooDeep(bytes, start, end)) starts.push(start)
  }
  if (spans) for (let at = 0; at < spans.length; at += 2) check(spans[at], spans[at + 1])
  for (let start = 0, end = 0; !spans && start < bytes.length; start = end) {
    end = bytes.indexOf(NEWLINE, start) + 1 || bytes.length
    check(start, end)
  }
  return starts
}

/** Counts a byte in ascending ranges, up to one more than the limit. */
function counterOf(bytes: Buffer, byte: number): (start: number, end: number) => number {
  let at = bytes.indexOf(byte)
  return (start, end) => {
    if (at !== -1 && at < start) at = bytes.indexOf(byte, start)
    let count = 0
    for (; at !== -1 && at < end && count <= NESTING_MAX; count++) at = bytes.indexOf(byte, at + 1)
    return count
  }
}
