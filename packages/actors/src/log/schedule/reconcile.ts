// Determines which pending items are already in a target, after the schedule's log has lost the entries that recorded their delivery.
//
// The state has the sequence that each of the scheduler's producers should have reached. Records with later sequences were appended by
// steps that the log has lost. They carry no id, so they are matched one-to-one with pending items by content and time. Only an
// occurrence of a recurring item names its item and its time.

import { createHash } from 'node:crypto'
import {
  batchBaseOffset,
  batchLength,
  batchProducerId,
  batchRecordOffset,
  batchSequenceFirst,
  decodeRecords,
  type History,
  producerIdOf,
  Region,
} from '@walrus-log/core'
import { nextOccurrence } from '../../runtime/calendar.js'
import { idOf, isMapOrNull, type OccurrenceMark, occurrenceIn, recordOf } from './occurrences.js'
import type { ScheduledRecord } from './protocol.js'
import { findItem } from './request-plan.js'
import { type IntentPart, itemBytes, type Occurrence, type StoredItem } from './schedule-format.js'
import type { TopicSchedule } from './schedule-state.js'
import { type ItemReader, isDamage, unlessDamaged } from './schedule-store.js'
import { type OpenWriter, producerNameOf } from './writer-pool.js'

/** The search for a sequence starts this many offsets before the partition's end, and doubles the distance each time. */
const SPAN_MIN = 16
/** 96 bits in base 64, as many as the hash of a name has. Intents store digests, so this is part of the format. */
const DIGEST_LENGTH = 16

/** A record that the scheduler's producer appended to a target. */
export interface AppendedRecord {
  sequence: number
  timestampMs: number
  digest: string
  /** Set if the record is an occurrence. */
  occurrence: OccurrenceMark | undefined
}

/** Identifies a record by its contents. */
export function digestOf({ key, headers, value }: Omit<ScheduledRecord, 'partition'>): string {
  const hash = createHash('sha256')
  for (const part of [key, headers, value]) hash.update(`${part?.length}:`).update(part ?? '')
  return hash.digest('base64').slice(0, DIGEST_LENGTH)
}

/** Yields the producer's records from offset `from` to about `end`, one read at a time. Skips trimmed and corrupt records. */
async function* scan({ writer, partition }: OpenWriter, from: number, end: number): AsyncGenerator<AppendedRecord[]> {
  const producerId = producerIdOf(producerNameOf(partition))
  for (let offset = from, skip = 1; offset < end;) {
    const read = await writer.read(offset).catch((error) => {
      if (!isDamage(error)) throw error
    })
    if (read === undefined) {
      offset += skip
      skip *= 2
      continue
    }
    const region = Region.allocate(read.batches.length)
    region.u8.set(read.batches)
    const records: AppendedRecord[] = []
    for (let at = 0; at < read.batches.length; at += batchLength(region, at)) {
      if (batchProducerId(region, at) !== producerId) continue
      const shift = batchSequenceFirst(region, at) - batchBaseOffset(region, at)
      for (const [index, record] of decodeRecords(region, at).entries()) {
        const place = batchRecordOffset(region, at, index)
        if (place < offset) continue
        const [digest, occurrence] = [digestOf(record), occurrenceIn(record.headers)]
        records.push({ sequence: place + shift, timestampMs: record.timestamp, digest, occurrence })
      }
    }
    if (records.length > 0) yield records
    offset = Math.max(read.next, offset + 1)
    skip = 1
  }
}

/**
 * Yields the producer's records from `sequence` on, except those older than `sinceMs`. Searches backwards from the partition's end,
 * doubling the distance each time.
 */
export async function* appendedFrom(
  open: OpenWriter,
  sequence: number,
  sinceMs = Number.NEGATIVE_INFINITY,
): AsyncGenerator<AppendedRecord[]> {
  if (sequence >= open.sequenceNext || sinceMs === Number.POSITIVE_INFINITY) return
  const { first, next } = await open.writer.ends()
  let from = next
  for (let span = SPAN_MIN; from > first; span *= 2) {
    const end = from
    from = Math.max(next - span, first)
    const { done, value } = await scan(open, from, end).next()
    if (!done && (value[0].sequence <= sequence || value[0].timestampMs < sinceMs)) break
  }
  for await (const records of scan(open, from, next)) {
    yield records.filter((record) => record.sequence >= sequence && record.timestampMs >= sinceMs)
    if (records.at(-1)!.sequence + 1 >= open.sequenceNext) return
  }
}

/** One target's pending items, and the history of the log that stores them. */
export interface PendingItems {
  pending: TopicSchedule
  read: ItemReader
  history: History
}

