import path from 'node:path'
import { systemErrorCode, WalrusError } from '../errors.js'
import type { FileSystem } from '../storage/file-system.js'
import { readWholeFile } from '../storage/publish-file.js'

// A cluster node's folder has the format of a log, but its partitions are replicas. Only the node may write to them.

/** Written when a node first starts. */
const IDENTITY_FILE = 'node.json'
const IDENTITY_BYTES_MAX = 64 * 1024
/** Marks a log that a cluster has adopted, until its node has started. It is written before the folder is renamed after the node. */
const ADOPTED_FILE = '.adopted'

/** Whether a namespace's directory belongs to a cluster node. False for a backup of a node, whatever the backup is named. */
export function isNodeFolder(fs: FileSystem, directory: string): boolean {
  if (isFile(fs, path.join(directory, IDENTITY_FILE))) return true
  return /^node-\d+$/.test(path.basename(directory)) && isFile(fs, path.join(directory, ADOPTED_FILE))
}

export interface NodeFolder {
  /** Whether the node is the only one in its cluster, and so leads all partitions. */
  isAlone: boolean
  /** The object store that may hold the node's older records. */
  storeUrl?: string | undefined
}

/** Returns undefined if the folder does not belong to a cluster node. */
export function nodeFolderOf(fs: FileSystem, directory: string): NodeFolder | undefined {
  const file = path.join(directory, IDENTITY_FILE)
  if (!isNodeFolder(fs, directory)) return undefined
  // The folder holds a log that a cluster has adopted, but its node has not started yet.
  if (!fs.exists(file)) return { isAlone: true }
  const text = new TextDecoder().decode(readWholeFile(fs, file, IDENTITY_BYTES_MAX))
  try {
    type Identity = { node: number; isFounder: boolean; places?: object; store?: { url: string } }
    const { node, isFounder, places = {}, store } = JSON.parse(text) as Identity
    const ids = Object.keys(places).map(Number)
    return { isAlone: ids.length === 0 ? isFounder : ids.every((id) => id === node), storeUrl: store?.url }
  } catch {
    return { isAlone: false }
  }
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
