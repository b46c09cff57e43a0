import { CsvError } from 'csv-parse'
import { cellsOf, hasOpenQuote, isBlank, isBlankRow, rowSpans } from '../detect/rows.js'
import { RULES, type Table } from '../layout.js'
import { type ChunkText, INVALID_TEXT } from './chunk-text.js'
import type { ParsedRecord, ParserInput } from './parsed-record.js'
import type { ChunkRejects } from './rejects.js'

/** Yields one JSON object per row, with a string field for each column. */
export function* parseCsv(text: ChunkText, input: ParserInput, rejects: ChunkRejects): Generator<ParsedRecord> {
  const { keyField, rowsStart } = input
  const table = input.table!
  const { columns, columnsNamed, rules } = table
  const isExact = rules <= RULES.exact
  const keyColumn = keyField === undefined ? -1 : columns.indexOf(keyField)
  const write = rowWriter(table)
  const spans = input.spans ?? rowSpans(text.bytes, rowsStart, text.bytes.length, table)
  const record: ParsedRecord = { value: text.bytes, key: undefined, position: 0 }
  let hasOpenLines: boolean | undefined

  // Parses many rows per parser call, since the overhead of one call equals that of dozens of rows. A bad row fails the whole call, so the
  // range is bisected until that row is isolated.
  function* parseRows(from: number, to: number): Generator<ParsedRecord> {
    if (from === to) return
    const start = spans[from * 2]
    let rows: string[][]
    try {
      if (!text.isValid(start, spans[to * 2 - 1])) throw new Error(INVALID_TEXT)
      rows = cellsOf(text.bytes.subarray(start, spans[to * 2 - 1]), to - from, table)
    } catch (error) {
      if (to - from === 1) {
        rejects.add(text.bytes, start, reasonOf(error))
        return
      }
      const middle = (from + to) >>> 1
      yield* parseRows(from, middle)
      yield* parseRows(middle, to)
      return
    }
    for (let index = 0; index < rows.length; index++) {
      const position = spans[(from + index) * 2]
      const cells = rows[index]
      if (!isExact && isBlankRow(cells, text.bytes[position])) continue
      const problem = text.strays?.get(position) ?? problemOf(cells)
      if (problem !== undefined) {
        rejects.add(text.bytes, position, problem)
        continue
      }
      if (keyColumn !== -1) record.key = cells[keyColumn]
      record.value = write(cells)
      record.position = position
      yield record
    }
  }

  /** Pads or trims the row to the header's width, omitting empty unnamed columns. Returns the reason if the row has to be rejected. */
  function problemOf(cells: string[]): string | undefined {
    while (cells.length > columnsNamed && isNoValue(cells.at(-1)!)) cells.pop()
    if (cells.length >= columnsNamed && cells.length <= columns.length) return undefined
    const count = `${cells.length} ${cells.length === 1 ? 'column' : 'columns'}, the header has ${columns.length}`
    if (cells.length > columns.length || isExact) return count
    // Reject a short row next to an unclosed quote: it may be part of a multi-line field that detection missed.
    if (table.quote === 'line' && isBesideOpenLine()) return `${count}, and a quote near it is not closed in its line`
    while (cells.length < columnsNamed) cells.push('')
    return undefined
  }

  function isNoValue(cell: string): boolean {
    return rules > RULES.blanksCount ? isBlank(cell) : cell === '' && !isExact
  }

  function isBesideOpenLine(): boolean {
    if (hasOpenLines !== undefined) return hasOpenLines
    hasOpenLines = false
    for (let at = 0; at < spans.length && !hasOpenLines; at += 2) {
      hasOpenLines = hasOpenQuote(text.bytes.subarray(spans[at], spans[at + 1]), table)
    }
    return hasOpenLines
  }

  yield* parseRows(0, spans.length / 2)
}

/** Writes rows as JSON objects with their fields in column order. */
function rowWriter({ columns, rules }: Table): (cells: readonly string[]) => Buffer {
  if (rules <= RULES.exact)
    return (cells) => Buffer.from(JSON.stringify(Object.fromEntries(columns.map((name, at) => [name, cells[at]]))))
  const beginnings = columns.map((name, at) => `${at === 0 ? '{' : ','}${JSON.stringify(name)}:`)
  return (cells) => {
    let json = ''
    for (let at = 0; at < cells.length; at++) json += beginnings[at] + JSON.stringify(cells[at])
    return Buffer.from(`${json}}`)
  }
}

function reasonOf(error: unknown): string {
  if (!(error instanceof CsvError)) return (error as Error).message
  switch (error.code) {
    case 'CSV_QUOTE_NOT_CLOSED':
      return 'a quoted field is not closed'
    case 'CSV_INVALID_CLOSING_QUOTE':
      return 'text after the closing quote of a field'
    case 'INVALID_OPENING_QUOTE':
      return 'a quote within a field that is not quoted'
    default:
      return error.message
  }
}
