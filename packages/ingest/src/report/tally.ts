// Counts the records, bytes and rejects of a run, and tracks its position in the input.

import { addContent, type ContentCheck, emptyContent } from '../checksum.js'
import { type ChunkReject, REJECTS_DESCRIBED_MAX } from '../parse/rejects.js'

/** An input record that was rejected. */
export interface Reject {
  /** File that contains the record. */
  file: string
  /** Line number, counted from 1. */
  line: number
  /** Why the record was rejected. */
  reason: string
}

/** A run's position in its input. Every record before it is acknowledged or rejected. */
export interface Position {
  /** The current file. All earlier files were read completely. */
  file: string
  /** Complete lines read. At the end of the file, an unterminated last line counts too. */
  line: number
  /** Bytes read. */
  byte: number
}

/** The result for one cut of a source. */
export interface CutResult {
  file: string
  fileIndex: number
  /** The number of lines that end in the cut. */
  lines: number
  sourceBytes: number
  content: ContentCheck
  /** The part of `content` that an earlier run had sent. */
  there: ContentCheck
  emptyLines: number
  rejectsCount: number
  /** The rejected records, with line numbers counted from 0 at the start of the cut. */
  rejects: ChunkReject[]
  /** The run stopped within the cut, so later cuts cannot advance its position. */
  isStopped?: boolean
}

/** The totals of a run. Results must be added in source order, so that line numbers are correct. */
export class Tally {
  readonly content = emptyContent()
  readonly there = emptyContent()
  readonly rejects: Reject[] = []
  rejectsCount = 0
  emptyLines = 0
  bytesRead = 0
  /** The position reached in each file. */
  readonly readBytes: number[] = []
  position: Position | null = null
  readonly #onReject: (reject: Reject) => void
  #fileIndex = -1
  #isStopped = false

  /** `onReject` is called for each of the first `REJECTS_DESCRIBED_MAX` rejects. */
  constructor(onReject: (reject: Reject) => void) {
    this.#onReject = onReject
  }

  add(result: CutResult): void {
    const { file, fileIndex, lines, sourceBytes } = result
    addContent(this.content, result.content)
    addContent(this.there, result.there)
    if (this.#isStopped) return
    this.#isStopped = result.isStopped ?? false
    if (fileIndex !== this.#fileIndex || !this.position) {
      this.position = { file, line: 0, byte: 0 }
      this.#fileIndex = fileIndex
    }
    for (const { line, reason } of result.rejects) {
      if (this.rejects.length === REJECTS_DESCRIBED_MAX) break
      const reject = { file, line: this.position.line + line + 1, reason }
      this.rejects.push(reject)
      this.#onReject(reject)
    }
    this.rejectsCount += result.rejectsCount
    this.emptyLines += result.emptyLines
    this.bytesRead += sourceBytes
    this.position.line += lines
    this.position.byte += sourceBytes
    this.readBytes[fileIndex] = this.position.byte
  }
}
