import type { Codec } from '@walrus-log/core'
import type { Format } from '../format.js'
import type { Table } from '../layout.js'

/** A record as it is sent. Parsers give the same object each time: it holds until the next is asked for. */
export interface ParsedRecord {
  /** In the encoding of the topic's codec. Null: a tombstone, which only an export has. */
  value: Uint8Array | null
  key: Key | undefined
  /** Where it begins in the chunk. */
  position: number
  exported?: Exported
}

export type Key = string | Uint8Array

/** What an exported record has besides its key and value. */
export interface Exported {
  /** In the topic that was exported. */
  partition: number
  timestamp: number
  /** A msgpack map. */
  headers: Uint8Array | undefined
}

/** A chunk, and what a parser has to know of its source. */
export interface ParserInput {
  format: Format
  bytes: Uint8Array<ArrayBuffer>
  length: number
  /** Of JSON: starts and ends of the values, in pairs. */
  spans: Uint32Array<ArrayBuffer> | undefined
  /** Of CSV: where the rows begin (a header may stand before). */
  rowsStart: number
  table: Table | undefined
  /** Of an export. */
  codec?: Codec | undefined
  /** Name of the field that is the key. */
  keyField: string | undefined
}
