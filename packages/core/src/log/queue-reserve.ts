// A queue frees space by writing: an entry records what has gone, and copies what is still needed, before the partition can be trimmed. So its
// partition sets space aside for entries, and refuses jobs first. The cursor log is shortened in the same way, and has only entries.

import path from 'node:path'
import { isDiskFull } from '../errors.js'
import { QUEUE_PRODUCER_ID } from '../format/layout.js'
import { CLUSTER_BATCH_BYTES_MAX, SEGMENT_BYTES_MAX } from '../limits.js'
import { segmentFileName } from '../segment/segment-name.js'
import { DiskReserve, RESERVE_FILE } from '../storage/disk-reserve.js'
import type { FileSystem } from '../storage/file-system.js'
import { fileBytes, TEMPORARY_SUFFIX } from '../storage/publish-file.js'
import type { PartitionLog } from './partition-log.js'
import { loadState } from './state-file.js'

/** The reserve grows in steps of this size, and has at least one. */
const STEP_BYTES = 128 * 1024
/** Enough to copy a whole segment of 8 MiB forward, beside the entries of running jobs. */
const RESERVE_BYTES_MAX = 24 * 1024 * 1024
/** A job that is larger than such a segment is copied in one piece, so the reserve grows by its size. See also `QueueRoom`. */
const LARGE_BYTES = 8 * 1024 * 1024
/** Small jobs need a few times their own size for their entries. An entry needs only its own, to be copied. */
const RESERVE_PER_BYTE = 4
/** On a full disk, a segment has this share of the reserve, because a trim leaves the last two. */
const SEGMENT_SHARE = 1 / 16

/** About 10,000 commits. It also holds the copies of all live cursors, and the commits that arrive until the originals are trimmed. */
const CURSORS_BYTES = 2 * 1024 * 1024

const inSteps = (bytes: number): number => Math.ceil(bytes / STEP_BYTES) * STEP_BYTES

function wholeBytesOf(logBytes: number, largestBytes: number): number {
  const largeBytes = largestBytes > LARGE_BYTES ? Math.min(largestBytes, CLUSTER_BATCH_BYTES_MAX) : 0
  return inSteps(Math.min(RESERVE_PER_BYTE * logBytes, RESERVE_BYTES_MAX + largeBytes))
}

/**
 * Decides which batches the partition of a queue or of the cursors accepts, and when it rolls. Owned by the partition's writer, which must write through `fs`.
 *
 * Invariant: a batch of jobs is admitted only if the reserve could pay for it, and still have `#wholeBytes`.
 */
export class QueueReserve {
  readonly fs: DiskReserve
  readonly #disk: FileSystem
  readonly #directory: string
  /** The size of the cursor log's reserve. That of a queue follows its log. */
  #fixedBytes: number | undefined
  /** The partition's size when it was last measured, plus the jobs and a share of the entries that it has written while the disk had room. */
  #logBytes = 0
  /** The largest segment when the partition was last measured, or a larger batch of jobs since. */
  #largestBytes = 0
  /** The jobs that were admitted since the last write. */
  #stagedBytes = 0
  /** While the disk is full: what the reserve needs to admit the last batch of jobs. */
  #neededBytes: number | undefined
  /** How many more entries each start a segment, so that the large segments before them can be trimmed. */
  #rollsLeft = 0

  constructor(fs: FileSystem, directory: string) {
    this.#disk = fs
    this.#directory = directory
    this.fs = new DiskReserve(fs, path.join(directory, RESERVE_FILE))
    this.fs.onFull = () => this.#noteFull(0)
  }

  /** The reserve of the cursor log. `sooner` lowers its size for simulations. */
  static ofCursors(fs: FileSystem, directory: string, sooner?: (bytes: number) => number): QueueReserve {
    const reserve = new QueueReserve(fs, directory)
    const bytes = sooner?.(CURSORS_BYTES) ?? CURSORS_BYTES
    reserve.#fixedBytes = bytes
    // The appends that have filled the disk are still being tried, and would take what a trim frees.
    reserve.fs.onRemoved = () => void (reserve.#neededBytes !== undefined && reserve.fs.fill(bytes))
    return reserve
  }

  get isOfQueue(): boolean {
    return this.#fixedBytes === undefined
  }

  /** Whether the reserve pays for this producer's batches. The others are jobs. */
  isEntry(producerId: number): boolean {
    return producerId === QUEUE_PRODUCER_ID || !this.isOfQueue
  }

  get #wholeBytes(): number {
    return this.#fixedBytes ?? wholeBytesOf(this.#logBytes, this.#largestBytes)
  }

