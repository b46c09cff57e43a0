// Reads batches from a replica's files, and remembers where each reader stopped. Owned by the replica's thread.

import path from 'node:path'
import {
  assert,
  batchBaseOffset,
  batchEpoch,
  batchLength,
  batchRecordCount,
  type FileSystem,
  INDEX_INTERVAL_BYTES,
  type KnownGood,
  loadIndex,
  openSegmentFile,
  type PartitionLog,
  type ReadFill,
  type ReadPosition,
  Region,
  SEGMENT_HEADER_BYTES,
  SegmentReader,
  segmentFileName,
  trimCommand,
  WalrusError,
  type WrittenEnd,
  walkHeaders,
} from '@walrus-log/core'

/** Complete batches in their on-disk form. */
export interface Batches {
  bytes: Uint8Array
  /** The base offset of the first batch. */
  first: number
  /** The offset after the last record. */
  next: number
  /** If they were read from a replica's file: the segment's base offset, and their position in it. */
  place?: [segment: number, position: number] | undefined
}

/** Limit on one read, unless a single batch is larger. With 64 KiB, throughput between two nodes drops by a fifth. */
export const PIECE_BYTES = 1024 * 1024

/** The maximum number of remembered read positions. It is larger than the number of replicas in a partition. */
const POSITIONS_MAX = 16
/** How many write end positions are remembered. A follower that was just served from memory continues reading at one of them. */
const ENDS_MAX = 64

/** Shared by all replicas of a thread, because each such region reserves gigabytes of address space. */
let threadWindow: Region | undefined

/** A window of at least this size. A read fills it, so a small one is only a part of the thread's. */
function windowOf(bytes: number): Region {
  threadWindow ??= Region.allocateHashed(PIECE_BYTES)
  if (bytes < PIECE_BYTES) return new Region(threadWindow.u8.buffer, 0, bytes)
  if (bytes <= threadWindow.byteLength) return threadWindow
  const window = Region.allocateHashed(bytes)
  if (window.byteLength <= 2 * PIECE_BYTES) threadWindow = window
  return window
}

export class ReplicaReader {
  readonly #reader: SegmentReader
  readonly #directory: string
  readonly #skipsGaps: boolean
  /** Where readers stopped, by offset. */
  readonly #positions = new Map<number, ReadPosition>()
  #ends: ReadPosition[] = []

  /** With `skipsGaps`, a read that begins in a gap that a repair has left returns the batches after it, if any. */
  constructor(fs: FileSystem, directory: string, skipsGaps = false) {
    this.#directory = directory
    this.#skipsGaps = skipsGaps
    this.#reader = new SegmentReader(fs, directory)
  }

  /** See `ReplicaLog.readView`. */
  read(offset: number, end: number, bytesMax: number, written: WrittenEnd): Batches | undefined {
    if (offset >= end) return undefined
    let from = this.#positions.get(offset) ?? this.#ends.find((end) => end.offset === offset) ?? this.#locate(offset)
    let window = windowOf(Math.min(Math.max(bytesMax, INDEX_INTERVAL_BYTES), PIECE_BYTES))
    for (;;) {
      const fill = this.#reader.fill(from, window, end, true, written)
      if (fill.bytesNeeded !== undefined) {
        window = windowOf(fill.bytesNeeded)
        continue
      }
      if (fill.gap?.reason === 'data-loss') {
        if (!this.#skipsGaps) throw gapError(this.#directory, fill.gap)
        from = fill.next
        if (from.offset < end) continue
        return { first: end, next: end, bytes: new Uint8Array(0) }
      }
      if (fill.bytes === 0) return undefined
      from = fill.next
      if (from.offset <= offset) continue
      const begin = findBatch(window, fill.bytes, offset)
      const first = batchBaseOffset(window, begin)
      const { end: to, next } = this.#fitting(window, begin, fill, bytesMax)
      const position = from.position - fill.bytes
      this.#remember({ ...from, offset: next, position: position + to })
      return { first, next, bytes: window.view(begin, to - begin), place: [from.baseOffset, position + begin] }
    }
  }

  /** The index of an open segment may lag by megabytes, so a search starts where a reader has stopped, if that is closer. */
  #locate(offset: number): ReadPosition {
    let from = this.#reader.locate(offset)
    for (const known of this.#positions.values()) if (known.offset > from.offset && known.offset < offset) from = known
    return from
  }

  /** See `SegmentReader.readRanges`. */
  readRanges(ranges: readonly number[], bytes: number): Uint8Array {
    const into = new Uint8Array(bytes)
    this.#reader.readRanges(ranges, into)
    return into
  }

  /** The end position and next offset of the batches at `begin` that fit in `bytesMax`. At least one batch is included. */
  #fitting(window: Region, begin: number, { bytes, next }: ReadFill, bytesMax: number): { end: number; next: number } {
    if (bytes - begin <= bytesMax) return { end: bytes, next: next.offset }
    let end = begin + batchLength(window, begin)
    while (end + batchLength(window, end) <= begin + bytesMax) end += batchLength(window, end)
    return { end, next: end === bytes ? next.offset : batchBaseOffset(window, end) }
  }

