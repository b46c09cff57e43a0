import type { PartitionPlace } from '../client/place.js'
import type { Batch, LogRecord } from '../read/batch.js'
import type { Gap } from '../read/gap.js'
import type { PartitionReader } from '../read/partition-reader.js'
import { isForAnotherGroup } from './dead-letters.js'

/** The consuming group, and callbacks for records that are not delivered to it. */
export interface PartitionUser {
  topic: string
  group: string
  onGap: (gap: Gap) => void
  /** Called when the offsets before `next` are skipped, because they have no record for this group. */
  onPassed: (next: number) => void
  /** Reading stops at this offset. */
  end?: number | undefined
}

/** A partition that is assigned to a consumer. Returns its records in order from a given offset. */
export class AssignedPartition<Value> {
  readonly place: PartitionPlace
  readonly generation: number
  readonly #open: (offset: number) => PartitionReader<Value>
  readonly #user: PartitionUser
  #reader: PartitionReader<Value>
  #batch: Batch<Value> | undefined
  /** Copies of later batches that were peeked at. */
  #ahead: Batch<Value>[] = []
  /** Whether `#batch` owns its memory. */
  #isOwned = false
  #records: Iterator<LogRecord<Value>, undefined> | undefined
  #record: LogRecord<Value> | undefined
  #next: number
  /** Whether the reader has reached `PartitionUser.end`. */
  #isAtEnd = false

  constructor(
    place: PartitionPlace,
    generation: number,
    offset: number,
    open: (offset: number) => PartitionReader<Value>,
    user: PartitionUser,
  ) {
    this.place = place
    this.generation = generation
    this.#open = open
    this.#user = user
    this.#reader = open(offset)
    this.#next = offset
  }

  /** The number of undelivered acknowledged records from `first` on, including records that compaction has removed. */
  lagFrom(first: number): number {
    if (this.#isAtEnd && !this.hasMore) return 0
    return Math.max(this.highWatermark - Math.max(this.#next, first), 0)
  }

  /** One past the last offset that was delivered or skipped. */
  get next(): number {
    return this.#next
  }

  get highWatermark(): number {
    const { end } = this.#user
    return end === undefined ? this.#reader.highWatermark : Math.min(this.#reader.highWatermark, end)
  }

  get hasMore(): boolean {
    return this.#record !== undefined || this.#ahead.length > 0 || this.hasUnread
  }

  /** Returns the next record if it is in memory. The record is a view, valid until the next `fill`. */
  current(): LogRecord<Value> | undefined {
    while (this.#record === undefined) {
      if (this.#records === undefined && !this.#takeBatch()) return this.#passEmpty()
      this.#record = this.#records!.next().value
      if (this.#record === undefined) this.#records = undefined
      else if (isForAnotherGroup(this.#record, this.#user.topic, this.#user.group)) this.#skip()
    }
    return this.#record
  }

  /** Like `current`, but the record owns its memory and stays valid. */
  currentOwned(): LogRecord<Value> | undefined {
    const record = this.current()
    if (record === undefined || this.#isOwned) return record
    // Copy each batch only once, even if several calls deliver its records.
    this.#use(this.#batch!.copy(record.offset), true)
    return this.current()
  }

  /**
   * Returns the batch with the next record (0) or a later batch (1, 2, …), if it is in memory. The batch owns its memory, so reading can
   * continue while it is in use. Batch 0 may start before the next record.
   */
  batchAt(place: number): Batch<Value> | undefined {
    if (this.currentOwned() === undefined || place === 0) return this.#record && this.#batch
    while (this.#ahead.length < place) {
      const batch = this.#takeFromReader()
      if (batch === undefined) return undefined
      this.#ahead.push(batch.copy(batch.baseOffset))
    }
    return this.#ahead[place - 1]
  }

  /** Whether there are records after the batches in memory. */
  get hasUnread(): boolean {
    return !this.#isAtEnd && this.#reader.hasMore
  }

  /** See `PartitionReader.lostFrom`. The host then takes the partition away. */
  get hasLost(): boolean {
    return this.#reader.lostFrom !== undefined
  }

  /** Moves past the current record. */
  advance(): void {
    this.#next = this.#record!.offset + 1
    this.#record = undefined
  }

  /** Reads more batches into memory. */
  fill(): void | Promise<void> {
    return this.#reader.fill()
  }

  seek(offset: number): void {
    this.close(false)
    this.#reader = this.#open(offset)
    this.#next = offset
  }

  /** `isFree` means that no delivered view is still in use. */
  close(isFree: boolean): void {
    this.#reader.close(isFree)
    this.#records = undefined
    this.#record = undefined
    this.#batch = undefined
    this.#ahead = []
    this.#isAtEnd = false
  }

  #skip(): void {
    this.advance()
    this.#user.onPassed(this.#next)
  }

  /** Skips the offsets without a record that the reader has passed. At the partition's end, they would count as lag. */
  #passEmpty(): undefined {
    const next = Math.min(this.#reader.offsetNext, this.#user.end ?? Number.POSITIVE_INFINITY)
    if (next <= this.#next) return
    this.#next = next
    this.#user.onPassed(next)
  }

  /** Returns the reader's next batch. Reports and skips any gap before it. */
  #takeFromReader(): Batch<Value> | undefined {
    const { end } = this.#user
    while (!this.#isAtEnd) {
      const batch = this.#reader.take()
      if (batch === undefined) return undefined
      if (end !== undefined && batch.baseOffset >= end) this.#isAtEnd = true
      else if (batch.gap !== undefined) this.#user.onGap(batch)
      else return end === undefined ? batch : batch.before(end)
    }
    return undefined
  }

  #takeBatch(): boolean {
    const ahead = this.#ahead.shift()
    const batch = ahead ?? this.#takeFromReader()
    if (batch === undefined) return false
    this.#use(batch, ahead !== undefined)
    return true
  }

  #use(batch: Batch<Value>, isOwned: boolean): void {
    this.#batch = batch
    this.#isOwned = isOwned
    this.#records = batch[Symbol.iterator]()
    this.#record = undefined
  }
}
