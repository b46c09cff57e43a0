// Rejects an input that is binary, or is not in the expected text encoding.

import { isAscii, isUtf8 } from 'node:buffer'
import { fileTypeFromBuffer } from 'file-type'
import { countNewlines } from '../boundaries/boundaries.js'
import { formatOfName } from '../format.js'
import type { Input } from '../input.js'
import { invalid } from '../options.js'
import type { InputSource } from '../peeking-source.js'
import { openSource } from '../source.js'
import { kindProblem } from './binary-files.js'
import type { Hints, InputHead } from './hints.js'

/** Control characters that do not occur in text. Line ends, tabs and terminal escapes are allowed. */
const isBinary = (byte: number): boolean =>
  byte < 0x20 && (byte < 0x07 || byte > 0x0d) && byte !== 0x1a && byte !== 0x1b

/** Why the bytes are not readable text, or undefined if they are. */
export async function problemOf({ bytes, isEnd }: InputHead, hints: Hints): Promise<string | undefined> {
  const utf16 = utf16Of(bytes)
  if (utf16) return `is ${utf16.toUpperCase()}: specify --encoding ${utf16}`
  if (bytes.some(isBinary)) {
    // Look for a file signature only in binary content, because some signatures are plain letters.
    const type = await fileTypeFromBuffer(bytes)
    if (type) return kindProblem(type.ext, hints)
  }
  // If the user has named the encoding, invalid bytes mean a bad record rather than a different encoding.
  if (hints.encoding !== undefined) return undefined
  const letters = new Letters()
  letters.add(isEnd ? bytes : wholeCharacters(bytes))
  return letters.problemFor(hints)
}

/** A multi-byte UTF-8 character. Some byte pairs in other encodings match too. */
const CHARACTER = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}/g

/** This many characters are enough to determine the encoding. */
const LETTERS_ENOUGH = 200

/** This many lines with stray bytes are bad records, rather than a sign of another encoding. */
const BAD_LINES_MAX = 10

/** A line from its first stray byte. A long line, such as a whole JSON document, matches once for each kilobyte. */
const BAD_LINE = /[\x80-\xff][^\r\n]{0,1000}/g

/** Counts a text's non-ASCII content: valid UTF-8 characters, and stray bytes. */
class Letters {
  #characters = 0
  #strayBytes = 0
  #strayLine = 0
  #badLines = 0
  #lines = 0

  get areEnough(): boolean {
    return this.#characters + this.#strayBytes >= LETTERS_ENOUGH
  }

  /** Why the text is not UTF-8, if it is not. A few stray bytes are tolerated, because they affect only the records that contain them. */
  problemFor({ resume, format, columns, path = '' }: Hints): string | undefined {
    if (this.#strayBytes * 2 <= this.#characters) return undefined
    // A table or document that is loaded once comes from one program, so even one stray byte shows its encoding.
    const isDocument = columns !== undefined || ['csv', 'json'].includes(format ?? formatOfName(path) ?? '')
    // A file that is resumed may have only just begun.
    const isRare = resume || (!isDocument && this.#badLines * BAD_LINES_MAX <= this.#lines)
    if (this.#badLines <= BAD_LINES_MAX && isRare) return undefined
    return `is not UTF-8 (line ${this.#strayLine}): name its encoding, as in --encoding windows-1252 (or gbk, shift_jis …)`
  }

  add(bytes: Buffer): void {
    if (!isAscii(bytes)) {
      const text = bytes.toString('latin1')
      this.#characters += text.match(CHARACTER)?.length ?? 0
      if (!isUtf8(bytes)) {
        const rest = text.replace(CHARACTER, (character) => ' '.repeat(character.length))
        const at = rest.search(/[\x80-\xff]/)
        if (this.#strayBytes === 0 && at !== -1) this.#strayLine = this.#lines + countNewlines(bytes, 0, at) + 1
        this.#strayBytes += rest.match(/[\x80-\xff]/g)?.length ?? 0
        this.#badLines += rest.match(BAD_LINE)?.length ?? 0
      }
    }
    this.#lines += countNewlines(bytes, 0, bytes.length)
  }
}

/** How much of a file is searched for non-ASCII characters. The search runs at several gigabytes per second. */
const SEARCHED_BYTES_MAX = 16 * 1024 * 1024
const SEARCHED_BYTES = 512 * 1024

/** Throws `INVALID_ARGUMENT` if a file's non-ASCII characters, which may come long after its head, are not UTF-8. */
export async function checkNonAscii(input: Input, hints: Hints): Promise<void> {
  const source = await openSource(input, undefined)
  try {
    const problem = (await lettersOf(source))?.problemFor(hints)
    if (problem !== undefined) throw invalid('files', `${input.name} ${problem}; nothing was written`)
  } finally {
    await source.close()
  }
}

/** Counts the non-ASCII content of a source. Returns undefined for binary content, which `problemOf` reports instead. */
async function lettersOf(source: InputSource): Promise<Letters | undefined> {
  const space = Buffer.allocUnsafe(SEARCHED_BYTES)
  const letters = new Letters()
  let keptBytes = 0
  for (let searched = 0; searched < SEARCHED_BYTES_MAX && !letters.areEnough;) {
    const bytesRead = await source.read(space.subarray(keptBytes))
    const bytes = space.subarray(0, keptBytes + bytesRead)
    if (!isAscii(bytes) && bytes.some(isBinary)) return undefined
    const whole = bytesRead === 0 ? bytes : wholeCharacters(bytes)
    letters.add(whole)
    if (bytesRead === 0) break
    keptBytes = bytes.copy(space, 0, whole.length)
    searched += bytesRead
  }
  return letters
}

/** Detects UTF-16 by its byte order mark, or by the zero byte that each Latin letter has in that encoding. */
function utf16Of(bytes: Buffer): 'utf-16le' | 'utf-16be' | undefined {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return 'utf-16le'
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return 'utf-16be'
  const beginning = bytes.subarray(0, 1024)
  const zeros = [0, 0]
  for (const [at, byte] of beginning.entries()) if (byte === 0) zeros[at % 2]++
  const half = beginning.length / 2
  if (zeros[1] > half * 0.7 && zeros[0] < half * 0.1) return 'utf-16le'
  if (zeros[0] > half * 0.7 && zeros[1] < half * 0.1) return 'utf-16be'
  return undefined
}

/** Drops a multi-byte character at the end, which may be incomplete. */
function wholeCharacters(bytes: Buffer): Buffer {
  let end = bytes.length
  while (end > 0 && end > bytes.length - 4 && (bytes[end - 1] & 0xc0) === 0x80) end--
  return end > 0 && bytes[end - 1] >= 0xc0 ? bytes.subarray(0, end - 1) : bytes
}
