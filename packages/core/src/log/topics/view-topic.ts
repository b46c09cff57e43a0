import path from 'node:path'
import type { Region } from '../../format/region.js'
import {
  decodeWatermark,
  decodeWatermarksHeader,
  type Watermark,
  watermarkKey,
  watermarkPositions,
} from '../../format/watermarks-file.js'
import type { FileSystem } from '../../storage/file-system.js'
import { lockHolder } from '../../storage/lock-holder.js'
import { findReadable, type ReadablePlace } from '../readable-end.js'
import { WalCheck } from '../wal/wal-check.js'
import { loadWatermarks } from '../watermarks/watermarks.js'
import { type TopicConfig, TopicStore } from './topic-store.js'

/** The `pid` of watermarks copied from an object store's commit. They are authoritative even without a running writer. */
export const PID_OF_STORE = 0

/** A partition's readable range, and the watermark that it was derived from. */
export interface PartitionView {
  partition: number
  directory: string
  readable: ReadablePlace
  watermark: Watermark | undefined
}

export interface TopicView {
  config: TopicConfig
  partitions: PartitionView[]
}

/**
 * Determines how much of a topic may be read without the lock, with or without a running writer. Read-only. `directory` is the
 * namespace's directory. Throws `UNKNOWN_TOPIC` or `SEGMENT_CORRUPT`.
 */
export function viewTopic(fs: FileSystem, directory: string, name: string, skip = false): TopicView {
  const config = new TopicStore(fs, directory).get(name)
  const { of } = publishedWatermarks(lockHolder(directory), loadWatermarks(fs, directory))
  const partitions: PartitionView[] = []
  const walCheck = new WalCheck(fs)
  for (let partition = 0; partition < config.partitions; partition++) {
    const { watermark, isLive } = of(config, partition)
    const partitionDirectory = path.join(directory, name, String(partition))
    const readable = findReadable({ fs, directory: partitionDirectory, partition, watermark, isLive, skip, walCheck })
    partitions.push({ partition, directory: partitionDirectory, readable, watermark })
  }
  return { config, partitions }
}

export interface PublishedWatermarks {
  /** `isLive` is true if the writer that published the watermark is still running. */
  of(config: TopicConfig, partition: number): { watermark: Watermark | undefined; isLive: boolean }
}

/** Determine `holder` before reading the watermarks, because a writer that has only just started has not published its own yet. */
export function publishedWatermarks(holder: number | undefined, region: Region | undefined): PublishedWatermarks {
  const header = region && decodeWatermarksHeader(region)
  // The lock may be held by a process that does not write, such as `walrus verify`.
  const isHeld = header !== undefined && (header.pid === holder || header.pid === PID_OF_STORE)
  const places = region && watermarkPositions(region)
  return {
    of({ name, createdMs }, partition) {
      const at = places?.get(watermarkKey(name, createdMs, partition))
      const watermark = at === undefined ? undefined : decodeWatermark(region!, at)
      return { watermark, isLive: isHeld && watermark !== undefined && watermark.opening === header?.opening }
    },
  }
}
