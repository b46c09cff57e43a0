import path from 'node:path'
import { systemErrorCode, WalrusError } from '../errors.js'
import {
  type BatchCheck,
  batchBaseOffset,
  batchChecksum,
  batchLength,
  batchRecordCount,
  batchSegmentId,
  checkBatchHeader,
} from '../format/batch.js'
import type { SegmentGap } from '../format/gaps-file.js'
import { decodeIndexParts, hex, type IndexEntries, type SegmentIndex } from '../format/index-file.js'
import { BATCH_CHECKSUM_FROM, BATCH_HEADER_BYTES, SEGMENT_HEADER_BYTES } from '../format/layout.js'
import type { Region } from '../format/region.js'
import type { WalEntry } from '../format/wal-file.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'
import { identifySegment, unlessDamaged } from './gaps.js'
import { findOffset, findTimestamp, type IndexedBatch } from './index-builder.js'
import { findNextBatch } from './scan.js'
import { loadIndex, loadIndexParts } from './seal.js'
import { isCompressed, openSegmentFile } from './segment-file.js'
import { segmentBases, segmentFileName } from './segment-name.js'
import { damagedObject, STUB_REPLACED } from './stub-file.js'
import { walkHeaders } from './walk.js'

/** Where a reader stands: the segment, the byte of the batch to read next, and the offset of that batch's first record. */
export interface ReadPosition {
  baseOffset: number
  position: number
  offset: number
  /** The generation of the segment's file that the position is in: see `SegmentHeader`. */
  generation?: number
}

/** Where what is acknowledged ends in the open segment's file. */
export interface WrittenEnd {
  baseOffset: number
  position: number
}

/** What `fill` put into the region: whole batches, one behind the other, from byte 0 up to `bytes`. */
export interface ReadFill {
  bytes: number
  /** Where to continue. */
  next: ReadPosition
  /** A batch longer than the region is here: retry with one of at least this size. */
  bytesNeeded?: number
  /** With no bytes: what is missing between where the call began and `next`. */
  gap?: ReadGap
}

/** Why records are missing: they were damaged or lost, or were removed on purpose. */
export type GapReason = 'data-loss' | 'trimmed'

/** Offsets that a reader asked for and that are not there; `to` is exclusive. */
export interface ReadGap {
  reason: GapReason
  from: number
  to: number
}

export interface SegmentReaderOptions {
  /** Show a gap in place of what is damaged, instead of throwing `SEGMENT_CORRUPT`. */
  skip?: boolean
  /** Asked at damage: the partition's writes that are durable elsewhere, and may be missing from its segments. */
  unsyncedWrites?: () => readonly WalEntry[]
}

/**
 * Reads a partition's files from any thread, beside the thread that writes them. Reads only what the caller says is
 * acknowledged, and keeps one descriptor open.
 */
export class SegmentReader {
  readonly #fs: FileSystem
  readonly #directory: string
  readonly #skip: boolean
  readonly #unsyncedWrites: SegmentReaderOptions['unsyncedWrites']
  #file: OpenFile | undefined
  #fileBase = -1
  #segmentId = 0
  #generation: number | undefined
  /** Where in that file the last fill ended. */
  #positionNext = SEGMENT_HEADER_BYTES
  /** What of the open file's segment was given up. */
  #gaps: readonly SegmentGap[] = []

  constructor(fs: FileSystem, directory: string, { skip = false, unsyncedWrites }: SegmentReaderOptions = {}) {
    this.#fs = fs
    this.#directory = directory
    this.#skip = skip
    this.#unsyncedWrites = unsyncedWrites
  }

