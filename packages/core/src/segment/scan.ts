import {
  type BatchCheck,
  batchAcknowledgedOffset,
  batchBaseOffset,
  batchLength,
  batchMagic,
  batchRecordCount,
  batchSegmentId,
  checkBatch,
  checkBatchHeader,
  isZero,
} from '../format/batch.js'
import type { SegmentGap } from '../format/gaps-file.js'
import { ALIGNMENT_BYTES, BATCH_HEADER_BYTES, BATCH_MAGIC, SEGMENT_HEADER_BYTES } from '../format/layout.js'
import { Region } from '../format/region.js'
import { READ_CHUNK_BYTES } from '../limits.js'
import type { OpenFile } from '../storage/file-system.js'

/** Why a scan stopped. `wrong-offset` and `foreign` mean a valid batch that does not belong at that position. */
export type DamageReason = Exclude<BatchCheck, 'sound' | 'zeros'> | 'wrong-offset' | 'foreign' | 'after-zeros'

export interface Damage {
  position: number
  reason: DamageReason
  /** The expected base offset of the damaged batch. */
  offset: number
}

export interface ScanResult {
  /** The end of the contiguous intact batches, as a position and as an offset. */
  position: number
  offsetNext: number
  /** Undefined if only zeros or the end of the file follow. */
  damage?: Damage
  later: LaterBatches
  /** The skipped ranges: the known gaps and, with `skip`, newly found ones. */
  gaps: SegmentGap[]
}

/** The intact batches after the damage, and the highest acknowledged offset in their stamps. */
export interface LaterBatches {
  batchCount: number
  positionFirst: number
  offsetFirst: number
  acknowledgedOffset: number
}

export interface ScanOptions {
  file: OpenFile
  segmentId: number
  /** The position of the first batch to scan, and its expected base offset. */
  position: number
  offset: number
  /** Known gaps to skip, in ascending order. */
  gaps?: readonly SegmentGap[]
  /** Continue past damage that is followed by an intact batch, and record the gap. */
  skip?: boolean
  /** Called for each intact batch, in order. The region is valid only during the call. Return false to stop before that batch. */
  onBatch?: (region: Region, at: number, position: number) => unknown
  /** Called for each skipped range, in order. `reason` is undefined for a known gap. */
  onGap?: (gap: SegmentGap, reason: DamageReason | undefined) => void
  /** Called for each intact batch after the damage that ended the scan. */
  onLaterBatch?: (region: Region, at: number, position: number) => void
}

/** Scans a segment from a known-good point, and reports how far it is intact. Read-only: `recovery.ts` decides what to do about damage. */
export function scanSegment(options: ScanOptions): ScanResult {
  const { file, segmentId } = options
  const window = new ScanWindow(file)
  const known = (options.gaps ?? []).filter(({ positionFrom }) => positionFrom >= options.position)
  const result: ScanResult = {
    position: options.position,
    offsetNext: options.offset,
    later: { batchCount: 0, positionFirst: -1, offsetFirst: -1, acknowledgedOffset: 0 },
    gaps: [],
  }
  const skipGap = (gap: SegmentGap, reason?: DamageReason): void => {
    options.onGap?.(gap, reason)
    result.gaps.push(gap)
    result.position = gap.positionTo
    result.offsetNext = gap.offsetTo
  }
  for (;;) {
    const gap = known[0]
    if (gap !== undefined && gap.positionFrom <= result.position) {
      known.shift()
      if (gap.positionFrom === result.position && gap.offsetFrom === result.offsetNext) skipGap(gap)
      continue
    }
    const reason = damageAt(window, result.position, segmentId, result.offsetNext)
    if (reason === 'end') return result
    if (reason === undefined) {
      const { region, at } = window
      if (options.onBatch?.(region, at, result.position) === false) return result
      result.offsetNext += batchRecordCount(region, at)
      result.position += batchLength(region, at)
      continue
    }
    const { position, offsetNext } = result
    // A valid batch with an unexpected offset may itself be the first batch after the damage.
    const from = reason === 'wrong-offset' ? position : position + ALIGNMENT_BYTES
    if (options.skip === true) {
      const next = findNext(window, from, segmentId, offsetNext)
      if (next !== undefined) {
        const [positionTo, offsetTo] = [next, batchBaseOffset(window.region, window.at)]
        skipGap({ offsetFrom: offsetNext, offsetTo, positionFrom: position, positionTo }, reason)
        continue
      }
    }
    result.damage = { position, reason, offset: offsetNext }
    result.later = findLater(window, from, segmentId, offsetNext, options.onLaterBatch)
    return result
  }
}

