import { randomInt } from 'node:crypto'
import { WalrusError } from '../errors.js'
import { batchLength, batchRecordCount, isBatchOfNamed } from '../format/batch.js'
import { SEGMENT_HEADER_BYTES } from '../format/layout.js'
import type { Region } from '../format/region.js'
import { OFFSET_MAX, SEGMENT_BYTES_MAX } from '../limits.js'
import { OpenSegment } from '../segment/open-segment.js'
import type { RecoveryMode } from '../segment/recovery.js'
import { type RolledSegment, sealIfRoom } from '../segment/seal.js'
import type { FileSystem } from '../storage/file-system.js'
import type { KnownGood } from './known-good.js'
import type { ProducerTable } from './producers/idempotence.js'
import { noteBatch, recoverProducers, snapshotProducers } from './producers/producer-recovery.js'
import { producersSince, settleProducersSince } from './producers/producer-since.js'
import { recoverPartition } from './recovery/partition-recovery.js'
import { finishForgetting } from './recovery/trimmed-segments.js'
import { ensureState } from './state-file.js'
import { notePartition } from './topics/known-partitions.js'
import type { Wal } from './wal/wal.js'
import type { Member, WalMember, WalOwner } from './wal/wal-member.js'

export interface PartitionLogOptions {
  fs: FileSystem
  directory: string
  partition: number
  /** A batch that would make the open segment longer than this begins a new one. */
  segmentBytes: number
  /** The same by records. A batch larger than either has a segment of its own. */
  segmentEntries: number
  recovery: RecoveryMode
  /** Wall clock in milliseconds, for the dates in headers. */
  now: () => number
  /** A higher lease epoch than the one found; by default the next one. */
  leaseEpoch?: number
  /** The next one is at least this. */
  leaseEpochMin?: number
  knownGood?: KnownGood
  /** Whether nothing else works on the directory, as it is unless the partition was in use before. */
  tidy?: boolean
  /** See `RecoveryOptions`. */
  hasSyncFailed?: boolean
  /** See `RecoveryOptions`. */
  acknowledged?: number
  /** See `RecoveryOptions`. */
  acknowledgedFile?: string
  /** See `RecoveryOptions`. */
  mayBeUnsynced?: boolean
  /** Called for each batch that recovery found behind the known-good point, for some maybe twice: see `RecoveryOptions.onBatch`. */
  onRecovered?: (region: Region, at: number, position: number) => void
  /**
   * Takes over segments that are full. By default they are sealed on the spot, which syncs them; a caller who seals
   * elsewhere keeps this rule: nothing in a later segment is promised against power loss before this one is sealed.
   */
  onRolled?: (rolled: RolledSegment) => void
  /** No idempotent producer has written below this offset; left out: none has ever been opened. */
  producersSince?: number
  /** Lets the partition share syncs through its thread's write-ahead log: see `PartitionLog.wal`. */
  shared?: { wal: Wal; owner: WalOwner }
}

/**
 * One partition's segments as their one writer sees them. Synchronous; owned by one thread.
 *
 * A caller stages batches (which gives them offsets), writes what is staged, and syncs when the promise needs it:
 * `stage`* `writeStaged` (`sync`). Invariants: `offsetWritten <= offsetNext`; all staged bytes lie in the open segment.
 */
export class PartitionLog {
  readonly directory: string
  /** Epoch of what is staged next. The writer of a copy sets it to that of each batch, and never back. */
  leaseEpoch: number
  /** Everything below it was acknowledged; goes into the stamps. The caller moves it, never back. */
  acknowledgedOffset: number
  readonly cutBytes: number
  /** See `RecoveredPartition`. */
  readonly kept: readonly string[]
  /** First offset that existed as the log was opened. */
  readonly offsetFirst: number
  readonly bases: number[]
  /** How far each idempotent producer has come, up to `offsetNext`. Batches that it does not admit are not to be staged. */
  readonly producers: ProducerTable
  /** How far idempotent producers came could not be found out, and the mode allowed to continue: repeats may be taken as new. */
  readonly isProgressLost: boolean
  #open: OpenSegment | undefined
  readonly #options: PartitionLogOptions
  #offsetNext: number
  #isEntryDurable = true
  readonly #member: Member | undefined
  /** Syncs that were begun and have not succeeded. The system reports a lost page only once, so beside them another proves nothing. */
  #syncsInDoubt = 0

