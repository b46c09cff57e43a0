// Decides whether the last line of a file is complete, or is left for a later run.

import { type FileHandle, open } from 'node:fs/promises'
import { RECORD_BYTES_MAX } from '@walrus-log/core'
import { CARRIAGE_RETURN, countNewlines, NEWLINE, replaceReturns } from '../boundaries/boundaries.js'
import { boundariesOfTable } from '../boundaries/boundaries-of.js'
import { encodingOf, type Input } from '../input.js'
import type { Layout } from '../layout.js'
import { tooDeepIn } from '../parse/nesting.js'
import { hasLogName } from '../rotation.js'
import { hasWriter } from './writers.js'

const BLOCK_BYTES = 64 * 1024

/** An unfinished row with more lines than this is assumed to have a stray quote, and does not hold back the rows after it. */
const ROW_LINES_MAX = 100

/** The start of a JSON value whose truncation can be detected. */
const BEGINNING = /^\s*[{["]/

/** A file is considered finished once it has not been written for this long, and has no writer. */
const QUIET_MS = 3_600_000

export const WAITING_NOTE =
  'the last line is not terminated yet, and is left to a later run with --resume, which ingests it once it is terminated, or once the file is closed and has not changed for an hour'

/** A regular file that is not compressed. */
type File = Input & { path: string; sizeBytes: number }

/** A line feed in an encoding. */
export function newlineOf(encoding: string): Buffer {
  return Buffer.from(encoding === 'utf-16le' ? [NEWLINE, 0] : encoding === 'utf-16be' ? [0, NEWLINE] : [NEWLINE])
}

/** The position after the last line end in `bytes`, or 0. The bytes must begin with a whole code unit. */
export function afterLastLine(bytes: Buffer, encoding: string, isOldMac: boolean): number {
  const newline = newlineOf(encoding)
  const ends = isOldMac ? [newline, newline.map((byte) => byte && CARRIAGE_RETURN)] : [newline]
  let after = 0
  for (const end of ends) {
    let at = bytes.lastIndexOf(end)
    while (at > 0 && at % end.length !== 0) at = bytes.lastIndexOf(end, at - 1)
    if (at !== -1) after = Math.max(after, at + end.length)
  }
  return after
}

/**
 * The length of the file, excluding an unterminated last line that may still grow. Without `isResume`, only a line of incomplete JSON or of
 * a file with a log's name is expected to grow.
 */
export async function wholeLinesBytes(file: File, layout: Layout, isResume: boolean): Promise<number> {
  const { path, sizeBytes } = file
  const { format, table, isReformatted, isOldMac } = layout
  if (format === 'json' || isReformatted) return sizeBytes
  const isJsonLines = format !== 'lines' && table === undefined
  const isPlain = file.encoding === undefined && !isOldMac
  if (!isResume && !(isPlain && (isJsonLines || (format === 'lines' && hasLogName(path))))) return sizeBytes
  const handle = await open(path, 'r')
  try {
    const { mtimeMs, ctimeMs } = await handle.stat()
    // The time of modification may have been copied from a host with a wrong clock.
    const isQuiet = Math.min(mtimeMs, ctimeMs) < Date.now() - QUIET_MS
    let start = await lastLineStart(handle, file, isOldMac)
    const hasQuotes = table?.quote === 'around' && newlineOf(encodingOf(file)).length === 1
    if (hasQuotes && !isQuiet) start = await lastRowStart(handle, file, layout, start)
    if (start === sizeBytes) return sizeBytes
    if (isJsonLines && sizeBytes - start <= RECORD_BYTES_MAX) {
      const line = new TextDecoder(file.encoding).decode(await read(handle, start, sizeBytes))
      if (BEGINNING.test(line) ? isFinal(line) : !isResume) return sizeBytes
    }
    return isQuiet && !(await hasWriter(path)) ? sizeBytes : start
  } finally {
    await handle.close()
  }
}

async function lastLineStart(handle: FileHandle, file: File, isOldMac: boolean): Promise<number> {
  const { sizeBytes, holeBytes = 0 } = file
  for (let end = sizeBytes; end > holeBytes;) {
    // Blocks begin at even positions, as the code units of UTF-16 do.
    const start = Math.max(end - BLOCK_BYTES - (end % 2), holeBytes)
    const after = afterLastLine(await read(handle, start, end), encodingOf(file), isOldMac)
    if (after > 0) return start + after
    end = start
  }
  return holeBytes
}

/** The position after the last complete row before `to`. A quoted field may contain newlines, so this takes a scan from the first row. */
async function lastRowStart(handle: FileHandle, file: File, layout: Layout, to: number): Promise<number> {
  const { holeBytes = 0 } = file
  const boundaries = boundariesOfTable(layout.table!)
  // The header's length excludes a byte order mark, and is that of UTF-8.
  const isMarked = (await read(handle, holeBytes, holeBytes + 3)).toString() === '\ufeff'
  let start = holeBytes + (encodingOf(file) === 'utf-8' ? layout.headBytes + (isMarked ? 3 : 0) : 0)
  // The bytes from `start` that have been scanned.
  let row: Buffer = Buffer.alloc(0)
  while (start + row.length < to) {
    const from = start + row.length
    const bytes = Buffer.concat([row, await read(handle, from, Math.min(from + BLOCK_BYTES * 16, to))])
    if (bytes.length === row.length) break
    if (layout.isOldMac) replaceReturns(bytes)
    let end = boundaries.last(bytes, row.length, bytes.length)
    const strayEnd = end === -1 && bytes.length > RECORD_BYTES_MAX ? boundaries.giveUp() : undefined
    if (strayEnd !== undefined) end = Math.max(strayEnd, boundaries.last(bytes, strayEnd, bytes.length))
    end = Math.max(end, 0)
    boundaries.rebase(end)
    start += end
    row = bytes.subarray(end)
  }
  return countNewlines(row, 0, row.length) > ROW_LINES_MAX ? to : Math.min(start, to)
}

async function read(handle: FileHandle, from: number, to: number): Promise<Buffer> {
  const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(to - from), 0, to - from, from)
  return buffer.subarray(0, bytesRead)
}

/** Whether no further text can make the line a record, or change it. */
function isFinal(text: string): boolean {
  if (tooDeepIn(Buffer.from(text), undefined).length > 0) return true
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
