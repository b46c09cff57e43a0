import path from 'node:path'
import { WalrusError } from '../errors.js'
import { WATERMARKS_FILE } from '../format/watermarks-file.js'
import { isNodeFolder } from '../log/node-folder.js'
import { TopicStore } from '../log/topics/topic-store.js'
import { segmentBases } from '../segment/segment-name.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, removeIfExists } from '../storage/publish-file.js'

/** This file marks a backup whose partitions may have been copied at different moments. */
export const INCOMPLETE_FILE = '.incomplete'
const INCOMPLETE_TEXT = 'This backup is not one consistent cut. Run the backup again.\n'

/** The staging folder of the next backup, and the file that marks it as complete. See `staged-backup.ts`. */
export const STAGE_FOLDER = '.next'
export const READY_FILE = '.ready'

/** Marks a backup that was copied from a stopped node's files. Such a backup is complete, but may not be a consistent cut. */
const STOPPED_NODE_FILE = '.stopped-node'

export const stoppedNodeWarning = (directory: string): string =>
  `${directory} is a copy of a stopped node's files. It lacks topics without a replica on that node, and unless the cluster was idle when the node stopped, it may not be a consistent cut; prefer a backup created with 'walrus backup TARGET --cluster HOST:PORT'`

export const isIncomplete = (fs: FileSystem, directory: string): boolean =>
  fs.exists(path.join(directory, INCOMPLETE_FILE))

/** Call before the first change to the backup. The marker is durable on return. */
export function markIncomplete(fs: FileSystem, directory: string): void {
  publishFile(fs, directory, INCOMPLETE_FILE, Buffer.from(INCOMPLETE_TEXT))
}

export function markComplete(fs: FileSystem, directory: string, isOfStoppedNode = false): void {
  if (isOfStoppedNode) publishFile(fs, directory, STOPPED_NODE_FILE, Buffer.from(`${stoppedNodeWarning('This')}\n`))
  else removeIfExists(fs, path.join(directory, STOPPED_NODE_FILE))
  removeIfExists(fs, path.join(directory, INCOMPLETE_FILE))
  fs.syncDirectory(directory)
}

/** Marks the folder of a replica that has moved to another node. Ignored once the folder has segments again. */
const MOVED_FILE = '.moved'

/** Call before the replica's records are removed. The marker is durable on return. */
export function markMoved(fs: FileSystem, partitionDirectory: string): void {
  publishFile(fs, partitionDirectory, MOVED_FILE, Buffer.from('This replica was moved to another node.\n'))
}

function isMissing(fs: FileSystem, partitionDirectory: string): boolean {
  if (!fs.exists(partitionDirectory)) return true
  const names = fs.list(partitionDirectory)
  return names.includes(MOVED_FILE) && segmentBases(names).length === 0
}

/** The partitions that have no folder or have moved away, as `topic/partition`. Covers all topics unless `topic` is set. */
export function missingPartitions(fs: FileSystem, directory: string, topic?: string): string[] {
  const store = new TopicStore(fs, directory)
  return (topic === undefined ? store.list() : [store.get(topic)]).flatMap(({ name, partitions }) =>
    Array.from({ length: partitions }, (_, partition) => partition)
      .filter((partition) => isMissing(fs, store.partitionDirectory(name, partition)))
      .map((partition) => `${name}/${partition}`),
  )
}

const LISTED_MAX = 8

export function listedPartitions(names: readonly string[]): string {
  const more = names.length > LISTED_MAX ? ` and ${names.length - LISTED_MAX} more` : ''
  return `${names.length === 1 ? 'partition' : 'partitions'} ${names.slice(0, LISTED_MAX).join(', ')}${more}`
}

/**
 * Throws `INVALID_ARGUMENT` if the backup is not a consistent cut, or lacks a partition of `topic` (by default, of any topic). May return a
 * warning for the user.
 */
export function requireWholeBackup(fs: FileSystem, directory: string, topic?: string): string | undefined {
  const refused = (reason: string): WalrusError =>
    new WalrusError(
      'INVALID_ARGUMENT',
      `${directory} ${reason}; use a complete backup ('walrus backup TARGET --cluster HOST:PORT' creates one of a cluster), or adopt or restore it with --partial to accept it as it is`,
      { field: 'dir' },
    )
  if (isIncomplete(fs, directory) && fs.exists(path.join(directory, STAGE_FOLDER, READY_FILE))) {
    const message = `${directory} is a complete backup whose last files are not in place yet; run the backup again, or open it once with Walrus.open`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dir' })
  }
  if (isIncomplete(fs, directory))
    throw refused('is not one consistent cut: its backup was interrupted, or created with --partial')
  if (topic === undefined) new TopicStore(fs, directory).requireAllSettings()
  // A backup has a folder for every partition, but a live log creates them on first use. Only a live log has watermarks.
  const isLog = fs.exists(path.join(directory, WATERMARKS_FILE)) && !isNodeFolder(fs, directory)
  const missing = isLog ? [] : missingPartitions(fs, directory, topic)
  if (missing.length > 0) throw refused(`lacks ${listedPartitions(missing)}`)
  return fs.exists(path.join(directory, STOPPED_NODE_FILE)) ? stoppedNodeWarning(directory) : undefined
}
