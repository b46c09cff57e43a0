import type { ParserInput } from '../parse/parsed-record.js'
import type { Cut } from './chunk-cutter.js'

/** Large enough that a message between threads costs little (some 30 µs) beside parsing it (some ms), small enough that
 *  a file of a few MB keeps every producer busy. */
export const CHUNK_BYTES = 256 * 1024

/** A cut, and what its source says of it. */
export interface FileCut {
  cut: Cut
  file: string
  fileIndex: number
  /** Counted from 0 in the file: it decides which stream the records go to. */
  number: number
  /** See `ParserInput`. */
  rowsStart: number
  table: ParserInput['table']
  format: ParserInput['format']
  codec: ParserInput['codec']
}

/** Where cuts go. */
export interface Sink {
  /** Nothing more is taken. */
  readonly isStopped: boolean
  /** A producer is idle. */
  readonly isHungry: boolean
  /** Resolves when one of these may have changed. */
  changed(): Promise<void>
  allocate(): Uint8Array<ArrayBuffer>
  submit(fileCut: FileCut): Promise<void>
}
