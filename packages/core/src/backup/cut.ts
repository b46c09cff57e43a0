import path from 'node:path'
import { CURSOR_TOPIC } from '../cursor/cursor-store.js'
import { isWalrusError, systemErrorCode, WalrusError } from '../errors.js'
import type { Region } from '../format/region.js'
import { loadRegistry, type ProducerRegistry } from '../log/producers/producer-registry.js'
import { loadState } from '../log/state-file.js'
import { isName } from '../log/topics/names.js'
import { CONFIG_FILE, type TopicConfig, TopicStore } from '../log/topics/topic-store.js'
import {
  type PartitionView,
  type PublishedWatermarks,
  publishedWatermarks,
  viewTopic,
} from '../log/topics/view-topic.js'
import { loadWatermarks } from '../log/watermarks/watermarks.js'
import { isDeepEqual } from '../realms.js'
import type { FileSystem } from '../storage/file-system.js'
import { lockHolder } from '../storage/lock-holder.js'
import { type FileBudget, PinnedPartition } from './pinned-partition.js'

// A cut is the whole log at one moment: whatever was acknowledged before one of its records was written is in it too.
//
// 1. Pin the files and first offsets. Every trim and compaction that they show rests on records that are acknowledged already.
// 2. Read the watermarks until two reads agree. A writer publishes its watermark before it acknowledges, and watermarks only rise,
//    so all of them held at once, between the two reads.
// 3. Read the names of producers, so that none is missing that has written in the cut.
// 4. Begin again if a topic or a writer came or went meanwhile.

export interface CutOptions {
  fs: FileSystem
  /** The namespace's directory, whether or not a process writes there. */
  directory: string
  /** The folder in which the caller already has this sealed segment, which then needs no open file. */
  copyOf?: (topic: string, partition: number, base: number) => string | undefined
  /** Files that are held open. */
  filesMax?: number
}

export interface CutPartition extends PartitionView {
  /** Read the partition's folder through `pinned.fs`. */
  pinned: PinnedPartition
}

export interface CutTopic {
  config: TopicConfig
  partitions: CutPartition[]
  registry: ProducerRegistry | undefined
}

export interface Cut {
  topics: CutTopic[]
  /** Closes the pinned files. */
  close(): void
}

/** A quarter of what many systems allow a process. */
const FILES_MAX = 256
/** A read takes some microseconds, so even a writer that commits all the time leaves two alike long before this. */
const READS_MAX = 100_000
const ATTEMPTS_MAX = 1000

/** Changes nothing, and holds up no writer. Throws `SEGMENT_CORRUPT`. */
export function cutLog(options: CutOptions): Cut {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const pins: PinnedPartition[] = []
    const close = (): void => {
      for (const pinned of pins) pinned.close()
    }
    let topics: CutTopic[] | undefined
    try {
      topics = maybeCut(options, pins)
      if (topics !== undefined) return { topics, close }
    } catch (error) {
      if (!isGone(error) || attempt === ATTEMPTS_MAX - 1) throw error
    } finally {
      if (topics === undefined) close()
    }
  }
  throw changesTooFast(options.directory)
}

export const changesTooFast = (log: string): WalrusError =>
  new WalrusError(
    'ASK_TIMEOUT',
    `${log} is trimmed, compacted or given new topics faster than a consistent cut of it can be copied; try again when it is less busy`,
  )

export function isGone(error: unknown): boolean {
  return isWalrusError(error) ? error.code === 'UNKNOWN_TOPIC' : systemErrorCode(error) === 'ENOENT'
}

function maybeCut(options: CutOptions, pins: PinnedPartition[]): CutTopic[] | undefined {
  const { fs, directory, copyOf, filesMax = FILES_MAX } = options
  const budget: FileBudget = { left: filesMax }
  const names = topicNames(fs, directory)
  const topics = names.map((name): CutTopic => {
    const { config, partitions } = viewTopic(fs, directory, name)
    const pin = (view: PartitionView): CutPartition => {
      const pinned = new PinnedPartition(fs, view.directory, budget)
      pins.push(pinned)
      pinned.pin((base) => copyOf?.(name, view.partition, base))
      return { ...view, pinned }
    }
    return { config, partitions: partitions.map(pin), registry: undefined }
  })
  const watermarks = publishedWatermarks(lockHolder(directory), steadyWatermarks(fs, directory))
  for (const { config, partitions } of topics)
    if (!partitions.every((partition) => maybeEnd(watermarks, config, partition))) return undefined
  const store = new TopicStore(fs, directory)
  for (const topic of topics) {
    topic.registry = loadRegistry(fs, path.join(directory, topic.config.name))
    const { createdMs, partitions } = store.get(topic.config.name)
    if (createdMs !== topic.config.createdMs || partitions !== topic.config.partitions) return undefined
  }
  return isDeepEqual(names, topicNames(fs, directory)) ? topics : undefined
}

/** The cursors come first, to be sure of a share in the budget: their log is shortened all the time. */
function topicNames(fs: FileSystem, directory: string): string[] {
  const names = fs.list(directory).filter((name) => isName(name) && fs.exists(path.join(directory, name, CONFIG_FILE)))
  return names.sort().sort((left, right) => Number(right === CURSOR_TOPIC) - Number(left === CURSOR_TOPIC))
}

function steadyWatermarks(fs: FileSystem, directory: string): Region | undefined {
  let earlier = loadWatermarks(fs, directory)
  for (let read = 0; read < READS_MAX; read++) {
    const later = loadWatermarks(fs, directory)
    if (earlier === undefined ? later === undefined : later?.bytes.equals(earlier.bytes)) return later
    earlier = later
  }
  throw changesTooFast(directory)
}

/** Gives the partition its end in the cut. Returns false if the cut has to begin again. */
function maybeEnd(watermarks: PublishedWatermarks, config: TopicConfig, partition: CutPartition): boolean {
  const { watermark, isLive } = watermarks.of(config, partition.partition)
  // Without a writer, the end was found in the files before the cut. Not every system shows who holds a lock, but a watermark
  // that has moved since then is a writer's too.
  if (!isLive && isDeepEqual(watermark, partition.watermark)) return true
  if (watermark === undefined) return false
  const { pinned, directory } = partition
  // Not the watermark's first offset: it may be that of a trim which came after the files were pinned.
  const offsetFirst = Math.max(partition.readable.offsetFirst, loadState(pinned.fs, directory).offsetFirst)
  partition.watermark = watermark
  partition.readable = { ...watermark, offsetFirst }
  return pinned.pinNewSegments(watermark.offset)
}
