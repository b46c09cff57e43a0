import { systemErrorCode, WalrusError } from '#core/errors.js'
import { batchLength, batchRecordCount } from '#core/format/batch.js'
import type { EncodedBatch } from '#core/format/batch-encoder.js'
import { PartitionLog } from '#core/log/partition-log.js'
import { type OpenPlace, sealUnlessTrimmed } from '#core/log/retention/trim.js'
import { truncatePartition } from '#core/log/truncate-partition.js'
import type { RecoveryMode } from '#core/segment/recovery.js'
import type { RolledSegment } from '#core/segment/seal.js'
import { segmentBases } from '#core/segment/segment-name.js'
import { repairPartition } from '#core/verify/repair-partition.js'
import { verifyPartition } from '#core/verify/verify-partition.js'
import type { SimulatedDisk } from '../support/simulated-disk.js'
import { isCorrupt, isForLackOfRoom } from './failures.js'
import type { ModelBatch, ModelRecord, PartitionModel } from './model.js'
import { readPartition, require, requireEqual } from './read-partition.js'
import { ReadersInUse } from './readers-in-use.js'

export interface PartitionInUseOptions {
  disk: SimulatedDisk
  directory: string
  partition: number
  segmentBytes: number
  segmentEntries: number
  /** Whether acknowledged records must survive a power failure, not only a process crash. */
  isPowerSafe: boolean
  /** Set for a cursor log. Compaction moves its first offset, so the model does not track that offset. */
  isCursorLog?: boolean
  now: () => number
  model: PartitionModel
}

/** The writer's view of the named producers. */
export interface Fences {
  since: number
  epochs: Map<number, number>
}

/** One partition and its model. Follows the steps of a segment writer on a single thread. */
export class PartitionInUse {
  log: PartitionLog | undefined
  readonly options: PartitionInUseOptions
  readonly model: PartitionModel
  readonly readers: ReadersInUse
  fences: Fences | undefined
  /** The minimum end offset that the next recovery must find. */
  least = 0
  /** Set if records that were acknowledged without a sync may be lost, or may exist only in the page cache even after a later sync. */
  isDoubtful = false
  /** Set if acknowledged records were lost since the last backup. */
  hasLostEnd = false
  #rolled: RolledSegment[] = []
  /** Durable segments that have no index because the disk was full. */
  #indexless: RolledSegment[] = []
  /** The end offset when the log was closed. */
  #closedAt: number | undefined
  /** Set after a failed write or sync. The files must be cut before the next write. */
  #isPoisoned = false
  /** Set when a sync fails, and cleared when the files are cut. See `truncatePartition`. */
  #hasSyncFailed = false
  /** Set if sealed segments had dropped pages when the power failed. */
  #hasHoles = false
  /** The recovery mode of this process, which its writers also use to reopen the log. */
  #mode: RecoveryMode = 'strict'
  /** The position up to which the log is acknowledged. */
  point: OpenPlace = { baseOffset: 0, position: 0, offset: 0 }

  constructor(options: PartitionInUseOptions) {
    this.options = options
    this.model = options.model
    this.readers = new ReadersInUse(options)
  }

  /** Recovers after a restart, checks the contents, and updates the model to match. */
  recover(recovery: RecoveryMode): void {
    const { disk } = this.options
    this.#mode = recovery
    const mode = this.#modeNow
    this.readers.restart()
    this.#forgetLog()
    const { timesFull } = disk
    this.log = this.#openWithFallback(mode)
    const wasFull = disk.timesFull !== timesFull || disk.bytesFree !== Number.POSITIVE_INFINITY
    disk.calmly(() => {
      const found = this.#describe(wasFull)
      this.log!.abandon()
      this.log = this.#open(mode)
      requireEqual(this.#describe(wasFull), found, 'state after a second recovery')
      this.#settle()
    })
  }

  /** Falls back to tail mode if a strict open fails on data that was never guaranteed to be durable. */
  #openWithFallback(mode: RecoveryMode): PartitionLog {
    try {
      return this.#open(mode)
    } catch (error) {
      if (!this.isDoubtful || mode !== 'strict' || !isCorrupt(error)) throw error
      return this.#open('tail')
    }
  }