/** Returns undefined if the expected batch is at `position`, `end` if only zeros remain, and otherwise the kind of damage. */
function damageAt(
  window: ScanWindow,
  position: number,
  segmentId: number,
  offset: number,
): DamageReason | 'end' | undefined {
  const check = window.checkAt(position)
  if (check === 'zeros') return window.firstNonZeroAfter(position) === undefined ? 'end' : 'after-zeros'
  if (check !== 'sound') return check
  const { region, at } = window
  if (batchSegmentId(region, at) !== segmentId) return 'foreign'
  return batchBaseOffset(region, at) === offset ? undefined : 'wrong-offset'
}

/** Finds the segment's first intact batch at or after `position` whose base offset is at least `offset`. */
export function findNextBatch(
  file: OpenFile,
  segmentId: number,
  position: number,
  offset: number,
): { position: number; offset: number } | undefined {
  const window = new ScanWindow(file)
  const found = findNext(window, position, segmentId, offset)
  return found === undefined ? undefined : { position: found, offset: batchBaseOffset(window.region, window.at) }
}

/**
 * Infers the id of a segment whose header is lost. A record's payload may look like a batch of another segment, so the id with the
 * most bytes of intact batches wins.
 */
export function findSegmentId(file: OpenFile, offset: number): number | undefined {
  const bytes = new Map<number, number>()
  let most: number | undefined
  findLater(new ScanWindow(file), SEGMENT_HEADER_BYTES, undefined, offset, (region, at) => {
    const id = batchSegmentId(region, at)
    bytes.set(id, (bytes.get(id) ?? 0) + batchLength(region, at))
    if (most === undefined || bytes.get(id)! > bytes.get(most)!) most = id
  })
  return most
}

/** The position after the file's last non-zero byte. */
export function contentEnd(file: OpenFile): number {
  const region = Region.allocate(READ_CHUNK_BYTES)
  for (let end = file.size(); end > 0; end -= READ_CHUNK_BYTES) {
    const from = Math.max(end - READ_CHUNK_BYTES, 0)
    const bytes = file.read(region.u8, 0, end - from, from)
    for (let at = bytes - 1; at >= 0; at--) if (region.u8[at] !== 0) return from + at + 1
  }
  return 0
}

/**
 * Searches a file for intact batches from `offset` on, without requiring them to be contiguous. Accepts batches of any segment
 * if `segmentId` is undefined.
 */
export function findBatches(file: OpenFile, segmentId: number | undefined, offset: number): LaterBatches {
  return findLater(new ScanWindow(file), SEGMENT_HEADER_BYTES, segmentId, offset, undefined)
}

/** Tries every aligned position from `from` on. Checks the segment id before the body's checksum, so that false matches are cheap. */
function findLater(
  window: ScanWindow,
  from: number,
  segmentId: number | undefined,
  offset: number,
  onBatch: ScanOptions['onLaterBatch'],
): LaterBatches {
  const later: LaterBatches = { batchCount: 0, positionFirst: -1, offsetFirst: -1, acknowledgedOffset: 0 }
  for (let next: number | undefined = from; ;) {
    next = findNext(window, next, segmentId, offset)
    if (next === undefined) return later
    const position = next
    const { region, at } = window
    if (later.batchCount === 0) {
      later.positionFirst = position
      later.offsetFirst = batchBaseOffset(region, at)
    }
    later.batchCount++
    later.acknowledgedOffset = Math.max(later.acknowledgedOffset, batchAcknowledgedOffset(region, at))
    onBatch?.(region, at, position)
    next += batchLength(region, at)
  }
}

