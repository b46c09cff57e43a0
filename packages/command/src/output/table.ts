// Renders tables that fit the terminal's width.

import { createRequire } from 'node:module'
import { maxOf, pushAll } from '@walrus-log/core'
import type { Output } from './output.js'

/** The extra width of a cell: a space on each side, and a border. */
const AROUND_CELL = 3

/**
 * Renders a table, with numeric columns right-aligned. If the terminal is too narrow, the remaining columns continue in further tables.
 * Each repeats the first `keys` columns, which identify the row. Long names wrap within their cell.
 */
export function renderTable(
  head: string[],
  rows: string[][],
  { colours, columns }: Pick<Output, 'colours' | 'columns'>,
  keys = 1,
): string {
  const lengths = head.map((text, column) =>
    rows.reduce((most, row) => Math.max(most, row[column].length), text.length),
  )
  // The width is unlimited if there is no terminal, or if the terminal reports no width.
  const widthMax = columns || Number.POSITIVE_INFINITY
  const widths = widthOf(lengths) > widthMax ? narrowed(lengths, keys, widthMax) : lengths
  // Loaded here, because most commands show no table.
  const Table: typeof import('cli-table3') = createRequire(import.meta.url)('cli-table3')
  const tables = divided(widths, keys, widthMax).map((shown) => {
    const table = new Table({
      head: shown.map((column) => wrapped(head[column], widths[column], colours.bold)),
      colAligns: shown.map((column) => (rows.every((row) => /^[\d.,-]/.test(row[column])) ? 'right' : 'left')),
      // Disable the library's own colours, which it would use even without a terminal.
      style: { head: [], border: [], compact: true },
    })
    pushAll(
      table,
      rows.map((row) => shown.map((column) => wrapped(row[column], widths[column]))),
    )
    return table.toString()
  })
  return tables.join('\n')
}

const widthOf = (widths: number[]): number => widths.reduce((sum, width) => sum + width + AROUND_CELL, 1)

/** Narrows the key columns to the space that the other columns leave, but not below half the width. */
function narrowed(lengths: number[], keys: number, widthMax: number): number[] {
  const widths = lengths.slice(0, keys)
  const others = lengths.slice(keys)
  const keysMax = Math.max(Math.floor(widthMax / 2), widthMax - widthOf(others) + 1)
  for (let excess = widthOf(widths) - keysMax; excess > 0; excess--) {
    const widest = maxOf(widths)
    if (widest > 1) widths[widths.indexOf(widest)]--
  }
  const left = Math.max(widthMax - widthOf(widths) - AROUND_CELL, 1)
  return [...widths, ...others.map((length) => Math.min(length, left))]
}

/** The column indexes of each table. */
function divided(widths: number[], keys: number, widthMax: number): number[][] {
  const columns = [...widths.keys()]
  const tables = [columns.slice(0, keys)]
  for (const column of columns.slice(keys)) {
    const table = tables[tables.length - 1]
    const isFull = widthOf([...table, column].map((shown) => widths[shown])) > widthMax
    if (isFull && table.length > keys) tables.push([...columns.slice(0, keys), column])
    else table.push(column)
  }
  return tables
}

function wrapped(text: string, width: number, style = (line: string): string => line): string {
  const lines = []
  for (let at = 0; at === 0 || at < text.length; at += width) lines.push(style(text.slice(at, at + width)))
  return lines.join('\n')
}
