import { isWalrusError } from '#core/errors.js'
import { type EncodedBatch, encodeBatch } from '#core/format/batch-encoder.js'
import type { Watermark } from '#core/format/watermarks-file.js'
import { PartitionLog } from '#core/log/partition-log.js'
import { findReadable } from '#core/log/readable-end.js'
import { countRemovable } from '#core/log/retention/retention.js'
import { STATE_FILE } from '#core/log/state-file.js'
import { truncatePartition } from '#core/log/truncate-partition.js'
import { compressSegment } from '#core/segment/compress-segment.js'
import type { RecoveryMode } from '#core/segment/recovery.js'
import { type RolledSegment, sealSegment } from '#core/segment/seal.js'
import { basesWithSuffix, INDEX_SUFFIX } from '#core/segment/segment-name.js'
import { verifyPartition } from '#core/verify/verify-partition.js'
import { below, type Random, randomOf } from '../support/random.js'
import { readOver } from '../support/read-over.js'
import type { SimulatedDisk } from '../support/simulated-disk.js'

export const DIRECTORY = '/disk/topic/0'

export type Action =
  | { type: 'append'; records: number; bytes: number }
  /** Syncs and acknowledges everything. */
  | { type: 'sync' }
  /** Seals the oldest unsealed full segment, as the sync thread would. */
  | { type: 'seal' }
  /** Compresses a segment that the writer no longer uses, as another thread would. */
  | { type: 'compress' }
  /** Reopens the log. With `isKilled`, it is not closed first. */
  | { type: 'reopen'; isKilled: boolean }
  /** Replaces the writer thread within the same process, resuming from the last acknowledged point. */
  | { type: 'resume' }
  /** Discards all unacknowledged records. */
  | { type: 'takeBack' }
  | { type: 'writeBack' }
  | { type: 'losePower' }
  /** Kills the process after this many more file system calls. */
  | { type: 'dieAfter'; calls: number; isPowerLost: boolean }
  /** Sets the free space on the disk. */
  | { type: 'fill'; bytes: number }

interface WrittenBatch {
  values: string[]
  /** The acknowledged offset in the batch's stamp. */
  acknowledged: number
}

const isIndex = (name: string): boolean => /\.index(\.tmp)?$/.test(name)

/**
 * A writer, its disk, and a model of the records that it has acknowledged. These guarantees are checked after every restart and at the end:
 * - Acknowledged records are present once, unchanged and in order.
 * - Batches are complete.
 * - No record is present that was never written, or that was refused and removed.
 * - A second recovery finds the same as the first.
 */
export class Story {
  readonly disk: SimulatedDisk
  /** The number of recoveries checked. */
  recoveries = 0
  readonly #random: Random
  readonly #limits: { segmentBytes: number; segmentEntries: number }
  #log: PartitionLog | undefined
  #rolled: RolledSegment[] = []
  /** All batches that the writer has written to the log. */
  #written: WrittenBatch[] = []
  #acknowledged = 0
  /** The watermarks that the writer has published, oldest first. */
  readonly #watermarks: Watermark[] = []
  #durable = { baseOffset: 0, position: 0, offset: 0 }
  /** Set after a failed write or sync. The files must be cut before the next write. */
  #isPoisoned = false
  #count = 0

  constructor(disk: SimulatedDisk, random: Random, limits: { segmentBytes: number; segmentEntries: number }) {
    this.disk = disk
    this.#random = random
    this.#limits = limits
    this.#attempt(() => this.#recover(0))
  }