  /**
   * Finds where to begin to read so that `offset` is met: the indexed batch at or before it.
   * Throws `OFFSET_OUT_OF_RANGE` where no segment has it any more; with `skip`, reading then begins with a gap.
   */
  locate(offset: number): ReadPosition {
    const bases = segmentBases(this.#fs.list(this.#directory))
    let baseOffset = -1
    for (const base of bases) if (base <= offset) baseOffset = base
    if (baseOffset === -1) {
      if (this.#skip) return readPosition(offset, undefined)
      const first = bases[0] ?? 0
      throw new WalrusError(
        'OFFSET_OUT_OF_RANGE',
        `${this.#directory} begins with offset ${first}, but ${offset} was asked for; read from ${first}`,
        { first, offset },
      )
    }
    const index = this.#index(baseOffset) ?? this.#growingIndex(baseOffset)
    const found = offset === baseOffset ? undefined : findOffset(this.#entriesOf(index), offset)
    return readPosition(baseOffset, found, index.generation)
  }

  /** Finds a position below `highWatermark` before which every record is earlier than `timestampMs`. */
  locateTimestamp(timestampMs: number, highWatermark: number): ReadPosition {
    const bases = segmentBases(this.#fs.list(this.#directory))
    for (const baseOffset of bases) {
      const index = this.#index(baseOffset)
      if (index !== undefined && index.timestampMax < timestampMs) continue
      const known = index ?? this.#growingIndex(baseOffset)
      const [entries, generation] = [this.#entriesOf(known), known.generation]
      const found = findTimestamp(entries, timestampMs)
      // What is not acknowledged may be cut off, and another batch may come to stand there.
      const isBelow = found === undefined || found.offset < highWatermark
      return readPosition(baseOffset, isBelow ? found : findOffset(entries, highWatermark - 1), generation)
    }
    return readPosition(bases.at(-1) ?? 0, undefined)
  }

  #index(baseOffset: number): SegmentIndex | undefined {
    return unlessDamaged(this.#skip, () => loadIndex(this.#fs, this.#directory, baseOffset))
  }

  /** Those of a stub are fetched, and checked, only now. */
  #entriesOf(index: Pick<SegmentIndex, 'entries'>): IndexEntries {
    return unlessDamaged(this.#skip, () => index.entries) ?? new Float64Array(0)
  }

  /** Of a segment that is not sealed: the index as far as it is written down. */
  #growingIndex(baseOffset: number): Pick<SegmentIndex, 'entries' | 'generation'> {
    const parts = loadIndexParts(this.#fs, this.#directory, baseOffset)
    if (parts.length === 0) return { entries: new Float64Array(0) }
    // Another file may have the segment's name since it was opened.
    this.close()
    this.#open(baseOffset)
    // Where it was sealed meanwhile, it may be compacted too, and then has its batches at other places.
    const sealed = this.#index(baseOffset)
    if (sealed !== undefined) return sealed
    const entries = decodeIndexParts(parts, { segmentId: this.#segmentId, baseOffset })
    return { entries, generation: this.#generation }
  }

  /**
   * Fills `region` with whole batches from `from` on, none at or beyond `highWatermark`, which was read before the
   * call. With `verify`, each batch's checksum is checked here. If nothing is filled and `next` is the same,
   * everything below the watermark has been read. An accepted loss is a `gap`, and with `skip` damage is one too.
   * Otherwise damage throws `SEGMENT_CORRUPT` with file and byte, after the whole batches before it were handed out.
   *
   * `written`, read after the watermark, bounds the reads to written data. The kernel would otherwise fill megabytes
   * of its cache with reserved zeros at each look at the log's end.
   */
  fill(
    from: ReadPosition,
    region: Region,
    highWatermark: number,
    verify: boolean,
    written?: Readonly<WrittenEnd>,
  ): ReadFill {
    for (;;) {
      try {
        return this.#fill(from, region, highWatermark, verify, written)
      } catch (error) {
        if (systemErrorCode(error) !== STUB_REPLACED) throw error
        this.close()
      }
    }
  }

  /** Whether the last fill read a stub. */
  get isCold(): boolean {
    return this.#file?.stub !== undefined
  }

  #fill(from: ReadPosition, region: Region, highWatermark: number, verify: boolean, written?: WrittenEnd): ReadFill {
    let { baseOffset, position, offset } = from
    let hasRefetched = false
    let unsynced: readonly WalEntry[] | undefined
    let { generation } = from
    let end = written
    for (;;) {
      if (offset >= highWatermark) return { bytes: 0, next: { baseOffset, position, offset, generation } }
      let file: OpenFile | undefined
      try {
        file = this.#openGeneration({ baseOffset, position, offset, generation })
      } catch (error) {
        // What was read to its end may be forgotten before the reader asks for what comes next.
        if (systemErrorCode(error) !== 'ENOENT' || !this.#isNext(offset, baseOffset)) throw error
        ;({ baseOffset, position, generation } = readPosition(offset, undefined))
        continue
      }
      if (file === undefined) {
        const leap = this.#leapMissing({ baseOffset, position, offset, generation }, highWatermark)
        if (leap.gap !== undefined) return leap
        ;({ baseOffset, position, offset, generation } = leap.next)
        continue
      }
      const { stub } = file
      if (stub !== undefined) stub.offsetEnd = highWatermark
      if (generation !== this.#generation) {
        ;({ position, offset } = this.#relocate(file, { baseOffset, position, offset }))
        generation = this.#generation
      }
      const bytesLeft = end?.baseOffset === baseOffset ? end.position - position : 0
      const room = bytesLeft > 0 ? Math.min(region.byteLength, bytesLeft) : region.byteLength
      const bytesWanted = this.#bytesWanted(file, room, position)
      const available = file.read(region.u8, 0, bytesWanted, position)
      if (unsynced !== undefined) this.#overlay(unsynced, region, position, available)
      let at = 0
      let damage: string | undefined
      while (offset < highWatermark) {
        const check = checkBatchHeader(region, at, available - at)
        if (check === 'torn' || check === 'zeros') break
        damage = this.#damageOf(region, at, available - at, check, offset, verify)
        if (damage !== undefined) break
        const length = batchLength(region, at)
        if (length > available - at) break
        offset += batchRecordCount(region, at)
        at += length
      }
      if (at > 0) {
        this.#positionNext = position + at
        return { bytes: at, next: { baseOffset, position: position + at, offset, generation } }
      }
      if (damage === undefined && bytesWanted < region.byteLength) {
        // The batch continues in the next block; or it is damaged, which is judged by all that is there.
        this.#positionNext = position
        end = undefined
        continue
      }
      if (damage === undefined) {
        const needed = batchBytesNeeded(region, available)
        if (needed > region.byteLength) {
          return { bytes: 0, next: { baseOffset, position, offset, generation }, bytesNeeded: needed }
        }
        // Below the watermark there is more, but not in this file: it was rolled, and the next one is named by the offset.
        if (this.#isNext(offset, baseOffset)) {
          ;({ baseOffset, position, generation } = readPosition(offset, undefined))
          continue
        }
        damage = 'the end of the file'
      }
      const here = { baseOffset, position, offset, generation }
      if (stub !== undefined && this.#knownGap(here) === undefined) {
        const keys = stub.distrust(position, Math.max(batchBytesNeeded(region, available), BATCH_HEADER_BYTES))
        // The bytes may have been damaged on their way here.
        if (!hasRefetched) {
          hasRefetched = true
          continue
        }
        if (!this.#skip) throw damagedObject(this.#path(baseOffset), keys, position, offset)
      }
      if (stub === undefined && unsynced === undefined && this.#knownGap(here) === undefined) {
        unsynced = this.#unsyncedWrites?.()
        // Also without any: they may have been written back just now.
        if (unsynced !== undefined) continue
      }
      const leap = this.#leapDamage(here, highWatermark, damage)
      if (leap.gap !== undefined) return leap
      ;({ baseOffset, position, offset, generation } = leap.next)
    }
  }

  /** Copies the writes to the open segment over the `length` bytes that were read from `from`. */
  #overlay(writes: readonly WalEntry[], region: Region, from: number, length: number): void {
    for (const { baseOffset, segmentId, generation, position, bytes } of writes) {
      if (baseOffset !== this.#fileBase || segmentId !== this.#segmentId || generation !== (this.#generation ?? 0))
        continue
      const [start, end] = [Math.max(position, from), Math.min(position + bytes.length, from + length)]
      if (start < end) region.u8.set(bytes.subarray(start - position, end - position), start - from)
    }
  }

  /** Whether a segment begins at `offset`, behind that of `baseOffset`. */
  #isNext(offset: number, baseOffset: number): boolean {
    return offset !== baseOffset && this.#fs.exists(this.#path(offset))
  }

  /** A sequential read takes as much as there is room for; a seek in a compressed segment reads one block. */
  #bytesWanted(file: OpenFile, room: number, position: number): number {
    if (position === this.#positionNext || !isCompressed(file)) return room
    return Math.min(file.blockEnd(position) - position, room)
  }

  /** What is wrong with the batch at `at`; undefined where nothing is, as far as it is there. */
  #damageOf(
    region: Region,
    at: number,
    available: number,
    check: BatchCheck,
    offset: number,
    verify: boolean,
  ): string | undefined {
    if (check !== 'sound') return 'no sound header'
    if (batchBaseOffset(region, at) !== offset || batchSegmentId(region, at) !== this.#segmentId) {
      return 'a batch that does not belong there'
    }
    const length = batchLength(region, at)
    if (!verify || length > available) return undefined
    const expected = batchChecksum(region, at)
    const found = region.hash(at + BATCH_CHECKSUM_FROM, at + length)
    return expected === found ? undefined : `checksum ${hex(found)}, ${hex(expected)} expected`
  }

  #knownGap({ position, offset }: ReadPosition): SegmentGap | undefined {
    // A gap that a watermark lay in is met again in its middle.
    return this.#gaps.find((gap) => {
      const isAhead = offset < gap.offsetTo || gap.offsetFrom === gap.offsetTo
      return gap.positionFrom === position && gap.offsetFrom <= offset && isAhead
    })
  }

  /** Where to continue after damage: by what was given up before or, with `skip`, by what can be found. */
  #leapDamage(from: ReadPosition, highWatermark: number, found: string): ReadFill {
    const { baseOffset, position, offset, generation } = from
    const known = this.#knownGap(from)
    if (known !== undefined) {
      const next = { baseOffset, position: known.positionTo, offset: known.offsetTo, generation }
      return leapTo(from, next, highWatermark, 'data-loss')
    }
    if (!this.#skip) throw this.#corrupt(baseOffset, position, offset, found)
    const batch = findNextBatch(this.#file!, this.#segmentId, position, offset)
    // The search has fetched the damaged bytes again.
    if (this.isCold) this.#file!.stub!.distrust(position, (batch?.position ?? this.#file!.size()) - position)
    if (batch !== undefined && batch.offset < highWatermark) {
      return leapTo(from, { baseOffset, ...batch, generation }, highWatermark, 'data-loss')
    }
    const base = segmentBases(this.#fs.list(this.#directory)).find((base) => base > baseOffset && base >= offset)
    const next = base === undefined ? from : readPosition(base, undefined)
    return leapTo(from, { ...next, offset: base ?? highWatermark }, highWatermark, 'data-loss')
  }

  /** Where to continue where the segment's file is not there. */
  #leapMissing(from: ReadPosition, highWatermark: number): ReadFill {
    const bases = segmentBases(this.#fs.list(this.#directory))
    const base = bases.find((base) => base >= from.offset)
    const isTrimmed = base !== undefined && base === bases[0]
    const next = base === undefined ? { ...from, offset: highWatermark } : readPosition(base, undefined)
    return leapTo(from, next, highWatermark, isTrimmed ? 'trimmed' : 'data-loss')
  }

  close(): void {
    this.#file?.close()
    this.#file = undefined
    this.#fileBase = -1
  }

  /**
   * The segment's file, in the position's generation if possible. If another generation is open, the name may already
   * stand for a newer file. A reader at a segment's beginning gets the newest file, because records in an older one
   * may have been deleted since, and their tombstones removed from a later segment.
   */
  #openGeneration({ baseOffset, position, generation }: ReadPosition): OpenFile | undefined {
    if (position === SEGMENT_HEADER_BYTES) this.close()
    const file = this.#open(baseOffset)
    if (file === undefined || generation === this.#generation || position === SEGMENT_HEADER_BYTES) return file
    this.close()
    return this.#open(baseOffset)
  }

  /** Where the batch is, in the open file, that a position in another generation of it was of. */
  #relocate(file: OpenFile, { baseOffset, position, offset }: ReadPosition): { position: number; offset: number } {
    if (position === SEGMENT_HEADER_BYTES) return { position, offset }
    const index = this.#index(baseOffset)
    const entry =
      index?.generation === this.#generation && index ? findOffset(this.#entriesOf(index), offset) : undefined
    let found = { position: SEGMENT_HEADER_BYTES, offset: baseOffset, ...entry }
    const reached = walkHeaders(
      file,
      found.offset,
      offset + 1,
      (region, at, position) => {
        found = { position, offset: batchBaseOffset(region, at) }
      },
      found.position,
    )
    if (reached > offset) return found
    // Something is damaged before it.
    return { offset, position: findNextBatch(file, this.#segmentId, found.position, offset)?.position ?? file.size() }
  }

  /** The segment's file; undefined, with `skip`, where it is not there. */
  #open(baseOffset: number): OpenFile | undefined {
    if (this.#file !== undefined && this.#fileBase === baseOffset) return this.#file
    this.close()
    const name = this.#path(baseOffset)
    if (this.#skip && !this.#fs.exists(name)) return undefined
    const file = openSegmentFile(this.#fs, name, 'read')
    try {
      const identity = identifySegment(this.#fs, this.#directory, baseOffset, file, { name, skip: this.#skip })
      if (identity === undefined && !this.#skip) {
        throw this.#corrupt(baseOffset, 0, baseOffset, 'no header of that segment')
      }
      this.#segmentId = identity?.segmentId ?? 0
      this.#gaps = identity?.gaps ?? []
      this.#generation = identity?.generation
    } catch (error) {
      file.close()
      throw error
    }
    this.#file = file
    this.#fileBase = baseOffset
    this.#positionNext = SEGMENT_HEADER_BYTES
    return file
  }

  #path(baseOffset: number): string {
    return path.join(this.#directory, segmentFileName(baseOffset))
  }

  #corrupt(baseOffset: number, position: number, offset: number, found: string): WalrusError {
    const file = this.#path(baseOffset)
    return new WalrusError(
      'SEGMENT_CORRUPT',
      `${file}, batch at byte ${position} (offset ${offset}): found ${found}; restore the file from a backup, run 'walrus verify --repair', or open with recovery: 'skip' to read around it`,
      { file, position, offset },
    )
  }
}

function readPosition(baseOffset: number, batch: IndexedBatch | undefined, generation?: number): ReadPosition {
  return { baseOffset, position: SEGMENT_HEADER_BYTES, offset: baseOffset, ...batch, generation }
}

/** As far as the watermark; the rest of the gap is shown when there is more behind it. */
function leapTo(from: ReadPosition, next: ReadPosition, highWatermark: number, reason: GapReason): ReadFill {
  const to = Math.min(next.offset, highWatermark)
  // A gap that reaches beyond is looked at again from its beginning: what stands there now need not stay.
  const reached = next.offset <= highWatermark ? next : { ...from, offset: to }
  return to > from.offset ? { bytes: 0, next: reached, gap: { reason, from: from.offset, to } } : { bytes: 0, next }
}

function batchBytesNeeded(region: Region, available: number): number {
  if (available < BATCH_HEADER_BYTES || checkBatchHeader(region, 0, available) !== 'sound') return 0
  return batchLength(region, 0)
}
