// Interprets a manifest as topics, partitions and segments, and derives local files from it without making a request.

import {
  CONFIG_FILE,
  CURSOR_TOPIC,
  encodeStub,
  encodeWatermark,
  encodeWatermarkKey,
  encodeWatermarksHeader,
  type FileSystem,
  PARTITIONS_MAX,
  PID_OF_STORE,
  Region,
  SEGMENT_HEADER_BYTES,
  type TopicConfig,
  WATERMARK_BYTES,
  WalrusError,
  watermarkKey,
} from '@walrus-log/core'
import { headOf, mirroredTopics, type PartitionRange, partitionPath, rangeOf } from '../mirror/layout.js'
import { extentsOf, type Manifest, type StoredFile } from '../protocol/index.js'

export interface StoredTopic {
  name: string
  createdMs: number
  /** In a writable log, this topic's files are never replaced by stubs. */
  staysLocal: boolean
  files: Map<string, string>
  partitions: TopicPartition[]
}

export interface TopicPartition {
  /** Relative to the namespace's directory. */
  path: string
  range: PartitionRange
  files: ReadonlyMap<string, StoredFile>
}

export interface StoredSegment {
  base: number
  /** Undefined for the `.producers` file that outlives its segment. */
  log: StoredFile | undefined
  /** The segment's other files. The index, which marks the segment as sealed, comes last. */
  companions: StoredFile[]
}

export const NO_RECORDS: PartitionRange = {
  offsetFirst: 0,
  producersSince: 0,
  offset: 0,
  baseOffset: 0,
  position: SEGMENT_HEADER_BYTES,
}
const SEGMENT_FILE = /^(\d{20})\.(log|gaps|producers|index)$/
/** A commit's watermarks cover the batches of every lease epoch. */
const LEASE_EPOCH_ANY = 0xffff_ffff
const OPENING = 1

/** The oldest topic comes first. */
export function storedTopics(manifest: Manifest): StoredTopic[] {
  const topics = mirroredTopics(manifest).filter(({ files }) => files.has(CONFIG_FILE))
  return topics
    .map(({ name, files }): StoredTopic => {
      const { createdMs, partitions, cleanup } = parseConfig(name, files.get(CONFIG_FILE)!)
      const partitionAt = (_: unknown, partition: number): TopicPartition => {
        const path = partitionPath(name, partition)
        const stored = manifest.partitions.get(path)
        return { path, range: stored ? rangeOf(stored) : NO_RECORDS, files: stored?.files ?? new Map() }
      }
      const staysLocal = name === CURSOR_TOPIC || cleanup === 'compact'
      return { name, createdMs, staysLocal, files, partitions: Array.from({ length: partitions }, partitionAt) }
    })
    .sort((left, right) => left.createdMs - right.createdMs)
}

/** Checks only what is needed here. The rest is checked when the topic is opened. */
function parseConfig(name: string, text: string): TopicConfig {
  let cause: unknown
  try {
    const config = JSON.parse(text) as TopicConfig
    if (Number.isInteger(config.partitions) && config.partitions > 0 && config.partitions <= PARTITIONS_MAX)
      return config
  } catch (error) {
    cause = error
  }
  const file = `${name}/${CONFIG_FILE}`
  throw new WalrusError('SEGMENT_CORRUPT', `the store has an invalid ${file}; restore the log from a backup`, {
    file,
    cause,
  })
}

/** In ascending order. */
export function segmentsOf(files: Iterable<StoredFile>): StoredSegment[] {
  const segments = new Map<number, StoredSegment>()
  for (const file of files) {
    const [, stem, kind] = SEGMENT_FILE.exec(file.name) ?? []
    if (stem === undefined) continue
    const base = Number(stem)
    const segment = segments.getOrInsert(base, { base, log: undefined, companions: [] })
    if (kind === 'log') segment.log = file
    else if (kind === 'index') segment.companions.push(file)
    else segment.companions.unshift(file)
  }
  return [...segments.values()].sort((left, right) => left.base - right.base)
}

export const filesOf = ({ log, companions }: StoredSegment): StoredFile[] => (log ? [log, ...companions] : companions)

export const stubOf = (file: StoredFile): Uint8Array =>
  encodeStub({ head: headOf(file), extents: extentsOf(file), isGrowing: !file.isSettled })

/** Encodes the `watermarks` file for these topics. */
export function encodeWatermarks(topics: readonly StoredTopic[]): Uint8Array {
  const parts = [encodeWatermarksHeader({ opening: OPENING, pid: PID_OF_STORE, openedMs: 0 })]
  const entry = Region.allocate(WATERMARK_BYTES)
  for (const { name, createdMs, partitions } of topics) {
    for (const [partition, { range }] of partitions.entries()) {
      encodeWatermarkKey(entry, watermarkKey(name, createdMs, partition))
      encodeWatermark(entry, { ...range, leaseEpoch: LEASE_EPOCH_ANY, opening: OPENING, isSynced: false })
      parts.push(entry.u8.slice())
    }
  }
  return Buffer.concat(parts)
}

/** Creates or overwrites a file, without a sync. */
export function writeFile(fs: FileSystem, name: string, bytes: Uint8Array): void {
  if (fs.exists(name)) fs.remove(name)
  const file = fs.open(name, 'create')
  try {
    file.write(bytes, 0, bytes.length, 0)
  } finally {
    file.close()
  }
}