  run(action: Action): void {
    this.disk.trace?.(JSON.stringify(action))
    if (action.type === 'dieAfter') {
      this.disk.callsLeft = action.calls
      this.disk.isPowerLostWithProcess = action.isPowerLost
    } else if (action.type === 'fill') this.disk.bytesFree = action.bytes
    else if (action.type === 'writeBack') this.disk.writeBack(this.#random)
    else this.#attempt(() => this.#do(action))
  }

  /** Cuts the power once more, checks the recovery, and closes the log. */
  end(): void {
    this.#losePower()
    this.disk.calmly(() => {
      this.#log!.close()
      this.#log = undefined
    })
  }

  /** Runs an action, and handles any failure as the real writer does. */
  #attempt(action: () => void): void {
    try {
      action()
    } catch (error) {
      if (!isSystemError(error)) throw error
      if (this.disk.isDead) this.#die()
      else if (this.#log === undefined) this.#recoverUnlessPoisoned()
      else this.#poison()
    }
  }

  #do(action: Exclude<Action, { type: 'dieAfter' | 'fill' | 'writeBack' }>): void {
    if (action.type === 'losePower') return this.#losePower()
    if (this.#isPoisoned) this.#cut()
    const log = this.#log
    if (log === undefined) return this.#recover(this.#acknowledged)
    switch (action.type) {
      case 'append': {
        const values = Array.from({ length: action.records }, () => `${this.#count++}:${'x'.repeat(action.bytes)}`)
        // Update the model first, because a failed write may still have stored the whole batch.
        this.#written.push({ values, acknowledged: log.acknowledgedOffset })
        log.appendBatch(batchOf(values).region, 0)
        return
      }
      case 'sync':
        while (this.#rolled.length > 0) this.#sealOldest()
        log.sync()
        this.#acknowledge()
        return
      case 'seal':
        if (this.#rolled.length > 0) this.#sealOldest()
        return
      case 'compress':
        return this.#compress(log)
      case 'reopen':
        this.#log = undefined
        if (action.isKilled) log.abandon()
        else tryClose(log)
        return this.#recover(this.#leastOf(this.#recordCount))
      case 'resume':
        this.#log = undefined
        log.abandon()
        return this.#recover(this.#leastOf(this.#recordCount), this.#durable.position > 0 ? this.#durable : undefined)
      case 'takeBack':
        return this.#poison()
    }
  }

  /** A failed compression has no effect, and can be retried later. */
  #compress(log: PartitionLog): void {
    const sealed = new Set(basesWithSuffix(this.disk.list(DIRECTORY), INDEX_SUFFIX))
    const removable = countRemovable(log.bases, (base) => sealed.has(base), this.#durable.baseOffset)
    if (removable === 0) return
    try {
      const base = log.bases[below(this.#random, removable)]
      compressSegment(this.disk, DIRECTORY, base, this.#random() < 0.5 ? 'lz4' : 'zstd')
    } catch (error) {
      if (!isSystemError(error) || this.disk.isDead) throw error
    }
  }

  /** The number of records that must survive. Unacknowledged records can be lost if the OS evicts dropped pages. */
  #leastOf(records: number): number {
    return this.disk.droppedIn.size === 0 ? records : this.#acknowledged
  }

  get #recordCount(): number {
    return this.#written.reduce((records, { values }) => records + values.length, 0)
  }

  #sealOldest(): void {
    sealSegment(this.disk, DIRECTORY, this.#rolled[0], 0)
    this.#rolled.shift()
  }

  #acknowledge(): void {
    const { openBaseOffset: baseOffset, positionWritten: position, offsetNext: offset } = this.#log!
    this.#acknowledged = offset
    this.#log!.acknowledgedOffset = offset
    this.#durable = { baseOffset, position, offset }
    this.#watermarks.push({
      offset,
      baseOffset,
      position,
      offsetFirst: 0,
      leaseEpoch: this.#log!.leaseEpoch,
      opening: 1,
      isSynced: true,
    })
  }

  #poison(): void {
    this.#isPoisoned = true
    this.#attempt(() => this.#cut())
  }

  /** Discards unacknowledged records. If that fails, it is retried before the next action. */
  #cut(): void {
    const log = this.#log
    this.#log = undefined
    this.#rolled = []
    log?.abandon()
    try {
      truncatePartition(this.disk, DIRECTORY, this.#durable, 0)
    } catch (error) {
      if (!isSystemError(error) || this.disk.isDead) throw error
      return
    }
    this.#isPoisoned = false
    this.#keepBatches(this.#acknowledged)
    this.#recover(this.#acknowledged)
  }

  #losePower(): void {
    this.disk.losePower(this.#random)
    this.#restarted(this.#acknowledged)
  }