  private constructor(options: PartitionLogOptions) {
    const recovered = recoverPartition({
      fs: options.fs,
      directory: options.directory,
      partition: options.partition,
      mode: options.recovery,
      segmentBytes: options.segmentBytes,
      nowMs: options.now(),
      knownGood: options.knownGood,
      tidy: options.tidy ?? true,
      hasSyncFailed: options.hasSyncFailed,
      acknowledged: options.acknowledged,
      acknowledgedFile: options.acknowledgedFile,
      mayBeUnsynced: options.mayBeUnsynced,
      onBatch: options.onRecovered,
    })
    this.#options = options
    this.directory = options.directory
    this.leaseEpoch = options.leaseEpoch ?? Math.max(recovered.epochLast + 1, options.leaseEpochMin ?? 0)
    this.#open = recovered.open
    this.#offsetNext = recovered.offsetNext
    this.acknowledgedOffset = recovered.offsetNext
    this.bases = recovered.bases
    this.cutBytes = recovered.cutBytes
    this.kept = recovered.kept
    try {
      if (options.tidy ?? true) {
        ensureState(options.fs, options.directory, recovered.offsetFirst)
        notePartition(options.fs, options.directory)
      }
      const since = producersSince(options.producersSince, recovered)
      const { table, isIncomplete } = recoverProducers({
        fs: options.fs,
        directory: options.directory,
        mode: options.recovery,
        bases: [...recovered.forgotten, ...recovered.bases],
        openBase: recovered.open?.header.baseOffset,
        offsetNext: recovered.offsetNext,
        unsyncedFirst: options.mayBeUnsynced ? recovered.offsetFirst : undefined,
        offsetRemembered: options.knownGood?.offset ?? recovered.offsetNext,
        since,
      })
      this.producers = table
      this.isProgressLost = isIncomplete
      if (options.tidy ?? true) {
        const { fs, directory } = options
        const sinceNow = settleProducersSince(fs, directory, recovered, since, isIncomplete)
        // Only now: they may have been the last to tell how far idempotent producers came.
        finishForgetting(fs, directory, recovered, sinceNow)
      }
      this.offsetFirst = recovered.offsetFirst
      this.#member = options.shared && this.#attach(options.shared.wal, options.shared.owner)
    } catch (error) {
      recovered.open?.abandon()
      throw error
    }
  }

  /** Recovers the directory and makes what it holds durable. Throws `SEGMENT_CORRUPT` as the recovery mode says. */
  static open(options: PartitionLogOptions): PartitionLog {
    return new PartitionLog(options)
  }

