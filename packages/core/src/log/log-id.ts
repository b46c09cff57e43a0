import path from 'node:path'
import { isDiskFull } from '../errors.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, readWholeFile } from '../storage/publish-file.js'

/** Uniquely identifies a namespace's log. Copies of the log share the id. */
export const LOG_ID_FILE = 'log.id'
const LOG_ID = /^[0-9a-f]{32}\n$/

export const encodeLogId = (id: string): Uint8Array => Buffer.from(`${id}\n`, 'latin1')

/** Returns undefined if the file is damaged or missing, as in a log last written by a release without ids. */
export function loadLogId(fs: FileSystem, directory: string): string | undefined {
  const file = path.join(directory, LOG_ID_FILE)
  if (!fs.exists(file)) return undefined
  const text = Buffer.from(readWholeFile(fs, file, 64)).toString('latin1')
  return LOG_ID.test(text) ? text.trimEnd() : undefined
}

/** Writes `id` unless the log already has one. If the disk is full, a later open writes the id. */
export function ensureLogId(fs: FileSystem, directory: string, id: string): void {
  if (loadLogId(fs, directory) !== undefined) return
  try {
    publishFile(fs, directory, LOG_ID_FILE, encodeLogId(id))
  } catch (error) {
    if (!isDiskFull(error)) throw error
  }
}
