// Decides which row of a CSV file is the header.

import { countNewlines } from '../boundaries/boundaries.js'
import { RULES } from '../layout.js'
import { invalid } from '../options.js'
import type { Hints, InputHead } from './hints.js'
import { quoteOf } from './quote.js'
import { mostFrequent, type Row, rowsOf } from './rows.js'
import { separatorOf } from './separator.js'

/** Text that is unlikely to be a column name: a number, an amount, a date, a time, or the `\N` that databases write for null. */
const VALUE = /^\s*(?:[-+]?[$€£]?\s?[\d.][\d\s.,:/%TZ+-]*|\\N)\s*$/

const YEAR = /^(?:19|20)\d\d$/

/** Two or more lines of comments at the start of a text. A single one is often the header. */
export const COMMENTS = /^(?:[\r\n]*"?(?:#|%|\/\/)[^\n]*\n){2,}/

export const LINE_SHOWN_MAX = 60
const NAMES_SHOWN_MAX = 5

export const isValue = (cell: string): boolean => VALUE.test(cell)

/** Returns the index of the header row, which is always 0. Throws if that row looks like a title or a row of values. */
export function findHeader(rows: readonly Row[], { bytes }: InputHead, { name }: Hints): number {
  // If the header is unreadable, the caller reports that when it needs the column names.
  if (rows.length === 0 || rows[0].cells.length === 0) return 0
  const [first] = rows
  const later = headerBelow(rows) ?? headerBelowTable(rows)
  if (later !== undefined) throw namedLater(name, bytes, first.line, rows[later])
  if (isRowOfValues(rows)) {
    throw refused(
      name,
      `line ${first.line + 1} has values, not column names`,
      `name them, as in --columns ${exampleNames(first.cells.length)}, or use it as the header with --skip-lines ${first.line}`,
    )
  }
  const room = first.cells.length === 1 ? 1 : first.width
  const wider = rows.filter(({ cells }) => cells.length > room)
  if (wider.length > (rows.length - 1) / 2) throw unnamed(name, first.line, wider[0])
  return 0
}

/**
 * Throws if `[from, to)` begins with comments, unless the first one names the columns. Returns false if there are only comments so far.
 * It finds the separator again, because the comments may outnumber the rows that detection examines.
 */
export function checkComments(head: InputHead, from: number, to: number, hints: Hints): boolean {
  const { bytes } = head
  const text = COMMENTS.exec(bytes.toString('latin1', from, to))?.[0]
  if (text === undefined) return true
  const end = from + text.length
  const lastAt = from + text.lastIndexOf('\n', text.length - 2) + 1
  const separator = hints.delimiter ?? separatorOf(head, lastAt, to, hints)
  const quoting = { separator, quote: quoteOf(bytes, lastAt, to, separator), isSpaced: false, rules: RULES.latest }
  const below = rowsOf(bytes, end, to, quoting)
  if (below.length === 0) return false
  const comments = rowsOf(bytes, from, end, quoting)
  const [last] = rowsOf(bytes, lastAt, end, quoting)
  const width = mostFrequent(below.map(({ cells }) => cells.length))
  // Every line is as wide as a single column, but only a comment has a space after its mark.
  const fits = ({ cells }: Row): boolean => cells.length >= width && (width > 1 || !/^\W+(?:\s|$)/.test(cells[0]))
  const isLastHeader = last?.cells.length >= width && hasNames([last, ...below], 0)
  if (fits(comments[0]) && (comments.every(fits) || !isLastHeader) && !isHeader(below, 0)) return true
  const lineFirst = countNewlines(bytes, 0, from + text.search(/[^\r\n]/))
  if (isHeader(below, 0)) throw namedLater(hints.name, bytes, lineFirst, below[0])
  if (isLastHeader) throw namedLater(hints.name, bytes, lineFirst, last)
  throw hasNames(below, 0)
    ? namedLater(hints.name, bytes, lineFirst, below[0])
    : unnamed(hints.name, lineFirst, below[0])
}

const refused = (name: string, what: string, todo: string): Error =>
  invalid('files', `${name}: ${what}: ${todo}; nothing was written`)

function namedLater(name: string, bytes: Buffer, lineFirst: number, { line, end }: Row): Error {
  const text = bytes.toString('utf8', 0, end).trimEnd().split('\n').at(-1)!.trim().slice(0, LINE_SHOWN_MAX)
  return refused(
    name,
    `the columns seem to be named in line ${line + 1} (${text}), below other text`,
    `use it as the header with --skip-lines ${line}, or line ${lineFirst + 1} with --skip-lines ${lineFirst}`,
  )
}

const unnamed = (name: string, lineFirst: number, { line, cells }: Row): Error =>
  refused(
    name,
    `line ${lineFirst + 1} is not a header of the rows below it`,
    `name them, as in --skip-lines ${line} --columns ${exampleNames(cells.length)}`,
  )

function exampleNames(count: number): string {
  const names = Array.from({ length: Math.min(count, NAMES_SHOWN_MAX) }, (_, index) => `name${index + 1}`)
  return [...names, ...(count > names.length ? ['…', `name${count}`] : [])].join(',')
}

/** The maximum number of cells in a row below this header. Allows only one unnamed column, since a title row often has many empty cells. */
export const roomOf = ({ cells, width }: Row): number =>
  cells.length + (cells.length > 1 && width > cells.length ? 1 : 0)

/** The index of a later row that looks like the real header, if any. */
function headerBelow(rows: readonly Row[]): number | undefined {
  if (isHeader(rows, 0)) return undefined
  const [{ cells: firstCells }] = rows
  const isDoubtful = firstCells[0]?.startsWith('#') || firstCells.some((cell) => cell === '' || isValue(cell))
  let roomAbove = roomOf(rows[0])
  for (let index = 1; index < rows.length; index++) {
    const { cells, isAfterBlank } = rows[index]
    const below = rows.slice(index)
    const isWider =
      cells.length > roomAbove &&
      below.every((row) => row.cells.length <= roomOf(rows[index])) &&
      below.filter((row) => row.cells.length > roomAbove).length > below.length / 2
    if (isWider && hasNames(rows, index) && !isComment(rows, index)) return index
    if ((isAfterBlank || isDoubtful) && isHeader(rows, index)) return index
    roomAbove = Math.max(roomAbove, roomOf(rows[index]))
  }
  return undefined
}

/** The index of the header of a table that follows a shorter and wider one, such as a description of the site in a weather export. */
function headerBelowTable(rows: readonly Row[]): number | undefined {
  for (let index = 2; index < rows.length / 2; index++) {
    const { cells, isAfterBlank } = rows[index]
    const wider = rows.slice(1, index).filter((row) => row.cells.length > cells.length)
    if (wider.length === 0 || new Set(cells).size < cells.length || !isHeader(rows, index)) continue
    if (isAfterBlank) return index
    // A row of units has no values above it, and a single word among the numbers of a column may stand for a missing one.
    const columns = valueColumns(rows, index).filter((column) => !isValue(cells[column]))
    const isOtherKind = columns.some((column) => wider.every((row) => /\p{L}/u.test(row.cells[column])))
    if (wider.some((row) => row.cells.some(isValue)) && (columns.length > 1 || isOtherKind)) return index
  }
  return undefined
}

/** Whether the row looks like a comment and is followed by a row of names. */
function isComment(rows: readonly Row[], index: number): boolean {
  const [{ cells }, next] = rows.slice(index)
  return cells[0].startsWith('#') && next?.cells.length >= cells.length && hasNames(rows, index + 1)
}

/** Whether the row contains only names, and at least one column below it contains only values. */
export function isHeader(rows: readonly Row[], index: number): boolean {
  const below = rows.slice(index + 1)
  if (below.length === 0 || !hasNames(rows, index)) return false
  if (below.some((row) => row.cells.length > roomOf(rows[index]))) return false
  return valueColumns(rows, index).length > 0
}

/** The row's columns that contain only values below it. */
function valueColumns(rows: readonly Row[], index: number): number[] {
  const below = rows.slice(index + 1)
  return [...rows[index].cells.keys()].filter((column) => {
    const values = below.flatMap((row) => row.cells[column] || [])
    return values.length > 0 && values.every(isValue)
  })
}

/** Whether the row's cells look like names. The first may be empty, since that column often holds row numbers. */
export function hasNames(rows: readonly Row[], index: number): boolean {
  const { cells } = rows[index]
  if (cells.length === 0 || cells.some((cell, column) => cell === '' && (column > 0 || cells.length === 1)))
    return false
  return !cells.some(isValue) || hasSeries(rows.slice(index))
}

/** Whether the first row's values form a series from left to right (see `isSeries`), while those of most later rows do not. */
function hasSeries([first, ...below]: readonly Row[]): boolean {
  const columns = first.cells.flatMap((cell, column) => (isValue(cell) ? [column] : []))
  const isOne = ({ cells }: Row) => isSeries(columns.map((column) => cells[column] ?? ''))
  return isOne(first) && below.filter(isOne).length <= below.length / 2
}

/** Whether the first row contains only values, or has values in the same columns as the rows below. */
function isRowOfValues(rows: readonly Row[]): boolean {
  const [first, ...below] = rows
  const values = first.cells.flatMap((cell, column) => (isValue(cell) ? [column] : []))
  if (values.length === 0 || hasSeries(rows)) return false
  // A year counts as a name if the column below it contains no years.
  const areYears = values.every((column) => {
    return YEAR.test(first.cells[column]) && !below.some((row) => YEAR.test(row.cells[column] ?? ''))
  })
  if (areYears && below.length > 0) return false
  return (
    values.length === first.cells.length ||
    below.some((row) => values.some((column) => isValue(row.cells[column] ?? '')))
  )
}

/** A year, a date, a time or a range, as in `2024`, `1/22/20`, `10:30`, `5-9` and `65+`. */
const STEP = /^\s*(?:(?:19|20)\d\d|\d+\s*[-/:]\s*\d.*|\d+\.\d+\.\d+|\d+\+)\s*$/

type Numbers = readonly number[]

/** Orders in which to compare the parts of a date: as written, day/month/year, and month/day/year. */
const ORDERS: readonly ((numbers: Numbers) => Numbers)[] = [
  (numbers) => numbers,
  (numbers) => [...numbers].reverse(),
  ([month, day, year]) => [year ?? 0, month, day ?? 0],
]

/** Whether the cells are years, dates or ranges that steadily rise or fall, as column names often do. */
function isSeries(cells: readonly string[]): boolean {
  if (cells.length < 2 || !cells.every((cell) => STEP.test(cell))) return false
  const steps = cells.map((cell) => (cell.match(/\d+/g) ?? []).map(Number))
  return ORDERS.some((order) => {
    const directions = steps.slice(1).map((step, index) => compare(order(step), order(steps[index])))
    return directions[0] !== 0 && directions.every((direction) => direction === directions[0])
  })
}

function compare(left: Numbers, right: Numbers): number {
  for (let index = 0; index < Math.max(left.length, right.length); index++) {
    const difference = (left[index] ?? 0) - (right[index] ?? 0)
    if (difference !== 0) return Math.sign(difference)
  }
  return 0
}
