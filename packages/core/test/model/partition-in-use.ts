import { systemErrorCode, WalrusError } from '#core/errors.js'
import { batchLength, batchRecordCount } from '#core/format/batch.js'
import type { EncodedBatch } from '#core/format/batch-encoder.js'
import { cutPartition } from '#core/log/cut-partition.js'
import { PartitionLog } from '#core/log/partition-log.js'
import { type OpenPlace, sealUnlessForgotten } from '#core/log/retention/trim.js'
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
  /** What is acknowledged survives a loss of power; otherwise the end of the process only. */
  isPowerSafe: boolean
  /** Its first offset moves as it is made shorter, which this model does not follow. */
  isCursorLog?: boolean
  now: () => number
  model: PartitionModel
}

/** Named producers, as the writer is told of them. */
export interface Fences {
  since: number
  epochs: Map<number, number>
}

/** One partition in the hands of its writer, and what its model says of it. Does what a segment writer does, in one thread. */
export class PartitionInUse {
  log: PartitionLog | undefined
  readonly options: PartitionInUseOptions
  readonly model: PartitionModel
  readonly readers: ReadersInUse
  fences: Fences | undefined
  /** So many records have to be there when the process ends now. */
  least = 0
  /** What is acknowledged and not durable may be gone, or be in the system's memory alone though it was synced again. */
  isDoubtful = false
  /** Something acknowledged was lost since this was last asked. */
  hasLostEnd = false
  #rolled: RolledSegment[] = []
  /** Durable, and without an index for lack of room. */
  #indexless: RolledSegment[] = []
  /** Where the log ended as it was closed. */
  #closedAt: number | undefined
  /** A write or sync failed: nothing is taken before the files are cut. */
  #isPoisoned = false
  /** A sync has failed, and the files were not cut since: see `cutPartition`. */
  #hasSyncFailed = false
  /** Pages of sealed segments had been dropped as the power went. */
  #hasHoles = false
  /** How the process has opened the log: its writers open it again in the same way. */
  #mode: RecoveryMode = 'strict'
  /** The acknowledged point. */
  point: OpenPlace = { baseOffset: 0, position: 0, offset: 0 }

  constructor(options: PartitionInUseOptions) {
    this.options = options
    this.model = options.model
    this.readers = new ReadersInUse(options)
  }

  /** Opens after the end of a process, checks all that is there, and takes it for what there is. */
  recover(recovery: RecoveryMode): void {
    const { disk } = this.options
    this.#mode = recovery
    const mode = this.#modeNow
    this.readers.beginAnew()
    this.#forgetLog()
    const { timesFull } = disk
    this.log = this.#openAsFarAsPromised(mode)
    const wasFull = disk.timesFull !== timesFull || disk.bytesFree !== Number.POSITIVE_INFINITY
    disk.calmly(() => {
      const found = this.#describe(wasFull)
      this.log!.abandon()
      this.log = this.#open(mode)
      requireEqual(this.#describe(wasFull), found, 'what a second recovery finds')
      this.#settle()
    })
  }

  /** What cannot be opened strictly after a loss of power may be cut where no promise reaches that far. */
  #openAsFarAsPromised(mode: RecoveryMode): PartitionLog {
    try {
      return this.#open(mode)
    } catch (error) {
      if (!this.isDoubtful || mode !== 'strict' || !isCorrupt(error)) throw error
      return this.#open('tail')
    }
  }

  /**
   * With damage behind it, what no promise has kept would become a gap, of which the model knows nothing: so would records
   * that were refused, where the system had dropped a page among them.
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
    rest: { knownGood?: OpenPlace; tidy?: boolean; hasSyncFailed?: boolean } = {},
  ): PartitionLog {
    const { disk: fs, directory, partition, segmentBytes, segmentEntries, now, isPowerSafe } = this.options
    // As the namespace's watermarks say: known where the partition is opened for the first time in a process.
    const isKnown = isPowerSafe && rest.tidy !== false && rest.knownGood === undefined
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
    // What is forgotten may go now or at a later open; what a full disk has no room for comes with a later one.
    const baseFirst = segmentBases(all).findLast((base) => base <= offsetFirst) ?? 0
    // Where the disk was full, an index may find room later.
    const kept = wasFull ? /\.(log|gaps)$/ : /\.(log|index|gaps)$/
    const names = all.filter((name) => kept.test(name) && Number.parseInt(name, 10) >= baseFirst)
    const { records } = readPartition(disk, directory, { from: offsetFirst, to: offsetNext })
    return JSON.stringify([offsetFirst, offsetNext, names, producers.states(), records])
  }

  #settle(): void {
    const { model, log, options } = this
    const { offsetNext, offsetFirst } = log!
    require(offsetNext >= this.least, `${this.least} records had to be there, ${offsetNext} are`)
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
    // What recovery leaves is durable. But by what no promise forbids, it may take pages for synced that an earlier process lost.
    if (options.isPowerSafe) options.disk.droppedIn.delete(options.directory)
    this.isDoubtful = options.disk.droppedIn.has(options.directory)
    if (!this.isDoubtful) model.durable = offsetNext
    this.#isPoisoned = false
    this.#hasSyncFailed = false
    this.acknowledge()
  }

  /** Whether damage may be met that no promise forbids: pages were dropped of what was acknowledged without a sync. */
  get mayBeDamaged(): boolean {
    const { disk, directory, isPowerSafe } = this.options
    return !isPowerSafe && (this.#hasHoles || disk.droppedIn.has(directory))
  }

  /** Whether nothing was promised to survive, or nothing of it is left that is not forgotten, with no name to remember. */
  #mayLoseAll(offsetFirst: number): boolean {
    const { durable, batches } = this.model
    if (durable === 0 || this.options.isPowerSafe) return durable === 0
    return durable <= offsetFirst && !batches.some(({ base, origin }) => origin !== undefined && base < durable)
  }

