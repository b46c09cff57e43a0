import path from 'node:path'
import { isWalrusError, systemErrorCode, WalrusError } from '../errors.js'
import type { Region } from '../format/region.js'
import { loadRegistry, type ProducerRegistry } from '../log/producers/producer-registry.js'
import { loadState } from '../log/state-file.js'
import { isInternalTopic, isName } from '../log/topics/names.js'
import { CONFIG_FILE, type TopicConfig, TopicStore } from '../log/topics/topic-store.js'
import {
  type PartitionView,
  type PublishedWatermarks,
  publishedWatermarks,
  viewTopic,
} from '../log/topics/view-topic.js'
import { loadWatermarks } from '../log/watermarks/watermarks.js'
import { isDeepEqual } from '../realms.js'
import { BoundedFileSystem } from '../storage/bounded-file-system.js'
import type { FileSystem } from '../storage/file-system.js'
import { lockHolder } from '../storage/lock-holder.js'
import { type FileBudget, PinnedPartition } from './pinned-partition.js'

// A cut is a consistent snapshot of the whole log: with each record, it contains every record acknowledged before that one was written.
//
// 1. Pin the files and first offsets. Any trim or compaction that they reflect depends only on records that are already acknowledged.
// 2. Read the watermarks until two reads agree. A writer publishes its watermark before it acknowledges, and watermarks only rise, so
//    all values were current at the same moment between the two reads.
// 3. Read the producer registries, which then include every producer that has records in the cut.
// 4. Start over if a topic or a writer appeared or disappeared in the meantime.
//
// A trim of a partition's last records empties their file even if it is held open. Where that is frequent, the cut reads those files at once.

export interface CutOptions {
  fs: FileSystem
  /** The namespace's directory. Another process may be writing to it. */
  directory: string
  /** Returns the folder of an existing copy of this sealed segment, if any. Such a segment need not be held open. */
  copyOf?: (topic: string, partition: number, base: number) => string | undefined
  /** The maximum number of files to hold open. */
  filesMax?: number
  /** Selects the topics whose newest segments are kept in memory. Default: none. */
  isTrimmedOften?: (config: TopicConfig) => boolean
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

const FILES_MAX = 256
/** The default limit on pinned files: a quarter of the process's limit on open files, and at most `FILES_MAX`. */
export const pinnedFilesMax = (): number => Math.min(Math.floor(BoundedFileSystem.filesMaxOfProcess / 2), FILES_MAX)
/** The limit on reads of the watermarks. A read takes microseconds, so two reads agree much sooner, even under continuous commits. */
const READS_MAX = 100_000
const ATTEMPTS_MAX = 1000
/** The limit on the segments that a cut keeps in memory. A partition that is emptied often has little in them. */
const LOADED_BYTES_MAX = 128 * 1024 * 1024

/** Takes a cut of the log without changing anything or blocking a writer. Throws `SEGMENT_CORRUPT`. */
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
  const { fs, directory, copyOf, filesMax = pinnedFilesMax() } = options
  const budget: FileBudget = { left: filesMax, bytesLeft: LOADED_BYTES_MAX }
  const names = topicNames(fs, directory)
  const topics = names.map((name): CutTopic => {
    const { config, partitions } = viewTopic(fs, directory, name, false, true)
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
  for (const { config, partitions } of topics)
    if (options.isTrimmedOften?.(config)) for (const { pinned, readable } of partitions) pinned.loadNewest(readable)
  const store = new TopicStore(fs, directory)
  for (const topic of topics) {
    topic.registry = loadRegistry(fs, path.join(directory, topic.config.name))
    const { createdMs, partitions } = store.get(topic.config.name)
    if (createdMs !== topic.config.createdMs || partitions !== topic.config.partitions) return undefined
  }
  return isDeepEqual(names, topicNames(fs, directory)) ? topics : undefined
}

/** Lists the internal topics first. They are trimmed constantly, so their files must be pinned before the file budget runs out. */
function topicNames(fs: FileSystem, directory: string): string[] {
  const names = fs.list(directory).filter((name) => isName(name) && fs.exists(path.join(directory, name, CONFIG_FILE)))
  return names.sort().sort((left, right) => Number(isInternalTopic(right)) - Number(isInternalTopic(left)))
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

/** Sets the partition's end in the cut. Returns false if the cut has to start over. */
function maybeEnd(watermarks: PublishedWatermarks, config: TopicConfig, partition: CutPartition): boolean {
  const { watermark, isLive } = watermarks.of(config, partition.partition)
  // If no writer is running, the end that was read from the files is still valid. Some systems do not report who holds a lock, so also
  // check that the watermark has not moved.
  if (!isLive && isDeepEqual(watermark, partition.watermark)) return true
  if (watermark === undefined) return false
  const { pinned, directory } = partition
  // Ignore the watermark's first offset, which may reflect a trim after the files were pinned.
  const offsetFirst = Math.max(partition.readable.offsetFirst, loadState(pinned.fs, directory).offsetFirst)
  partition.watermark = watermark
  partition.readable = { ...watermark, offsetFirst }
  return pinned.pinNewSegments(watermark.offset)
}