  /**
   * The recovery mode to use now. Avoids skip mode if pages may have been dropped, because it would turn lost unsynced or refused records
   * into gaps, which the model does not represent.
   */
  get #modeNow(): RecoveryMode {
    const { disk, directory } = this.options
    const mayBeDamaged = this.isDoubtful || this.mayBeDamaged || disk.droppedIn.has(directory)
    return this.#mode === 'skip' && mayBeDamaged ? 'strict' : this.#mode
  }

  #forgetLog(): void {
    this.log?.abandon()
    this.log = undefined
    this.#rolled = []
    this.#indexless = []
  }

  #open(
    recovery: RecoveryMode,
    rest: { knownGood?: OpenPlace; isExclusive?: boolean; hasSyncFailed?: boolean } = {},
  ): PartitionLog {
    const { disk: fs, directory, partition, segmentBytes, segmentEntries, now, isPowerSafe } = this.options
    // The namespace's watermarks supply the acknowledged offset only on a process's first open of the partition.
    const isKnown = isPowerSafe && rest.isExclusive !== false && rest.knownGood === undefined
    const log = PartitionLog.open({
      fs,
      directory,
      partition,
      segmentBytes,
      segmentEntries,
      recovery,
      now,
      producersSince: this.fences?.since,
      acknowledged: isKnown ? this.model.acknowledged : undefined,
      onRolled: (segment) => this.#rolled.push(segment),
      ...rest,
    })
    for (const [id, epoch] of this.fences?.epochs ?? []) log.producers.fence(id, epoch)
    return log
  }

  #describe(wasFull: boolean): string {
    const { disk, directory } = this.options
    const { offsetFirst, offsetNext, producers } = this.log!
    const all = disk.list(directory).sort()
    // Ignore trimmed segments, which this open or a later one may remove.
    const baseFirst = segmentBases(all).findLast((base) => base <= offsetFirst) ?? 0
    // Leave out the indexes if the disk was full, because a later open may add one.
    const kept = wasFull ? /\.(log|gaps)$/ : /\.(log|index|gaps)$/
    const names = all.filter((name) => kept.test(name) && Number.parseInt(name, 10) >= baseFirst)
    const { records } = readPartition(disk, directory, { from: offsetFirst, to: offsetNext })
    return JSON.stringify([offsetFirst, offsetNext, names, producers.states(), records])
  }

  #settle(): void {
    const { model, log, options } = this
    const { offsetNext, offsetFirst } = log!
    require(offsetNext >= this.least, `expected at least ${this.least} records, found ${offsetNext}`)
    if (log!.bases.length === 0 && offsetNext === offsetFirst && this.#mayLoseAll(offsetNext)) model.loseAll(offsetNext)
    if (offsetNext < model.acknowledged) this.hasLostEnd = true
    require(model.canEndAt(offsetNext), `the log ends at ${offsetNext}, in a batch`)
    if (this.mayBeDamaged) model.loseFrom(offsetNext)
    model.cutAt(offsetNext)
    requireEqual(offsetNext, model.next, 'end of the log')
    this.#checkFirst(offsetFirst)
    model.first = offsetFirst
    model.firstTried.clear()
    this.readers.checkRecords(offsetFirst, offsetNext)
    this.#hasHoles = false
    // Recovered data is durable, except in an unsynced topic, where pages that were dropped in an earlier process may look synced.
    if (options.isPowerSafe) options.disk.droppedIn.delete(options.directory)
    this.isDoubtful = options.disk.droppedIn.has(options.directory)
    if (!this.isDoubtful) model.durable = offsetNext
    this.#isPoisoned = false
    this.#hasSyncFailed = false
    this.acknowledge()
  }

  /** Whether corruption is permitted, which is the case if the OS dropped pages that were acknowledged without a sync. */
  get mayBeDamaged(): boolean {
    const { disk, directory, isPowerSafe } = this.options
    return !isPowerSafe && (this.#hasHoles || disk.droppedIn.has(directory))
  }

  /** Whether all files may be lost: nothing was durable, or all durable records are trimmed and none came from a named producer. */
  #mayLoseAll(offsetFirst: number): boolean {
    const { durable, batches } = this.model
    if (durable === 0 || this.options.isPowerSafe) return durable === 0
    return durable <= offsetFirst && !batches.some(({ base, origin }) => origin !== undefined && base < durable)
  }

  #checkFirst(offsetFirst: number): void {
    const { model, options } = this
    if (options.isCursorLog) return
    // If the log was truncated below its first offset, it now starts at its end.
    const possible = [model.first, ...model.firstTried].map((first) => Math.min(first, model.next))
    require(possible.includes(offsetFirst), `the log begins at ${offsetFirst}, ${possible.join(' or ')} expected`)
  }

  /** Acknowledges everything written so far. */
  acknowledge(): void {
    const { log, model, options } = this
    const { openBaseOffset: baseOffset, positionWritten: position, offsetNext: offset } = log!
    this.point = { baseOffset, position, offset }
    log!.acknowledgedOffset = offset
    model.acknowledged = offset
    if (options.isPowerSafe) model.durable = offset
  }

  /** Appends a batch, and acknowledges it if the topic needs no sync. */
  append(batch: EncodedBatch, records: readonly ModelRecord[], origin?: ModelBatch['origin']): void {
    this.makeSure()
    const log = this.log!
    this.#begin(() => {
      if (!log.fits(batchLength(batch.region, 0), batchRecordCount(batch.region, 0))) log.roll()
    })
    // Update the model first, because a failed write may still have stored the whole batch.
    this.model.add(records, origin)
    this.#poisonUnless('write', () => log.appendBatch(batch.region, 0))
    if (!this.options.isPowerSafe) this.acknowledge()
  }

  /** Runs a roll. If the new segment cannot be created, no data is in doubt, so the writer continues. */
  #begin(action: () => void): void {
    try {
      action()
    } catch (error) {
      if (!this.options.isPowerSafe) this.acknowledge()
      if (systemErrorCode(error) !== 'EEXIST') throw error
      // The file could be neither created nor removed. A cut will remove what is left of it.
      this.#isPoisoned = true
      throw Object.assign(error as Error, { code: 'EIO' })
    }
  }

  /** Makes everything durable, and acknowledges it. */
  sync(): void {
    this.makeSure()
    while (this.#rolled.length > 0) this.sealOldest()
    this.#poisonUnless('sync', () => this.log!.sync())
    if (!this.isDoubtful) this.model.durable = this.log!.offsetNext
    this.acknowledge()
  }

  roll(): void {
    this.makeSure()
    this.#begin(() => this.log!.roll())
    if (!this.options.isPowerSafe) this.acknowledge()
  }

  removeTrimmedRest(): void {
    this.#begin(() => this.log!.rollIfTrimmed(0))
    this.sync()
    this.log!.removeTrimmedRest(0)
  }

  /** Whether the log was closed on purpose. False if it is not open because a cut failed. */
  get isClosed(): boolean {
    return this.log === undefined && !this.#isPoisoned
  }

  sealOldest(): void {
    this.makeSure()
    const isLate = this.#rolled.length === 0
    const waiting = isLate ? this.#indexless : this.#rolled
    const [segment] = waiting
    if (segment === undefined) return
    const { disk, directory, now } = this.options
    this.#poisonUnless('sync', () => {
      const isSealed = sealUnlessTrimmed(disk, directory, segment, now(), () => this.model.first)
      waiting.shift()
      if (!isSealed) this.#indexless.push(segment)
    })
    if (isLate) return
    const end = this.#rolled[0]?.baseOffset ?? this.log!.openBaseOffset
    if (!this.isDoubtful && !this.options.isPowerSafe) this.model.durable = Math.max(this.model.durable, end)
  }

  /** Discards all unacknowledged records. */
  takeBack(): void {
    this.#isPoisoned = true
    this.makeSure()
  }

  #poisonUnless(kind: 'write' | 'sync', action: () => void): void {
    try {
      action()
    } catch (error) {
      this.#isPoisoned = true
      if (kind === 'sync') this.#hasSyncFailed = true
      throw error
    }
  }

  /** After a failure, cuts the files back to the acknowledged point before any further write. */
  makeSure(): void {
    if (!this.#isPoisoned) return
    const { disk, directory, now, isPowerSafe } = this.options
    this.#forgetLog()
    const hasSyncFailed = this.#hasSyncFailed && !isPowerSafe
    try {
      truncatePartition(disk, directory, this.point, now(), hasSyncFailed)
      this.model.cutAt(this.model.acknowledged)
      this.log = this.#open(this.#modeNow, { isExclusive: false, hasSyncFailed })
    } catch (error) {
      // The cut also syncs, and that sync may be what failed.
      if (!isForLackOfRoom(error)) this.#hasSyncFailed = true
      throw error
    }
    this.#requireEnd(this.model.acknowledged, 'end offset after the cut')
    this.#isPoisoned = false
    this.#hasSyncFailed = false
    // All remaining data has now been rewritten or synced.
    if (!this.isDoubtful) {
      disk.droppedIn.delete(directory)
      this.model.durable = this.model.acknowledged
    }
    this.acknowledge()
  }

  #requireEnd(offset: number, what: string): void {
    const { offsetNext } = this.log!
    if (offsetNext < offset && this.mayBeDamaged) throw new WalrusError('SEGMENT_CORRUPT', `${what}: ${offsetNext}`)
    requireEqual(offsetNext, offset, what)
  }

  /** Replaces the writer thread. Its successor resumes from either the written or the acknowledged point. */
  replaceWriter(): void {
    this.makeSure()
    const { offsetNext: offset, openBaseOffset: baseOffset, positionWritten: position } = this.log!
    const knownGood = this.options.now() % 2 === 0 ? { baseOffset, position, offset } : this.point
    this.#forgetLog()
    this.#poisonUnless('sync', () => {
      try {
        this.log = this.#open(this.#modeNow, { knownGood, isExclusive: false })
      } catch (error) {
        // Unsynced data may have been lost to dropped pages. It is then refused, as after any other failure.
        if (!isCorrupt(error) || !this.options.disk.droppedIn.has(this.options.directory)) throw error
        throw Object.assign(error as Error, { code: 'EIO' })
      }
    })
    this.#requireEnd(offset, 'end offset after replacing the writer')
    if (!this.isDoubtful) this.model.durable = offset
    this.acknowledge()
  }

  /** Ends the process, and records what the next one must recover. */
  end(isPowerLost: boolean): void {
    const { model } = this
    const { disk, directory, isPowerSafe } = this.options
    const hasDropped = disk.droppedIn.has(directory)
    const inFiles = this.log?.offsetNext ?? this.#closedAt ?? model.acknowledged
    const written = this.#isPoisoned ? model.acknowledged : inFiles
    this.#closedAt = undefined
    // The OS may evict dropped pages before they are read again.
    this.least = isPowerLost || hasDropped ? model.durable : written
    if (!isPowerSafe && (isPowerLost || hasDropped)) this.isDoubtful = true
    if (isPowerLost && this.mayBeDamaged) this.#hasHoles = true
    this.log = undefined
  }

  /** Records a failed open. If a sync failed, data that was only in the page cache may be lost. */
  openingFailed(): void {
    const { disk, directory, isPowerSafe } = this.options
    this.log = undefined
    if (!disk.droppedIn.has(directory)) return
    this.least = Math.min(this.least, this.model.durable)
    if (!isPowerSafe) this.isDoubtful = true
  }

  /** Repairs the partition as an operator would, if corruption is permitted for this topic. */
  repair(topic: string): void {
    const { disk, directory, partition, now } = this.options
    if (!this.mayBeDamaged) return
    const place = { topic, partition, directory }
    repairPartition(disk, place, verifyPartition(disk, place), 'cut', now())
    this.least = Math.min(this.least, this.model.durable)
    this.isDoubtful = true
    this.log = undefined
  }

  close(): void {
    this.makeSure()
    const log = this.log!
    this.#closedAt = log.offsetNext
    this.log = undefined
    log.close()
  }
}
