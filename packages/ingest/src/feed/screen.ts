// Finds the records that parse, but must not be stored. This runs in the feeding thread, for two reasons: a row of a table depends on the
// chunks before it, and a file must be closed to 0.9.0 before the first record that the two releases count differently.

import { isUtf8 } from 'node:buffer'
import { encodingOf, type Input } from '../input.js'
import type { Layout } from '../layout.js'
import { TOO_DEEP, tooDeepIn } from '../parse/nesting.js'
import { StrayRows, type TableEnd } from '../parse/stray-rows.js'
import type { Chunk } from './chunk-cutter.js'

/** What a screen has found in a chunk. */
export interface Screened {
  /** The chunk, up to `tableEnd`. */
  chunk: Chunk
  /** See `ParserInput`. */
  strays: Map<number, string>
  /** Why the rest of the file is not ingested. */
  tableEnd: string | undefined
  /** See `FileCut`. */
  isStricter: boolean
}

/** Examines the chunks of one input, in order. */
export class Screen {
  readonly #isDecoded: boolean
  readonly #isJson: boolean
  readonly #rows: StrayRows | undefined

  constructor(input: Pick<Input, 'encoding' | 'keepsStrays'> & { layout: Pick<Layout, 'format' | 'table'> }) {
    const { format, table } = input.layout
    this.#isDecoded = encodingOf(input) !== 'utf-8'
    this.#isJson = !input.keepsStrays && (format === 'json' || format === 'ndjson')
    this.#rows = !input.keepsStrays && format === 'csv' ? new StrayRows(table!) : undefined
  }

  examine(whole: Chunk, rowsStart: number): Screened {
    const bytes = Buffer.from(whole.bytes.buffer, whole.bytes.byteOffset, whole.length)
    const strays = new Map<number, string>()
    if (this.#isJson) for (const start of tooDeepIn(bytes, whole.spans)) strays.set(start, TOO_DEEP)
    const { spans = whole.spans, end } = this.#rows?.find(bytes, rowsStart, whole.endsWithinLine, strays) ?? {}
    const chunk = end ? upTo({ ...whole, spans }, end) : { ...whole, spans }
    const isStricter = strays.size > 0 || end !== undefined || (this.#isDecoded && !isUtf8(bytes))
    return { chunk, strays, tableEnd: end?.reason, isStricter }
  }
}

function upTo(chunk: Chunk, { position }: TableEnd): Chunk {
  const spans = chunk.spans!.filter((_, at, all) => all[at - (at % 2)] < position)
  const sourceBytes = chunk.sourceBytes - (chunk.length - position)
  return { ...chunk, length: position, spans, sourceBytes, endsWithinLine: false }
}
