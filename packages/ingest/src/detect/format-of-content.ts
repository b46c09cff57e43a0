// Guesses the format of an input from its content, when its name does not reveal it.

import { isSpace, NEWLINE, skipSpace } from '../boundaries/boundaries.js'
import { JsonBoundaries } from '../boundaries/json-boundaries.js'
import type { Format } from '../format.js'

const BRACKET_OPEN = 0x5b
const BRACE_OPEN = 0x7b

const LINES_MAX = 100

/**
 * Guesses the format from the first bytes, or returns undefined if it needs more. `isLast` means that no more will be supplied. Never
 * returns CSV, which cannot be distinguished from plain lines.
 */
export function formatOfContent(bytes: Buffer, isLast: boolean): Format | undefined {
  const from = skipSpace(bytes, 0, bytes.length)
  if (from === bytes.length) return isLast ? 'ndjson' : undefined
  const isArray = bytes[from] === BRACKET_OPEN
  if (!isArray && bytes[from] !== BRACE_OPEN) return 'lines'
  const lineEnd = bytes.indexOf(NEWLINE, from)
  if (lineEnd === -1 && !isLast) return undefined
  // Log lines often begin with a bracket, as in `[error] disk full`.
  if (isArray && !isList(bytes, from, lineEnd === -1 ? bytes.length : lineEnd)) return 'lines'
  // There is only one line so far. An array contains the records, while an object is itself a record.
  if (lineEnd === -1) return isArray ? 'json' : 'ndjson'
  if (!isJson(bytes.toString('utf8', from, lineEnd))) return hasJsonLines(bytes, lineEnd + 1) ? 'ndjson' : 'json'
  if (!isArray || !bytes.subarray(lineEnd).every(isSpace)) return 'ndjson'
  return isLast ? 'json' : undefined
}

/** Whether the first line is a complete JSON value, as in NDJSON. Undefined if the line is incomplete. */
export function beginsWithValue(bytes: Buffer, isLast: boolean): boolean | undefined {
  const from = skipSpace(bytes, 0, bytes.length)
  const lineEnd = bytes.indexOf(NEWLINE, from)
  if (lineEnd === -1 && !isLast) return undefined
  return isJson(bytes.toString('utf8', from, lineEnd === -1 ? bytes.length : lineEnd))
}

/** Whether a line that begins with a bracket could start a JSON array. Checks the first element, and any text after the closing bracket. */
function isList(bytes: Buffer, from: number, to: number): boolean {
  const boundaries = new JsonBoundaries()
  const end = boundaries.next(bytes, from, to)
  const first = bytes.toString('utf8', from + 1, end === -1 ? to : end - 1).trim()
  const isValue = /^(?:[{["]|$)/.test(first) || isJson(first)
  boundaries.last(bytes, end === -1 ? to : end, to)
  return isValue && boundaries.problem === undefined
}

/** Whether most lines are complete JSON values, in which case the others count as bad records. */
function hasJsonLines(bytes: Buffer, from: number): boolean {
  const lines = bytes
    .toString('utf8', from)
    .split('\n', LINES_MAX + 1)
    .slice(0, -1)
  const values = lines.filter((line) => /^\s*[[{]/.test(line) && isJson(line))
  return values.length > lines.length / 2
}

/**
 * Whether an input that would be read as `json` is really a log with one object per line. If it were split by brackets, a line truncated by
 * a crash would swallow all later lines.
 */
export function hasObjectPerLine(bytes: Buffer, isEnd: boolean): boolean {
  const lines = bytes
    .toString('utf8')
    .split('\n')
    .filter((line) => line.trim() !== '')
  // The first line may be only the end of an object, as after `tail -c`. Input that is not JSON at all is refused later.
  if (lines.length < 2 || !(lines[0].trimStart().startsWith('{') || hasJson(lines[0]))) return false
  if (!isEnd && bytes.at(-1) !== NEWLINE) lines.pop()
  const begun = lines.slice(0, LINES_MAX).map((line) => line.trimStart().startsWith('{'))
  const objects = lines.filter((line, index) => begun[index] && isJson(line)).length
  const isMostly = objects > begun.length / 2 || (isEnd && objects > 0 && begun.every(Boolean))
  const from = begun[0] ? 0 : bytes.indexOf(NEWLINE, skipSpace(bytes, 0, bytes.length)) + 1
  return isMostly && !hasValueAcrossLines(bytes.subarray(from))
}

/** Whether a valid value spans several lines, or shares a line with another value. */
function hasValueAcrossLines(bytes: Buffer): boolean {
  const boundaries = new JsonBoundaries()
  boundaries.last(bytes, 0, bytes.length)
  const spans = boundaries.takeSpans()
  for (let index = 0; index < spans.length; index += 2) {
    const [start, end] = [spans[index], spans[index + 1]]
    const beginsLine = index === 0 || bytes.subarray(spans[index - 1], start).includes(NEWLINE)
    const isOwnLine = beginsLine && !bytes.subarray(start, end).includes(NEWLINE)
    if (!isOwnLine && isJson(bytes.toString('utf8', start, end))) return true
  }
  return false
}

/** Whether the first line is, or opens, a JSON object or array. */
export function isObjectOrList(text: string): boolean {
  const line = text.trimStart().split('\n', 1)[0].trimEnd()
  return /^[[{]/.test(line) && (line.length === 1 || isJson(line))
}

/** Whether any of the first lines is a value, or the beginning of one. */
export function hasJson(text: string): boolean {
  return text.split('\n', LINES_MAX).some((line) => /^\s*[[{"]/.test(line) || isJson(line))
}

/** Whether the first line has a key, a tab and a JSON value, as Kafka's console tools print them. */
export function hasKeyBeforeValue(text: string): boolean {
  const [, key, value] = /^([^\t\n]+)\t(\S.*)/.exec(text.trimStart()) ?? []
  if (key === undefined) return false
  // The value may be longer than the text.
  return isJson(key) || (!/^[[{]/.test(key) && /^[[{]/.test(value) && isJson(value))
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