/** Finds the next matching batch, and leaves `window` pointing at it. */
function findNext(window: ScanWindow, from: number, segmentId: number | undefined, offset: number): number | undefined {
  for (let position = from; ; position += ALIGNMENT_BYTES) {
    const found = window.findMagic(position)
    if (found === undefined) return undefined
    position = found
    if (window.mayBegin(position, segmentId, offset) && window.checkAt(position) === 'sound') return position
  }
}

/** A sliding read buffer over the file, which grows as needed. `region` and `at` locate the batch last checked by `checkAt`. */
class ScanWindow {
  region: Region
  at = 0
  readonly #file: OpenFile
  #position = 0
  #bytes = 0

  constructor(file: OpenFile) {
    this.#file = file
    this.region = Region.allocate(Math.min(Math.max(file.size(), BATCH_HEADER_BYTES), READ_CHUNK_BYTES))
  }

  /** Loads and validates the batch at `position`. */
  checkAt(position: number): BatchCheck {
    this.#load(position, BATCH_HEADER_BYTES)
    let check = checkBatch(this.region, this.at, this.#available)
    if (check === 'torn' && this.#available >= BATCH_HEADER_BYTES) {
      this.#load(position, batchLength(this.region, this.at))
      check = checkBatch(this.region, this.at, this.#available)
    }
    return check
  }

  /** Whether `position` has a valid batch header of this segment, with a base offset of at least `offset`. */
  mayBegin(position: number, segmentId: number | undefined, offset: number): boolean {
    this.#load(position, BATCH_HEADER_BYTES)
    if (checkBatchHeader(this.region, this.at, this.#available) !== 'sound') return false
    if (segmentId !== undefined && batchSegmentId(this.region, this.at) !== segmentId) return false
    return batchBaseOffset(this.region, this.at) >= offset
  }

  /** First aligned position from `from` on where a batch may begin. */
  findMagic(from: number): number | undefined {
    for (let position = from; ;) {
      this.#load(position, BATCH_HEADER_BYTES)
      if (this.#available < BATCH_HEADER_BYTES) return undefined
      const last = this.at + this.#available - BATCH_HEADER_BYTES
      for (let at = this.at; at <= last; at += ALIGNMENT_BYTES) {
        if (batchMagic(this.region, at) === BATCH_MAGIC) return position + (at - this.at)
      }
      // Continue one aligned step after the last position that had a complete header in memory.
      position += last - this.at + ALIGNMENT_BYTES - ((last - this.at) % ALIGNMENT_BYTES)
    }
  }

  firstNonZeroAfter(from: number): number | undefined {
    for (let position = from; ; position += this.#available) {
      this.#load(position, 1)
      if (this.#available === 0) return undefined
      if (isZero(this.region, this.at, this.#available)) continue
      const { u8 } = this.region
      let { at } = this
      while (u8[at] === 0) at++
      return position + (at - this.at)
    }
  }

  get #available(): number {
    return Math.max(this.#bytes - this.at, 0)
  }

  /** Loads [position, position + bytes), or up to the end of the file, and points `at` to its start. */
  #load(position: number, bytes: number): void {
    if (position >= this.#position && position + bytes <= this.#position + this.#bytes) {
      this.at = position - this.#position
      return
    }
    if (bytes > this.region.byteLength) this.region = Region.allocate(bytes)
    this.#position = position
    this.#bytes = this.#file.read(this.region.u8, 0, this.region.byteLength, position)
    this.at = 0
  }
}
