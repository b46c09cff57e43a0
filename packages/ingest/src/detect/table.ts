// Detects the layout of a CSV file: separator, quoting, header and column names.

import { isUtf8 } from 'node:buffer'
import { countNewlines, NEWLINE } from '../boundaries/boundaries.js'
import { type Layout, type Quoting, RULES, separatorText } from '../layout.js'
import { listed } from '../listed.js'
import { invalid } from '../options.js'
import { encodingAdvice } from './encoding.js'
import { checkComments, findHeader } from './header.js'
import type { Hints, InputHead } from './hints.js'
import { pipeCommand } from './pipe-command.js'
import { quoteOf } from './quote.js'
import { mostFrequent, ROWS_MAX, type Row, rowSpans, rowsOf } from './rows.js'
import { hasSpaces, separatorOf } from './separator.js'
import { lineBelowTitle, titleNote } from './title.js'

/** Maps each value of the `quote` option to its internal name. */
const QUOTES = { double: 'around', none: 'none' } as const

/** Detects the layout from the file's head, or returns undefined if it needs more bytes. */
export function tableLayout(head: InputHead, hints: Hints): Layout | undefined {
  const { bytes } = head
  const start = afterLines(bytes, 0, hints.skipLines ?? 0)
  // Excel may name the separator in a first line, as in `sep=;`.
  const named = /^"?sep=(.)"?\r*\n/i.exec(bytes.toString('latin1', start, start + 16))
  const top = start + (named?.[0].length ?? 0)
  const to = head.isEnd ? bytes.length : bytes.lastIndexOf(NEWLINE) + 1
  const delimiter = hints.delimiter ?? named?.[1]
  const isAsked = hints.columns !== undefined || hints.skipLines !== undefined
  const line = isAsked ? undefined : lineBelowTitle(head, top, to, { ...hints, delimiter })
  const from = line === undefined ? top : afterLines(bytes, 0, line)
  const separator = delimiter ?? separatorOf(head, from, to, hints)
  const quote = hints.quote ? QUOTES[hints.quote] : quoteOf(bytes, from, to, separator)
  if (start > 0 && start === bytes.length && head.isEnd) {
    throw invalid(
      'skipLines',
      `option skipLines: ${hints.name} has no lines after the skipped ones; nothing was written`,
    )
  }
  if (quote === 'around' && hints.quote === undefined) checkEscapes(bytes, from, separator, hints)
  const quoting = { separator, quote, isSpaced: hasSpaces(bytes, from, separator), rules: RULES.latest }
  checkLineEnds(bytes, from, to, quoting, hints)
  const rows = rowsOf(bytes, from, to, quoting)
  if (rows.length === 0 && !head.isEnd) return undefined
  // Wait for the first record, since there is nothing to ingest before it arrives.
  if (!head.isLast && rows.length < (hints.columns ? 1 : 2)) return undefined
  // A wider last row may be the header below a title, which only the next row can show.
  if (
    !isAsked &&
    !head.isLast &&
    rows.findIndex(({ cells }) => cells.length > rows[0].cells.length) === rows.length - 1
  )
    return undefined
  if (!isAsked && !checkComments(head, from, to, hints) && !head.isLast) return undefined
  const header = hints.columns ? undefined : rows[isAsked ? 0 : findHeader(rows, head, hints)]
  const isEmpty = header !== undefined && rows.length === 1 && head.isEnd
  if (!hints.columns && !header && !head.isEnd) return undefined
  if (header?.cells.length === 0) {
    const what = `the header in line ${header.line + 1} has a quote that is not closed`
    throw invalid(
      'files',
      `${hints.name}: ${what}: close it, or treat quotes as ordinary characters with --quote none; nothing was written`,
    )
  }
  // Every record would have the damaged names. A table that earlier runs have read keeps them.
  if (header && !hints.isBegun && !isUtf8(bytes.subarray(afterLines(bytes, 0, header.line), header.end))) {
    const todo = `${encodingAdvice('windows-1252')}, or name the columns with --skip-lines ${header.line + 1} --columns …`
    throw invalid(
      'files',
      `${hints.name} has invalid bytes in its header (line ${header.line + 1}): ${todo}; nothing was written`,
    )
  }
  const notes = from > top ? [titleNote(bytes, top, from)] : []
  const columns = hints.columns ?? namesOf(header, notes)
  const columnsNamed = header?.cells.length ?? columns.length
  checkColumns(columns, rows, hints)
  if (isEmpty) notes.push(`there is no record below the header in line ${header.line + 1}`)
  const spaced = header && columns.find((name) => name !== name.trim())
  if (spaced !== undefined) {
    const todo = `name the columns with --skip-lines ${header!.line + 1} --columns …`
    notes.push(
      `column ${JSON.stringify(spaced)} has spaces around its name, which records keep; to leave them out, ${todo}`,
    )
  }
  const isOne = columnsNamed === 1
  const where = header
    ? `${isOne ? 'named' : 'columns'} in line ${header.line + 1}`
    : hints.columns
      ? 'columns as named'
      : 'no columns'
  const quotes = quote === 'none' ? ', quotes are ordinary characters' : ''
  return {
    format: 'csv',
    headBytes: header?.end ?? from,
    table: { ...quoting, columns, columnsNamed },
    list: undefined,
    isOldMac: false,
    isEmpty,
    text: `csv, ${isOne ? 'one column' : `separated by ${separatorText(separator)}`}${quotes}, ${where}`,
    notes,
  }
}

