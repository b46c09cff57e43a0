// The layout of an input: its format, header and CSV dialect. The code in detect/ determines the layout once, and all readers use it.

import type { Codec } from '@walrus-log/core'
import type { Format } from './format.js'

/**
 * The meaning of a quote in CSV. `around`: it encloses a field, which may span lines. `line`: it encloses a field if it is closed in the
 * same line, and is otherwise an ordinary character. `none`: it is always an ordinary character.
 */
export type Quote = 'around' | 'line' | 'none'

/** A CSV dialect and its columns. */
export interface Table {
  /** One ASCII character. */
  separator: string
  quote: Quote
  columns: readonly string[]
  /** The number of columns that appear in every record. Later columns are unnamed, and appear only if they have a value. */
  columnsNamed: number
  /** Each separator is followed by a space that is not part of the field. */
  isSpaced: boolean
  rules: number
}

/** The settings needed to split rows and cells. */
export type Quoting = Omit<Table, 'columns' | 'columnsNamed'>

/**
 * Versions of the CSV parsing rules, as `ingest.json` stores them. A resumed file keeps its original
 * rules, so that its records are counted the same way.
 */
export const RULES = {
  /** Rows with missing fields or stray quotes are rejected. */
  exact: 3,
  /** A closing quote followed by blanks is an ordinary character, and unnamed columns must be empty. */
  blanksCount: 4,
  /** A line end has at most two carriage returns. */
  twoReturns: 5,
  latest: 6,
} as const

export interface Layout {
  format: Format
  /** The number of bytes before the first record, not counting a byte order mark: a header and any lines above it, or the JSON before the array. */
  headBytes: number
  /** Set for CSV. */
  table: Table | undefined
  /** For an export: the codec of its topic. */
  codec?: Codec
  /** For an export: its records are indented, or are the elements of an array, as `jq` prints them. */
  isReformatted?: boolean
  /** For an export: its records are the jobs of a queue. */
  isQueue?: boolean
  /** For JSON: the path of the array of records, as in `data.items`. */
  list: string | undefined
  /** Lines end with a bare carriage return. */
  isOldMac: boolean
  /** The input is a table with a header but no records. */
  isEmpty: boolean
  /** A description of the layout and notices about anything surprising, both shown to the user. */
  text: string
  notes: readonly string[]
}

/** The codec of the topic that an input's records go to. */
export const codecOf = ({ format, codec }: Layout): Codec => codec ?? (format === 'lines' ? 'utf8' : 'json')

export const separatorText = (separator: string): string => (separator === '\t' ? 'tabs' : `'${separator}'`)
