import path from 'node:path'
import {
  basesWithSuffix,
  type FileSystem,
  fileBytes,
  indexFileName,
  loadState,
  PRODUCERS_SUFFIX,
  producersFileName,
  SEGMENT_HEADER_BYTES,
  segmentBases,
  segmentFileName,
} from '@walrus-log/core'
import type { FileName, FileWrite, PartitionOffsets, StoredFile, StoredPartition } from '../protocol/index.js'
import type { Boundary } from './batch-verifier.js'
import { outdatedError, type SeenFile } from './cut-files.js'
import { fileMeta, headOf, offsetEndOf, partitionOffsets, rangeOf } from './layout.js'
import {
  damagedSegmentError,
  inspectCompanion,
  inspectSegment,
  type LocalFile,
  type LocalSegment,
  missingSegmentError,
  type PartitionFolder,
  readCompanion,
} from './local-segment.js'
import { SegmentUpload, type UploadContext } from './segment-upload.js'

/** The end of a partition: the next offset, its segment, and its position in that segment. */
export interface Point extends Boundary {
  baseOffset: number
}

export interface Upload extends FileWrite {
  source: SeenFile
  /** The number of bytes that are not in the bucket yet. */
  bytesNew: number
}

export interface PartitionChanges {
  partitions: PartitionOffsets[]
  files: Upload[]
  removeFiles: FileName[]
}

const NO_FILES: ReadonlyMap<string, StoredFile> = new Map()

/**
 * One partition's files as last scanned, and how they differ from the bucket. `scan` runs before a cut and `plan` after it, so every trim
 * and compaction in a plan depends only on records in the cut. Successful commits are not recorded here: work stays pending until a later
 * plan finds it in the manifest.
 *
 * Invariants: `#segments` is in ascending order; a segment that is not in `#pending` is sealed, both locally and in the bucket; a plan
 * leaves no hole after the first offset.
 */
export class MirroredPartition {
  readonly path: string
  readonly #fs: FileSystem
  readonly #directory: string
  readonly #uploads: UploadContext
  readonly #stored: () => StoredPartition | undefined
  #segments = new Map<number, LocalSegment>()
  #baseLast: number | undefined
  readonly #pending = new Map<number, SegmentUpload | undefined>()
  /** The `.producers` of the last removed segment. */
  #producersBefore: LocalFile | undefined
  #begin = { offsetFirst: 0, producersSince: 0 }
  #needsScan = true
  /** Sealed segments that the next scan must inspect again. */
  #rewritten: Set<number> | 'all' = 'all'
  /** The bucket may have files that the folder no longer has. */
  #needsSweep = true
  #endAtRest: Point | undefined
  /** After a power failure, the partition's offset range is unknown until recovery has run. */
  #awaitsRecovery = false
  /** Whether the last scan found any segment file, even one whose header was lost in a power failure. */
  #hasSegmentFiles = false
  /** Whether damage was found since the last scan. */
  #isDamaged = false
  #lagCache = { from: -1, to: -1, bytes: 0 }

  constructor(
    location: { fs: FileSystem; directory: string; path: string },
    uploads: UploadContext,
    stored: () => StoredPartition | undefined,
  ) {
    this.path = location.path
    this.#fs = location.fs
    this.#directory = location.directory
    this.#uploads = uploads
    this.#stored = stored
  }

