import type { ConsumerProgress, FileSystem, GapReason, RetryScheduler } from '@walrus-log/core'
import type { Share } from '../client/group-messages.js'
import type { LogClient } from '../client/log-client.js'
import { isOutage } from '../client/outages.js'
import type { PartitionPlace, TopicPlace } from '../client/place.js'
import type { LogRecord } from '../read/batch.js'
import type { Gap } from '../read/gap.js'
import { PartitionReader } from '../read/partition-reader.js'
import type { CursorEvent } from '../shared/events.js'
import { type ConsumeLimits, checkConsumeLimits } from '../shared/options.js'
import { readFirstOffset } from '../shared/shared-partition.js'
import { codecOf } from '../values/codec.js'
import { AssignedPartition } from './assigned-partition.js'
import { isForAnotherGroup } from './dead-letters.js'
import { Prefetcher } from './each/prefetch.js'

export interface HeldPartitionsOptions {
  client: LogClient
  topic: TopicPlace
  group: string
  fs: FileSystem | undefined
  fileSystem: string | undefined
  /** Throws where there is nothing to be read any more: the topic is deleted, the log closed. */
  requireReadable: () => void
}

/** How much is wanted at once. */
export interface Wanted {
  records: number
  /** Of keys and values; one record is given however large it is. */
  bytes: number
}

/**
 * A consumer's partitions, and the records out of them. It takes records from one partition as long as that has some
 * in memory, then from the next. It notes in the consumer's progress which records were handed out, or trimmed
 * before.
 */
export class HeldPartitions<Value> {
  readonly #options: HeldPartitionsOptions
  readonly #progress: ConsumerProgress
  /** By number. */
  readonly #partitions: AssignedPartition<Value>[] = []
  #turn = 0
  /** With `each`: the records go here, and are not handed out. */
  #offers: Prefetcher | undefined
  readonly #coldReads = new AbortController()
  /** Moves whenever partitions come or go. */
  generation = 0

  constructor(options: HeldPartitionsOptions, progress: ConsumerProgress) {
    this.#options = options
    this.#progress = progress
  }

  get all(): readonly AssignedPartition<Value>[] {
    return this.#partitions
  }

  get places(): PartitionPlace[] {
    return this.#partitions.map(({ place }) => place)
  }

  /** Whether there is something to be handed out. */
  get hasMore(): boolean {
    return this.#partitions.some(({ hasMore }) => hasMore)
  }

  get lag(): number {
    const { memory } = this.#options.client
    const deliveries = this.#offers?.deliveries
    const lagOf = (has: AssignedPartition<Value>): number =>
      deliveries?.of(has.place.partition).lag(has.highWatermark) ?? has.lagFrom(readFirstOffset(memory, has.place.slot))
    return this.#partitions.reduce((sum, has) => sum + lagOf(has), 0)
  }

  /** From now on records are offered to `deliveries`, which keeps the cursors. `hasKeys`: it wants their keys. */
  deliverTo(deliveries: RetryScheduler<LogRecord>, hasKeys: boolean): void {
    this.#offers = new Prefetcher(deliveries, hasKeys)
    for (const partition of this.#partitions) {
      const { place, generation } = partition
      const { cursor, isDurable } = this.#progress.handOver(place.partition)
      deliveries.assign(place.partition, generation, cursor, isDurable)
      // Or `hasMore` would not know of the rest of a batch that was begun.
      partition.current()
    }
  }

  /** False until `deliverTo`: `each` takes turns while it waits for the topic of its dead letters. */
  get canOffer(): boolean {
    const offers = this.#offers
    return offers !== undefined && this.#partitions.some((partition) => offers.canOffer(partition))
  }

  offer(): Promise<void> {
    return this.#offers!.offer(this.#partitions, (partition) => this.#fill(partition))
  }

  /** The consumer is ending, and must not wait for the object store: such reads reject with `reason` from now on. */
  endColdReads(reason: unknown): void {
    this.#coldReads.abort(reason)
  }

  get(number: number): AssignedPartition<Value> | undefined {
    return this.#partitions.find(({ place }) => place.partition === number)
  }