/** Whether the mark names the item with this id. `item` is undefined if it is unreadable. */
function namesItem(
  { job }: OccurrenceMark,
  id: number,
  item: StoredItem | undefined,
  { pending, history }: PendingItems,
): boolean {
  return item === undefined ? findItem(pending, history, job) === id : idOf(history, id, item) === job
}

/**
 * Returns how many of an intent's first `count` items were really appended with its sequences. A lost step may have used those sequences
 * for other items. If the record is no longer readable, the sequence alone decides. It also decides for an unreadable item without a
 * digest, unless there is a sign of a loss: `isInDoubt`, or a producer that is beyond the intent.
 */
export async function countConfirmed(
  open: OpenWriter,
  { sequence, ids, digests, occurrences }: IntentPart,
  count: number,
  items: PendingItems,
  isInDoubt: boolean,
): Promise<number> {
  const isAfterLoss = isInDoubt || open.sequenceNext > sequence + ids.length
  for await (const records of appendedFrom(open, sequence)) {
    for (const record of records) {
      const index = record.sequence - sequence
      if (index >= count) return count
      const item = await unlessDamaged(items.read(ids[index]))
      const occurrence = occurrences?.[index]
      if (!occurrence) {
        const digest = item === undefined ? digests?.[index] : digestOf(item)
        if (digest == null ? isAfterLoss : digest !== record.digest) return index
        continue
      }
      const isOfItem = record.occurrence !== undefined && namesItem(record.occurrence, ids[index], item, items)
      if (!isOfItem || !isOccurrence(record, item, occurrence)) return index
    }
  }
  return count
}

/** A lost step may have appended the same occurrence at another time, and so for a different number of missed ones. */
function isOccurrence(record: AppendedRecord, item: StoredItem | undefined, [dueMs, nextMs]: Occurrence): boolean {
  const { occurrence: mark, timestampMs } = record
  if (mark === undefined || mark.isManual || mark.dueMs !== dueMs) return false
  return item === undefined ? mark.latestMs < nextMs : foundOccurrence(item, mark, timestampMs)[1] === nextMs
}

export interface CandidateItem {
  id: number
  dueMs: number
  /** See `itemBytes`. */
  bytes: number
  isTaken: boolean
  /** Set if the item recurs. */
  occurrence?: Occurrence
}

/** Returns the partition of an item, or undefined if the item may have been appended to any partition. */
type PartitionOf = (id: number, item: StoredItem) => number | undefined

/** The pending items that a lost step may have appended. An item is read only once a record at or after its due time is found. */
export class CandidateItems {
  /** In delivery order. The first `#readCount` have been read. */
  readonly #all: CandidateItem[]
  #readCount = 0
  /** By partition and digest, in delivery order. The items before `at` are already matched. */
  readonly #queues = new Map<string, { items: CandidateItem[]; at: number }>()
  /** The items without an explicit partition, by digest, in delivery order. The topic may have grown since they were appended. */
  readonly #movable = new Map<string, CandidateItem[]>()
  /** What the inherited intent says about its items, by id. This replaces an item that is unreadable. */
  readonly #intended = new Map<number, { partition: number; digest: string; bytes: number }>()
  /** The items that are unreadable and have no digest, in delivery order. No record can match them. */
  readonly #unreadable: CandidateItem[] = []
  readonly #items: PendingItems
  readonly #partitionOf: PartitionOf
  readonly isEmpty: boolean

  /** Ignores the items that were scheduled after the loss, unless they recur. Those may continue an item that the log has lost. */
  constructor(items: PendingItems, inherited: readonly IntentPart[], partitionOf: PartitionOf, lostEnd: number) {
    const { pending, history } = items
    const idEnd = Math.max(history.at(-1)!.offset, lostEnd)
    const { ids, dueMs } = pending.dueItems()
    this.#all = Array.from(ids, (id, at) => ({ id, dueMs: dueMs[at], bytes: 0, isTaken: false }))
      .filter(({ id }) => id < idEnd && pending.recurring.get(id) === undefined)
      .sort((one, other) => one.dueMs - other.dueMs || one.id - other.id)
    this.isEmpty = this.#all.length === 0 && pending.recurring.size === 0
    this.#items = items
    this.#partitionOf = partitionOf
    for (const { partition, ids, bytes, digests = [] } of inherited)
      for (const [at, digest] of digests.entries())
        if (digest !== null) this.#intended.set(ids[at], { partition, digest, bytes: bytes[at] })
  }

