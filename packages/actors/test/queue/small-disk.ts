// A queue's partition in the real storage engine, on a simulated disk whose space is counted in blocks.

import path from 'node:path'
import {
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  type FileSystem,
  isDiskFull,
  type OpenFile,
  PartitionLog,
  QueueReserve,
  RESERVE_FILE,
  Region,
  removeTrimmed,
  SegmentReader,
  truncatePartition,
  WalrusError,
  writeState,
} from '@walrus-log/core'
import type { QueueBatches } from '#actors/log/queue/protocol/messages.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'

export const DIRECTORY = '/log/jobs/0'
const BLOCK_BYTES = 4096
const SEGMENT_BYTES = 64 * 1024

const blocksOf = (bytes: number): number => Math.ceil(bytes / BLOCK_BYTES)
const noSpace = (): Error => Object.assign(new Error('ENOSPC'), { code: 'ENOSPC', syscall: 'write' })

/** Files are sparse beyond their last write. A reserve has only a size, which saves time. */
export class SmallDisk implements FileSystem {
  readonly files = new SimulatedDisk()
  freeBlocks = Number.MAX_SAFE_INTEGER
  readonly #ends = new Map<string, number>()

  #moveEnd(file: string, end: number): void {
    this.freeBlocks -= blocksOf(end) - blocksOf(this.#ends.get(file) ?? 0)
    this.#ends.set(file, end)
  }

  open(file: string, mode: 'read' | 'write' | 'create'): OpenFile {
    const inner = this.files.open(file, mode)
    const isReserve = path.basename(file) === RESERVE_FILE
    const end = (): number => this.#ends.get(file) ?? 0
    const write = (bytes: Uint8Array, position: number): void => {
      const length = Math.min(bytes.length, Math.max((blocksOf(end()) + this.freeBlocks) * BLOCK_BYTES - position, 0))
      if (length > 0) this.#moveEnd(file, Math.max(end(), position + length))
      if (!isReserve) inner.write(bytes, 0, length, position)
      if (length < bytes.length) throw noSpace()
    }
    return {
      ...inner,
      write: (source, offset, length, position) => write(source.subarray(offset, offset + length), position),
      writeMany: (views, position) => write(Buffer.concat(views), position),
      truncate: (length) => {
        this.#moveEnd(file, Math.min(end(), length))
        if (!isReserve) inner.truncate(length)
      },
      size: () => (isReserve ? end() : inner.size()),
    }
  }

  rename(from: string, to: string): void {
    this.files.rename(from, to)
    this.#moveEnd(to, this.#ends.get(from) ?? 0)
    this.#moveEnd(from, 0)
  }

  remove(file: string): void {
    this.files.remove(file)
    this.#moveEnd(file, 0)
  }

  list = (directory: string) => this.files.list(directory)
  makeDirectory = (directory: string) => this.files.makeDirectory(directory)
  syncDirectory = (directory: string) => this.files.syncDirectory(directory)
  removeTree = (directory: string) => this.files.removeTree(directory)
  exists = (file: string) => this.files.exists(file)
}

/** Takes a segment writer's steps for one batch at a time, with `recovery: 'strict'`. */
export class DiskPartition {
  readonly reserve: QueueReserve
  first: number
  end: number
  readonly #disk: SmallDisk
  #log: PartitionLog | undefined
  #durable: { baseOffset: number; position: number; offset: number }

  constructor(disk: SmallDisk) {
    this.#disk = disk
    disk.makeDirectory(DIRECTORY)
    this.reserve = new QueueReserve(disk, DIRECTORY)
    const log = this.#open(true)
    this.reserve.onOpened(log)
    this.first = log.offsetFirst
    this.end = log.offsetNext
    this.#durable = { baseOffset: log.openBaseOffset, position: log.positionWritten, offset: this.end }
  }

  #open(isExclusive: boolean): PartitionLog {
    const sizes = { segmentBytes: SEGMENT_BYTES, segmentEntries: 1e9 }
    const place = { fs: this.reserve.fs, directory: DIRECTORY, partition: 0 }
    this.#log = PartitionLog.open({ ...place, ...sizes, recovery: 'strict', now: () => 0, isExclusive })
    return this.#log
  }

  #recover(): PartitionLog {
    truncatePartition(this.reserve.fs, DIRECTORY, this.#durable, 0, false)
    return this.#open(false)
  }

  append(batch: Uint8Array, isEntry: boolean): number {
    const region = Region.allocate(batch.length)
    region.put(0, batch)
    try {
      const log = this.#log ?? this.#recover()
      if (!isEntry && !this.reserve.admitsJobs(batch.length)) throw new WalrusError('DISK_FULL', 'the add is refused')
      if (isEntry && this.reserve.onEntry(batch.length, log)) log.roll()
      const offset = log.appendBatch(region, 0)
      log.sync()
      this.end = log.offsetNext
      log.acknowledgedOffset = this.end
      this.#durable = { baseOffset: log.openBaseOffset, position: log.positionWritten, offset: this.end }
      return offset
    } catch (error) {
      if (!isDiskFull(error)) throw error
      this.#log?.abandon()
      this.#log = undefined
      throw new WalrusError('DISK_FULL', 'the write has failed')
    } finally {
      this.reserve.onWritten()
    }
  }

  read(offset: number, bytesMax: number): QueueBatches {
    const reader = new SegmentReader(this.#disk, DIRECTORY)
    let region = Region.allocate(Math.min(Math.ceil(bytesMax / 8) * 8, SEGMENT_BYTES))
    for (let start = reader.locate(offset); ;) {
      const { bytes, next, bytesNeeded } = reader.fill(start, region, this.end, true, this.#durable)
      let from = 0
      while (from < bytes && batchBaseOffset(region, from) + batchRecordCount(region, from) <= offset)
        from += batchLength(region, from)
      if (from < bytes || next.offset >= this.end) return { region, from, to: bytes, next: next.offset }
      if (bytesNeeded !== undefined) region = Region.allocate(bytesNeeded)
      start = next
    }
  }

  refill(): void {
    this.reserve.refill(this.#log)
  }

  trim(before: number): void {
    if (before <= this.first) return
    writeState(this.#disk, DIRECTORY, { offsetFirst: before })
    this.first = before
    removeTrimmed(this.#disk, DIRECTORY, this.#durable.baseOffset, Number.POSITIVE_INFINITY)
  }
}