  /** Handles a process crash. Written records must survive, unless the power also failed or a write had failed. */
  #die(): void {
    // The last batch may have been only partly written.
    const written = this.#isPoisoned ? this.#acknowledged : Math.max(this.#acknowledged, this.#recordsBut(1))
    const least = this.#leastOf(written)
    if (this.disk.isPowerLostWithProcess) return this.#losePower()
    this.disk.restart()
    this.#restarted(least)
  }

  #recordsBut(batches: number): number {
    const rest = this.#written.slice(0, Math.max(this.#written.length - batches, 0))
    return rest.reduce((records, { values }) => records + values.length, 0)
  }

  #restarted(least: number): void {
    this.#log = undefined
    this.#attemptRecovery(least)
  }

  /** Tries to recover three times with faults enabled, then once without. */
  #attemptRecovery(least: number): void {
    for (let attempt = 0; attempt < 3; attempt++) {
      try {
        return this.#recover(least)
      } catch (error) {
        if (!isSystemError(error)) throw error
        if (this.disk.isDead) this.disk.restart()
        least = Math.min(least, this.#leastOf(least))
      }
    }
    this.disk.bytesFree = Number.POSITIVE_INFINITY
    this.disk.calmly(() => this.#recover(least))
  }

  /** Lists the files, except for the state file and indexes, which may not be written until a later open if the disk is full. */
  #names(wasFull: boolean): string {
    return this.disk
      .list(DIRECTORY)
      .filter((name) => name !== STATE_FILE && !(wasFull && isIndex(name)))
      .sort()
      .join()
  }

  #recoverUnlessPoisoned(): void {
    if (!this.#isPoisoned) this.#attemptRecovery(this.#acknowledged)
  }

  /** Opens in strict mode and checks the contents. Recovered records must survive from then on. */
  #recover(least: number, knownGood?: { baseOffset: number; position: number; offset: number }): void {
    this.#rolled = []
    const intact = knownGood === undefined ? this.#checkReadOnly() : undefined
    const { timesFull } = this.disk
    this.#log = this.#open(knownGood)
    const wasFull = this.disk.timesFull !== timesFull
    this.disk.calmly(() => {
      const found = this.#check(this.#log!, least)
      if (intact !== undefined) equal(intact, found, 'records visible to a read-only process')
      if (knownGood === undefined) {
        this.#log!.abandon()
        const names = this.#names(wasFull)
        this.#log = this.#open()
        equal(this.#check(this.#log, least), found, 'records found by a second recovery')
        equal(this.#names(wasFull), names, 'files after a second recovery')
      }
      this.#keepBatches(found)
    })
    this.recoveries++
    this.disk.droppedIn.clear()
    this.#isPoisoned = false
    this.#acknowledge()
  }

  /**
   * Checks read-only access without a writer. If the tail is provisional, the latest watermark must expose exactly the acknowledged records,
   * and a stale one no others. Otherwise any watermark must expose all acknowledged records, and only records that survive a power failure.
   * A replica must expose none beyond its watermark. Returns the number of intact records.
   */
  #checkReadOnly(): number {
    const place = { directory: DIRECTORY, partition: 0, isLive: false, skip: false }
    const readable = (watermark: Watermark | undefined, fs = this.disk): number =>
      findReadable({ ...place, fs, watermark, isTailProvisional: true }).offset
    let intact = 0
    this.disk.calmly(() => {
      const watermarks = this.#watermarks
      if (watermarks.length > 0) {
        equal(readable(watermarks.at(-1)), this.#acknowledged, 'records that are readable by the watermark')
        const stale = watermarks[this.recoveries % watermarks.length]
        const past = readable(stale)
        if (past > this.#acknowledged) throw new Error(`${past} records are readable by a stale watermark`)
        const replica = findReadable({ ...place, fs: this.disk, watermark: stale, isReplica: true })
        if (replica.offset > Math.max(stale.offset, replica.offsetFirst))
          throw new Error(`a replica shows ${replica.offset} records, but its watermark is at ${stale.offset}`)
        // Use a clone, because the reader's syncs would hide a recovery that omits its own.
        const disk = this.disk.clone()
        const show = (): number => findReadable({ ...place, fs: disk, watermark: stale }).offset
        const shown = this.#afterUnseenFailures(disk, show)
        if (shown < this.#acknowledged) throw new Error(`a stale watermark hides the records from offset ${shown} on`)
        disk.losePower(randomOf(this.recoveries))
        // Pages that a failed sync has dropped become durable only when a writer rewrites them.
        if (this.disk.droppedIn.size === 0 && readable(undefined, disk) < shown)
          throw new Error(`a power failure takes back some of the ${shown} records that a reader was shown`)
      }
      intact = readable(undefined)
    })
    return intact
  }

  /** The first sync after a failed write-back reports that failure, also to a reader. Each error must use up one such failure. */
  #afterUnseenFailures(disk: SimulatedDisk, read: () => number): number {
    for (;;) {
      const unseen = disk.unseenFailures
      try {
        return read()
      } catch (error) {
        if (!isSystemError(error) || disk.unseenFailures !== unseen - 1) throw error
      }
    }
  }

  #open(knownGood?: { baseOffset: number; position: number; offset: number }): PartitionLog {
    return openLog(this.disk, 'strict', {
      ...this.#limits,
      knownGood,
      acknowledged: this.#acknowledged,
      // A writer that replaces another in the same process knows its predecessor's epoch.
      leaseEpoch: knownGood && this.#watermarks.at(-1)!.leaseEpoch + 1,
      onRolled: (segment) => this.#rolled.push(segment),
    })
  }

  /** Returns the number of records found. */
  #check(log: PartitionLog, least: number): number {
    equal(log.offsetFirst, 0, 'first offset')
    const { values, gaps } = readOver(DIRECTORY, log, { fs: this.disk, skip: false, regionBytes: 1024 })
    equal(gaps.length, 0, 'gaps')
    if (values.size < least) throw new Error(`expected at least ${least} records, found ${values.size}`)
    let offset = 0
    for (const batch of this.#written) {
      if (offset === values.size) break
      for (const value of batch.values) equal(values.get(offset), value, `record ${offset++}`)
    }
    equal(values.size, offset, 'records in whole batches')
    return offset
  }

  #keepBatches(records: number): void {
    let left = records
    this.#written = this.#written.filter(({ values }) => {
      left -= values.length
      return left >= 0
    })
  }

  /** Flips one bit of the closed log, and checks that no recovery mode returns wrong data. */
  rot(): void {
    const { disk } = this
    disk.calmly(() => {
      const total = this.#recordCount
      if (total === 0) return
      equal(this.#verified(disk), 0, 'findings in an intact log')
      const rotten = disk.rot(DIRECTORY, this.#random)
      if (rotten === undefined) return
      const what = `flipped bit in byte ${rotten.at} of ${rotten.name}`
      if (this.#verified(disk) === 0) throw new Error(`verify does not detect a ${what}`)
      this.#openRotten('strict', this.#written.at(-1)!.acknowledged, what)
      this.#openRotten('tail', 0, what)
      this.#openRotten('skip', total - this.#written.at(-1)!.values.length, what)
    })
  }

  #verified(disk: SimulatedDisk): number {
    return verifyPartition(disk, { topic: 't', partition: 0, directory: DIRECTORY }).findings.length
  }

  /** Unless the log is refused as corrupt, at least `least` records must be present or reported as missing. */
  #openRotten(mode: RecoveryMode, least: number, what: string): void {
    const disk = this.disk.clone()
    const all = this.#written.flatMap(({ values }) => values)
    try {
      const log = openLog(disk, mode, this.#limits)
      if (log.offsetNext < least) throw new Error(`${what}: ${mode} ends at ${log.offsetNext}, before ${least}`)
      const found = readOver(DIRECTORY, log, { fs: disk, skip: mode === 'skip' })
      for (const [offset, value] of found.values) equal(value, all[offset], `${what}: ${mode}, record ${offset}`)
      if (mode !== 'skip') equal(found.gaps.length, 0, `${what}: gaps in mode ${mode}`)
    } catch (error) {
      if (mode === 'skip' || !isWalrusError(error) || error.code !== 'SEGMENT_CORRUPT') throw error
    }
  }
}

function openLog(
  fs: SimulatedDisk,
  recovery: RecoveryMode,
  options: Partial<Parameters<typeof PartitionLog.open>[0]> & { segmentBytes: number; segmentEntries: number },
): PartitionLog {
  return PartitionLog.open({ fs, directory: DIRECTORY, partition: 0, recovery, now: () => 0, ...options })
}

function batchOf(values: readonly string[]): EncodedBatch {
  const records = values.map((value) => ({ value: new TextEncoder().encode(value) }))
  return encodeBatch(records, { producerId: 7, producerEpoch: 1, sequenceFirst: 0, timestampMs: 0 })
}

/** Ignores a failed truncation on close. It leaves only preallocated space, which readers ignore. */
function tryClose(log: PartitionLog): void {
  try {
    log.close()
  } catch (error) {
    if (!isSystemError(error)) throw error
  }
}

function isSystemError(error: unknown): boolean {
  const code = (error as { code?: unknown }).code
  return code === 'EIO' || code === 'ENOSPC'
}

function equal(found: unknown, expected: unknown, what: string): void {
  if (found !== expected) throw new Error(`${what}: ${String(found)}, expected ${String(expected)}`)
}

/** Picks a weighted random action. */
export function randomAction(random: Random): Action {
  const chance = random() * 100
  if (chance < 45)
    return { type: 'append', records: 1 + below(random, 4), bytes: below(random, random() < 0.1 ? 1200 : 300) }
  if (chance < 62) return { type: 'sync' }
  if (chance < 70) return { type: 'seal' }
  if (chance < 74) return { type: 'reopen', isKilled: random() < 0.5 }
  if (chance < 78) return { type: 'resume' }
  if (chance < 81) return { type: 'takeBack' }
  if (chance < 83) return { type: 'compress' }
  if (chance < 87) return { type: 'writeBack' }
  if (chance < 91) return { type: 'losePower' }
  if (chance < 97) return { type: 'dieAfter', calls: below(random, 25), isPowerLost: random() < 0.6 }
  return { type: 'fill', bytes: random() < 0.5 ? Number.POSITIVE_INFINITY : below(random, 3000) }
}
