// Keeps a backup from being more open than its log.

import fs from 'node:fs'
import path from 'node:path'
import { isName } from '@walrus-log/core'

const GROUP_BITS = 0o070
const OTHER_BITS = 0o007
const READ_AND_ENTER = 0o555

/**
 * Closes the backup's folder to its group and to other users, unless they can read all topics of the log. Both paths are those of a
 * namespace. That folder guards everything below it, so the files of an earlier backup need no change.
 */
export function restrictBackup(directory: string, target: string): void {
  const backup = fs.statSync(target, { throwIfNoEntry: false })
  if (backup === undefined || process.platform === 'win32') return
  const topics = fs.readdirSync(directory).filter(isName)
  const folders = [path.dirname(directory), directory, ...topics.map((name) => path.join(directory, name))]
    .map((folder) => fs.statSync(folder, { throwIfNoEntry: false }))
    .filter((folder): folder is fs.Stats => folder?.isDirectory() === true)
  const admits = ({ mode }: fs.Stats, bits: number): boolean =>
    (mode & bits & READ_AND_ENTER) === (bits & READ_AND_ENTER)
  let mode = backup.mode & 0o7777
  if (!folders.every((folder) => admits(folder, OTHER_BITS))) mode &= ~OTHER_BITS
  if (!folders.every((folder) => admits(folder, folder.gid === backup.gid ? GROUP_BITS : OTHER_BITS)))
    mode &= ~GROUP_BITS
  if (mode === (backup.mode & 0o7777)) return
  try {
    fs.chmodSync(target, mode)
  } catch {
    // The file system has no modes, or the folder belongs to another user, who has chosen its mode.
  }
}
