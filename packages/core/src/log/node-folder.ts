import path from 'node:path'
import { systemErrorCode, WalrusError } from '../errors.js'
import type { FileSystem } from '../storage/file-system.js'

// A cluster node's folder has the format of a log, but its partitions are replicas. Only the node may write to them.

/** Written when a node first starts. */
const IDENTITY_FILE = 'node.json'
/** Marks a log that a cluster has adopted, until its node has started. It is written before the folder is renamed after the node. */
const ADOPTED_FILE = '.adopted'

/** Whether a namespace's directory belongs to a cluster node. False for a backup of a node, whatever the backup is named. */
export function isNodeFolder(fs: FileSystem, directory: string): boolean {
  if (isFile(fs, path.join(directory, IDENTITY_FILE))) return true
  return /^node-\d+$/.test(path.basename(directory)) && isFile(fs, path.join(directory, ADOPTED_FILE))
}

/** Throws `INVALID_ARGUMENT` if the directory belongs to a cluster node. Call it before writing to a log as a single host. */
export function requireNoNodeFolder(fs: FileSystem, directory: string): void {
  if (!isNodeFolder(fs, directory)) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `${directory} belongs to a cluster node, and only that node may write to it; use the cluster (--cluster, or Cluster.connect), or open the folder with readOnly`,
    { field: 'directory' },
  )
}

/** Whether `file` exists and is not a directory. A single-host log may have a topic directory with the same name. */
function isFile(fs: FileSystem, file: string): boolean {
  if (!fs.exists(file)) return false
  try {
    fs.list(file)
    return false
  } catch (error) {
    const code = systemErrorCode(error)
    if (code !== 'ENOTDIR' && code !== 'ENOENT') throw error
    return true
  }
}
