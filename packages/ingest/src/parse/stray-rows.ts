// Finds the rows of a CSV file that do not belong to its table: notes, totals, repeated headers, later tables, and a last row that was cut.

import { CARRIAGE_RETURN } from '../boundaries/boundaries.js'
import { isValue } from '../detect/header.js'
import { cellsOf, hasOpenQuote, ROWS_MAX, rowSpans } from '../detect/rows.js'
import type { Table } from '../layout.js'

/** Text that stands for a missing value, and so says nothing about its column. */
const MISSING = /^(?:|-+|\?|#?n\/?a|nan|null|none|nil|unknown|missing)$/i

/** The beginning of a comment or a footnote. */
const NOTE = /^(?:#(?:\s|$)|©|[*†]+ ?\p{L}|\(\d+ rows?\b|(?:sources?|notes?):)/iu

/** A label with a colon, or a sentence. */
const PHRASE = /:(?:\s|$)|\s\S*\.$/

const TOTAL = /^(?:grand |sub-?)?totals?:?$/i

const UNIT = /^(?:\p{Sc}|%|°[CF]?|kg|[kcm]m|ms|m\/s|km\/h)$/u

/** Some units are recognized only in brackets. Other words in brackets, such as `(none)`, are common values. */
const BRACKETED = /^[[(]([^\s"',]{1,12})[\])]$/
const SHORT_UNIT = /^(?:[smghlVAWKN]|sec|min|deg|k?Hz|[hk]?Pa|kWh?|USD|EUR|GBP)$/

const THREE_WORDS = /\s\S+\s/

/** One oddity also occurs in valid rows, so it takes this many to end a table. */
const CLUES_MIN = 2

const QUOTE = 0x22

const CUT_ROW = 'the file ends within this row, which lacks cells; if the row is complete, add a line end'

/** Only this much of a row is examined. */
const EXAMINED_BYTES_MAX = 1024 * 1024

/** The rest of the file begins at `position`, and is not ingested. */
export interface TableEnd {
  position: number
  reason: string
}

/** A row, split only well enough to tell what kind of row it is. */
interface Sketch {
  /** Trimmed, without trailing empty cells. */
  cells: string[]
  width: number
  /** It has one cell, or a space follows each separator. */
  isText: boolean
}

interface Names extends Sketch {
  isBelowNote: boolean
}

/**
 * Examines the chunks of one file, in order. A resumed run must count the same records, so a row is judged by the rows above it. Only the
 * rows at which the records end can depend on what follows them.
 */
export class StrayRows {
  readonly #table: Table
  /** Matches a row that has several cells, or fills a table of one column, and is neither the header nor a total. Unless it follows a gap, it needs no closer look. */
  readonly #ordinary: RegExp
  /** What the first rows have in each column. */
  readonly #kinds: ('value' | 'text' | 'mixed' | undefined)[] = []
  #narrowest: number
  #rowsCount = 0
  /** Until two rows are adjacent, an empty line may be the usual spacing. */
  #hasAdjacentRows = false
  #hasGap = false
  #hasNote = false
  /** The previous row, if it was a row of names after a gap. */
  #names: Names | undefined

  constructor(table: Table) {
    this.#table = table
    this.#narrowest = table.columnsNamed
    const between = RegExp.escape(table.separator)
    const name = RegExp.escape(Buffer.from(table.columns[0]?.trim() ?? '').toString('latin1'))
    const header = String.raw`(?:\xef\xbb\xbf)?[" ]*${name}[" ]*[\r\n${between}]`
    const first = String.raw`(?:"[^"]*"|[^"#\n${between}][^\n${between}]*)?`
    const later = String.raw`${between}+${table.isSpaced ? ' ?' : ''}(?:[^\s"${between}]|"[^"])`
    const cells = table.columnsNamed === 1 ? String.raw`[^\s${between}]` : first + later
    this.#ordinary = new RegExp(`(?!${header}|"?(?:grand |sub-?)?total)${cells}`, 'iy')
  }

  /** Returns the spans of a chunk's rows, and adds the reason for each stray one to `strays`, by position. */
  find(
    bytes: Buffer,
    rowsStart: number,
    endsWithinLine: boolean,
    strays: Map<number, string>,
  ): { spans: Uint32Array<ArrayBuffer>; end: TableEnd | undefined } {
    const spans = new Uint32Array(rowSpans(bytes, rowsStart, bytes.length, this.#table))
    if (endsWithinLine) for (const start of cutRowOf(bytes, spans, this.#table)) strays.set(start, CUT_ROW)
    return { spans, end: this.#examine(bytes, rowsStart, spans, strays) }
  }

  #examine(bytes: Buffer, rowsStart: number, spans: Uint32Array, strays: Map<number, string>): TableEnd | undefined {
    const text = bytes.toString('latin1')
    let previousEnd = rowsStart
    for (let at = 0; at < spans.length; at += 2) {
      const [start, end] = [spans[at], spans[at + 1]]
      this.#hasGap ||= start > previousEnd
      previousEnd = end
      this.#ordinary.lastIndex = start
      const isUsual = this.#rowsCount >= ROWS_MAX && !this.#isApart && this.#names === undefined
      if (isUsual && this.#ordinary.test(text)) {
        this.#count()
        continue
      }
      const row = this.#sketchOf(bytes.toString('utf8', start, Math.min(end, start + EXAMINED_BYTES_MAX)))
      const names = this.#names
      this.#names = undefined
      if (names && !this.#hasGap && this.#isOtherRow(row, names)) return tableEnd(at > 0 ? spans[at - 2] : start, names)
      if (row.cells.length === 0) {
        strays.delete(start)
        this.#hasGap = true
      } else if (this.#isHeader(row)) {
        strays.set(start, 'the header is repeated')
        this.#hasGap = this.#hasNote = false
      } else if (this.#rowsCount === 0 && isUnits(row)) {
        strays.set(start, 'not a row of the table, but the units of its columns')
      } else if (TOTAL.test(row.cells[0]) && this.#kinds[0] === 'value') {
        strays.set(start, 'not a row of the table, but a total')
      } else if (this.#isNote(row)) {
        strays.set(start, `not a row of the table, but a note or a title: ${row.cells.join(', ')}`)
        this.#hasNote = true
      } else if (this.#isApart && this.#isOtherHeader(row)) {
        return tableEnd(start, row)
      } else {
        if (this.#isApart && hasOnlyNames(row)) this.#names = { ...row, isBelowNote: this.#hasNote }
        else if (this.#rowsCount < ROWS_MAX) this.#learn(row)
        this.#count()
      }
    }
    this.#hasGap ||= bytes.length > previousEnd
    return undefined
  }

  /** Whether an empty line or a note separates the current row from the rows above it. */
  get #isApart(): boolean {
    return this.#hasNote || (this.#hasGap && this.#hasAdjacentRows)
  }

  #count(): void {
    this.#rowsCount++
    this.#hasAdjacentRows ||= !this.#hasGap
    this.#hasGap = this.#hasNote = false
  }

  #learn({ cells, width }: Sketch): void {
    this.#narrowest = Math.min(this.#narrowest, width)
    for (const [column, cell] of cells.entries()) {
      if (MISSING.test(cell)) continue
      const kind = isValue(cell) ? 'value' : 'text'
      this.#kinds[column] = (this.#kinds[column] ?? kind) === kind ? kind : 'mixed'
    }
  }

  #sketchOf(line: string): Sketch {
    const { separator, quote, isSpaced } = this.#table
    // A NUL stands in for the separators between quotes.
    const plain = quote === 'none' ? line : line.replace(/"([^"]*)"/g, (_, text) => text.replaceAll(separator, '\0'))
    const fields = plain.split(separator)
    const width = fields.length
    while (fields.at(-1)?.trim() === '') fields.pop()
    const isText = fields.length === 1 || (!isSpaced && fields.slice(1).every((field) => field.startsWith(' ')))
    return { cells: fields.map((field) => field.trim().replaceAll('\0', separator)), width, isText }
  }

  #isHeader({ cells }: Sketch): boolean {
    const { columns, columnsNamed } = this.#table
    // A list of words may contain its own heading.
    if (cells.length !== columnsNamed || (columnsNamed === 1 && this.#kinds[0] !== 'value')) return false
    // A name that occurs twice has a number in `columns`.
    return cells.every((cell, at) => columns[at].trim() === cell || columns[at].replace(/_\d+$/, '') === cell)
  }

  #isNote({ cells, width, isText }: Sketch): boolean {
    const [first] = cells
    if (isValue(first) || MISSING.test(first)) return false
    const isApart = this.#isApart
    // An id such as A17 may be among numbers.
    const isMisplaced = this.#kinds[0] === 'value' && /\p{L}/u.test(first) && /\s|^\D+$/.test(first)
    if (this.#table.columnsNamed === 1) return isApart && (isMisplaced || NOTE.test(first))
    const isNarrow = width < this.#narrowest
    // A row that has all its cells and adjoins the table needs more evidence than its first word.
    const standsOut = isNarrow || isApart
    if (NOTE.test(first)) return isMisplaced || (isText ? standsOut : isNarrow && isApart)
    if (isMisplaced && isText) return standsOut ? cells.length === 1 || first.includes(' ') : THREE_WORDS.test(first)
    if (!isApart) return false
    // A narrow row of names may begin another table.
    return isText ? isNarrow || PHRASE.test(cells.join()) : isNarrow && isMisplaced && cells.some(isValue)
  }

  #isOtherHeader(row: Sketch): boolean {
    const { cells, width } = row
    const { columns } = this.#table
    const isLikeHeader = cells.length > 1 && cells[0] !== '' && cells[0] === columns[0]
    if (!isLikeHeader && !hasOnlyNames(row)) return false
    // A code such as K1A 0B1 may be among numbers.
    const words = cells.filter((cell, at) => this.#kinds[at] === 'value' && !MISSING.test(cell) && !/\d/.test(cell))
    const clues = words.length + Number(isLikeHeader)
    const hasOtherWidth = width < this.#narrowest || cells.length > columns.length
    return clues > 0 && clues + Number(hasOtherWidth) + Number(this.#hasNote) >= CLUES_MIN
  }

  /** Whether the row fits the names above it better than it fits the table. */
  #isOtherRow({ cells, width }: Sketch, names: Names): boolean {
    if (width !== names.width || cells.some((cell, column) => cell === names.cells[column])) return false
    const isWhole = this.#kinds.length > 0 && this.#narrowest === this.#table.columnsNamed
    if ((isWhole && width < this.#narrowest) || names.cells.length > this.#table.columns.length) return true
    const values = cells.filter((cell, column) => this.#kinds[column] === 'text' && isValue(cell))
    // A whole number, such as 1984, may be a title or a name.
    const hasFraction = values.some((cell) => /^\D*\d+[.,]\d+$/.test(cell))
    return values.length + Number(hasFraction) + Number(names.isBelowNote) >= CLUES_MIN
  }
}

/** Bare units may be values, as in a table of currencies. So one must be in brackets, or the first column must have none. */
function isUnits({ cells }: Sketch): boolean {
  const isBracketedUnit = (cell: string): boolean => {
    const inner = BRACKETED.exec(cell)?.[1] ?? ''
    return UNIT.test(inner) || SHORT_UNIT.test(inner)
  }
  if (cells.length < 2 || !cells.every((cell) => cell === '' || UNIT.test(cell) || BRACKETED.test(cell))) return false
  return cells.some(isBracketedUnit) || (cells[0] === '' && cells.some((cell) => UNIT.test(cell)))
}

function hasOnlyNames({ cells }: Sketch): boolean {
  const areNames = cells.every((cell) => !MISSING.test(cell) && !isValue(cell))
  return cells.length > 1 && areNames && new Set(cells).size === cells.length
}

function tableEnd(position: number, { cells }: Sketch): TableEnd {
  const reason = `another table begins here, so the rest of the file is not ingested; select it with --skip-lines, or keep its rows in this table with --all-rows. Its columns: ${cells.join(', ')}`
  return { position, reason }
}

/** Whether every line of the last row is rejected, so that the row can be ingested once it is complete. */
export function isLastRowRejected(
  bytes: Buffer,
  spans: Uint32Array,
  strays: ReadonlyMap<number, string> | undefined,
  table: Table,
): boolean {
  if (bytes.filter((byte) => byte === QUOTE).length % 2 === 0) return strays?.has(spans.at(-2)!) ?? false
  // After an open quote, the row has been split into its lines, and some of them may have been stored as rows.
  let isOpen = false
  for (let at = 0; at < spans.length; at += 2) {
    if (isUnclosed(bytes.subarray(spans[at], spans[at + 1]), table)) isOpen = true
    else if (isOpen && !strays?.has(spans[at])) return false
  }
  return isOpen
}

function isUnclosed(row: Buffer, table: Table): boolean {
  if (!hasOpenQuote(row, table)) return false
  try {
    cellsOf(row, 1, table)
    return false
  } catch {
    return true
  }
}

/** The positions of the lines of the last row, if it lacks cells. Call it only if `bytes` end the file, and have no final newline. */
function cutRowOf(bytes: Buffer, spans: Uint32Array, table: Table): number[] {
  if (bytes.at(-1) === CARRIAGE_RETURN) return []
  const starts: number[] = []
  // A row that is cut within a quoted cell has been split into its lines.
  for (let at = spans.length - 2; at >= 0 && starts.length < ROWS_MAX; at -= 2) {
    const row = bytes.subarray(spans[at], spans[at + 1])
    let cells: string[]
    try {
      cells = cellsOf(row, 1, table)[0]
    } catch {
      if (hasOpenQuote(row, table)) return starts
      break
    }
    if (cells.length >= table.columnsNamed) break
    starts.push(spans[at])
  }
  return starts.slice(0, 1)
}
