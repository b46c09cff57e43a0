import type { Codec } from '@walrus-log/core'
import type { Format } from '../format.js'
import type { Table } from '../layout.js'

/** A record that is ready to send. Parsers reuse the object, so it is valid only until the next record is requested. */
export interface ParsedRecord {
  /** The value, encoded with the topic's codec. Null is a tombstone, which occurs only in exports. */
  value: Uint8Array | null
  key: Key | undefined
  /** Where the record begins in the chunk. */
  position: number
  exported?: ExportedFields
}

export type Key = string | Uint8Array

/** The fields of an exported record, other than its key and value. */
export interface ExportedFields {
  /** The partition in the exported topic. */
  partition: number
  timestamp: number
  /** A msgpack map. */
  headers: Uint8Array | undefined
}

/** A chunk, with the details of its source that a parser needs. */
export interface ParserInput {
  format: Format
  bytes: Uint8Array<ArrayBuffer>
  length: number
  /** The start and end position of each JSON value or CSV row, in pairs. Optional for CSV. */
  spans: Uint32Array<ArrayBuffer> | undefined
  /** The reasons for rejecting the records that `Screen` has found, by position. */
  strays?: ReadonlyMap<number, string> | undefined
  /** For CSV: the position of the first row, after any header. */
  rowsStart: number
  table: Table | undefined
  /** Set for an export. */
  codec?: Codec | undefined
  /** The name of the key field. */
  keyField: string | undefined
}
