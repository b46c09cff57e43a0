import path from 'node:path'
import type { Region } from '../../format/region.js'
import {
  decodeWatermark,
  decodeWatermarksHeader,
  type Watermark,
  watermarkKey,
  watermarkPositions,
} from '../../format/watermarks-file.js'
import { isDeepEqual } from '../../realms.js'
import type { FileSystem } from '../../storage/file-system.js'
import { lockHolder, mayHoldUnseen } from '../../storage/lock-holder.js'
import { nodeFolderOf } from '../node-folder.js'
import { findReadable, type ReadablePlace } from '../readable-end.js'
import { WalCheck } from '../wal/wal-check.js'
import { loadWatermarks } from '../watermarks/watermarks.js'
import { isSynced } from './topic-owner.js'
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
 * Determines how much of a topic may be read without the lock, with or without a running writer. Changes no file. `directory` is the
 * namespace's directory. Throws `UNKNOWN_TOPIC` or `SEGMENT_CORRUPT`.
 *
 * A stopped node does not know whether its cluster has committed its last records, or replaced them. They count only with `hasUncommitted`,
 * or if the node is its cluster's only one.
 */
export function viewTopic(
  fs: FileSystem,
  directory: string,
  name: string,
  skip = false,
  hasUncommitted = false,
): TopicView {
  const config = new TopicStore(fs, directory).get(name)
  const walCheck = new WalCheck(fs)
  const isReplica = !hasUncommitted && nodeFolderOf(fs, directory)?.isAlone === false
  const common = { fs, skip, walCheck, isReplica, mayBeUnsynced: !isSynced(config.durability) }
  const view = ({ of }: PublishedWatermarks, partition: number, isTailProvisional: boolean): PartitionView => {
    const { watermark, isLive } = of(config, partition)
    const place = { partition, directory: path.join(directory, name, String(partition)), watermark }
    return { ...place, readable: findReadable({ ...common, ...place, isLive, isTailProvisional }) }
  }
  const load = (): PublishedWatermarks => publishedWatermarks(lockHolder(directory), loadWatermarks(fs, directory))
  const before = load()
  const partitions = Array.from({ length: config.partitions }, (_, at) => view(before, at, before.mayHaveUnseenWriter))
  const isPastWatermark = ({ readable, watermark }: PartitionView): boolean =>
    readable.offset > (watermark?.offset ?? 0)
  if (!partitions.some(isPastWatermark)) return { config, partitions }
  // A watermark that has moved reveals a writer. The scan may have found its writes in progress, which it can still withdraw.
  const after = load()
  for (const { partition, watermark } of partitions)
    if (!isDeepEqual(after.of(config, partition).watermark, watermark))
      partitions[partition] = view(after, partition, true)
  return { config, partitions }
}

export interface PublishedWatermarks {
  /** Whether the last writer may still be running, on a system that does not report who holds a lock. */
  mayHaveUnseenWriter: boolean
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
    mayHaveUnseenWriter: header !== undefined && !isHeld && mayHoldUnseen(header.pid, header.openedMs),
    of({ name, createdMs }, partition) {
      const at = places?.get(watermarkKey(name, createdMs, partition))
      const watermark = at === undefined ? undefined : decodeWatermark(region!, at)
      return { watermark, isLive: isHeld && watermark !== undefined && watermark.opening === header?.opening }
    },
  }
}