/** Whether plain lines look like a table: a row of names, followed by rows of the same width. */
export function looksLikeTable(head: InputHead, hints: Hints): boolean {
  const to = head.isEnd ? head.bytes.length : head.bytes.lastIndexOf(NEWLINE) + 1
  const separator = separatorOf(head, 0, to, hints)
  const [first, ...rows] = rowsOf(head.bytes, 0, to, {
    separator,
    quote: quoteOf(head.bytes, 0, to, separator),
    isSpaced: false,
    rules: RULES.latest,
  })
  if (rows.length === 0 || first.width < 2 || rows.some(({ width }) => width !== first.width)) return false
  return new Set(first.cells).size === first.width && first.cells.every((cell) => /^\p{L}[\w ./-]*$/u.test(cell))
}

/** Rejects quotes that are escaped with a backslash, as MySQL and PHP write them. CSV escapes a quote by doubling it. */
function checkEscapes(bytes: Buffer, from: number, separator: string, hints: Hints): void {
  const between = `\\u${separator.charCodeAt(0).toString(16).padStart(4, '0')}`
  const escaped = new RegExp(`(?:^|${between})"[^"\\r\\n]*\\\\"[^"\\r\\n${between}]`, 'm')
  const found = escaped.exec(bytes.toString('latin1', from))
  if (found === null) return
  const line = countNewlines(bytes, 0, from + found.index) + 1
  const converted = pipeCommand(String.raw`sed -E 's/\\(["\\])/\1\1/g'`, hints)
  throw invalid(
    'files',
    `${hints.name}: line ${line} has a backslash before a quote, where CSV doubles the quote: convert it, as in ${converted}, or accept it as it is with --quote double; nothing was written`,
  )
}

/** Rejects input that mixes line feeds with bare carriage returns, because several lines would be merged into one row. */
function checkLineEnds(bytes: Buffer, from: number, to: number, quoting: Quoting, hints: Hints): void {
  if (!/\r[^\r\n]/.test(bytes.toString('latin1', from, to))) return
  const spans = rowSpans(bytes, from, to, quoting, ROWS_MAX)
  const hasReturns = spans.flatMap((start, index) => {
    if (index % 2 === 1) return []
    const row = bytes.toString('latin1', start, spans[index + 1])
    return /\r[^\r\n]/.test(quoting.quote === 'none' ? row : row.replace(/"[^"]*"/g, ''))
  })
  if (!hasReturns[0] && hasReturns.filter(Boolean).length < hasReturns.length / 2) return
  const converted = pipeCommand(String.raw`sed 's/\r\+$//; s/\r/\n/g'`, hints)
  throw invalid(
    'files',
    `${hints.name}: some lines end with a carriage return, others with a line feed: convert it, as in ${converted}; nothing was written`,
  )
}

function afterLines(bytes: Buffer, from: number, lines: number): number {
  let position = from
  for (let line = 0; line < lines; line++) {
    const newline = bytes.indexOf(NEWLINE, position)
    if (newline === -1) return bytes.length
    position = newline + 1
  }
  return position
}

/** Makes the column names unique: the second column called `name` becomes `name_2`. */
function namesOf(header: Row | undefined, notes: string[]): string[] {
  if (header === undefined) return []
  const cells = [...header.cells, ...Array<string>(header.width - header.cells.length).fill('')]
  const taken = new Set(cells)
  const counts = new Map<string, number>()
  const renamed: string[] = []
  const names = cells.map((name, column) => {
    let count = (counts.get(name) ?? 0) + 1
    if (count > 1) while (taken.has(`${name}_${count}`)) count++
    counts.set(name, count)
    if (count === 1) return name
    taken.add(`${name}_${count}`)
    if (column < header.cells.length) renamed.push(`${name}_${count}`)
    return `${name}_${count}`
  })
  if (renamed.length > 0) {
    notes.push(`several columns have the same name; the later ones are now ${listed(renamed)}`)
  }
  return names
}

function checkColumns(columns: readonly string[], rows: readonly Row[], { name, key, columns: asked }: Hints): void {
  if (asked && rows.length > 0) {
    const width = mostFrequent(rows.map(({ cells }) => cells.length))
    if (width > asked.length) {
      throw invalid(
        'columns',
        `option columns: ${asked.length} columns are named, but ${name} has ${width}; nothing was written`,
      )
    }
  }
  if (key !== undefined && columns.length > 0 && !columns.includes(key)) {
    throw invalid(
      'key',
      `option key: ${name} has no column ${JSON.stringify(key)}, its columns are ${listed(columns)}; nothing was written`,
    )
  }
}
