import { CARRIAGE_RETURN, countNewlines, isSpace, NEWLINE, skipSpace } from '../boundaries/boundaries.js'
import { type ChunkText, INVALID_TEXT } from './chunk-text.js'
import { keyOf } from './key.js'
import type { ParsedRecord } from './parsed-record.js'
import type { ChunkRejects } from './rejects.js'

/** Yields one value per line, without surrounding white space. Skips blank lines. */
export function* parseJsonLines(
  text: ChunkText,
  keyField: string | undefined,
  rejects: ChunkRejects,
): Generator<ParsedRecord> {
  const record: ParsedRecord = { value: text.bytes, key: undefined, position: 0 }
  for (let start = 0, next = 0; start < text.bytes.length; start = next) {
    const newline = text.bytes.indexOf(NEWLINE, start)
    next = newline === -1 ? text.bytes.length : newline + 1
    if (setJson(record, text, start, next, keyField, rejects, false)) yield record
  }
}

/** Yields one value per span. A blank span is rejected as a missing value. */
export function* parseJsonSpans(
  text: ChunkText,
  spans: Uint32Array,
  keyField: string | undefined,
  rejects: ChunkRejects,
): Generator<ParsedRecord> {
  const record: ParsedRecord = { value: text.bytes, key: undefined, position: 0 }
  for (let index = 0; index < spans.length; index += 2) {
    if (setJson(record, text, spans[index], spans[index + 1], keyField, rejects, true)) yield record
  }
}

/** Yields each line without its line ending. Empty lines are counted and skipped. */
export function* parseLines(text: ChunkText, rejects: ChunkRejects): Generator<ParsedRecord> {
  const { bytes } = text
  const record: ParsedRecord = { value: bytes, key: undefined, position: 0 }
  for (let start = 0, next = 0; start < bytes.length; start = next) {
    const newline = bytes.indexOf(NEWLINE, start)
    next = newline === -1 ? bytes.length : newline + 1
    let end = newline === -1 ? bytes.length : newline
    if (end > start && bytes[end - 1] === CARRIAGE_RETURN) end--
    if (end === start) {
      rejects.countEmptyLine()
      continue
    }
    if (!text.isValid(start, end)) {
      rejects.add(bytes, start, INVALID_TEXT)
      continue
    }
    record.value = view(bytes, start, end)
    record.position = start
    yield record
  }
}

/** Returns a view of the range. This is twice as fast as `Buffer.subarray`. */
function view(bytes: Buffer, start: number, end: number): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset + start, end - start)
}

/** Sets `record` from the value in `[from, to)`. Returns false if the value is missing or invalid. */
function setJson(
  record: ParsedRecord,
  text: ChunkText,
  from: number,
  to: number,
  keyField: string | undefined,
  rejects: ChunkRejects,
  isRequired: boolean,
): boolean {
  const { bytes } = text
  const start = skipSpace(bytes, from, to)
  let end = to
  while (end > start && isSpace(bytes[end - 1])) end--
  if (start === end) {
    if (isRequired) rejects.add(bytes, start, 'a value is missing before this comma or bracket')
    return false
  }
  const problem = text.isValid(start, end) ? text.strays?.get(from) : INVALID_TEXT
  if (problem !== undefined) {
    rejects.add(bytes, start, problem)
    return false
  }
  const json = text.text(start, end)
  let value: unknown
  try {
    value = JSON.parse(json)
  } catch (error) {
    // Unbalanced brackets merge many lines into one rejected value. Report the number of lines, so that the loss is not understated.
    const lines = isRequired ? countNewlines(bytes, start, end) + 1 : 1
    const extent = lines > 1 ? `; all its ${lines} lines are left out` : ''
    rejects.add(bytes, start, `not JSON: ${(error as Error).message}${extent}`)
    return false
  }
  if (keyField !== undefined) {
    const { key, reason } = keyOf(value, keyField, json)
    if (reason !== undefined) {
      rejects.add(bytes, start, reason)
      return false
    }
    record.key = key
  }
  record.value = view(bytes, start, end)
  record.position = start
  return true
}