  /** `end`: no record from that offset on is handed out. */
  add({ partition, generation, offset, marks }: Share, end?: number): void {
    const place = this.#options.topic.partitions[partition]
    const onGap = ({ gap, from, to }: Gap): void => this.#tellMoved(partition, gap, from, to)
    const onPassed = (next: number): void => {
      if (this.#offers === undefined) this.#progress.passTo(partition, next)
      else this.#offers.deliveries.of(partition).passTo(next)
    }
    const user = { topic: this.#options.topic.config.name, group: this.#options.group, onGap, onPassed, end }
    this.#partitions.push(new AssignedPartition(place, generation, offset, (at) => this.#read(place, at), user))
    this.#partitions.sort((left, right) => left.place.partition - right.place.partition)
    this.#progress.assign(partition, generation, offset, marks)
    this.#offers?.deliveries.assign(partition, generation, { offset, marks })
    this.generation++
  }

  /** Views of what was handed out before stay valid where it is not the consumer's user who wants it. */
  drop(partition: AssignedPartition<Value>, isFree = false): void {
    partition.close(isFree)
    this.#progress.revoke(partition.place.partition)
    this.#offers?.deliveries.revoke(partition.place.partition)
    this.#partitions.splice(this.#partitions.indexOf(partition), 1)
    this.#turn = 0
    this.generation++
  }

  /** Hands out the next record if it is in memory; a view, valid until the next call. */
  tryTake(): LogRecord<Value> | undefined {
    const partition = this.#partitions[this.#turn]
    const record = partition?.current()
    if (record !== undefined) this.#handOut(partition, record)
    return record
  }

  /** Hands out the next record; undefined where there is none now. */
  async take(): Promise<LogRecord<Value> | undefined> {
    const record = this.tryTake()
    if (record !== undefined) return record
    const count = this.#partitions.length
    for (let step = 0; step < count; step++) {
      // A partition has its turn for as long as it has something in memory: then the others are asked first.
      this.#turn = (this.#turn + 1) % count
      const partition = this.#partitions[this.#turn]
      const next = await this.#find(partition, () => partition.current())
      if (next === undefined) continue
      this.#handOut(partition, next)
      return next
    }
    return undefined
  }

  /** Hands out what is there, in memory of its own. What it took before an error is given; the next call meets that. */
  async takeMany(wanted: Wanted): Promise<LogRecord<Value>[]> {
    const records: LogRecord<Value>[] = []
    const count = this.#partitions.length
    const left = { records: Math.min(wanted.records, this.#progress.mayHandOut), bytes: wanted.bytes }
    try {
      for (let step = 0; step < count; step++) {
        const turn = this.#turn % count
        const partition = this.#partitions[turn]
        const before = records.length
        // The others come next, also where this one has more than is wanted, or cannot be read.
        this.#turn = (turn + 1) % count
        const isFull = await this.#gather(partition, left, records, (record) => this.#handOut(partition, record))
        if (!isFull) continue
        // What had no room any more comes first the next time.
        if (records.length === before) this.#turn = turn
        return records
      }
    } catch (error) {
      if (records.length === 0) throw error
    }
    return records
  }

  /** Shows what `takeMany` would hand out, and moves nothing. */
  async peek(wanted: Wanted): Promise<LogRecord<Value>[]> {
    const records: LogRecord<Value>[] = []
    const count = this.#partitions.length
    const left = { records: Math.min(wanted.records, this.#progress.mayHandOutNext), bytes: wanted.bytes }
    try {
      for (let step = 0; step < count; step++) {
        if (await this.#look(this.#partitions[(this.#turn + step) % count], left, records)) break
      }
    } catch (error) {
      if (records.length === 0) throw error
    }
    return records
  }

  /** Adds the next records of a partition without taking them, until `left` is used up; returns whether it is. */
  async #look(partition: AssignedPartition<Value>, left: Wanted, records: LogRecord<Value>[]): Promise<boolean> {
    const { topic, group } = this.#options
    const begun = { ...left, taken: records.length }
    for (let place = 0; left.records > 0; ) {
      const batch = partition.batchAt(place)
      if (batch === undefined) {
        if (!partition.hasUnread) return false
        if (await this.#fill(partition)) continue
        // What was looked at is forgotten by now, and the partition continues elsewhere.
        Object.assign(left, { records: begun.records, bytes: begun.bytes })
        records.length = begun.taken
        place = 0
        continue
      }
      const next = this.#progress.next(partition.place.partition)
      for (const record of batch) {
        if (record.offset < next || isForAnotherGroup(record, topic.config.name, group)) continue
        if (!isWithin(left, record, records.length)) return true
        records.push(record)
      }
      place++
    }
    return true
  }

  #handOut(partition: AssignedPartition<Value>, record: LogRecord<Value>): void {
    partition.advance()
    this.#progress.handOut(partition.place.partition, record.offset + 1, 1)
  }

  /** Adds records of one partition until `left` is used up; returns whether it is. */
  async #gather(
    partition: AssignedPartition<Value>,
    left: Wanted,
    records: LogRecord<Value>[],
    onTaken: (record: LogRecord<Value>) => void,
  ): Promise<boolean> {
    while (left.records > 0) {
      const record = await this.#find(partition, () => partition.currentOwned())
      if (record === undefined) return false
      if (!isWithin(left, record, records.length)) return true
      records.push(record)
      onTaken(record)
    }
    return true
  }

  /** The next record of a partition, which is brought into memory where it is not there. */
  async #find(
    partition: AssignedPartition<Value>,
    current: () => LogRecord<Value> | undefined,
  ): Promise<LogRecord<Value> | undefined> {
    for (;;) {
      const record = current()
      if (record !== undefined) return record
      if (!partition.hasMore) return undefined
      await this.#fill(partition)
    }
  }

  /** Returns whether the partition continues where it was; it does not where what came next is trimmed away. */
  async #fill(partition: AssignedPartition<unknown>): Promise<boolean> {
    if (this.#skipTrimmed(partition)) return false
    try {
      await partition.fill()
      return true
    } catch (error) {
      const { client, topic } = this.#options
      const isGivenUp = error === this.#coldReads.signal.reason
      if (client.hasOtherWriters && !isGivenUp && !isOutage(client, error))
        await client.control.recheck(topic.config.name)
      // Files that are gone with their topic, or with the log's threads, are no damage.
      this.#options.requireReadable()
      if (!this.#skipTrimmed(partition)) throw error
      return false
    }
  }

  /** Where the next record does not exist any more, continues with the first that does, and says so. */
  #skipTrimmed(partition: AssignedPartition<unknown>): boolean {
    const { client } = this.#options
    const { place } = partition
    const from = partition.next
    const to = readFirstOffset(client.memory, place.slot)
    if (from >= to) return false
    partition.seek(to)
    if (this.#offers === undefined) this.#progress.seek(place.partition, to)
    else this.#offers.deliveries.of(place.partition).passTo(to)
    this.#tellMoved(place.partition, 'trimmed', from, to)
    return true
  }

  #tellMoved(partition: number, reason: GapReason, from: number, to: number): void {
    const { client, topic, group } = this.#options
    const event: CursorEvent = { type: 'cursor-moved', reason, topic: topic.config.name, partition, group, from, to }
    void client.control.cursorMoved(event).catch(() => {})
  }

  #read(place: PartitionPlace, offset: number): PartitionReader<Value> {
    const { client, topic, fs, fileSystem } = this.#options
    const offsetEnd = Number.POSITIVE_INFINITY
    const access = { fs, fileSystem, offsetEnd, signal: this.#coldReads.signal }
    return new PartitionReader<Value>(client, place, codecOf(topic.config), { offset }, access)
  }
}

/** Whether a record is still wanted; then it is taken off what is `left`. The first one always is. */
function isWithin<Value>(left: Wanted, { bytes, key }: LogRecord<Value>, taken: number): boolean {
  if (left.records <= 0) return false
  left.bytes -= (bytes?.length ?? 0) + (key?.length ?? 0)
  if (left.bytes < 0 && taken > 0) return false
  left.records--
  return true
}

export function wantedOf(limits: number | ConsumeLimits | undefined): Wanted {
  const { max, maxBytes } = checkConsumeLimits(typeof limits === 'object' ? limits : { max: limits })
  const bytes = maxBytes ?? (max === undefined ? READ_BYTES_DEFAULT : Number.POSITIVE_INFINITY)
  return { records: max ?? Number.POSITIVE_INFINITY, bytes }
}

/** What `read()` gives at most where it is not told: about a window of the reader. */
const READ_BYTES_DEFAULT = 1024 * 1024
