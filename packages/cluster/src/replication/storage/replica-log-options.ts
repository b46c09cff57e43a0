// The options of a replica's files, shared by `ReplicaLog` and its parts.

import type { FileSystem } from '@walrus-log/core'
import type { ReplicaStorage } from './replica-storage.js'

export interface ReplicaLogOptions {
  fs: FileSystem
  directory: string
  partition: number
  /** These two are looked at for each batch, so they may change. */
  segmentBytes: number
  segmentEntries?: number
  now: () => number
  /** File outside of the directory that says how far the log was synced; left out: a log that ends too early is not noticed. */
  markFile?: string
  /** No producer with a name ever writes in it, and nothing is kept of any. */
  isNameless?: boolean
  /** Another thread seals the segments in `rolled`, and removes forgotten ones: see `Upkeep`. */
  hasUpkeep?: boolean
  /** What the replicas of this thread share. Without it, the log syncs by itself. */
  storage?: ReplicaStorage
}
