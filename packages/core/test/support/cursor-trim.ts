import { firstOffsetAfterTrim, trimCursorLog } from '#core/cursor/cursor-store.js'
import { writeState } from '#core/log/state-file.js'
import type { FileSystem } from '#core/storage/file-system.js'

/** Trims a cursor log in one thread, with the host's steps. Returns the number of removed segments. */
export function trimCursorsBefore(fs: FileSystem, directory: string, before: number): number {
  const offsetFirst = firstOffsetAfterTrim(fs, directory, before)
  if (offsetFirst === undefined) return 0
  writeState(fs, directory, { offsetFirst })
  return trimCursorLog(fs, directory)
}
