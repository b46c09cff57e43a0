import path from 'node:path'
import { batchAcknowledgedOffset, batchBaseOffset, batchEpoch, batchLength, batchRecordCount } from '../format/batch.js'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import type { Watermark } from '../format/watermarks-file.js'
import { identifySegment, unlessDamaged } from '../segment/gaps.js'
import { classifyDamage, decideRecovery, type Witness } from '../segment/recovery.js'
import { currentIndex, listUnmerged } from '../segment/replace-segment.js'
import { scanSegment } from '../segment/scan.js'
import { loadIndex, readSegmentHeader } from '../segment/seal.js'
import { openSegmentFile } from '../segment/segment-file.js'
import { basesWithSuffix, INDEX_SUFFIX, segmentBases, segmentFileName } from '../segment/segment-name.js'
import type { FileSystem } from '../storage/file-system.js'
import { retryIfRemoved } from '../storage/publish-file.js'
import { syncFoundDirectory, syncFoundFile } from '../storage/sync-found.js'
import { isLossAt } from './recovery/lost-pages.js'
import { corrupt, endsEarly, witnessAfter } from './recovery/recovered-segment.js'
import { requireFirst } from './recovery/trimmed-segments.js'
import { loadState } from './state-file.js'
import { WalCheck } from './wal/wal-check.js'

/** How much of a partition a process may read without holding the log's lock. */
export interface ReadablePlace {
  offsetFirst: number
  /** One past the last record that may be read. */
  offset: number
  /** The location of `offset`: its segment's base offset, and its byte position. */
  baseOffset: number
  position: number
}

export interface ReadableOptions {
  fs: FileSystem
  directory: string
  partition: number
  /** The watermark last published by the partition's writer, if any. */
  watermark: Watermark | undefined
  /** Whether the writer is still running, which makes its watermark authoritative. */
  isLive: boolean
  /** Set if a writer that cannot be detected may still withdraw records that are not acknowledged. They are then left out. */
  isTailProvisional?: boolean
  /**
   * Set to leave out the records of a replica that a cluster's next leader may replace. Only the watermark shows which are committed,
   * because a replica's stamps say what it has synced itself.
   */
  isReplica?: boolean
  /** Set if the topic acknowledges without syncing. Its records then end at a page that a power failure has lost, as in recovery. */
  mayBeUnsynced?: boolean
  /** Continue past damage, for readers that tolerate gaps. */
  skip: boolean
  /** Pass the same instance for all partitions of a topic. */
  walCheck?: WalCheck
}

/**
 * Determines how far a partition may be read. Changes no file, and works with or without a running writer. Throws
 * `SEGMENT_CORRUPT` if a strict open would, or if some records exist only in the write-ahead log.
 *
 * A live writer's watermark is authoritative. Without a writer, the watermark may be too high (a power failure lost unsynced
 * records) or stale (the disk kept an earlier page), so the unsealed records are scanned up to the first damage. They are
 * *confirmed* if they are below the watermark and not from a later epoch, or if a later batch's stamp covers them.
 *
 * The records after those may have been acknowledged before a power failure, or never synced by a killed writer. The files cannot tell
 * which, but the next open keeps them in both cases. So they are synced here, and count too. Without a watermark, all intact records count,
 * except in a replica.
 */
export function findReadable(options: ReadableOptions): ReadablePlace {
  return retryIfRemoved(() => findOnce(options))
}

function findOnce(options: ReadableOptions): ReadablePlace {
  const { fs, directory, watermark, isLive, skip, walCheck = new WalCheck(fs) } = options
  // The topic's creator exited before it had created all partitions.
  if (!fs.exists(directory)) return { offsetFirst: 0, offset: 0, baseOffset: 0, position: SEGMENT_HEADER_BYTES }
  if (watermark !== undefined && isLive) return watermark
  walCheck.require(directory, skip)
  const bases = segmentBases(listUnmerged(fs, directory))
  // Read the first offset after listing the files, because a trim records the new offset before it removes segments.
  const trimmedTo = loadState(fs, directory).offsetFirst
  if (!skip) requireFirst({ fs, directory, mode: 'strict' }, bases[0], trimmedTo)
  const offsetFirst = Math.max(trimmedTo, bases[0] ?? 0)
  const end = new Tail(options, bases).end()
  if (end.offset >= offsetFirst) return { ...end, offsetFirst }
  return { offsetFirst, offset: offsetFirst, baseOffset: end.baseOffset, position: end.position }
}

