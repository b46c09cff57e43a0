// Recognises the output of `walrus read --format` by the field that names its codec.

import type { Codec } from '@walrus-log/core'
import { JsonBoundaries } from '../boundaries/json-boundaries.js'
import { EXPORT_FIELD, isCodec, QUEUE_FIELD } from '../export-parts.js'
import { formatOfName } from '../format.js'
import { type Layout, RULES, type Table } from '../layout.js'
import { invalid } from '../options.js'
import type { Hints, InputHead } from './hints.js'
import { ROWS_MAX, rowsOf } from './rows.js'

/** Captures the codec from the start of an exported line, even if the line is longer than the head. Fails if a tool has sorted the fields. */
const LINE_START = new RegExp(`^\\s*\\{\\s*"${EXPORT_FIELD}"\\s*:\\s*"(\\w+)"(\\s*,\\s*"${QUEUE_FIELD}"\\s*:\\s*true)?`)

/** The start of an array of objects, or of an indented object. */
const REFORMATTED = /^\s*(?:\[\s*(?:\{|$)|\{[ \t\r]*\n)/

/** The required columns. If one were missing, part of each record would be silently lost. */
const COLUMNS_NEEDED = ['timestamp', 'key', 'value', 'keyBase64', 'valueBase64']

/** Keyed by lower-case name without punctuation, since a spreadsheet user may have respelled a column, as in `Key Base64`. */
const COLUMNS = new Map(
  [EXPORT_FIELD, QUEUE_FIELD, 'partition', 'headers', 'headersBase64', ...COLUMNS_NEEDED].map((name) => [
    name.toLowerCase(),
    name,
  ]),
)

/** Returns null if the input is not an export, and undefined if it needs more bytes. */
export function exportLayout(head: InputHead, hints: Hints): Layout | null | undefined {
  const { format, columns, records, key, name } = hints
  const isAsked = format === 'export'
  if (!isAsked && (format === 'lines' || format === 'json' || columns !== undefined || records !== undefined))
    return null
  const text = head.bytes.toString('latin1')
  const isWaiting = !head.isLast && !text.trimStart().includes('\n')
  if (isWaiting && (text.startsWith('{') || EXPORT_FIELD.startsWith(text.slice(0, EXPORT_FIELD.length))))
    return undefined
  let found: Found | null | undefined = null
  if (REFORMATTED.test(text)) found = reformattedOf(head, text)
  else if (/walrus.?export/i.test(text)) found = linesOf(withoutStrayLine(text, hints)) ?? tableOf(head, text, hints)
  if (found === null && isAsked && !isWaiting) {
    throw invalid(
      'format',
      `option format: ${name} is not an export, or is empty: it does not begin with a record that has the field ${EXPORT_FIELD}; create one with walrus read --format, or choose another format; nothing was written`,
    )
  }
  if (!found) return isAsked ? undefined : found
  if (key !== undefined) {
    throw invalid('key', `option key: ${name} is an export, whose records have their keys; leave the option out`)
  }
  const about = `export of a ${found.codec} ${found.isQueue ? 'queue' : 'topic'}, as ${found.table ? 'csv' : found.isReformatted ? 'json' : 'ndjson'}`
  return { format: 'export', ...found, list: undefined, isOldMac: false, isEmpty: false, text: about, notes: [] }
}

type Found = Pick<Layout, 'table' | 'headBytes' | 'isReformatted' | 'isQueue'> & { codec: Codec }

/** A JSON file may begin with a comment, or with the end of a line that was cut. That line is rejected later, and must not hide the export. */
function withoutStrayLine(text: string, { path = '' }: Hints): string {
  return formatOfName(path)?.endsWith('json') ? text.replace(/^\s*[^\s{][^\n]*\n/, '') : text
}

function linesOf(text: string): Found | null {
  const start = LINE_START.exec(text)
  let fields: Record<string, unknown> = { [EXPORT_FIELD]: start?.[1], [QUEUE_FIELD]: start?.[2] !== undefined }
  try {
    if (start === null) fields = JSON.parse(text.trimStart().split('\n', 1)[0]) ?? {}
  } catch {
    return null
  }
  const codec = fields[EXPORT_FIELD]
  return isCodec(codec) ? { codec, table: undefined, headBytes: 0, isQueue: fields[QUEUE_FIELD] === true } : null
}

function reformattedOf({ bytes, isLast }: InputHead, text: string): Found | null | undefined {
  const start = text.indexOf('{')
  const end = start === -1 ? -1 : new JsonBoundaries().next(bytes, start, bytes.length)
  if (end === -1 && !isLast) return undefined
  const first = text.slice(start, end === -1 ? undefined : end)
  const found = first.includes(EXPORT_FIELD) ? linesOf(first.replaceAll('\n', ' ')) : null
  return found && { ...found, isReformatted: true }
}

/** Detects the table layout of an export. A spreadsheet may have changed the separator, quotes or column order, or added a title. */
function tableOf({ bytes, isLast }: InputHead, text: string, hints: Hints): Found | null | undefined {
  const isTable = (hints.format ?? formatOfName(hints.path ?? '')) === 'csv' || hints.format === 'export'
  let headBytes = 0
  for (const line of text.split('\n', isTable ? ROWS_MAX : 1)) {
    headBytes += line.length + 1
    const separator = hints.delimiter ?? /[,;\t|]/.exec(line)?.[0] ?? ','
    const columns = line.split(separator).map((cell) => COLUMNS.get(cell.toLowerCase().replace(/[\s"_-]/g, '')) ?? cell)
    if (!columns.includes(EXPORT_FIELD) || !columns.includes('timestamp')) continue
    if (!line.includes(EXPORT_FIELD) && !columns.includes('valueBase64')) continue
    const isSpaced = line.includes(`${separator} `)
    // Use exact rules, because a row that lacks a cell was truncated and must not be read as a tombstone.
    const rules = RULES.exact
    const table: Table = { separator, quote: 'around', columns, columnsNamed: columns.length, isSpaced, rules }
    // Also extract the first cell directly, because the first row may be longer than the head and so cannot be parsed.
    const first = /^[\s,;|]*"?(\w*)/.exec(text.slice(headBytes))![1]
    const at = columns.indexOf(EXPORT_FIELD)
    const cells = rowsOf(bytes, headBytes, bytes.length, table).map((row) => row.cells[at])
    const codec = [at === 0 && first, ...cells].find(isCodec)
    if (codec === undefined && !isLast) return undefined
    const missing = COLUMNS_NEEDED.find((column) => !columns.includes(column))
    if (codec !== undefined && missing === undefined)
      return { codec, table, headBytes, isQueue: columns.includes(QUEUE_FIELD) }
    const problem = missing ? `the column ${missing}` : `a record that names its codec in the column ${EXPORT_FIELD}`
    throw invalid('files', `${hints.name} is an export without ${problem}; nothing was written`)
  }
  return null
}
