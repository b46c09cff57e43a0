// A log trusts that its sealed segments and settings were synced before they got their names. That is false for a copy, because `cp`,
// `rsync` and `tar` sync nothing. So the first writer of a copy syncs all of it.
//
// A backup has no `watermarks` file. In any other copy that file has another inode or birth time than in the original. An empty marker in
// `.partitions` names those of the file with which the directory was last synced, so an ordinary restart syncs nothing.

import { statSync } from 'node:fs'
import path from 'node:path'
import { WATERMARKS_FILE } from '../format/watermarks-file.js'
import { LOCK_FILE, SHARED_FOLDER } from '../storage/directory-lock.js'
import type { FileSystem } from '../storage/file-system.js'
import { GIT_IGNORE_FILE } from '../storage/git-ignore.js'
import { removeIfExists } from '../storage/publish-file.js'
import { syncFoundDirectory, syncFoundTree } from '../storage/sync-found.js'
import { createIfRoom, PARTITIONS_FOLDER } from './topics/known-partitions.js'

const MARKER_PREFIX = '.durable-'

/** Returns an id that survives writes, renames and reboots, but not copying. Undefined if the file has none. */
export type Identify = (file: string) => string | undefined

/** Leaves out the device number, which a reboot may change. */
const identifyOnDisk: Identify = (file) => {
  try {
    const { ino, birthtimeNs } = statSync(file, { bigint: true })
    return `${ino}-${birthtimeNs}`
  } catch {
    return undefined
  }
}

function markerOf(namespace: string, identify: Identify): string | undefined {
  const id = identify(path.join(namespace, WATERMARKS_FILE))
  return id && path.join(namespace, PARTITIONS_FOLDER, MARKER_PREFIX + id)
}

/** Whether a namespace's directory is new, or known to be durable. */
export function isDurable(fs: FileSystem, namespace: string, identify = identifyOnDisk): boolean {
  if (fs.exists(markerOf(namespace, identify) ?? path.join(namespace, WATERMARKS_FILE))) return true
  return isEmptyLog(fs, namespace)
}

/** Whether a namespace's directory has only the files that precede a log's own. */
export const isEmptyLog = (fs: FileSystem, namespace: string): boolean =>
  fs.list(namespace).every((name) => [LOCK_FILE, SHARED_FOLDER, GIT_IGNORE_FILE].includes(name))

/** Makes a namespace's directory durable, unless it is known to be. Call it under the lock, before `openWatermarks`. */
export function syncIfCopied(fs: FileSystem, namespace: string, identify = identifyOnDisk): void {
  if (isDurable(fs, namespace, identify)) return
  syncFoundTree(fs, namespace)
  // The copy may have created any number of its parents.
  for (let at = path.resolve(namespace); at !== path.dirname(at); at = path.dirname(at))
    syncFoundDirectory(fs, path.dirname(at))
}

/** Call it after `syncIfCopied` and `openWatermarks`. The marker is not synced, because its loss only makes the next open sync again. */
export function noteDurable(fs: FileSystem, namespace: string, identify = identifyOnDisk): void {
  const marker = markerOf(namespace, identify)
  const folder = path.join(namespace, PARTITIONS_FOLDER)
  if (marker === undefined || fs.exists(marker) || !fs.exists(folder)) return
  for (const name of fs.list(folder)) if (name.startsWith(MARKER_PREFIX)) removeIfExists(fs, path.join(folder, name))
  createIfRoom(fs, marker)
}