type End = Omit<ReadablePlace, 'offsetFirst'>

/** Scans the segments after the last acknowledged seal. */
class Tail {
  readonly #options: ReadableOptions
  readonly #bases: readonly number[]
  /** The end of the intact batches, and the end of the batches that are known to be acknowledged from the watermark or the stamps. */
  #intact: End
  #confirmed: End
  /** The highest acknowledged offset in any stamp or segment header seen so far. */
  #acknowledged = 0
  /** Batch boundaries that a later stamp may still confirm. */
  #unconfirmed: End[] = []
  #isWatermarkCurrent = true
  /** The paths of the scanned segments. */
  readonly #scanned: string[] = []

  constructor(options: ReadableOptions, bases: readonly number[]) {
    this.#options = options
    this.#bases = bases
    const first = bases[0] ?? options.watermark?.offset ?? 0
    this.#intact = { offset: first, baseOffset: first, position: SEGMENT_HEADER_BYTES }
    this.#confirmed = this.#intact
  }

  end(): End {
    const { fs, directory, watermark, isTailProvisional, isReplica } = this.#options
    // A power failure can lose a new replica's entry, which is not synced.
    if (isReplica && watermark === undefined) return this.#confirmed
    const bases = this.#bases
    for (let ordinal = this.#firstToScan(); ordinal < bases.length; ordinal++) {
      const base = bases[ordinal]
      // Stop at a segment that does not begin where the previous one ends.
      if (ordinal > 0 && base !== this.#intact.offset && !this.#options.skip) {
        this.#requireTorn(ordinal - 1, undefined)
        break
      }
      if (!this.#read(base, ordinal)) break
    }
    if (watermark === undefined) return this.#intact
    this.#requireSynced(watermark)
    if (isReplica) return this.#confirmed
    this.#confirm()
    if (isTailProvisional || this.#confirmed.offset === this.#intact.offset) return this.#confirmed
    // Sync after the scan, so that the syncs cover all that it found.
    for (const name of this.#scanned) syncFoundFile(fs, name)
    syncFoundDirectory(fs, directory)
    return this.#intact
  }

  /** Throws if synced records are missing. They cannot legitimately disappear, so their absence means corruption. */
  #requireSynced({ offset, isSynced }: Watermark): void {
    const { directory, skip } = this.#options
    const intact = this.#intact
    if (!isSynced || skip || intact.offset >= offset) return
    const name = path.join(directory, segmentFileName(intact.baseOffset))
    throw corrupt(name, intact.position, intact.offset, endsEarly(intact.offset, offset))
  }

  /** Finds the last sealed segment that is fully acknowledged, and returns the index in `#bases` of the next one. */
  #firstToScan(): number {
    const { fs, directory, watermark, skip } = this.#options
    for (let ordinal = this.#bases.length - 1; ordinal >= 0; ordinal--) {
      const base = this.#bases[ordinal]
      // An interrupted merge leaves an outdated index. Only `loadIndex` reports a damaged one.
      const index = currentIndex(fs, directory, base) ?? unlessDamaged(skip, () => loadIndex(fs, directory, base))
      if (index === undefined) continue
      const offset = base + index.recordCount
      // A sealed segment may not be acknowledged yet, in which case its batches must be scanned.
      const isConfirmed =
        watermark === undefined || (watermark.leaseEpoch >= index.epochLast && watermark.offset >= offset)
      if (!isConfirmed) continue
      this.#intact = { offset, baseOffset: base, position: index.dataBytes }
      this.#confirmed = this.#intact
      return ordinal + 1
    }
    return 0
  }

  /** Scans one segment. Returns whether scanning should continue with the next. */
  #read(base: number, ordinal: number): boolean {
    const { fs, directory, skip } = this.#options
    const name = path.join(directory, segmentFileName(base))
    const file = openSegmentFile(fs, name, 'read')
    try {
      const identity = identifySegment(fs, directory, base, file, { name, skip })
      if (identity === undefined) {
        this.#requireTorn(ordinal, 0)
        return false
      }
      this.#acknowledged = Math.max(this.#acknowledged, readSegmentHeader(file, name)?.acknowledgedOffset ?? 0)
      this.#advance(base, SEGMENT_HEADER_BYTES, base)
      this.#scanned.push(name)
      const scan = scanSegment({
        file,
        segmentId: identity.segmentId,
        position: SEGMENT_HEADER_BYTES,
        offset: base,
        gaps: identity.gaps,
        skip,
        onBatch: (region, at, position) => {
          const { watermark } = this.#options
          if (watermark !== undefined && batchEpoch(region, at) > watermark.leaseEpoch) this.#isWatermarkCurrent = false
          this.#acknowledged = Math.max(this.#acknowledged, batchAcknowledgedOffset(region, at))
          const offset = batchOffsetNext(region, at)
          this.#advance(base, position + batchLength(region, at), offset)
        },
        onGap: ({ positionTo, offsetTo }) => this.#advance(base, positionTo, offsetTo),
      })
      if (scan.damage === undefined) return true
      this.#requireTorn(ordinal, scan.position, scan.later)
      return false
    } finally {
      file.close()
    }
  }

