import assert from 'node:assert/strict'
import type { KnownGood } from '#core/log/known-good.js'
import type { PartitionLog } from '#core/log/partition-log.js'
import { removeTrimmed, sealUnlessTrimmed } from '#core/log/retention/trim.js'
import { writeState } from '#core/log/state-file.js'
import { truncatePartition } from '#core/log/truncate-partition.js'
import type { Wal } from '#core/log/wal/wal.js'
import type { WalCallbacks } from '#core/log/wal/wal-member.js'
import type { RolledSegment } from '#core/segment/seal.js'
import type { FileSystem } from '#core/storage/file-system.js'
import { append, openPartition, readRecords, START_MS } from '../support/partition.js'
import { SECTOR_BYTES } from '../support/simulated-file.js'

const endOf = (log: PartitionLog): KnownGood => ({
  baseOffset: log.openBaseOffset,
  position: log.positionWritten,
  offset: log.offsetNext,
})

/** Writes one partition through a WAL, like a segment writer or a replica. Tracks what the partition's files must contain. */
export class WalPartition implements WalCallbacks {
  readonly directory: string
  /** Undefined after a failure, until `cut` succeeds. */
  log: PartitionLog | undefined
  /** The values that the files may contain, by offset. */
  values: string[] = []
  /** The files must contain everything from `first` up to here. */
  acknowledged: KnownGood = { baseOffset: 0, position: 0, offset: 0 }
  first = 0
  /** The end of each batch written since the last open. */
  ends: KnownGood[] = []
  acknowledgedByWal = 0
  readonly #fs: FileSystem
  readonly #sizes: { segmentBytes: number; segmentEntries: number }
  #rolled: RolledSegment[] = []
  #isSyncing = false
  #isSyncWanted = false

  constructor(fs: FileSystem, directory: string, sizes: { segmentBytes: number; segmentEntries: number }) {
    this.#fs = fs
    this.directory = directory
    this.#sizes = sizes
  }

  /** Opens in strict mode, which must succeed after any crash. Recovered records count as acknowledged from then on. */
  open(wal: Wal): void {
    this.#rolled = []
    this.#isSyncing = false
    this.#isSyncWanted = false
    const onRolled = (full: RolledSegment): void => void this.#rolled.push(full)
    const log = openPartition(this.directory, {
      fs: this.#fs,
      ...this.#sizes,
      onRolled,
      writeAhead: { wal, callbacks: this },
    })
    assert(log.offsetNext >= this.acknowledged.offset, `${this.directory} has lost acknowledged records`)
    assert(log.offsetNext <= this.values.length, `${this.directory} has records that were removed`)
    this.values.length = log.offsetNext
    this.acknowledged = endOf(log)
    this.ends = []
    this.log = log
  }

  check(): void {
    const { first, values } = this
    if (first === values.length) return
    const found = readRecords(this.directory, first, values.length, { fs: this.#fs })
    const isSame =
      found.length === values.length - first && found.every(({ offset, value }) => values[offset] === value)
    assert(isSame, `${this.directory} has records that differ from those written`)
  }

  append(value: string): void {
    this.#attempt((log) => {
      // Avoid a case that `strict` refuses with or without a WAL: the segment's first sync drops the header, and the first sector is
      // rewritten before the failure is reported. A crash would then lose the header.
      const isFirstSync = this.#isSyncing && this.acknowledged.offset <= log.openBaseOffset
      if (isFirstSync && log.positionWritten < SECTOR_BYTES) return
      this.values.push(value)
      append(log, value)
      this.ends.push(endOf(log))
    })
  }

  roll(): void {
    this.#attempt((log) => log.roll())
  }

  leave(): void {
    this.#attempt((log) => log.wal!.leave())
  }

  requestSync(): void {
    if (this.isWaiting() && !this.log!.wal!.requestSync() && !this.#isSyncing) this.syncSegments()
  }

  isWaiting(): boolean {
    return this.log !== undefined && this.log.offsetNext > this.acknowledged.offset
  }

  onDurable(point: KnownGood): void {
    this.acknowledgedByWal++
    this.#acknowledge(point)
  }

  syncSegments(): void {
    this.#isSyncWanted = this.#isSyncing
    if (this.#isSyncing) return
    this.#attempt((log) => {
      for (const full of this.#rolled.splice(0))
        sealUnlessTrimmed(this.#fs, this.directory, full, START_MS, () => this.first)
      const point = endOf(log)
      this.#isSyncing = true
      log.startSync((error) => {
        if (log !== this.log) return
        this.#isSyncing = false
        if (error !== undefined) return this.abandon()
        log.wal!.synced(point.offset)
        this.#acknowledge(point)
        if (this.#isSyncWanted) this.syncSegments()
        else this.requestSync()
      })
    })
  }

  #acknowledge(point: KnownGood): void {
    if (point.offset <= this.acknowledged.offset) return
    this.acknowledged = point
    this.log!.acknowledgedOffset = point.offset
  }

  trim(offset: number): void {
    if (this.log === undefined || offset <= this.first) return
    this.first = offset
    this.#attempt(() => {
      writeState(this.#fs, this.directory, { offsetFirst: offset })
      removeTrimmed(this.#fs, this.directory, this.acknowledged.baseOffset)
      if (offset % 2 === 0) this.log!.removeTrimmedRest(0)
    })
  }

  /** Discards the records from `point` on, as a follower does. Call `cut` next. */
  discardFrom(point: KnownGood): void {
    if (point.offset >= this.first && point.offset < this.acknowledged.offset) this.acknowledged = point
    this.abandon()
  }

  /** Removes all unacknowledged records. Once this returns, they must never reappear. */
  cut(): void {
    truncatePartition(this.#fs, this.directory, this.acknowledged, START_MS)
    this.values.length = this.acknowledged.offset
  }

  close(): void {
    this.#attempt((log) => log.close())
    this.log = undefined
  }

  abandon(): void {
    this.log?.abandon()
    this.log = undefined
  }

  /** Resets the model after the topic was deleted. */
  reset(): void {
    this.values = []
    this.acknowledged = { baseOffset: 0, position: 0, offset: 0 }
    this.first = 0
  }

  #attempt(action: (log: PartitionLog) => void): void {
    if (this.log === undefined) return
    try {
      action(this.log)
    } catch (error) {
      if (!isFault(error)) throw error
      this.abandon()
    }
  }
}

/** Whether the error came from the simulated disk, rather than from the engine or a check. */
export const isFault = (error: unknown): boolean =>
  ['EIO', 'ENOSPC', 'EEXIST'].includes((error as { code: string }).code)
