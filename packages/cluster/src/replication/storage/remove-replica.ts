// Frees the disk space of a replica that has moved to another node. node/moved-replicas.ts decides when that is safe.

import {
  beginPartition,
  type FileSystem,
  findReadable,
  forgetWatermark,
  markMoved,
  systemErrorCode,
  type WatermarkEntry,
} from '@walrus-log/core'
import { SyncedOffset } from './synced-offset.js'

export interface RemovalRequest {
  /** The node's folder. */
  log: string
  partition: number
  markFile: string
  watermark: WatermarkEntry
  /** If the replica has any record at or after this offset, its files are kept. */
  keptFrom: number | null
}

/**
 * Leaves an empty replica, which keeps its fence and any files that were set aside as corrupt. The synced offset and the watermark are
 * cleared first, so a crash leaves a shorter replica, never one that looks corrupt.
 */
export function removeReplica(fs: FileSystem, directory: string, request: RemovalRequest): void {
  const { log, partition, markFile, watermark, keptFrom } = request
  if (!fs.exists(directory) || (keptFrom !== null && endOf(fs, directory, partition) > keptFrom)) return
  // Mark the replica as moved, so that a backup of the node's folder does not mistake it for an empty partition.
  markMoved(fs, directory)
  const mark = new SyncedOffset(fs, markFile)
  try {
    mark.load()
    mark.lower(0)
  } finally {
    mark.close()
  }
  forgetWatermark(fs, log, watermark)
  beginPartition(fs, directory, { offset: 0, producers: [], offsetPurged: 0 })
}

/** Returns the replica's end offset, or infinity if the files are corrupt, because they could then contain any offset. */
function endOf(fs: FileSystem, directory: string, partition: number): number {
  try {
    return findReadable({ fs, directory, partition, watermark: undefined, isLive: false, skip: false }).offset
  } catch (error) {
    if (systemErrorCode(error) !== 'SEGMENT_CORRUPT') throw error
    return Number.POSITIVE_INFINITY
  }
}