  /** What is left for entries on a full disk; undefined while the disk has room. */
  get roomBytes(): number | undefined {
    if (this.#neededBytes === undefined) return undefined
    try {
      return this.fs.bytes
    } catch {
      return 0
    }
  }

  /** Call when the partition has been opened. An empty one sets nothing aside. */
  onOpened(log: PartitionLog): void {
    if (log.offsetNext === 0) return
    this.#measure(log)
    this.#fill(this.#wholeBytes)
  }

  /** Trimmed records need no reserve. Their segment may stay until more jobs have come, and a reserve for it would keep those out. */
  #measure(log: PartitionLog): void {
    if (!this.isOfQueue) return
    this.#logBytes = log.positionWritten
    this.#largestBytes = this.#logBytes
    try {
      const { offsetFirst } = loadState(this.fs, this.#directory)
      const keptOf = (bytes: number, base: number, end: number): number =>
        base < offsetFirst ? Math.ceil((bytes * Math.max(end - offsetFirst, 1)) / Math.max(end - base, 1)) : bytes
      let end = log.openBaseOffset
      this.#logBytes = keptOf(log.positionWritten, end, log.offsetNext)
      this.#largestBytes = this.#logBytes
      for (let at = log.bases.length - 1; at >= 0 && end > offsetFirst; at--) {
        const base = log.bases[at]
        if (base >= end) continue
        const bytes = keptOf(fileBytes(this.fs, path.join(this.#directory, segmentFileName(base))), base, end)
        this.#logBytes += bytes
        this.#largestBytes = Math.max(this.#largestBytes, bytes)
        end = base
      }
    } catch {
      // The earlier segments have been trimmed.
    }
  }

  /** Returns false if the disk has no room for a batch of jobs. */
  admitsJobs(length: number): boolean {
    const largestBytes = Math.max(this.#largestBytes, length)
    const wholeBytes = wholeBytesOf(this.#logBytes + length, largestBytes)
    if (!this.#fill(wholeBytes + inSteps(this.#stagedBytes + length))) return false
    this.#largestBytes = largestBytes
    this.#logBytes += length
    this.#stagedBytes += length
    return true
  }

  /** Call before an entry is staged. Returns whether it should start a new segment. */
  onEntry(length: number, log: PartitionLog): boolean {
    if (this.#neededBytes === undefined) {
      this.#logBytes += length / RESERVE_PER_BYTE
      if (this.#fill(this.#wholeBytes)) return false
    }
    return this.#rollsLeft-- > 0 || log.positionWritten > SEGMENT_SHARE * this.#wholeBytes
  }

  /**
   * Call before a roll. Returns false if no file can be created, as on a disk without inodes. The batch must then go into the open segment,
   * because a failed roll would leave none for the entries. The disk counts as full meanwhile, so only those make the segment grow.
   */
  mayRoll(log: PartitionLog): boolean {
    if (log.positionWritten > SEGMENT_BYTES_MAX / 2 || this.#canCreate(this.#disk)) return true
    // Some file systems need free bytes for a new file. If those do not help, the reserve takes them back.
    const { bytes } = this.fs
    if (this.#canCreate(this.fs)) return true
    this.fs.fill(bytes)
    return false
  }

  #canCreate(fs: FileSystem): boolean {
    const probe = path.join(this.#directory, RESERVE_FILE + TEMPORARY_SUFFIX)
    try {
      if (this.#disk.exists(probe)) this.#disk.remove(probe)
      fs.open(probe, 'create').close()
      this.#disk.remove(probe)
      return true
    } catch (error) {
      // The write that follows reports any other fault.
      return !isDiskFull(error)
    }
  }

  /** Call when the staged batches have been written or dropped. */
  onWritten(): void {
    this.#stagedBytes = 0
    if (this.#neededBytes === undefined) return
    // A queue learns from its next job that the disk has room again.
    if (this.isOfQueue) this.fs.fill(this.#wholeBytes)
    else this.#fill(this.#neededBytes)
  }

  /** Call when the disk may have room again, so that the reserve gets it before another writer does. A trimmed partition needs less. */
  refill(log: PartitionLog | undefined): void {
    if (this.#neededBytes === undefined) return
    const before = this.#wholeBytes
    if (log !== undefined) this.#measure(log)
    this.fs.shrink(this.#wholeBytes)
    this.#fill(this.#neededBytes - before + this.#wholeBytes)
  }

  #fill(bytes: number): boolean {
    const { roomBytes } = this
    // Only a reserve that grows shows that a full disk has room again.
    if (!this.fs.fill(roomBytes === undefined ? bytes : Math.max(bytes, roomBytes + STEP_BYTES), this.#wholeBytes)) {
      this.#noteFull(bytes)
      return false
    }
    if (roomBytes !== undefined) {
      const hasInodes = this.#canCreate(this.#disk)
      this.fs.shrink(hasInodes ? bytes : this.#wholeBytes)
      if (!hasInodes) return false
    }
    this.#neededBytes = undefined
    return true
  }

  #noteFull(bytes: number): void {
    if (this.#neededBytes === undefined) this.#rollsLeft = 2
    this.#neededBytes = Math.max(bytes, this.#wholeBytes + STEP_BYTES)
  }
}
