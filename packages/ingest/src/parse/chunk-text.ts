import { isAscii, isUtf8 } from 'node:buffer'

/** Why a record that fails `isValid` is rejected. `DecodedSource` turns the invalid bytes of other encodings into invalid UTF-8. */
export const INVALID_TEXT =
  'not valid UTF-8, or not valid in the given --encoding; iconv converts others, such as CP949'

/** The text of a chunk. The encoding is checked once for the whole chunk, and per record only if that check fails. */
export class ChunkText {
  readonly bytes: Buffer
  /** See `ParserInput`. */
  readonly strays: ReadonlyMap<number, string> | undefined
  readonly #isAscii: boolean
  readonly #isUtf8: boolean

  constructor(bytes: Uint8Array, length: number, strays?: ReadonlyMap<number, string>) {
    this.strays = strays
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, length)
    this.#isAscii = isAscii(this.bytes)
    this.#isUtf8 = this.#isAscii || isUtf8(this.bytes)
  }

  /** Whether the range is valid UTF-8. It must begin and end at character boundaries. */
  isValid(start: number, end: number): boolean {
    return this.#isUtf8 || isUtf8(this.bytes.subarray(start, end))
  }

  text(start: number, end: number): string {
    return this.bytes.toString(this.#isAscii ? 'latin1' : 'utf8', start, end)
  }
}