  /**
   * Throws, as recovery would, unless the missing records were never promised to last. Corruption must not be mistaken for the end of the log.
   * `damagedAt` is undefined if the segment is intact, but ends before the next one begins.
   */
  #requireTorn(ordinal: number, damagedAt: number | undefined, ...later: Witness[]): void {
    const { fs, directory, partition, skip } = this.#options
    if (skip) return
    const witness = witnessAfter({
      options: { fs, directory, partition },
      result: { bases: [...this.#bases] },
      ordinal,
    })
    const { offset, baseOffset, position } = this.#intact
    if (decideRecovery('strict', classifyDamage(offset, witness, ...later)) === 'cut') return
    if (this.#options.mayBeUnsynced && this.#isLostPage(ordinal, damagedAt)) return
    const name = path.join(directory, segmentFileName(baseOffset))
    throw corrupt(
      name,
      position,
      offset,
      `is damaged at byte ${position} (offset ${offset}), which had been acknowledged`,
    )
  }

  #isLostPage(ordinal: number, position: number | undefined): boolean {
    const { fs, directory, partition, watermark } = this.#options
    const options = { fs, directory, partition, acknowledged: watermark?.isSynced ? watermark.offset : 0 }
    const sealed = new Set(basesWithSuffix(fs.list(directory), INDEX_SUFFIX))
    const base = this.#bases[ordinal]
    const name = path.join(directory, segmentFileName(base))
    const file = openSegmentFile(fs, name, 'read')
    try {
      const segment = { options, result: { bases: [...this.#bases] }, ordinal, base, name, file }
      return isLossAt(segment, { offset: this.#intact.offset, position }, sealed)
    } finally {
      file.close()
    }
  }

  /** Advances the end of the intact batches. */
  #advance(baseOffset: number, position: number, offset: number): void {
    const point = { baseOffset, position, offset }
    this.#intact = point
    const { watermark, isReplica } = this.#options
    if (watermark === undefined) return
    if (this.#isWatermarkCurrent && offset <= watermark.offset) {
      this.#confirmed = point
      this.#unconfirmed = []
      return
    }
    if (isReplica) return
    this.#unconfirmed.push(point)
    this.#confirm()
  }

  /** Advances `#confirmed` over the boundaries that the stamps now cover. */
  #confirm(): void {
    while (this.#unconfirmed.length > 0 && this.#unconfirmed[0].offset <= this.#acknowledged)
      this.#confirmed = this.#unconfirmed.shift()!
  }
}

const batchOffsetNext = (region: Parameters<typeof batchRecordCount>[0], at: number): number =>
  batchBaseOffset(region, at) + batchRecordCount(region, at)
