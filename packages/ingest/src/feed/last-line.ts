import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { NEWLINE } from '../boundaries/boundaries.js'
import type { Format } from '../format.js'
import { logOf } from '../rotation.js'

/** A last line that is longer than this is assumed to be complete. */
const LINE_BYTES_MAX = 1024 * 1024

/** The start of a JSON value whose truncation can be detected. */
const BEGINNING = /^\s*[{["]/

/** A rotated log is considered complete once it has not been written for this long. */
const RENAMED_MS = 3_600_000

/**
 * The length of the file, excluding the last line if it seems to be unfinished. A line is considered unfinished if it has no newline and is
 * either incomplete JSON or part of a log file.
 */
export async function wholeLinesBytes(path: string, sizeBytes: number, format: Format): Promise<number> {
  const isLog = format === 'lines' && logOf(path) !== undefined
  if (sizeBytes === 0 || (format !== 'ndjson' && !isLog)) return sizeBytes
  const handle = await open(path, 'r')
  try {
    const isRenamed = logOf(path) !== undefined && logOf(path) !== join(path)
    if (isRenamed && (await handle.stat()).mtimeMs < Date.now() - RENAMED_MS) return sizeBytes
    const length = Math.min(sizeBytes, LINE_BYTES_MAX)
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(length), 0, length, sizeBytes - length)
    const newline = buffer.lastIndexOf(NEWLINE, bytesRead - 1)
    const line = buffer.toString('utf8', newline + 1, bytesRead)
    const isComplete =
      line.trim() === '' ||
      (newline === -1 && length < sizeBytes) ||
      (!isLog && (!BEGINNING.test(line) || isJson(line)))
    return isComplete ? sizeBytes : sizeBytes - (bytesRead - newline - 1)
  } finally {
    await handle.close()
  }
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}
