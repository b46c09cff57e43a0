import { WalrusError } from '../errors.js'
import { nodeFolderOf } from '../log/node-folder.js'
import { TopicStore } from '../log/topics/topic-store.js'
import type { FileSystem } from '../storage/file-system.js'
import { listedPartitions, missingPartitions } from './whole-backup.js'

const SAFE_WAY =
  "run 'walrus backup TARGET --cluster HOST:PORT' on the running cluster. If these files are all that is left, --partial copies them as they are"

/**
 * Whether the folder belongs to a node that can only be backed up through its cluster. Its files are not a consistent cut, because a
 * follower learns of commits late, and at a different time for each partition. Throws `INVALID_ARGUMENT` if the node is known to lack
 * partitions.
 */
export function needsClusterBackup(fs: FileSystem, directory: string): boolean {
  const node = nodeFolderOf(fs, directory)
  if (node === undefined || node.isAlone) return false
  const missing = missingPartitions(fs, directory)
  const isEmpty = new TopicStore(fs, directory).list().length === 0
  if (!isEmpty && missing.length === 0) return true
  const what = isEmpty ? 'has no replicas' : `has no replica of ${listedPartitions(missing)}`
  const message = `the node in ${directory} ${what}, so its folder is not a backup of the cluster; ${SAFE_WAY}`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dir' })
}

export function clusterBackupRequiredError(directory: string, reason: string, cause?: unknown): WalrusError {
  const message = `the files of the node in ${directory} do not form a consistent cut, and ${reason}; ${SAFE_WAY}`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'dir', cause })
}