  #attach(wal: Wal, owner: WalOwner): Member {
    const maybeSyncFrom = (offset: number): boolean => {
      if (this.#syncsInDoubt > 0 || offset < this.openBaseOffset) return false
      this.sync()
      return true
    }
    const end = { baseOffset: this.openBaseOffset, position: this.positionWritten, offset: this.#offsetNext }
    return wal.attach({ directory: this.directory, maybeSyncFrom }, owner, end)
  }

  /** The partition's side of the write-ahead log, if it was opened with one. Writes are copied there as needed. */
  get wal(): WalMember | undefined {
    return this.#member
  }

  /** Offset that the next staged record gets. */
  get offsetNext(): number {
    return this.#offsetNext
  }

  /** Base offset of the segment that takes writes, or of the one that the next write makes. */
  get openBaseOffset(): number {
    return this.#open?.header.baseOffset ?? this.#offsetNext
  }

  /** Length of that segment up to what was written. */
  get positionWritten(): number {
    return this.#open?.positionWritten ?? SEGMENT_HEADER_BYTES
  }

  /**
   * Whether a batch of this size fits into the open segment. `stretch` says how many times as long as usual the
   * segment may become, if the disk seals more slowly than segments are filled.
   */
  fits(bytes: number, recordCount: number, stretch = 1): boolean {
    const open = this.#openSegment()
    if (open.recordCount === 0) return true
    const { segmentBytes, segmentEntries } = this.#options
    const bytesMax = Math.min(segmentBytes * stretch, SEGMENT_BYTES_MAX)
    return open.positionStaged + bytes <= bytesMax && open.recordCount + recordCount <= segmentEntries * stretch
  }

  /**
   * Gives the closed batch at `at` its offset, in place. The caller has asked `fits`, and rolled where it does not.
   * The bytes are the caller's and have to stay until `writeStaged` has returned.
   */
  stage(region: Region, at: number): void {
    const open = this.#openSegment()
    if (this.#offsetNext + batchRecordCount(region, at) > OFFSET_MAX) {
      throw new WalrusError('OFFSET_OUT_OF_RANGE', `${this.directory} has used up its offsets; write to another topic`)
    }
    open.stage(region, at, this.acknowledgedOffset, this.leaseEpoch)
    this.#offsetNext = open.offsetStaged
    if (isBatchOfNamed(region, at)) noteBatch(this.producers, region, at, this.acknowledgedOffset)
  }

  /** For small batches that are synced as they are written: has the file's next blocks ready, so that these syncs are shorter. */
  fillAhead(): void {
    this.#open?.fillAhead()
  }

  /** Writes the staged batches. When it throws, `abandon` the log and `cutPartition`. */
  writeStaged(views: Uint8Array[]): void {
    const open = this.#openSegment()
    const position = open.positionWritten
    open.writeStaged(views)
    const length = open.positionWritten - position
    const member = this.#member
    member?.wrote(open.header, position, length, this.#offsetNext, member.wants(position, length) ? views : undefined)
  }

  /** The same, where the staged batches lie in one piece. */
  writeStagedSpan(source: Uint8Array, from: number, length: number): void {
    const open = this.#openSegment()
    const position = open.positionWritten
    open.writeStagedSpan(source, from, length)
    const views = this.#member?.wants(position, length) ? [source.subarray(from, from + length)] : undefined
    this.#member?.wrote(open.header, position, length, this.#offsetNext, views)
  }

  /** Stages and writes one batch, in a new segment where it needs one. Returns its base offset. */
  appendBatch(region: Region, at: number): number {
    const length = batchLength(region, at)
    if (!this.fits(length, batchRecordCount(region, at))) this.roll()
    const baseOffset = this.#offsetNext
    this.stage(region, at)
    this.writeStagedSpan(region.u8, at, length)
    return baseOffset
  }

  /** Makes all that was written durable. After it threw, that is not known: `abandon` and
   *  `cutPartition` back to what was durable before. */
  sync(): void {
    if (this.#open === undefined) return
    this.#syncsInDoubt++
    this.#open.sync()
    if (!this.#isEntryDurable) this.#syncEntry()
    this.#syncsInDoubt--
  }

  /**
   * The same without waiting for the disk, where the file system can do that: `done` is called, maybe at once, when all that was
   * written before the call is durable, or with the error.
   */
  startSync(done: (error?: unknown) => void): void {
    if (this.#open === undefined) return done()
    try {
      if (!this.#isEntryDurable) this.#syncEntry()
    } catch (error) {
      return done(error)
    }
    this.#syncsInDoubt++
    this.#open.startSync((error) => {
      if (error === undefined) this.#syncsInDoubt--
      done(error)
    })
  }

  #syncEntry(): void {
    this.#options.fs.syncDirectory(this.directory)
    this.#isEntryDurable = true
  }

  /** Ends the open segment and begins the next; an empty one just stays. Everything staged has been written. */
  roll(): void {
    const full = this.#open
    if (full === undefined || full.recordCount === 0) return
    // Nothing could tell that a first segment is missing: that it is there is durable before there is a second one.
    if (!this.#isEntryDurable && this.bases.length === 1) this.#syncEntry()
    const rolled = full.rolled(this.#options.now())
    const { segmentId, baseOffset } = full.header
    rolled.producers = snapshotProducers(this.producers, { segmentId, baseOffset, offsetEnd: this.#offsetNext })
    full.end()
    this.#open = undefined
    if (this.#options.onRolled) this.#options.onRolled(rolled)
    else sealIfRoom(this.#options.fs, this.directory, rolled, this.#options.now())
    // A partition that fills its segments would otherwise grow each one in eight steps, which wait for the file's syncs.
    this.#openSegment(2 * rolled.dataBytes > this.#options.segmentBytes ? this.#options.segmentBytes : 0)
  }

  /** Closes the descriptor; what was reserved ahead of the data is given back. Syncs only to leave the write-ahead log. */
  close(): void {
    try {
      if (this.#member?.owner !== undefined) this.#member.leave()
    } catch (error) {
      this.abandon()
      throw error
    }
    this.#member?.detach()
    const open = this.#open
    this.#open = undefined
    open?.close()
  }

  /** Closes the descriptor and leaves the files as they are. */
  abandon(): void {
    this.#member?.detach()
    const open = this.#open
    this.#open = undefined
    open?.abandon()
  }

  #openSegment(bytesExpected = 0): OpenSegment {
    if (this.#open !== undefined) return this.#open
    const { fs, partition, segmentBytes, now } = this.#options
    const header = {
      segmentId: randomInt(1, 0x1_0000_0000),
      baseOffset: this.#offsetNext,
      leaseEpoch: this.leaseEpoch,
      createdMs: now(),
      acknowledgedOffset: this.acknowledgedOffset,
      partition,
    }
    this.#open = OpenSegment.create(fs, this.directory, header, segmentBytes, bytesExpected)
    // The directory is synced with the first sync: until then nothing in the new file is promised.
    this.#isEntryDurable = false
    this.bases.push(header.baseOffset)
    return this.#open
  }
}
