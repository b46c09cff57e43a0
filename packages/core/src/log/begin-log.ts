import { WATERMARKS_FILE, type WatermarksHeader } from '../format/watermarks-file.js'
import type { FileSystem } from '../storage/file-system.js'
import { replaceFile } from '../storage/publish-file.js'
import { isEmptyLog } from './copied-log.js'
import { encodeLogId, LOG_ID_FILE } from './log-id.js'
import { beginKnownPartitions } from './topics/known-partitions.js'
import { encodeNewWatermarks } from './watermarks/watermarks.js'

/**
 * Creates the files of a new log, which share one sync of its directory. Returns false, and changes nothing, unless the directory is empty
 * and the file system supports that. If it is interrupted, the next open syncs what it finds, and adds the rest: see `syncIfCopied`.
 */
export function maybeBeginLog(fs: FileSystem, namespace: string, id: string, header: WatermarksHeader): boolean {
  if (fs.makeUnsyncedDirectory === undefined || !isEmptyLog(fs, namespace)) return false
  beginKnownPartitions(fs, namespace, header.opening)
  replaceFile(fs, namespace, LOG_ID_FILE, encodeLogId(id))
  replaceFile(fs, namespace, WATERMARKS_FILE, encodeNewWatermarks(header))
  fs.syncDirectory(namespace)
  return true
}
