// Reads batches from a replica's files, and remembers where each reader stopped. Owned by the replica's thread.

import path from 'node:path'
import {
  assert,
  batchBaseOffset,
  batchEpoch,
  batchLength,
  batchRecordCount,
  type FileSystem,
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
  WalrusError,
  type WrittenEnd,
  walkHeaders,
} from '@walrus-log/core'

/** Whole batches as they stand in a file. */
export interface Batches {
  bytes: Uint8Array
  /** Offset of the first one. */
  first: number
  /** One past the last of their records. */
  next: number
}

/** What one read gives at most, unless a single batch is longer. Pieces of 64 KiB cost a fifth of the rate between two nodes. */
export const PIECE_BYTES = 1024 * 1024

/** Readers that stand at different places: more than a partition has replicas. */
const PLACES_MAX = 16
/** A replica that was fed from memory until a moment ago stands where one of the last writes has ended. */
const ENDS_MAX = 64

/** One for all replicas of a thread, because such memory takes gigabytes of address space. */
let sharedWindow: Region | undefined

export class ReplicaReader {
  readonly #reader: SegmentReader
  readonly #directory: string
  /** Where readers stopped, by offset. */
  readonly #places = new Map<number, ReadPosition>()
  #ends: ReadPosition[] = []

  constructor(fs: FileSystem, directory: string) {
    this.#directory = directory
    this.#reader = new SegmentReader(fs, directory)
  }

  /** See `ReplicaLog.look`. */
  read(offset: number, end: number, bytesMax: number, written: WrittenEnd): Batches | undefined {
    if (offset >= end) return undefined
    let from =
      this.#places.get(offset) ?? this.#ends.find((end) => end.offset === offset) ?? this.#reader.locate(offset)
    sharedWindow ??= Region.allocateHashed(PIECE_BYTES)
    let window = sharedWindow
    for (;;) {
      const fill = this.#reader.fill(from, window, end, true, written)
      if (fill.bytesNeeded !== undefined) {
        window = Region.allocateHashed(fill.bytesNeeded)
        continue
      }
      if (fill.gap?.reason === 'data-loss') throw gapError(this.#directory, fill.gap)
      if (fill.bytes === 0) return undefined
      from = fill.next
      if (from.offset <= offset) continue
      const begin = findBatch(window, fill.bytes, offset)
      const first = batchBaseOffset(window, begin)
      const { end: to, next } = this.#fitting(window, begin, fill, bytesMax)
      const batches = { first, next, bytes: window.view(begin, to - begin) }
      if (window.byteLength <= 2 * PIECE_BYTES) sharedWindow = window
      this.#remember({ ...from, offset: next, position: from.position - (fill.bytes - to) })
      return batches
    }
  }

  /** Where the batches at `begin` of the window end that fit into `bytesMax`, and one at least; and the offset behind them. */
  #fitting(window: Region, begin: number, { bytes, next }: ReadFill, bytesMax: number): { end: number; next: number } {
    if (bytes - begin <= bytesMax) return { end: bytes, next: next.offset }
    let end = begin + batchLength(window, begin)
    while (end + batchLength(window, end) <= begin + bytesMax) end += batchLength(window, end)
    return { end, next: end === bytes ? next.offset : batchBaseOffset(window, end) }
  }

  /** A write has ended there. */
  noteEnd(end: ReadPosition): void {
    if (this.#ends.push(end) > ENDS_MAX) this.#ends.shift()
  }

  #remember(place: ReadPosition): void {
    this.#places.delete(place.offset)
    this.#places.set(place.offset, place)
    if (this.#places.size > PLACES_MAX) this.#places.delete(this.#places.keys().next().value!)
  }

  /** The next read opens the file that has the segment's name by then. */
  closeFile(): void {
    this.#reader.close()
  }

  /** Forgets all that it knows of the files, too. */
  close(): void {
    this.#places.clear()
    this.#ends = []
    this.#reader.close()
  }
}

/** `walrus verify --repair skip` leaves gaps. In a replica they are damage, because the partition has those records. */
function gapError(directory: string, { from, to }: { from: number; to: number }): WalrusError {
  const message = `${directory} lacks offsets ${from} to ${to - 1}, which a repair has skipped; start a node that has another replica, or else give up all records up to there with 'walrus trim --before ${to} --cluster'`
  return new WalrusError('SEGMENT_CORRUPT', message, { offset: from })
}

/** The byte of the window where the batch stands that has `offset`. */
function findBatch(window: Region, bytes: number, offset: number): number {
  let at = 0
  while (at < bytes && batchBaseOffset(window, at) + batchRecordCount(window, at) <= offset)
    at += batchLength(window, at)
  assert(at < bytes, 'what was read has the offset')
  return at
}

/** Epoch of a log's last record; 0: it has none. */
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

/** Where the last batch ends that begins below `offset`, in the segment that begins with `baseOffset`. */
export function placeOf(fs: FileSystem, directory: string, baseOffset: number, offset: number): KnownGood {
  let place: KnownGood = { baseOffset, position: SEGMENT_HEADER_BYTES, offset: baseOffset }
  if (offset === baseOffset) return place
  const file = openSegmentFile(fs, path.join(directory, segmentFileName(baseOffset)), 'read')
  try {
    walkHeaders(file, baseOffset, offset, (region, at, position) => {
      const end = batchBaseOffset(region, at) + batchRecordCount(region, at)
      place = { baseOffset, position: position + batchLength(region, at), offset: end }
    })
  } finally {
    file.close()
  }
  return place
}