  noteEnd(end: ReadPosition): void {
    if (this.#ends.push(end) > ENDS_MAX) this.#ends.shift()
  }

  #remember(point: ReadPosition): void {
    this.#positions.delete(point.offset)
    this.#positions.set(point.offset, point)
    if (this.#positions.size > POSITIONS_MAX) this.#positions.delete(this.#positions.keys().next().value!)
  }

  /** The next read reopens the segment by name. */
  closeFile(): void {
    this.#reader.close()
  }

  /** Also clears the remembered positions. */
  close(): void {
    this.#positions.clear()
    this.#ends = []
    this.#reader.close()
  }
}

/** `walrus verify --repair skip` leaves gaps. In a replica they count as corruption, because the partition has those records. */
function gapError(directory: string, { from, to }: { from: number; to: number }): WalrusError {
  const message = `${directory} lacks offsets ${from} to ${to - 1}, which a repair has skipped; start a node that has another replica, or else discard all records up to that point with '${trimCommand(directory, to)}'`
  return new WalrusError('SEGMENT_CORRUPT', message, { offset: from })
}

/** The position in the window of the batch that contains `offset`. */
function findBatch(window: Region, bytes: number, offset: number): number {
  let at = 0
  while (at < bytes && batchBaseOffset(window, at) + batchRecordCount(window, at) <= offset)
    at += batchLength(window, at)
  assert(at < bytes, 'the bytes read contain the offset')
  return at
}

/** The epoch of a log's last record, or 0 if there is none. */
export function epochOfLast(fs: FileSystem, directory: string, { bases, offsetNext }: PartitionLog): number {
  const base = bases.findLast((base) => base < offsetNext)
  if (base === undefined) return 0
  const index = loadIndex(fs, directory, base)
  if (index !== undefined) return index.epochLast
  let epoch = 0
  const file = openSegmentFile(fs, path.join(directory, segmentFileName(base)), 'read')
  try {
    walkHeaders(file, base, offsetNext, (region, at) => {
      epoch = batchEpoch(region, at)
    })
  } finally {
    file.close()
  }
  return epoch
}

/** The end of the last batch that begins below `offset`, within the segment at `baseOffset`. */
export function batchEndBelow(fs: FileSystem, directory: string, baseOffset: number, offset: number): KnownGood {
  let point: KnownGood = { baseOffset, position: SEGMENT_HEADER_BYTES, offset: baseOffset }
  if (offset === baseOffset) return point
  const file = openSegmentFile(fs, path.join(directory, segmentFileName(baseOffset)), 'read')
  try {
    walkHeaders(file, baseOffset, offset, (region, at, position) => {
      const end = batchBaseOffset(region, at) + batchRecordCount(region, at)
      point = { baseOffset, position: position + batchLength(region, at), offset: end }
    })
  } finally {
    file.close()
  }
  return point
}
