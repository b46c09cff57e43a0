import path from 'node:path'
import { assert } from '../errors.js'
import { batchLength, batchRecordCount, stampBatch } from '../format/batch.js'
import { encodeIndexPart } from '../format/index-file.js'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import { Region } from '../format/region.js'
import { encodeSegmentHeader, type SegmentHeader } from '../format/segment-header.js'
import { INDEX_PART_INTERVAL_BYTES, PREALLOCATE_BYTES_MAX, PREALLOCATE_BYTES_MIN } from '../limits.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'
import { IndexBuilder } from './index-builder.js'
import type { RolledSegment } from './seal.js'
import { growingIndexFileName, segmentFileName } from './segment-name.js'

const roomFor = (bytes: number): number => Math.min(Math.max(bytes, PREALLOCATE_BYTES_MIN), PREALLOCATE_BYTES_MAX)

/**
 * The segment that takes writes, owned by one thread.
 *
 * Invariants: `SEGMENT_HEADER_BYTES <= positionWritten <= positionStaged`; `positionStaged <= sizeBytes` after a write;
 * `offsetStaged - header.baseOffset` records were stamped, in order, without a gap.
 */
export class OpenSegment {
  readonly header: SegmentHeader
  readonly path: string
  offsetStaged: number
  positionStaged: number
  positionWritten: number
  /** Undefined: the segment was taken over in its middle and its index has to be read from the file. */
  readonly #builder: IndexBuilder | undefined
  /** Of the index, what its file has, and when it gets more. */
  readonly #indexed = { entryCount: 0, bytes: 0, positionNext: INDEX_PART_INTERVAL_BYTES }
  readonly #fs: FileSystem
  readonly #file: OpenFile
  readonly #bytesMax: number
  #sizeBytes: number
  /** Up to here the file is known to have blocks; there may be more. */
  #blocksEnd = 0

  private constructor(
    fs: FileSystem,
    file: OpenFile,
    path: string,
    header: SegmentHeader,
    state: { position: number; offset: number; sizeBytes: number; builder: IndexBuilder | undefined; bytesMax: number },
  ) {
    this.#fs = fs
    this.#file = file
    this.path = path
    this.header = header
    this.positionStaged = state.position
    this.positionWritten = state.position
    this.offsetStaged = state.offset
    this.#sizeBytes = state.sizeBytes
    this.#builder = state.builder
    this.#bytesMax = state.bytesMax
  }

  /**
   * Makes the file with its header. Its directory entry is durable after the caller's `syncDirectory`. `bytesExpected` are reserved at
   * once, within the usual bounds.
   */
  static create(
    fs: FileSystem,
    directory: string,
    header: SegmentHeader,
    bytesMax: number,
    bytesExpected = 0,
  ): OpenSegment {
    const name = path.join(directory, segmentFileName(header.baseOffset))
    const file = fs.open(name, 'create')
    try {
      const region = Region.allocate(SEGMENT_HEADER_BYTES)
      encodeSegmentHeader(region, 0, header)
      const sizeBytes = Math.min(roomFor(bytesExpected), bytesMax)
      file.truncate(sizeBytes)
      file.write(region.u8, 0, SEGMENT_HEADER_BYTES, 0)
      const state = { position: SEGMENT_HEADER_BYTES, offset: header.baseOffset, sizeBytes, bytesMax }
      return new OpenSegment(fs, file, name, header, { ...state, builder: new IndexBuilder() })
    } catch (error) {
      // What is there of the file holds nothing; left behind, it would be in the next attempt's way.
      file.close()
      try {
        fs.remove(name)
      } catch {
        // The next open removes it.
      }
      throw error
    }
  }

  /** Goes on in a file that recovery found whole up to `position`. The file handle becomes the segment's. */
  static resume(
    fs: FileSystem,
    file: OpenFile,
    path: string,
    header: SegmentHeader,
    state: { position: number; offset: number; builder: IndexBuilder | undefined; bytesMax: number },
  ): OpenSegment {
    const segment = new OpenSegment(fs, file, path, header, { ...state, sizeBytes: file.size() })
    segment.#endWrite()
    return segment
  }

  get recordCount(): number {
    return this.offsetStaged - this.header.baseOffset
  }

  /** Gives the batch at `at` its offset and counts it in; its bytes have to be written by the next `writeStaged`. */
  stage(region: Region, at: number, acknowledgedOffset: number, leaseEpoch: number): void {
    assert(batchRecordCount(region, at) > 0, 'a staged batch has a record')
    assert(acknowledgedOffset <= this.offsetStaged, 'acknowledgedOffset <= offsetStaged')
    stamp.baseOffset = this.offsetStaged
    stamp.acknowledgedOffset = acknowledgedOffset
    stamp.leaseEpoch = leaseEpoch
    stamp.segmentId = this.header.segmentId
    stampBatch(region, at, stamp)
    this.#builder?.add(region, at, this.positionStaged)
    this.offsetStaged += batchRecordCount(region, at)
    this.positionStaged += batchLength(region, at)
  }

