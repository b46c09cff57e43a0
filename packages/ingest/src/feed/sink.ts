import type { ParserInput } from '../parse/parsed-record.js'
import type { SourceCut } from './chunk-cutter.js'

/**
 * The chunk size. It is large enough that a message between threads (about 30 µs) is cheap compared with parsing the chunk (a few ms), and
 * small enough that a file of a few MB keeps every producer busy.
 */
export const CHUNK_BYTES = 256 * 1024

/** A `SourceCut`, together with details of the file that it came from. */
export interface FileCut {
  cut: SourceCut
  file: string
  fileIndex: number
  /** The cut's index in its file, from 0. It determines which stream its records belong to. */
  number: number
  /** An earlier run has reported the rejects in this many bytes of a chunk. For a rejected span, any positive number covers all of it. */
  reportedBytes: number
  /** Release 0.9.0 may store a record of this chunk that this release rejects. */
  isStricter: boolean
  /** See `ParserInput`. */
  strays: ParserInput['strays']
  rowsStart: number
  table: ParserInput['table']
  format: ParserInput['format']
  codec: ParserInput['codec']
}

/** The receiver of cuts. */
export interface Sink {
  /** The sink accepts no more cuts. */
  readonly isStopped: boolean
  /** A producer is idle. */
  readonly isStarved: boolean
  /** Resolves when `isStopped` or `isStarved` may have changed. */
  changed(): Promise<void>
  allocate(): Uint8Array<ArrayBuffer>
  submit(fileCut: FileCut): Promise<void>
}
