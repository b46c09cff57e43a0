import { printable } from '@walrus-log/core'
import { countNewlines } from '../boundaries/boundaries.js'

/** A rejected record. `line` is counted from 0 at the start of its chunk. */
export interface ChunkReject {
  line: number
  reason: string
}

/** Rejects beyond this number are counted but not described. */
export const REJECTS_DESCRIBED_MAX = 20

const REASON_LENGTH_MAX = 200

export class ChunkRejects {
  count = 0
  readonly described: ChunkReject[] = []
  /** The position of the first reject in the chunk. */
  firstPosition: number | undefined
  /** Empty lines in format `lines`. They are skipped, and do not count as rejects. */
  emptyLines = 0
  /** The number of empty lines before the first reject. A strict run stops at that reject. */
  emptyLinesBeforeFirst = 0

  readonly #reportedBytes: number

  /** Rejects in the chunk's first `reportedBytes` are ignored, because an earlier run has reported them. */
  constructor(reportedBytes = 0) {
    this.#reportedBytes = reportedBytes
  }

  countEmptyLine(): void {
    this.emptyLines++
    if (this.count === 0) this.emptyLinesBeforeFirst++
  }

  /** `position` is where the record begins in the chunk's `bytes`. */
  add(bytes: Uint8Array, position: number, reason: string): void {
    if (position < this.#reportedBytes) return
    this.firstPosition ??= position
    this.addLine(() => countNewlines(bytes, 0, position), reason)
  }

  addLine(line: () => number, reason: string): void {
    this.count++
    if (this.described.length < REJECTS_DESCRIBED_MAX) this.described.push({ line: line(), reason: oneLine(reason) })
  }
}

/** Sanitises and shortens a reason. Reasons quote the input, which may contain anything, including terminal escape sequences. */
export function oneLine(text: string): string {
  const clean = printable(text)
  return clean.length <= REASON_LENGTH_MAX ? clean : `${clean.slice(0, REASON_LENGTH_MAX - 1)}…`
}
