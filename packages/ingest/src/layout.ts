// The layout of an input: its format, header and CSV dialect. detect/ decides it once, and every reader follows it.

import type { Codec } from '@walrus-log/core'
import type { Format } from './format.js'

/**
 * What a quote does in a table. `around`: it encloses a field, which may go on over several lines. `line`: it encloses a field, if
 * it does so within one line; else it is a letter. `none`: it is a letter.
 */
export type Quote = 'around' | 'line' | 'none'

/** How the fields of CSV stand in its lines. */
export interface Table {
  /** One ASCII character. */
  separator: string
  quote: Quote
  columns: readonly string[]
  /** This many of the columns are in each record. Those after them have no name, and are there where they have a value. */
  columnsNamed: number
  /** A space follows each separator, and belongs to no field. */
  isSpaced: boolean
  rules: number
}

/** How rows are told apart, and cells within them. */
export type Quoting = Omit<Table, 'columns' | 'columnsNamed'>

/**
 * The rules by which rows are read, by the version of `ingest.json` that they came with. A run goes on by those that it began with,
 * so that its records can be counted.
 */
export const RULES = {
  /** Rows without all their fields, and with stray quotes, are refused. */
  exact: 3,
  /** Blanks after a closing quote make a letter of it, and columns without a name have no values. */
  blanksCount: 4,
  latest: 5,
} as const

/** How the records of an input stand in its bytes: decided from its head, followed by whatever reads it. */
export interface Layout {
  format: Format
  /** This many bytes at the beginning, after a byte order mark, hold no record: a header and what stands above it, or what stands
   *  before a list. */
  headBytes: number
  /** Of CSV. */
  table: Table | undefined
  /** Of an export: the codec of its topic. */
  codec?: Codec
  /** Of JSON: where in an object the list is that has the records, as in `data.items`. */
  list: string | undefined
  /** A carriage return alone ends a line. */
  isOldMac: boolean
  /** It is a table that has names of columns, and no record. */
  isEmpty: boolean
  /** For people: what was recognised, and what they may not expect. */
  text: string
  notes: readonly string[]
}

/** The codec of the topic that an input's records go to. */
export const codecOf = ({ format, codec }: Layout): Codec => codec ?? (format === 'lines' ? 'utf8' : 'json')

export const separatorText = (separator: string): string => (separator === '\t' ? 'tabs' : `'${separator}'`)
