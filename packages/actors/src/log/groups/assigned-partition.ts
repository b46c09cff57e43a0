import type { PartitionPlace } from '../client/place.js'
import type { Batch, LogRecord } from '../read/batch.js'
import type { Gap } from '../read/gap.js'
import type { PartitionReader } from '../read/partition-reader.js'
import { isForAnotherGroup } from './dead-letters.js'

/** The group that reads, and what it is told of records that it does not get. */
export interface PartitionUser {
  topic: string
  group: string
  onGap: (gap: Gap) => void
  /** The record before `next` was put back for another group. */
  onPassed: (next: number) => void
  /** The partition seems to end at this offset. */
  end?: number | undefined
}

/** A partition in a consumer's hands: the records from a place on, one after the other. */
export class AssignedPartition<Value> {
  readonly place: PartitionPlace
  readonly generation: number
  readonly #open: (offset: number) => PartitionReader<Value>
  readonly #user: PartitionUser
  #reader: PartitionReader<Value>
  #batch: Batch<Value> | undefined
  /** Later batches that were peeked at, in memory of their own. */
  #ahead: Batch<Value>[] = []
  /** The batch is in memory of its own. */
  #isOwned = false
  #records: Iterator<LogRecord<Value>, undefined> | undefined
  #record: LogRecord<Value> | undefined
  #next: number
  /** The reader has come to `PartitionUser.end`. */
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

  /** Acknowledged records from `first` on that are not handed out; of a log that was thinned out, also those that are gone. */
  lagFrom(first: number): number {
    if (this.#isAtEnd && !this.hasMore) return 0
    return Math.max(this.highWatermark - Math.max(this.#next, first), 0)
  }

  /** One past the last record that was handed out or passed over. */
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

  /** The next record if it is in memory; a view, valid until the next `fill`. */
  current(): LogRecord<Value> | undefined {
    while (this.#record === undefined) {
      if (this.#records === undefined && !this.#takeBatch()) return undefined
      this.#record = this.#records!.next().value
      if (this.#record === undefined) this.#records = undefined
      else if (isForAnotherGroup(this.#record, this.#user.topic, this.#user.group)) this.#pass()
    }
    return this.#record
  }

  /** The same, in memory of its own: valid for as long as it is referenced. */
  currentOwned(): LogRecord<Value> | undefined {
    const record = this.current()
    if (record === undefined || this.#isOwned) return record
    // Once a batch, however many calls it is handed out with.
    this.#use(this.#batch!.copy(record.offset), true)
    return this.current()
  }

  /**
   * The batch with the next record (0), or a later one (1, 2 …), if it is in memory. It has memory of its own, so
   * that more can be read while it is in use. The first may begin before the next record.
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

  /** Whether there is something behind all batches that are in memory. */
  get hasUnread(): boolean {
    return !this.#isAtEnd && this.#reader.hasMore
  }

  /** Goes on behind the current record. */
  advance(): void {
    this.#next = this.#record!.offset + 1
    this.#record = undefined
  }

  /** Brings more into memory. */
  fill(): void | Promise<void> {
    return this.#reader.fill()
  }

  /** Goes on at another place. */
  seek(offset: number): void {
    this.close(false)
    this.#reader = this.#open(offset)
    this.#next = offset
  }

  /** `isFree`: no view that was handed out is valid any more. */
  close(isFree: boolean): void {
    this.#reader.close(isFree)
    this.#records = undefined
    this.#record = undefined
    this.#batch = undefined
    this.#ahead = []
    this.#isAtEnd = false
  }

  #pass(): void {
    this.advance()
    this.#user.onPassed(this.#next)
  }

  /** The reader's next batch; what is missing before it is passed over, and told. */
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
