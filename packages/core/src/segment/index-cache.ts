// Keeps the segment indexes that one thread has used, so that a read at an offset need not list the folder and decode an index again.
//
// Nothing tells the cache about trims, compactions or truncations. A cached position is only a hint, and is used only if the segment's
// current file has that batch at that position.

import { INDEX_ENTRY_NUMBERS } from '../format/index-file.js'
import { entriesUpTo } from './index-builder.js'
import type { IndexedSegment, IndexInterval, SegmentReader } from './segment-reader.js'

/** Holds the indexes of about 10 GiB of segments. A full cache is emptied, after which a read costs what it would without one. */
const BYTES_MAX = 4 * 1024 * 1024
/** The heap used by a cached segment, apart from its entries. */
const SEGMENT_OVERHEAD_BYTES = 512

export class IndexCache {
  /** By partition directory. The offset ranges of one partition's segments do not overlap. */
  readonly #partitions = new Map<string, IndexedSegment[]>()
  readonly #bytesMax: number
  #bytes = 0

  constructor(bytesMax = BYTES_MAX) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Like `reader.locate`, but also returns how far to read for the batch that contains `offset`. */
  locate(reader: SegmentReader, offset: number): IndexInterval {
    const { directory } = reader
    const cached = this.#partitions.get(directory)?.find((segment) => covers(segment, offset))
    if (cached !== undefined) {
      const interval = reader.narrow(intervalOf(cached, offset), offset)
      if (interval !== undefined) return interval
      this.#remove(directory, cached)
    }
    const { start, segment } = reader.locateSegment(offset)
    if (segment === undefined || !covers(segment, offset)) return { start }
    this.#add(directory, segment)
    return intervalOf(segment, offset)
  }

  #add(directory: string, segment: IndexedSegment): void {
    if (bytesOf(segment) > this.#bytesMax) return
    this.#remove(directory, segment)
    if (this.#bytes + bytesOf(segment) > this.#bytesMax) {
      this.#partitions.clear()
      this.#bytes = 0
    }
    const segments = this.#partitions.get(directory)
    if (segments === undefined) this.#partitions.set(directory, [segment])
    else segments.push(segment)
    this.#bytes += bytesOf(segment)
  }

  /** Removes the segments that overlap the given one. */
  #remove(directory: string, { baseOffset, offsetEnd }: IndexedSegment): void {
    const kept: IndexedSegment[] = []
    for (const segment of this.#partitions.get(directory) ?? []) {
      if (segment.offsetEnd <= baseOffset || segment.baseOffset >= offsetEnd) kept.push(segment)
      else this.#bytes -= bytesOf(segment)
    }
    if (kept.length > 0) this.#partitions.set(directory, kept)
    else this.#partitions.delete(directory)
  }
}

const bytesOf = ({ entries }: IndexedSegment): number => SEGMENT_OVERHEAD_BYTES + entries.buffer.byteLength

const covers = ({ entries, offsetEnd }: IndexedSegment, offset: number): boolean =>
  entries.length > 0 && entries[0] <= offset && offset < offsetEnd

function intervalOf({ baseOffset, entries, generation }: IndexedSegment, offset: number): IndexInterval {
  const next = entriesUpTo(entries, offset) * INDEX_ENTRY_NUMBERS
  const at = next - INDEX_ENTRY_NUMBERS
  return {
    start: { baseOffset, position: entries[at + 1], offset: entries[at], generation },
    end: next < entries.length ? { baseOffset, position: entries[next + 1] } : undefined,
  }
}
