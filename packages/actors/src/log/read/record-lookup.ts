import {
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  currentIndex,
  type FileSystem,
  INDEX_INTERVAL_BYTES,
  type ReadFill,
  type ReadPosition,
  type Region,
  type SegmentReader,
  segmentBases,
  type WrittenEnd,
} from '@walrus-log/core'
import type { LogClient } from '../client/log-client.js'
import type { PartitionPlace } from '../client/place.js'
import { SharedPartition } from '../common/shared-partition.js'
import { KeptReader, segmentReaderOf } from '../pool/segment-readers.js'
import type { ReadWindow } from '../pool/window-store.js'
import type { ValueCodec } from '../values/codec.js'
import { Batch, type LogRecord } from './batch.js'
import { ClusterSource } from './cluster-source.js'

export interface FoundRecord<Found = LogRecord> {
  readonly record: Found
  /** The record's producer sequence number. */
  readonly sequence: number
}

/** Finds single acknowledged records of one partition by their offsets, in any order. Owned by one thread. */
export interface RecordLookup<Found = LogRecord> {
  /** Returns undefined if the record no longer exists. A synchronous result is valid until the next call. Throws `SEGMENT_CORRUPT`. */
  get(offset: number): FoundRecord<Found> | undefined | Promise<FoundRecord<Found> | undefined>
  /** Releases files and memory. The next `get` acquires them again. */
  rest(): void
}

export function lookUpRecords(
  client: LogClient,
  fs: FileSystem,
  place: PartitionPlace,
  codec: ValueCodec,
): RecordLookup {
  return client.isInCluster ? new ClusterLookup(client, place, codec) : new FileLookup(client, fs, place, codec)
}

/** Adjacent batches in a segment file, which are read with one call. */
interface Stretch extends ReadPosition {
  offsetEnd: number
  positionEnd: number
}

/** The target size of a stretch. Reading a page costs no more than reading one record. */
const STRETCH_BYTES = 2048
/** The limit on cached stretches (about 8 MB). Above it the cache is cleared. */
const STRETCHES_MAX = 100_000
/** From this number on, outdated stretches are dropped whenever the list has doubled. */
const PRUNE_MIN = 1024
/** Up to about this many records, scanning from a known stretch is faster than loading the segment's index. */
const SCAN_RECORDS_MAX = 4096
const FILES_OPEN_MAX = 16
const WINDOW_BYTES = 2 * INDEX_INTERVAL_BYTES

/**
 * A segment's index has only one entry per 64 KiB, and must be read from a file. This class caches the positions of the batches it has
 * seen, so that another record among them takes one small read. It reads in the calling thread.
 *
 * Invariant: `#stretches` are sorted and do not overlap.
 */
class FileLookup implements RecordLookup {
  readonly #client: LogClient
  readonly #fs: FileSystem
  readonly #place: PartitionPlace
  readonly #codec: ValueCodec
  readonly #shared: SharedPartition
  /** One reader per segment, keyed by base offset, because a reader keeps only one file open. */
  readonly #readers = new Map<number, SegmentReader>()
  #stretches: Stretch[] = []
  #pruneAt = PRUNE_MIN
  #window: ReadWindow | undefined

  constructor(client: LogClient, fs: FileSystem, place: PartitionPlace, codec: ValueCodec) {
    this.#client = client
    this.#fs = fs
    this.#place = place
    this.#codec = codec
    this.#shared = new SharedPartition(client.memory, place.slot)
  }

  get(offset: number): FoundRecord | undefined {
    const stretch: Stretch | undefined = this.#stretches[this.#indexAfter(offset) - 1]
    if (stretch === undefined || offset >= stretch.offsetEnd + SCAN_RECORDS_MAX) return this.#search(offset, undefined)
    const { baseOffset, generation, offsetEnd, positionEnd: position } = stretch
    if (offset >= offsetEnd) return this.#search(offset, { baseOffset, position, offset: offsetEnd, generation })
    const { bytes, next } = this.#fill(stretch, offsetEnd, { baseOffset, position })
    if (next.generation === generation && next.offset > offset) return this.#find(bytes, offset)
    // Compaction has moved the segment's batches.
    this.#stretches = this.#stretches.filter((known) => known.baseOffset !== baseOffset)
    return this.#search(offset, undefined)
  }

  rest(): void {
    this.#closeFiles()
    if (this.#window !== undefined) this.#client.windows.giveWindow(this.#window)
    this.#window = undefined
  }

  #search(offset: number, near: ReadPosition | undefined): FoundRecord | undefined {
    const { durable } = this.#shared
    if (offset >= durable.offset) return undefined
    for (let from = near ?? this.#readerOf(-1).locate(offset); ;) {
      const filled = this.#fill(from, durable.offset, durable)
      this.#learn(filled)
      if (filled.next.offset > offset) return this.#find(filled.bytes, offset)
      from = filled.next
    }
  }