  /** Call this when files were removed or rewritten. */
  noteChange(rewritten?: number | 'all'): void {
    this.#needsScan = true
    if (rewritten === 'all') this.#rewritten = 'all'
    else if (rewritten !== undefined && this.#rewritten !== 'all') this.#rewritten.add(rewritten)
  }

  noteDamage(): void {
    this.#isDamaged = true
  }

  /** Whether the partition has been trimmed into or past the file since the last scan. */
  isNewlyTrimmed({ name }: FileName): boolean {
    const { offsetFirst } = loadState(this.#fs, this.#directory)
    return offsetFirst > Math.max(this.#begin.offsetFirst, Number.parseInt(name, 10))
  }

  /** Call this when the partition was opened or closed. Recovery may have truncated it, so all cached state is invalid. */
  noteRecovery(): void {
    this.noteChange('all')
    this.#endAtRest = undefined
    for (const base of this.#pending.keys()) this.#pending.set(base, undefined)
  }

  /** Before a cut: lists the folder if it has changed. */
  scan(): void {
    if (!this.#needsScan) return
    const folder = this.#folder()
    const names = this.#fs.exists(this.#directory) ? this.#fs.list(this.#directory) : []
    const bases = this.#basesToMirror(names)
    const segments: LocalSegment[] = []
    let isAll = this.#rewritten === 'all'
    // Scan newest first, the reverse of compaction's order, so that we never see a deleted record after its tombstone has been removed.
    for (const base of bases.toReversed()) {
      const known = this.#segments.get(base)
      // A segment that no longer meets the next one has had others merged into it.
      const isJoined = known?.seal !== undefined && known.seal.offsetEnd === segments.at(-1)?.baseOffset
      const isCurrent = !isAll && isJoined && !(this.#rewritten as Set<number>).has(base)
      const segment = isCurrent ? known : inspectSegment(folder, base)
      if (segment === undefined) continue
      isAll ||= segment.generation !== known?.generation
      if (!isCurrent && !this.#pending.has(base)) this.#pending.set(base, undefined)
      // Drop the segments that a merge has yet to remove.
      while (
        segment.generation !== undefined &&
        (segments.at(-1)?.baseOffset ?? Infinity) < (segment.seal?.offsetEnd ?? 0)
      )
        segments.pop()
      segments.push(segment)
    }
    const before = basesWithSuffix(names, PRODUCERS_SUFFIX).findLast((base) => base < (bases[0] ?? Infinity))
    this.#producersBefore = before === undefined ? undefined : inspectCompanion(folder, producersFileName(before))
    // Read the state after listing the folder, because a trim records its first offset before it removes a file.
    const { offsetFirst, producersSince } = loadState(this.#fs, this.#directory)
    const offsetKept = Math.min(bases[0] ?? 0, this.#stored()?.first ?? Infinity)
    this.#begin = { offsetFirst: Math.max(offsetFirst, offsetKept), producersSince }
    this.#baseLast = segments[0]?.baseOffset
    this.#hasSegmentFiles = bases.length > 0
    this.#segments = new Map(segments.reverse().map((segment) => [segment.baseOffset, segment]))
    for (const base of this.#pending.keys()) if (!this.#segments.has(base)) this.#pending.delete(base)
    this.#rewritten = new Set()
    this.#needsScan = false
    this.#needsSweep = true
    this.#isDamaged = false
  }

  /**
   * A trim leaves the last full segment on the disk. After damage, such segments count as removed, so that the trim ends the damage. They
   * also stay out of a bucket that begins after them.
   */
  #basesToMirror(names: readonly string[]): number[] {
    const bases = segmentBases(names)
    const stored = this.#stored()
    const baseStored = segmentBases([...(stored?.files.keys() ?? [])])[0] ?? stored?.next ?? 0
    const baseMax = this.#isDamaged ? Infinity : baseStored
    if (bases.length < 2 || bases[1] > baseMax) return bases
    const { offsetFirst } = loadState(this.#fs, this.#directory)
    const count = bases.findLastIndex((base) => base <= Math.min(offsetFirst, baseMax))
    // Only a sealed segment leaves the producers' sequences behind.
    return count > 0 && names.includes(indexFileName(bases[count - 1])) ? bases.slice(count) : bases
  }

  /** The end of a closed partition's last complete batch, which is where the next open will resume. Call `scan` first. */
  endAtRest(): Point {
    this.#endAtRest ??= this.#findEnd()
    return this.#endAtRest
  }

  get knowsEndAtRest(): boolean {
    return this.#endAtRest !== undefined
  }

  #findEnd(): Point {
    const emptyAt = (offset: number): Point => ({ offset, baseOffset: offset, position: SEGMENT_HEADER_BYTES })
    const segments = [...this.#segments.values()]
    const sealedCount = segments.findLastIndex(({ seal }) => seal !== undefined) + 1
    let end = emptyAt(segments[sealedCount - 1]?.seal?.offsetEnd ?? segments[0]?.baseOffset ?? 0)
    for (const segment of segments.slice(sealedCount)) {
      if (segment.baseOffset !== end.offset) break
      end = { ...this.#uploadOf(segment).findEnd(segment), baseOffset: segment.baseOffset }
    }
    const { offsetFirst } = this.#begin
    const hasLostStart = sealedCount === 0 && segments[0]?.baseOffset > Math.max(offsetFirst, this.#stored()?.next ?? 0)
    this.#awaitsRecovery = hasLostStart || (this.#hasSegmentFiles && end.offset < offsetFirst)
    return end.offset < this.#begin.offsetFirst ? emptyAt(this.#begin.offsetFirst) : end
  }

  /**
   * After a cut: adds the changes that bring the bucket up to `end`. Returns whether the partition needs another plan even if it does not
   * change. Throws `outdatedError` or `ENOENT` if the cut must be retaken.
   */
  plan(end: Point, isOpen: boolean, changes: PartitionChanges): boolean {
    const stored = this.#stored()
    // Only recovery may shorten a partition. Until it runs, the bucket may hold the only copy of the tail.
    if (!isOpen && stored !== undefined && end.offset < stored.next) return this.#needsScan
    if (!isOpen && this.#awaitsRecovery) {
      const empty = { offsetFirst: 0, producersSince: 0, offset: 0, baseOffset: 0, position: SEGMENT_HEADER_BYTES }
      if (stored === undefined) changes.partitions.push(partitionOffsets(this.path, empty))
      return stored === undefined || this.#needsScan
    }
    const count = (): number => changes.partitions.length + changes.files.length + changes.removeFiles.length
    const countBefore = count()
    this.#forgetPast(end)
    this.#addRolled(end)
    const ends = new Map<number, number>()
    const bases = [...this.#pending.keys()].filter((base) => base < end.offset).sort((left, right) => left - right)
    let isSealDue = false
    let covered = Math.max(this.#begin.offsetFirst, stored?.next ?? 0)
    for (const base of bases) {
      if (base > covered) throw missingSegmentError(this.#directory, covered, base)
      ends.set(base, this.#planSegment(base, end, changes))
      covered = Math.max(covered, ends.get(base)!)
      isSealDue ||= base < end.baseOffset && this.#pending.has(base)
    }
    if (end.offset > covered) throw missingSegmentError(this.#directory, covered, end.offset)
    if (this.#needsSweep) this.#needsSweep = this.#sweep(end, ends, changes)
    const offsets = partitionOffsets(this.path, { ...this.#begin, ...end })
    if (offsets.first !== stored?.first || offsets.next !== stored.next || offsets.meta !== stored.meta)
      changes.partitions.push(offsets)
    return count() > countBefore || isSealDue || this.#needsScan
  }

  /** After a failed write, the segment writer removes the segments after the acknowledged point without sending a notice. */
  #forgetPast({ baseOffset }: Point): void {
    if ((this.#baseLast ?? -1) <= baseOffset) return
    this.#baseLast = undefined
    for (const base of this.#segments.keys()) {
      if (base <= baseOffset) this.#baseLast = base
      else {
        this.#segments.delete(base)
        this.#pending.delete(base)
      }
    }
  }

  /** Adds the segments created since the last scan. */
  #addRolled(end: Point): void {
    const last = this.#baseLast
    const baseNeeded = end.offset > end.baseOffset ? end.baseOffset : undefined
    if (end.baseOffset <= (last ?? -1)) return
    if (baseNeeded === undefined && end.offset === (this.#segments.get(last ?? -1)?.seal?.offsetEnd ?? -1)) return
    if (baseNeeded === undefined && last === undefined && end.offset <= this.#begin.offsetFirst) return
    const bases = segmentBases(this.#fs.list(this.#directory)).filter(
      (base) => base > (last ?? -1) && base < end.offset,
    )
    // Segments are removed oldest first, so none is missing as long as the last known one exists, and nothing was merged into it.
    const isJoined =
      last === undefined
        ? bases[0] <= this.#begin.offsetFirst
        : inspectSegment(this.#folder(), last)?.generation === this.#segments.get(last)?.generation
    if (!isJoined || (baseNeeded !== undefined && !bases.includes(baseNeeded))) throw outdatedError(this.#directory)
    for (const base of bases) {
      this.#inspectAfterCut(base)
      this.#pending.set(base, undefined)
      this.#baseLast = base
    }
  }

  /** Rejects a compaction that appeared after the scan, because it may depend on records after the cut. */
  #inspectAfterCut(base: number): LocalSegment {
    const known = this.#segments.get(base)
    const segment = inspectSegment(this.#folder(), base)
    if (segment === undefined) throw damagedSegmentError(path.join(this.#directory, segmentFileName(base)), 0, base)
    if (segment.generation !== known?.generation) throw outdatedError(segment.log.path)
    if (known !== undefined && known.segmentId !== segment.segmentId) throw outdatedError(segment.log.path)
    this.#segments.set(base, segment)
    return segment
  }

  /** Returns the offset at which the segment ends in the cut. */
  #planSegment(base: number, end: Point, changes: PartitionChanges): number {
    let segment = this.#segments.get(base)!
    if (segment.seal === undefined && base < end.baseOffset) segment = this.#inspectAfterCut(base)
    // Treat the last segment as unsealed: its seal may cover records after the cut, and a failed write can undo it.
    if (base === end.baseOffset) {
      segment = { ...segment, seal: undefined }
      this.#segments.set(base, segment)
    }
    const { seal } = segment
    if (seal === undefined && (segment.isCompressed || segment.isOnlyStored)) throw outdatedError(segment.log.path)
    const countBefore = changes.files.length
    let cut: Boundary
    if (seal !== undefined) cut = { position: seal.dataBytes, offset: seal.offsetEnd }
    else if (base === end.baseOffset) cut = { position: end.position, offset: end.offset }
    else {
      const offset = [...this.#segments.keys()].find((other) => other > base) ?? end.baseOffset
      cut = { position: this.#uploadOf(segment).findDataBytes(segment, offset), offset }
    }
    if (!segment.isOnlyStored) this.#planLog(segment, cut, seal !== undefined, changes)
    for (const file of seal?.companions ?? []) this.#planCompanion(file, changes)
    if (seal !== undefined && changes.files.length === countBefore) this.#pending.delete(base)
    return cut.offset
  }

  #planLog(segment: LocalSegment, cut: Boundary, isSealed: boolean, { files }: PartitionChanges): void {
    const { log } = segment
    const stored = this.#storedFile(log.name)
    let upload = this.#uploadOf(segment)
    if (upload.isPast(cut.offset)) {
      upload = new SegmentUpload(this.#uploads, segment, undefined, false)
      this.#pending.set(segment.baseOffset, upload)
    }
    const { id } = upload
    const bytes = isSealed ? log.bytes : cut.position
    const bytesNew = bytes - (stored?.id === id ? stored.bytes : 0)
    const meta = fileMeta(log.head, cut.offset)
    if (bytesNew === 0 && stored?.isSealed === isSealed && stored.meta === meta) return
    const read = (position: number, into: Uint8Array): void => upload.read(segment, cut, stored, position, into)
    const origin = `${segment.segmentId}.${segment.generation ?? 0}`
    files.push({ partition: this.path, name: log.name, id, origin, bytes, isSealed, meta, source: log, bytesNew, read })
  }

  #planCompanion(file: LocalFile, { files }: PartitionChanges): void {
    const { name, bytes, head } = file
    const meta = fileMeta(head, 0)
    if (this.#storedFile(name)?.meta === meta) return
    const read = (position: number, into: Uint8Array): void => {
      const content = this.#uploads.files.use(file, (open) => readCompanion(open, file))
      into.set(content.subarray(position, position + into.length))
    }
    // Build the id from the header, which contains the segment id and ends with a checksum of the entire file.
    const id = Buffer.concat([head.subarray(8, 12), head.subarray(-4)]).toString('hex')
    files.push({ partition: this.path, name, id, bytes, isSealed: true, meta, source: file, bytesNew: bytes, read })
  }

  #uploadOf(segment: LocalSegment): SegmentUpload {
    const known = this.#pending.get(segment.baseOffset)
    if (known?.head.equals(segment.log.head)) return known
    const index = segment.seal?.companions[0]
    const storedIndex = index && this.#storedFile(index.name)
    const hasSameIndex = storedIndex !== undefined && headOf(storedIndex).equals(index!.head)
    const upload = new SegmentUpload(this.#uploads, segment, this.#storedFile(segment.log.name), hasSameIndex)
    this.#pending.set(segment.baseOffset, upload)
    return upload
  }

  /** Removes trimmed or truncated files from the bucket. `ends` holds the pending segments' ends. Returns whether it added any changes. */
  #sweep(end: Point, ends: ReadonlyMap<number, number>, changes: PartitionChanges): boolean {
    const countBefore = changes.removeFiles.length + changes.files.length
    if (this.#producersBefore !== undefined) this.#planCompanion(this.#producersBefore, changes)
    const isKept = (name: string, base: number): boolean => {
      if (name === this.#producersBefore?.name) return true
      if (base >= end.offset) return false
      const segment = this.#segments.get(base)
      if (segment === undefined) return this.#isMissingOnDisk(base, ends)
      if (segment.isOnlyStored || name === segment.log.name) return true
      return segment.seal?.companions.some((file) => file.name === name) ?? false
    }
    for (const name of this.#stored()?.files.keys() ?? [])
      if (!isKept(name, Number.parseInt(name, 10))) changes.removeFiles.push({ partition: this.path, name })
    return changes.removeFiles.length + changes.files.length > countBefore
  }

  /** Whether a stored segment is missing from the disk although it was neither trimmed nor merged into another segment. */
  #isMissingOnDisk(base: number, ends: ReadonlyMap<number, number>): boolean {
    const stored = this.#storedFile(segmentFileName(base))
    if (stored === undefined || offsetEndOf(stored) <= this.#begin.offsetFirst) return false
    for (const { baseOffset, seal } of this.#segments.values())
      if (baseOffset < base && base < (ends.get(baseOffset) ?? seal?.offsetEnd ?? baseOffset)) return false
    return true
  }

  /** An estimate of the record bytes up to `end` that are not in the bucket yet. */
  lagBytes(end = this.#endAtRest): number {
    const stored = this.#stored()
    if (end === undefined || end.offset <= (stored?.next ?? 0)) return 0
    const { baseOffset: from, position } = stored ? rangeOf(stored) : { baseOffset: 0, position: SEGMENT_HEADER_BYTES }
    if (from === end.baseOffset) return end.position - position
    if (this.#lagCache.from !== from || this.#lagCache.to !== end.baseOffset) {
      let bytes = 0
      for (const base of segmentBases(this.#fs.list(this.#directory))) {
        if (base < from || base >= end.baseOffset) continue
        const size = this.#segments.get(base)?.seal?.dataBytes
        const whole = size ?? fileBytes(this.#fs, path.join(this.#directory, segmentFileName(base)))
        bytes += Math.max(whole - (base === from ? position : 0), 0)
      }
      this.#lagCache = { from, to: end.baseOffset, bytes }
    }
    return this.#lagCache.bytes + end.position
  }

  #storedFile(name: string): StoredFile | undefined {
    return this.#stored()?.files.get(name)
  }

  #folder(): PartitionFolder {
    return { fs: this.#fs, directory: this.#directory, stored: this.#stored()?.files ?? NO_FILES }
  }
}
