// The interface for finding where records end in a stream of bytes, and the helpers that its implementations share.

/** A fatal problem in the input: nothing after `position` can be ingested. */
export interface InputProblem {
  position: number
  reason: string
}

/**
 * Finds where records end in bytes that arrive in pieces. It keeps state between calls so that each byte is scanned once: `from` must be
 * where the previous call ended, adjusted for any `rebase`.
 */
export interface Boundaries {
  /** Position after the first record that ends in `bytes[from, to)`, or -1. */
  next(bytes: Uint8Array, from: number, to: number): number
  /** Position after the last record that ends in `bytes[from, to)`, or -1. Collects the records' spans for `takeSpans`. */
  last(bytes: Uint8Array, from: number, to: number): number
  /**
   * Call this if the current record is unfinished and the caller cannot wait for more bytes. If the record may have been misread (for
   * example, after an unclosed quote), returns an earlier boundary. The next call must continue from there.
   */
  giveUp(): number | undefined
  /** Call this after removing the bytes before `positionBytes` from the buffer. That position becomes 0. */
  rebase(positionBytes: number): void
  /** Call this when the input ends at `to`. Returns whether the bytes after the last boundary form a record. */
  finish(bytes: Uint8Array, to: number): boolean
  /** The start and end positions of the records found since the last call. Undefined if separators alone delimit the records. */
  takeSpans(): Uint32Array<ArrayBuffer> | undefined
  /** Set once a fatal problem is found. */
  readonly problem: InputProblem | undefined
}

export const NEWLINE = 0x0a
export const CARRIAGE_RETURN = 0x0d
export const SPACE = 0x20
export const TAB = 0x09

/** The end-of-file character of DOS text files. */
export const END_MARK = 0x1a

export function isSpace(byte: number): boolean {
  return byte === SPACE || byte === NEWLINE || byte === CARRIAGE_RETURN || byte === TAB || byte === END_MARK
}

/** Position of the first byte in `[from, to)` that is not white space, or `to`. */
export function skipSpace(bytes: Uint8Array, from: number, to: number): number {
  let position = from
  while (position < to && isSpace(bytes[position])) position++
  return position
}

/** Turns each carriage return into a line feed. */
export function replaceReturns(bytes: Uint8Array): void {
  for (let at = bytes.indexOf(CARRIAGE_RETURN); at !== -1; at = bytes.indexOf(CARRIAGE_RETURN, at)) bytes[at] = NEWLINE
}

export function countNewlines(bytes: Uint8Array, from: number, to: number): number {
  let count = 0
  let position = bytes.indexOf(NEWLINE, from)
  while (position !== -1 && position < to) {
    count++
    position = bytes.indexOf(NEWLINE, position + 1)
  }
  return count
}