  #fill(from: ReadPosition, highWatermark: number, written: WrittenEnd): ReadFill {
    const { windows } = this.#client
    this.#window ??= windows.takeWindow(WINDOW_BYTES)
    const reader = this.#readerOf(from.baseOffset)
    const filled = reader.fill(from, this.#window.region, highWatermark, true, written)
    if (filled.bytesNeeded === undefined) return filled
    this.#window = windows.takeLarger(this.#window, filled.bytesNeeded)
    return reader.fill(filled.next, this.#window.region, highWatermark, true, written)
  }

  #find(bytes: number, offset: number): FoundRecord | undefined {
    const batch = batchWith(this.#window!.region, bytes, offset, this.#place, this.#codec)
    return batch && firstOf(batch, offset)
  }

  /** Caches the positions of the batches in the window, replacing any earlier stretches for their offsets. */
  #learn({ bytes, next }: ReadFill): void {
    if (bytes === 0) return
    if (this.#stretches.length > this.#pruneAt) this.#prune()
    const { region } = this.#window!
    const { baseOffset, generation } = next
    const learned: Stretch[] = []
    for (let at = 0; at < bytes;) {
      const from = at
      do at += batchLength(region, at)
      while (at < bytes && at - from + batchLength(region, at) <= STRETCH_BYTES)
      const offsetEnd = at < bytes ? batchBaseOffset(region, at) : next.offset
      const [position, positionEnd] = [next.position - bytes + from, next.position - bytes + at]
      learned.push({ baseOffset, position, offset: batchBaseOffset(region, from), generation, offsetEnd, positionEnd })
    }
    let first = this.#indexAfter(learned[0].offset)
    if (first > 0 && this.#stretches[first - 1].offsetEnd > learned[0].offset) first--
    // biome-ignore lint/plugin: one read holds few stretches, and the list is too long to copy at each lookup
    this.#stretches.splice(first, this.#indexAfter(next.offset - 1) - first, ...learned)
  }

  /** Forgets the stretches of segments that were compacted or removed, or all of them if there are too many. */
  #prune(): void {
    const { directory } = this.#place
    if (this.#stretches.length > STRETCHES_MAX) this.#stretches = []
    const cached = new Set(this.#stretches.map(({ baseOffset }) => baseOffset))
    const bases = segmentBases(this.#fs.list(directory)).filter((base) => cached.has(base))
    const generations = new Map(bases.map((base) => [base, currentIndex(this.#fs, directory, base)?.generation ?? 0]))
    this.#stretches = this.#stretches.filter(
      ({ baseOffset, generation = 0 }) => generations.get(baseOffset) === generation,
    )
    this.#pruneAt = Math.min(Math.max(2 * this.#stretches.length, PRUNE_MIN), STRETCHES_MAX)
  }

  /** Returns the index of the first stretch that starts after the offset. */
  #indexAfter(offset: number): number {
    let [low, high] = [0, this.#stretches.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#stretches[middle].offset <= offset) low = middle + 1
      else high = middle
    }
    return low
  }

  #readerOf(baseOffset: number): SegmentReader {
    let reader = this.#readers.get(baseOffset)
    if (reader === undefined) {
      if (this.#readers.size >= FILES_OPEN_MAX) this.#closeFiles()
      reader = segmentReaderOf(this.#fs, this.#place, KeptReader)
      this.#readers.set(baseOffset, reader)
    }
    return reader
  }

  #closeFiles(): void {
    for (const reader of this.#readers.values()) reader.close()
    this.#readers.clear()
  }
}

/** At most this many fetches are in flight at once, each with its own window. */
const FETCHES_MAX = 8
const FETCH_BYTES = 16 * 1024

class ClusterLookup implements RecordLookup {
  readonly #client: LogClient
  readonly #place: PartitionPlace
  readonly #codec: ValueCodec
  /** The tails of the fetch queues. */
  readonly #queues: Promise<unknown>[] = Array.from({ length: FETCHES_MAX }, () => Promise.resolve())
  #turn = 0

  constructor(client: LogClient, place: PartitionPlace, codec: ValueCodec) {
    this.#client = client
    this.#place = place
    this.#codec = codec
  }

  get(offset: number): Promise<FoundRecord | undefined> {
    this.#turn = (this.#turn + 1) % FETCHES_MAX
    const found = this.#queues[this.#turn].then(() => this.#fetch(offset))
    this.#queues[this.#turn] = found.catch(() => {})
    return found
  }

  rest(): void {}

  async #fetch(offset: number): Promise<FoundRecord | undefined> {
    const source = new ClusterSource(this.#client, this.#place.slot, FETCH_BYTES)
    try {
      const { region, bytes } = await source.fill({ offset }, offset + 1)
      const batch = batchWith(region, bytes, offset, this.#place, this.#codec)
      return batch && firstOf(batch.copy(), offset)
    } finally {
      source.close(true)
    }
  }
}

/** Returns the batch that contains the offset, starting at that offset. */
function batchWith(
  region: Region,
  bytes: number,
  offset: number,
  place: PartitionPlace,
  codec: ValueCodec,
): Batch | undefined {
  for (let at = 0; at < bytes;) {
    const end = at + batchLength(region, at)
    if (offset < batchBaseOffset(region, at) + batchRecordCount(region, at))
      return new Batch(region, at, end, place.partition, codec, offset).withoutCopies()
    at = end
  }
  return undefined
}

function firstOf(batch: Batch, offset: number): FoundRecord | undefined {
  const { value } = batch[Symbol.iterator]().next()
  return value?.offset === offset ? { record: value, sequence: offset + batch.sequenceShift } : undefined
}