  /** Returns the item that matches the record, if any. */
  async take(
    partition: number,
    { digest, timestampMs, occurrence }: AppendedRecord,
  ): Promise<CandidateItem | undefined> {
    while (this.#readCount < this.#all.length && this.#all[this.#readCount].dueMs <= timestampMs)
      await this.#index(this.#all[this.#readCount++])
    const item = this.#firstIn(`${partition} ${digest}`, timestampMs) ?? this.#lastMovable(digest, timestampMs)
    if (item !== undefined) item.isTaken = true
    if (item !== undefined || occurrence === undefined) return item
    if (occurrence.isManual) return this.#runEarly(occurrence, digest)
    return this.#recurring(occurrence, timestampMs)
  }

  /** Returns the ids of the unreadable items that an unmatched record with this timestamp may stand for. Returns each id only once. */
  takeUnreadable(timestampMs: number): number[] {
    const count = this.#unreadable.findLastIndex(({ dueMs }) => dueMs <= timestampMs) + 1
    return this.#unreadable.splice(0, count).map(({ id }) => id)
  }

  /** Finds the item that a lost `runScheduled` has appended before its due time. */
  async #runEarly(mark: OccurrenceMark, digest: string): Promise<CandidateItem | undefined> {
    const { pending, history, read } = this.#items
    const id = findItem(pending, history, mark.job)
    const candidate = id === undefined ? undefined : this.#all.find((each) => each.id === id && !each.isTaken)
    const item = candidate && (await unlessDamaged(read(candidate.id)))
    if (item === undefined || !isMapOrNull(item.headers)) return undefined
    if (digestOf(recordOf(item, mark)) !== digest) return undefined
    return Object.assign(candidate!, { isTaken: true, bytes: itemBytes(item) })
  }

  async #recurring(mark: OccurrenceMark, timestampMs: number): Promise<CandidateItem | undefined> {
    const { pending, history, read } = this.#items
    const id = findItem(pending, history, mark.job)
    if (id === undefined || pending.recurring.get(id) === undefined) return undefined
    const item = await unlessDamaged(read(id))
    if (!namesItem(mark, id, item, this.#items)) return undefined
    return { id, dueMs: mark.dueMs, bytes: 0, isTaken: true, occurrence: foundOccurrence(item, mark, timestampMs) }
  }

  /** Items are appended to a partition in order, so only the first unmatched one can match. */
  #firstIn(key: string, timestampMs: number): CandidateItem | undefined {
    const queue = this.#queues.get(key)
    if (queue === undefined) return undefined
    while (queue.items[queue.at]?.isTaken) queue.at++
    const item = queue.items.at(queue.at)
    return item !== undefined && item.dueMs <= timestampMs ? item : undefined
  }

  /** Takes the latest item that was due at `timestampMs`, leaving earlier items to match earlier records in other partitions. */
  #lastMovable(digest: string, timestampMs: number): CandidateItem | undefined {
    const items = this.#movable.get(digest) ?? []
    let end = 0
    for (let high = items.length; end < high;) {
      const middle = (end + high) >>> 1
      if (items[middle].dueMs <= timestampMs) end = middle + 1
      else high = middle
    }
    while (end > 0) {
      const [item] = items.splice(--end, 1)
      if (!item.isTaken) return item
    }
    return undefined
  }

  async #index(item: CandidateItem): Promise<void> {
    const record = await unlessDamaged(this.#items.read(item.id))
    if (record === undefined) return this.#indexUnreadable(item)
    item.bytes = itemBytes(record)
    const digest = digestOf(record)
    if (record.partition === null) {
      this.#movable.getOrInsert(digest, []).push(item)
    }
    const partition = this.#partitionOf(item.id, record)
    if (partition !== undefined) this.#enqueue(item, partition, digest)
  }

  #indexUnreadable(item: CandidateItem): void {
    const intended = this.#intended.get(item.id)
    if (intended === undefined) return void this.#unreadable.push(item)
    item.bytes = intended.bytes
    this.#enqueue(item, intended.partition, intended.digest)
  }

  #enqueue(item: CandidateItem, partition: number, digest: string): void {
    const key = `${partition} ${digest}`
    this.#queues.getOrInsert(key, { items: [], at: 0 }).items.push(item)
  }
}

/** If the next time cannot be computed now, only the item's last occurrence is updated. Its next step then skips what has been appended. */
function foundOccurrence(
  item: StoredItem | undefined,
  { dueMs, latestMs }: OccurrenceMark,
  timestampMs: number,
): Occurrence {
  if (item === undefined) return [dueMs, dueMs]
  const repeat = item.repeat!
  try {
    return [
      dueMs,
      nextOccurrence(repeat, repeat.missed === 'each' ? latestMs : Math.max(dueMs, Math.floor(timestampMs))),
    ]
  } catch {
    return [dueMs, dueMs]
  }
}