  /** Writes what was staged since the last time: `views` are those batches' bytes, in the order they were staged. */
  writeStaged(views: Uint8Array[]): void {
    this.#reserve()
    if (views.length === 1) this.#file.write(views[0], 0, views[0].length, this.positionWritten)
    else this.#file.writeMany(views, this.positionWritten)
    this.#endWrite()
  }

  /** The same, where those bytes lie in one piece: without a view of them. */
  writeStagedSpan(source: Uint8Array, from: number, length: number): void {
    this.#reserve()
    this.#file.write(source, from, length, this.positionWritten)
    this.#endWrite()
  }

  #endWrite(): void {
    this.positionWritten = this.positionStaged
    if (this.positionWritten >= this.#indexed.positionNext) this.#growIndex()
  }

  /** Writes down what the index has grown by, so that readers find their place here as in a sealed segment. */
  #growIndex(): void {
    const indexed = this.#indexed
    indexed.positionNext = this.positionWritten + INDEX_PART_INTERVAL_BYTES
    if (this.#builder === undefined) return
    const name = path.join(path.dirname(this.path), growingIndexFileName(this.header.baseOffset))
    const part = encodeIndexPart(this.header.segmentId, this.#builder.entriesBehind(indexed.entryCount))
    try {
      // What is there is of an earlier segment of this name.
      if (indexed.bytes === 0 && this.#fs.exists(name)) this.#fs.remove(name)
      const file = this.#fs.open(name, indexed.bytes === 0 ? 'create' : 'write')
      try {
        file.write(part, 0, part.length, indexed.bytes)
      } finally {
        file.close()
      }
      indexed.bytes += part.length
      indexed.entryCount = this.#builder.entryCount
    } catch {
      // Readers go through more of the segment, and the next part has this one's entries too.
    }
  }

  /** Makes the file longer, some way ahead of what is about to be written. */
  #reserve(): void {
    if (this.positionStaged > this.#sizeBytes) {
      const ahead = Math.min(this.positionStaged + roomFor(this.positionStaged), this.#bytesMax)
      this.#sizeBytes = Math.max(this.positionStaged, ahead)
      this.#file.truncate(this.#sizeBytes)
    }
  }

  /**
   * For small batches that are synced one by one: writes zeros after the staged data, if the file has no blocks there
   * yet. Otherwise each sync would also write down new blocks, which is a quarter of a small sync's time. Never
   * writes more than the segment has already, so that many topics with few records stay small.
   */
  fillAhead(): void {
    if (this.positionStaged <= this.#blocksEnd) return
    const end = Math.min(2 * this.positionStaged, this.positionStaged + AHEAD_BYTES, this.#sizeBytes)
    try {
      // Each by itself: what is written at once Linux keeps in one piece, all of which it looks through at each sync of a part.
      for (let at = this.positionStaged; at < end; at = this.#blocksEnd) {
        const blockEnd = (Math.floor(at / ZEROS.length) + 1) * ZEROS.length
        this.#file.write(ZEROS, 0, Math.min(blockEnd, this.#sizeBytes) - at, at)
        this.#blocksEnd = blockEnd
      }
    } catch {
      // On a disk that is full or fails, what is staged may still find its place; if not, its own write says so.
    }
  }

  sync(): void {
    this.#file.sync()
  }

  /** See `PartitionLog.startSync`. */
  startSync(done: (error?: unknown) => void): void {
    if (this.#file.startSync !== undefined) return this.#file.startSync(done)
    try {
      this.#file.sync()
    } catch (error) {
      return done(error)
    }
    done()
  }

  /** What `sealSegment` needs to seal it; nothing may be staged afterwards. */
  rolled(sealedMs: number): RolledSegment {
    assert(this.positionWritten === this.positionStaged, 'positionWritten === positionStaged before a roll')
    // Of a compacted segment, which takes writes again where all behind it was cut.
    const { baseOffset, segmentId, generation } = this.header
    const dataBytes = this.positionWritten
    const offsetEnd = this.offsetStaged
    return {
      baseOffset,
      offsetEnd,
      dataBytes,
      index: this.#builder?.finish({ segmentId, baseOffset, dataBytes, sealedMs, generation }),
    }
  }

  /** Gives back what was reserved ahead of the data and closes the file. */
  close(): void {
    try {
      if (this.#sizeBytes !== this.positionWritten) this.#file.truncate(this.positionWritten)
    } finally {
      this.#file.close()
    }
  }

  /** Closes the descriptor of a full segment, which may wait for its seal. Its reserve goes now where it is most of the file. */
  end(): void {
    try {
      // The next open would read all of it, if the process ended before the seal.
      if (this.#sizeBytes > 2 * this.positionWritten) this.#file.truncate(this.positionWritten)
    } catch {
      // It goes with the seal.
    } finally {
      this.#file.close()
    }
  }

  /** Closes the descriptor and leaves the file as it is. */
  abandon(): void {
    this.#file.close()
  }
}

/** More at a time would hold up the sync that comes first. */
const AHEAD_BYTES = 128 * 1024
/** A block of most file systems. */
const ZEROS = new Uint8Array(4096)

// One object for all stamps: a writer thread stamps one batch at a time.
const stamp = { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 }
