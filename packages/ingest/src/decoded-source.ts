import { type InputSource, PeekingSource } from './peeking-source.js'

/** How many bytes are transcoded at a time. */
const DECODED_BYTES = 64 * 1024

/** U+FFFD. These patterns match UTF-8, with one character for each byte. */
const REPLACEMENT = /\xef\xbf\xbd/g
const REPLACEMENT_OR_C1_CONTROL = /\xef\xbf\xbd|\xc2[\x80-\x9f]/g

/**
 * What Node's decoder makes of bytes that it does not know, where that is more than U+FFFD. The Hangul that code page 949 adds to EUC-KR
 * begins with a control character, and the Hong Kong characters of Big5 become private ones, from U+E000 to U+F8FF.
 */
const UNKNOWN: Record<string, RegExp> = {
  'euc-kr': REPLACEMENT_OR_C1_CONTROL,
  'euc-jp': REPLACEMENT_OR_C1_CONTROL,
  big5: /\xef\xbf\xbd|\xc2\x80|(?:\xee.|\xef[\x80-\xa3])./g,
}

/** A byte that never occurs in UTF-8. */
const INVALID_BYTE = 0xff

/**
 * Converts text from another encoding to UTF-8. Each character that stands for unknown bytes becomes invalid UTF-8 of the same length, so that the parsers
 * reject its record, and chunks end where they would with the character.
 */
export class DecodedSource extends PeekingSource {
  readonly #source: InputSource
  readonly #decoder: InstanceType<typeof TextDecoder>
  readonly #encoded = new Uint8Array(DECODED_BYTES)
  #text: Buffer = Buffer.alloc(0)
  #isEnd = false
  #lenientBytes: number

  /** The first `lenientBytes` of the source keep such characters. */
  constructor(source: InputSource, encoding: string, lenientBytes: number) {
    super()
    this.#lenientBytes = lenientBytes
    this.#source = source
    this.#decoder = new TextDecoder(encoding)
  }

  override get missingBytes(): number {
    return this.#source.missingBytes
  }

  protected override arrivalOfMore(): Promise<void> | undefined {
    return this.#text.length > 0 ? undefined : this.#source.arrival()
  }

  protected override async readMore(space: Uint8Array): Promise<number> {
    while (this.#text.length === 0 && !this.#isEnd) {
      const lenientBytes = this.#lenientBytes
      const bytesRead = await this.#source.read(this.#encoded.subarray(0, lenientBytes || undefined))
      this.#isEnd = bytesRead === 0
      // The lenient bytes were once the whole file, so a character that they leave incomplete is replaced with them.
      const stream = !this.#isEnd && bytesRead !== lenientBytes
      this.#text = Buffer.from(this.#decoder.decode(this.#encoded.subarray(0, bytesRead), { stream }))
      if (lenientBytes > 0) this.#lenientBytes -= bytesRead
      else invalidate(this.#text, UNKNOWN[this.#decoder.encoding] ?? REPLACEMENT)
    }
    const bytesRead = this.#text.copy(space)
    this.#text = this.#text.subarray(bytesRead)
    return bytesRead
  }

  override close(): Promise<void> {
    return this.#source.close()
  }
}

function invalidate(text: Buffer, characters: RegExp): void {
  for (const { 0: bytes, index } of text.toString('latin1').matchAll(characters))
    text.fill(INVALID_BYTE, index, index + bytes.length)
}