  #checkFirst(offsetFirst: number): void {
    const { model, options } = this
    if (options.isCursorLog) return
    // What lost its end behind its first offset begins where it ends.
    const possible = [model.first, ...model.firstTried].map((first) => Math.min(first, model.next))
    require(possible.includes(offsetFirst), `the log begins at ${offsetFirst}, ${possible.join(' or ')} expected`)
  }

  /** Everything written is acknowledged. */
  acknowledge(): void {
    const { log, model, options } = this
    const { openBaseOffset: baseOffset, positionWritten: position, offsetNext: offset } = log!
    this.point = { baseOffset, position, offset }
    log!.acknowledgedOffset = offset
    model.acknowledged = offset
    if (options.isPowerSafe) model.durable = offset
  }

  /** Appends, and acknowledges where that needs no sync. */
  append(batch: EncodedBatch, records: readonly ModelRecord[], origin?: ModelBatch['origin']): void {
    this.makeSure()
    const log = this.log!
    this.#begin(() => {
      if (!log.fits(batchLength(batch.region, 0), batchRecordCount(batch.region, 0))) log.roll()
    })
    // Known before it is written: a torn write may be whole all the same.
    this.model.add(records, origin)
    this.#poisonUnless('write', () => log.appendBatch(batch.region, 0))
    if (!this.options.isPowerSafe) this.acknowledge()
  }

  /** Where the next segment could not be made, nothing was written, and nothing before it is in doubt: the writer just goes on. */
  #begin(action: () => void): void {
    try {
      action()
    } catch (error) {
      if (!this.options.isPowerSafe) this.acknowledge()
      if (systemErrorCode(error) !== 'EEXIST') throw error
      // What is left of a file that could neither be made nor taken away goes with a cut.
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

  /** Whether it was closed, and not only left without a log by a cut that failed. */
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
      const isSealed = sealUnlessForgotten(disk, directory, segment, now(), () => this.model.first)
      waiting.shift()
      if (!isSealed) this.#indexless.push(segment)
    })
    if (isLate) return
    const end = this.#rolled[0]?.baseOffset ?? this.log!.openBaseOffset
    if (!this.isDoubtful && !this.options.isPowerSafe) this.model.durable = Math.max(this.model.durable, end)
  }

  /** What recovery does not know is refused and taken back. */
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

  /** After a failure, the files are brought back to what is acknowledged before anything else is taken. */
  makeSure(): void {
    if (!this.#isPoisoned) return
    const { disk, directory, now, isPowerSafe } = this.options
    this.#forgetLog()
    const hasSyncFailed = this.#hasSyncFailed && !isPowerSafe
    try {
      cutPartition(disk, directory, this.point, now(), hasSyncFailed)
      this.model.cutAt(this.model.acknowledged)
      this.log = this.#open(this.#modeNow, { tidy: false, hasSyncFailed })
    } catch (error) {
      // The cut syncs too, and may have failed there.
      if (!isForLackOfRoom(error)) this.#hasSyncFailed = true
      throw error
    }
    this.#requireEnd(this.model.acknowledged, 'end of what was cut')
    this.#isPoisoned = false
    this.#hasSyncFailed = false
    // All that is left was written once more, or synced for the first time.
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

  /** The writer's thread ends, and another goes on from what that one had written, or had said that it had. */
  replaceWriter(): void {
    this.makeSure()
    const { offsetNext: offset, openBaseOffset: baseOffset, positionWritten: position } = this.log!
    const knownGood = this.options.now() % 2 === 0 ? { baseOffset, position, offset } : this.point
    this.#forgetLog()
    this.#poisonUnless('sync', () => {
      try {
        this.log = this.#open(this.#modeNow, { knownGood, tidy: false })
      } catch (error) {
        // Of dropped pages something may be missing that was not synced: it is refused then, as behind any failure.
        if (!isCorrupt(error) || !this.options.disk.droppedIn.has(this.options.directory)) throw error
        throw Object.assign(error as Error, { code: 'EIO' })
      }
    })
    this.#requireEnd(offset, 'end of what a writer left')
    if (!this.isDoubtful) this.model.durable = offset
    this.acknowledge()
  }

  /** The process ends; says what has to be there in the next one. */
  end(isPowerLost: boolean): void {
    const { model } = this
    const { disk, directory, isPowerSafe } = this.options
    const hasDropped = disk.droppedIn.has(directory)
    const inFiles = this.log?.offsetNext ?? this.#closedAt ?? model.acknowledged
    const written = this.#isPoisoned ? model.acknowledged : inFiles
    this.#closedAt = undefined
    // The system may have forgotten dropped pages by the time that somebody reads them.
    this.least = isPowerLost || hasDropped ? model.durable : written
    if (!isPowerSafe && (isPowerLost || hasDropped)) this.isDoubtful = true
    if (isPowerLost && this.mayBeDamaged) this.#hasHoles = true
    this.log = undefined
  }

  /** An attempt to open failed: where a sync did, what was in the page cache alone may be gone. */
  openingFailed(): void {
    const { disk, directory, isPowerSafe } = this.options
    this.log = undefined
    if (!disk.droppedIn.has(directory)) return
    this.least = Math.min(this.least, this.model.durable)
    if (!isPowerSafe) this.isDoubtful = true
  }

  /** What a person does who is told of damage, where the topic does not promise that there is none. */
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
