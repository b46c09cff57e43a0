import { WalrusError } from '../errors.js'
import { TopicStore } from '../log/topics/topic-store.js'
import type { FileSystem } from '../storage/file-system.js'
import { nodeFolderOf } from './node-copy.js'
import { listedPartitions, missingPartitions } from './whole-backup.js'

const SAFE_WAY =
  "run 'walrus backup TARGET --cluster HOST:PORT' on the running cluster. If these files are all that is left, --partial copies them as they are"

/**
 * Whether the folder is a node's whose files are no cut, so that only its cluster can make a backup. A follower learns late what is
 * committed, and in each partition at another time. Throws `INVALID_ARGUMENT` if the node is known to lack partitions.
 */
export function needsItsCluster(fs: FileSystem, directory: string): boolean {
  const node = nodeFolderOf(fs, directory)
  if (node === undefined || node.isAlone) return false
  const missing = missingPartitions(fs, directory)
  const isEmpty = new TopicStore(fs, directory).list().length === 0
  if (!isEmpty && missing.length === 0) return true
  const what = isEmpty ? 'has no replicas' : `has no replica of ${listedPartitions(missing)}`
  const message = `the node in ${directory} ${what}, so its folder is not a backup of the cluster; ${SAFE_WAY}`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dir' })
}

export function nodeIsNoCut(directory: string, reason: string, cause?: unknown): WalrusError {
  const message = `the files of the node in ${directory} form no consistent cut, and ${reason}; ${SAFE_WAY}`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'dir', cause })
}
