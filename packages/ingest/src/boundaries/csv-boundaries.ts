// Finds where CSV rows end, without parsing their fields.

import { RULES } from '../layout.js'
import { type Boundaries, CARRIAGE_RETURN, NEWLINE, SPACE, TAB } from './boundaries.js'

const QUOTE = 0x22

const AT_FIELD_START = 0
const IN_FIELD = 1
const IN_QUOTES = 2
/** After a quote in a quoted field: either the closing quote, or the first half of a doubled quote. */
const AFTER_QUOTE = 3
/** In the blanks after a closing quote. */
const AFTER_BLANK = 4

const NONE = -1

/**
 * A newline ends a row unless it is in a quoted field. A quote opens a quoted field only at the start of the field.
 *
 * An unclosed quote pairs up with a quote on a later line, which is then followed by text instead of a separator. In that case the first
 * line becomes a bad row and the following lines are scanned again, so they are not lost.
 */
export class CsvBoundaries implements Boundaries {
  readonly problem = undefined
  readonly #delimiter: number
  readonly #isExact: boolean
  /** Whether blanks may follow a closing quote. */
  readonly #hasBlanks: boolean
  #state = AT_FIELD_START
  /** The position after the first newline inside a quoted field of this row. */
  #lineEnd = NONE

  /** The byte to skip before an opening quote: a space with `isSpaced`, or else a carriage return, which is skipped in any case. */
  readonly #space: number

  /**
   * `delimiter` is one ASCII character. With `isSpaced`, spaces may precede an opening quote. Under `RULES.exact`, quoted text is never
   * split, whatever follows it.
   */
  constructor(delimiter: string, { isSpaced = false, rules = RULES.latest as number } = {}) {
    this.#delimiter = delimiter.charCodeAt(0)
    this.#space = isSpaced ? SPACE : CARRIAGE_RETURN
    this.#isExact = rules <= RULES.exact
    this.#hasBlanks = rules > RULES.blanksCount
  }

  next(bytes: Uint8Array, from: number, to: number): number {
    const delimiter = this.#delimiter
    let state = this.#state
    for (let position = from; position < to; position++) {
      const byte = bytes[position]
      if (state === IN_QUOTES) {
        if (byte === QUOTE) state = AFTER_QUOTE
        else if (byte === NEWLINE && this.#lineEnd === NONE) this.#lineEnd = position + 1
      } else if (byte === NEWLINE) {
        return this.#endRow(position + 1)
      } else if (byte === delimiter) {
        if (state >= AFTER_QUOTE) this.#lineEnd = NONE
        state = AT_FIELD_START
      } else if (state >= AFTER_QUOTE && (byte === SPACE || byte === TAB) && this.#hasBlanks) {
        state = AFTER_BLANK
      } else if (byte === QUOTE && state !== AFTER_BLANK) {
        if (state !== IN_FIELD) state = IN_QUOTES
      } else if (byte !== CARRIAGE_RETURN && (byte !== this.#space || state !== AT_FIELD_START)) {
        if (state >= AFTER_QUOTE && this.#lineEnd > 0 && !this.#isExact) return this.#endRow(this.#lineEnd)
        state = IN_FIELD
      }
    }
    this.#state = state
    return -1
  }

  last(bytes: Uint8Array, from: number, to: number): number {
    let found = -1
    let position = this.next(bytes, from, to)
    while (position !== -1) {
      found = position
      position = this.next(bytes, position, to)
    }
    return found
  }

  giveUp(): number | undefined {
    return this.#state === IN_QUOTES && this.#lineEnd > 0 && !this.#isExact ? this.#endRow(this.#lineEnd) : undefined
  }

  rebase(positionBytes: number): void {
    if (this.#lineEnd !== NONE) this.#lineEnd = Math.max(this.#lineEnd - positionBytes, 0)
  }

  #endRow(position: number): number {
    this.#state = AT_FIELD_START
    this.#lineEnd = NONE
    return position
  }

  finish(_bytes: Uint8Array, to: number): boolean {
    return to > 0
  }

  takeSpans(): undefined {
    return undefined
  }
}
