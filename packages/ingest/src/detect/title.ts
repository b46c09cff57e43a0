// Finds the text above a CSV file's only table, such as a title, comments, or the details of an account.

import { countNewlines } from '../boundaries/boundaries.js'
import { RULES } from '../layout.js'
import { COMMENTS, hasNames, isHeader, isValue, LINE_SHOWN_MAX, roomOf } from './header.js'
import type { Hints, InputHead } from './hints.js'
import { quoteOf } from './quote.js'
import { ROWS_MAX, type Row, rowsOf } from './rows.js'
import { SEPARATORS, separatorOf } from './separator.js'

/** More lines of a label and a value than this are a table of two columns. */
const PAIRS_MAX = 10
const LINES_QUOTED_MAX = 3

const isComment = ({ cells }: Row): boolean => /^(?:#|%|\/\/)/.test(cells[0] ?? '')
/** Whether a space follows each separator, as in a sentence. */
const isProse = ({ cells }: Row): boolean => cells.slice(1).every((cell) => cell.startsWith(' '))

/** The line of the header, counted from 0, if text precedes it that can be neither a header nor a row. Otherwise undefined. */
export function lineBelowTitle(head: InputHead, start: number, to: number, hints: Hints): number | undefined {
  const { bytes } = head
  // Many comments would leave no room for the table among the rows that are examined.
  const comments = COMMENTS.exec(bytes.toString('latin1', start, to))?.[0] ?? ''
  const isLong = countNewlines(bytes, start, start + comments.length) > ROWS_MAX / 2
  const from = start + (isLong ? comments.lastIndexOf('\n', comments.length - 2) + 1 : 0)
  // The closing line of a Markdown fence would become a record.
  if (bytes.toString('latin1', start, start + 3) === '```') return undefined
  const rowsBy = (separator: string): Row[] => {
    const quote = quoteOf(bytes, from, to, separator)
    return rowsOf(bytes, from, to, { separator, quote, isSpaced: false, rules: RULES.latest })
  }
  const likely = hints.delimiter ?? separatorOf(head, from, to, hints)
  const rows = rowsBy(likely)
  const header = headerBelowTitle(rows)
  if (header !== undefined || hints.delimiter !== undefined) return header?.line
  // A comma in the title may have hidden the table's separator.
  if (rows.slice(1).every((row) => row.cells.length > 1)) return undefined
  return SEPARATORS.filter((separator) => separator !== likely && bytes.includes(separator, from))
    .map((separator) => headerBelowTitle(rowsBy(separator)))
    .find((row) => row?.cells.every((cell) => !cell.includes(likely)))?.line
}

function headerBelowTitle(rows: readonly Row[]): Row | undefined {
  return rows.find((row, index) => index > 0 && row.cells.length > 1 && isBelowTitle(rows, index))
}

function isBelowTitle(rows: readonly Row[], index: number): boolean {
  const [above, header, below] = [rows.slice(0, index), rows[index], rows.slice(index + 1)]
  if (below.length === 0 || isComment(header) || !hasNames(rows, index)) return false
  const width = header.cells.length
  const isApart = (header.isAfterBlank && !below[0].isAfterBlank) || isComment(rows[index - 1])
  // Lines below the table, such as a total, are left to the usual rules.
  const end = below.findIndex((row) => row.isAfterBlank)
  const table = end > 0 ? below.slice(0, end) : below
  const hasValues = isHeader([header, ...table], 0)
  const isSentence = (row: Row) =>
    isProse(row) && !isProse(header) && hasValues && (isApart || row.cells.length < width)
  const title = above.filter((row) => !isSentence(row))
  const widest = title.reduce((most, { cells }) => Math.max(most, cells.length), 1)
  const fitting = table.filter(({ cells }) => cells.length > widest && cells.length <= roomOf(header))
  if (widest >= width || fitting.length <= table.length / 2 || hasTable(above)) return false
  if (isApart && hasValues) return true
  // The text might be a header that lacks a name, or that of a single column whose values have commas.
  if (widest > width / 2) return false
  return isApart || hasValues || (width > 2 && !isProse(header) && table.every((row) => row.width === header.width))
}

/** Whether any of the rows look like data. Each run of adjacent rows of one width is examined. */
function hasTable(rows: readonly Row[]): boolean {
  const runs: Row[][] = []
  for (const row of rows) {
    if (row.cells.length > 1 && isValue(row.cells[0]) && !isProse(row)) return true
    if (isComment(row) || row.cells[0]?.endsWith(':')) runs.push([])
    else if (!row.isAfterBlank && runs.at(-1)?.[0]?.cells.length === row.cells.length) runs.at(-1)!.push(row)
    else runs.push([row])
  }
  return runs.some((run) => {
    if (run.length < 2) return false
    if (run[0].cells.length > 2) return true
    return (run.length > 2 && isHeader(run, 0)) || (run[0].cells.length === 2 && run.length > PAIRS_MAX)
  })
}

/** Names the lines in `[from, to)`, and says how to read them instead. */
export function titleNote(bytes: Buffer, from: number, to: number): string {
  const [first, last] = [countNewlines(bytes, 0, from) + 1, countNewlines(bytes, 0, to)]
  const lines = bytes.toString('utf8', from, to).split('\n')
  const texts = lines
    .map((line) => line.replace(/^\s+|(?<![\s,;|])[\s,;|]+$/g, ''))
    .filter((line) => /[^,;|]/.test(line))
  const quoted = texts.slice(0, LINES_QUOTED_MAX).map((text) => JSON.stringify(text.slice(0, LINE_SHOWN_MAX)))
  if (texts.length > quoted.length) quoted.push(`and ${texts.length - quoted.length} more`)
  const which = first === last ? `line ${first}` : `lines ${first} to ${last}`
  return `skipped ${which} above the header (${quoted.join(', ')}); to choose another header, use --skip-lines`
}
