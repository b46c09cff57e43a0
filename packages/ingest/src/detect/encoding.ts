// Refuses an input whose head is not text in the expected encoding. Walrus never chooses an encoding for the user.

import { isUtf8 } from 'node:buffer'
import { formatOfName } from '../format.js'
import { invalid } from '../options.js'
import type { Hints, InputHead } from './hints.js'
import { pipeCommand } from './pipe-command.js'

/** The first bytes of each compressed format, and a command that decompresses it to standard output. */
const UNPACKERS = [
  { name: 'gzip', signature: '\x1f\x8b', command: 'zcat' },
  { name: 'bzip2', signature: 'BZh', command: 'bzcat' },
  { name: 'xz', signature: '\xfd7zXZ', command: 'xzcat' },
  { name: 'zstd', signature: '\x28\xb5\x2f\xfd', command: 'zstdcat' },
  { name: 'lz4', signature: '\x04\x22\x4d\x18', command: 'lz4cat' },
  { name: 'zip', signature: 'PK\x03\x04', command: 'unzip -p' },
]

/** These files are zip archives, but unpacking them does not help. */
const SPREADSHEET = /\.(?:xlsx|ods)$/i

/** NUL between characters, as in UTF-16, or padding around a field, as in a database or a tar file. A hole in a log is neither. */
const BINARY = /(?:\0[^\0]){3}|\0{4}[^\0\n]+\0{4}/
const BINARY_WITHIN_BYTES = 1024

/** A log's head may have this many lines with stray bytes, which are rejected singly. More are a sign of another encoding. */
const STRAY_LINES_MAX = 10

const NOT_TEXT = 'is not text: save a spreadsheet or a database as CSV or JSON first'

/** Tells the user how to name an encoding. */
export const encodingAdvice = (example: string): string =>
  `name its encoding, as in --encoding ${example} (in ingest(), the option encoding)`

/** Throws `INVALID_ARGUMENT` unless the head, which has been decoded, is text. Returns false if it needs more bytes. */
export function isText({ bytes, isEnd, isLast }: InputHead, hints: Hints): boolean {
  const refused = (problem: string): Error => invalid('files', `${hints.name} ${problem}; nothing was written`)
  const raw = bytes.toString('latin1')
  // U+FFFE is a byte order mark that was decoded in the wrong order.
  if (raw.startsWith('\xef\xbf\xbe')) throw refused('is UTF-16 of the other byte order: change --encoding')
  if (raw.startsWith('\xff\xfe')) throw refused(`is UTF-16LE: ${encodingAdvice('utf-16le')}`)
  if (raw.startsWith('\xfe\xff')) throw refused(`is UTF-16BE: ${encodingAdvice('utf-16be')}`)
  if (hasUtf8Mark(bytes, hints)) throw refused('is UTF-8, as its byte order mark shows: leave out --encoding')
  const isBinary = !hints.isBegun && BINARY.test(raw.slice(0, BINARY_WITHIN_BYTES))
  // The head may end within a character.
  const whole = isEnd ? bytes : bytes.subarray(0, bytes.findLastIndex((byte) => byte < 0x80) + 1)
  if (!isBinary && isUtf8(whole)) return true

  if (SPREADSHEET.test(hints.path ?? '')) throw refused(NOT_TEXT)
  const unpacker = UNPACKERS.find(({ signature }) => raw.startsWith(signature))
  if (unpacker) {
    const todo = hints.resume
      ? 'unpack it into a file and ingest that file, or leave it out'
      : `unpack it first, as in ${pipeCommand(unpacker.command, hints)}`
    throw refused(`is compressed with ${unpacker.name}: ${todo}`)
  }
  if (isBinary) throw refused(`${NOT_TEXT}. If it is UTF-16, ${encodingAdvice('utf-16le')}`)
  // If the user has named the encoding, invalid bytes mean a bad record rather than a different encoding.
  if (hints.encoding !== undefined) return true

  const lines = raw
    .slice(0, whole.length)
    .trimEnd()
    .split(/\r\n?|\n/)
  const strayLines = lines.flatMap((line, index) => (isUtf8(Buffer.from(line, 'latin1')) ? [] : index + 1))
  if (strayLines.length <= strayLinesMax(lines.length - strayLines.length, hints)) return true
  if (!isLast && strayLines.length <= strayLinesMax(Number.POSITIVE_INFINITY, hints)) return false
  if (raw.includes('\0')) throw refused(`${NOT_TEXT}. If it is text, ${encodingAdvice('utf-8')}`)
  throw refused(
    `is not UTF-8 (line ${strayLines[0]}): ${encodingAdvice('windows-1252')}. With --encoding utf-8, only the invalid records are rejected`,
  )
}

/** Whether the text begins with what another encoding makes of UTF-8's byte order mark. */
function hasUtf8Mark(text: Buffer, { encoding, isBegun }: Hints): boolean {
  if (encoding === undefined || isBegun) return false
  const mark = Buffer.from(new TextDecoder(encoding).decode(Buffer.from('\ufeff'), { stream: true }))
  return mark.length > 0 && mark.equals(text.subarray(0, mark.length))
}

function strayLinesMax(validLines: number, { resume, format, columns, path = '' }: Hints): number {
  // A file that is resumed may have only just begun.
  if (resume) return STRAY_LINES_MAX
  // A table or document that is loaded once comes from one program, so even one stray byte shows its encoding.
  const isDocument = columns !== undefined || ['csv', 'json'].includes(format ?? formatOfName(path) ?? '')
  return isDocument ? 0 : Math.min(Math.ceil(validLines / 9), STRAY_LINES_MAX)
}
