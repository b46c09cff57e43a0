// Splits CSV into rows and cells, for detection and for the parser.

import { parse } from 'csv-parse/sync'
import { CARRIAGE_RETURN, countNewlines, NEWLINE } from '../boundaries/boundaries.js'
import { boundariesOfTable } from '../boundaries/boundaries-of.js'
import { type Quoting, RULES } from '../layout.js'

/** CSV that Python writes on Windows often has two carriage returns before each line feed. */
const RECORD_DELIMITERS = ['\r\r\n', '\r\n', '\n']

const QUOTE = 0x22

/** A row from the beginning of the input. */
export interface Row {
  /** The row's cells, without trailing empty ones. `width` is the number of cells including the empty ones. */
  cells: string[]
  width: number
  /** The line number, counted from 0. */
  line: number
  /** The byte position at which the row ends. */
  end: number
  isAfterBlank: boolean
}

/** How many rows detection examines: enough to find a table below a few lines of other text. */
export const ROWS_MAX = 60

/** Returns the start and end positions of the rows in `[from, to)`. Skips empty lines. */
export function rowSpans(
  bytes: Uint8Array,
  from: number,
  to: number,
  table: Quoting,
  rowsMax = Number.POSITIVE_INFINITY,
): number[] {
  const boundaries = boundariesOfTable(table)
  const spans: number[] = []
  for (let start = from; start < to && spans.length < rowsMax * 2;) {
    let end = boundaries.next(bytes, start, to)
    if (end === -1) end = boundaries.giveUp() ?? to
    if (!isEmpty(bytes, start, end)) spans.push(start, end)
    start = end
  }
  return spans
}

function isEmpty(bytes: Uint8Array, start: number, end: number): boolean {
  let position = start
  while (position < end && bytes[position] === CARRIAGE_RETURN) position++
  return position === end || bytes[position] === NEWLINE
}

/** Returns the first non-blank rows of an input. */
export function rowsOf(bytes: Buffer, from: number, to: number, table: Quoting): Row[] {
  const spans = rowSpans(bytes, from, to, table, ROWS_MAX)
  const rows: Row[] = []
  let rowEnd = from
  for (let index = 0; index < spans.length; index += 2) {
    const [start, end] = [spans[index], spans[index + 1]]
    const isAfterBlank = start > rowEnd
    const line = countNewlines(bytes, 0, start)
    try {
      const cells = cellsOf(bytes.subarray(start, end), 1, table)[0]
      if (isBlankRow(cells, bytes[start])) continue
      const width = cells.length
      while (cells.length > 1 && isBlank(cells.at(-1)!)) cells.pop()
      rows.push({ cells, width, line, end, isAfterBlank })
    } catch {
      // A malformed row is rejected later and can be skipped here, unless it is the header.
      if (rows.length === 0) rows.push({ cells: [], width: 0, line, end, isAfterBlank })
    }
    rowEnd = end
  }
  return rows
}

/** Returns the most frequent width. In a tie, the larger width wins. */
export function mostFrequent(widths: readonly number[]): number {
  const counts = new Map<number, number>()
  for (const width of widths) counts.set(width, (counts.get(width) ?? 0) + 1)
  return [...counts].sort(([left, a], [right, b]) => b - a || right - left)[0]?.[0] ?? 0
}

/** Whether a row has only spaces and separators, like those that spreadsheets leave below a table. `first` is its first byte. */
export function isBlankRow(cells: readonly string[], first: number): boolean {
  return first !== QUOTE && cells.every(isBlank)
}

export const isBlank = (cell: string): boolean => cell === '' || cell.trim() === ''

/** Parses consecutive rows into cells. Throws unless it finds exactly `rows` rows. */
export function cellsOf(bytes: Buffer, rows: number, quoting: Quoting): string[][] {
  const { separator, quote, isSpaced, rules } = quoting
  // A quote that is not closed in its line is an ordinary character.
  const isQuoteLiteral = quote === 'none' || (quote === 'line' && rows === 1 && hasOpenQuote(bytes, quoting))
  const cells = parse(isQuoteLiteral || rules <= RULES.blanksCount ? bytes : withoutBlanks(bytes, quoting), {
    delimiter: separator,
    quote: isQuoteLiteral ? false : '"',
    relax_quotes: rules > RULES.exact,
    ltrim: isSpaced,
    relax_column_count: true,
    record_delimiter: rules <= RULES.twoReturns ? RECORD_DELIMITERS : recordDelimitersOf(bytes),
    skip_empty_lines: true,
  }) as unknown as string[][]
  if (cells.length !== rows) throw new Error('not one row')
  return cells
}

/** Each conversion of a file's line ends may add another carriage return. */
function recordDelimitersOf(bytes: Buffer): string[] {
  if (!bytes.includes('\r\r\r\n')) return RECORD_DELIMITERS
  return [...new Set(bytes.toString('latin1').match(/(?<!\r)\r{3,16}\n/g)), ...RECORD_DELIMITERS]
}

/** Removes blanks between a closing quote and the end of its field, as found in bank statements and fixed-width columns. */
function withoutBlanks(bytes: Buffer, { separator, isSpaced }: Quoting): Buffer {
  if (!bytes.includes('" ') && !bytes.includes('"\t')) return bytes
  const between = `\\u${separator.charCodeAt(0).toString(16).padStart(4, '0')}`
  const blanks = [' ', '\t'].filter((blank) => blank !== separator).join('')
  // Match every quoted field, so that text inside one is not mistaken for another field.
  const field = `(?<=^|\\n|${between})(${isSpaced ? ' *' : ''}"[^"]*(?:""[^"]*)*")[${blanks}]*(?=${between}|\\r*\\n|\\r*$)`
  return Buffer.from(bytes.toString('latin1').replace(new RegExp(field, 'g'), '$1'), 'latin1')
}

/** Whether a field in the line begins with a quote but lacks the closing one. */
export function hasOpenQuote(line: Buffer, { separator, rules }: Pick<Quoting, 'separator' | 'rules'>): boolean {
  if (!line.includes(QUOTE)) return false
  const quoted = rules <= RULES.blanksCount ? /^"(?:[^"]|"")*"$/ : /^"(?:[^"]|"")*" *$/
  const fields = line
    .toString('latin1')
    .replace(/[\r\n]+$/, '')
    .split(separator)
  return fields.some((field) => field.startsWith('"') && !quoted.test(field))
}
