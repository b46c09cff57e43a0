// Deduplication and fencing of idempotent producers: decides by epoch and sequence whether a batch is written, is a
// duplicate, or is rejected.

import { assert } from '../../errors.js'
import type { StoredProducer } from '../../format/producers-file.js'
import { NAMED_PRODUCERS_MAX } from '../../limits.js'
import {
  isKafkaProducer,
  isRecentKafkaProducer,
  KAFKA_PRODUCERS_KEPT,
  KAFKA_PRODUCERS_MAX,
  kafkaSequenceAfter,
} from './kafka-producers.js'
import { EVICTOR, EVICTOR_FENCE, fencedBy, fenceOf, isReservedProducer } from './producer-names.js'

/** Each kind has its own limit, so that one kind cannot displace another. */
type Kind = 'named' | 'unnamed' | 'kafka'

/** A cluster's unnamed producers get the most room, because an evicted one is not refused: a batch that it resends is stored twice. */
const PRODUCERS_MAX = { named: NAMED_PRODUCERS_MAX, unnamed: 100_000, kafka: KAFKA_PRODUCERS_MAX }
/** At its limit, a kind keeps this share of its producers. */
const KEPT_SHARE = 3 / 4
/** In a snapshot, the entry with this id holds `epochForgotten`. No producer has this id. */
const FORGOTTEN_ID = 0

/**
 * One idempotent producer's state in a partition. `sequenceNext` is one past the last sequence that was accepted, 0 before
 * the first.
 */
interface ProducerEntry {
  readonly kind: Kind
  epoch: number
  sequenceNext: number
  /** Higher for producers that were opened, or have written, more recently. */
  usedAt: number
  /** The most recently accepted batches, oldest first, flattened as: first sequence, record count, base offset. */
  recent: number[]
}

/** A `ProducerTable` as plain data. Unlike a snapshot, it has the fences and all unacknowledged batches. */
export interface ProducerTableState {
  entries: Map<number, ProducerEntry>
  hasBeenUsed: boolean
  counts: Record<Kind, number>
  clock: number
  epochForgotten: number
}

/** The minimum number of recent batches remembered per producer, so that a retry learns its original offset. */
export const RECENT_BATCHES = 16

const RECENT_NUMBERS = 3
/** The maximum record count of a merged entry. It is half of Kafka's sequence space, so that a gap is never mistaken for a duplicate. */
const MERGED_RECORDS_MAX = 2 ** 30

/**
 * The results of `check`. A non-negative result marks a duplicate; if it is an integer, it is the original's offset. A result of `offset +
 * 0.5` means that the records are not contiguous, and that the last of them are in the batch at `offset`.
 */
export const ADMIT = -1
/** The batch is an acknowledged duplicate whose offset is no longer known. */
export const DUPLICATE = 0.5
/** The batch's epoch is older than the producer's current one. */
export const FENCED = -3
/** The batch does not start at the producer's next sequence. */
export const OUT_OF_SEQUENCE = -4
/** The first batch of a Kafka producer is missing. */
export const UNKNOWN_PRODUCER = -5

/**
 * The idempotent producers of one partition. A batch is rejected if its producer has a newer epoch or its sequence leaves a gap.
 * Duplicates are not written again. Pure; owned by the partition's writer, which calls `check` once per batch.
 *
 * Invariants: an entry's epoch and sequence only grow, unless the name was evicted elsewhere; its recent batches ascend without a gap and end at
 * `sequenceNext`; they include every unacknowledged batch. The sequence of a Kafka producer wraps, and begins at 0 in each epoch.
 * A name and its fence are counted once and evicted together. No evicted name had an epoch above `epochForgotten`.
 */
export class ProducerTable {
  readonly #entries = new Map<number, ProducerEntry>()
  readonly #hasBeenUsed: boolean
  readonly #limits: Record<Kind, number>
  readonly #counts = { named: 0, unnamed: 0, kafka: 0 }
  #clock = 0
  #epochForgotten = 0

  /** See `fenceOf` in producer-names.ts. */
  static readonly fenceOf = fenceOf
  /** See `EVICTOR` in producer-names.ts. */
  static readonly EVICTOR = EVICTOR

  /** Pass `hasBeenUsed` if a `producerId` was ever opened for this partition, even if it never wrote. */
  constructor(hasBeenUsed = false, limits: Record<Kind, number> = PRODUCERS_MAX) {
    this.#hasBeenUsed = hasBeenUsed
    this.#limits = limits
  }

  static adopt(state: ProducerTableState): ProducerTable {
    const table = new ProducerTable(state.hasBeenUsed)
    for (const [id, entry] of state.entries) table.#entries.set(id, entry)
    Object.assign(table.#counts, state.counts)
    table.#clock = state.clock
    table.#epochForgotten = state.epochForgotten
    return table
  }

  /** Returns the state for `adopt`. This object must not be used afterwards. */
  handOver(): ProducerTableState {
    return {
      entries: this.#entries,
      hasBeenUsed: this.#hasBeenUsed,
      counts: this.#counts,
      clock: this.#clock,
      epochForgotten: this.#epochForgotten,
    }
  }

  /** The highest epoch of any evicted name, or 0. An unknown producer with an epoch up to this one may have been fenced. */
  get epochForgotten(): number {
    return this.#epochForgotten
  }

  get isFullOfNames(): boolean {
    return this.#counts.named >= this.#limits.named
  }

  /** Whether the table has the producer, its fence, or the producer whose fence it is. */
  knows(id: number): boolean {
    const entries = this.#entries
    return entries.has(id) || entries.has(fenceOf(id)) || entries.has(fencedBy(id))
  }

  /** Rejects the producer's batches from older epochs from now on. Returns whether other names were evicted to make room. */
  fence(id: number, epoch: number): boolean {
    const entry = this.#use(id, epoch, 0)
    if (epoch > entry.epoch) entry.epoch = epoch
    if (!this.isFullOfNames) return false
    this.#evictNames()
    return true
  }

  /**
   * Repeats a `fence` on a table that was rebuilt from the files. It evicts nothing, and does not count as a use. `isNew` means that the
   * epoch began at sequence 0, whatever older epochs have written.
   */
  restoreFence(id: number, epoch: number, isNew: boolean): void {
    const entry = this.#entries.get(id) ?? this.#create(id, 'named')
    if (epoch > entry.epoch) Object.assign(entry, { epoch }, isNew && { sequenceNext: 0, recent: [] })
  }

  epochOf(id: number): number {
    return this.#entries.get(id)?.epoch ?? 0
  }

  /** The producer's last accepted sequence, or -1 if there is none. */
  lastSequence(id: number): number {
    return (this.#entries.get(id)?.sequenceNext ?? 0) - 1
  }

  /**
   * Classifies a batch without changing the table. Call `add` once an admitted batch is staged. Without `dateMs`, an unknown Kafka
   * producer is never assumed to have expired.
   */
  check(id: number, epoch: number, sequenceFirst: number, recordCount: number, dateMs?: number): number {
    const entry = this.#entries.get(id)
    if (isKafkaProducer(id, epoch)) {
      if (entry !== undefined) return checkKafka(entry, epoch, sequenceFirst, recordCount)
      // An unknown producer must start at sequence 0, unless its id is old enough that its state may have expired.
      const mayHaveExpired = dateMs !== undefined && !isRecentKafkaProducer(id, dateMs)
      return sequenceFirst === 0 || mayHaveExpired ? ADMIT : UNKNOWN_PRODUCER
    }
    if (entry === undefined) return sequenceFirst === 0 ? ADMIT : OUT_OF_SEQUENCE
    if (epoch < entry.epoch) return FENCED
    if (sequenceFirst === entry.sequenceNext) return ADMIT
    if (sequenceFirst + recordCount > entry.sequenceNext) return OUT_OF_SEQUENCE
    return offsetOf(entry.recent, sequenceFirst, recordCount)
  }

  /**
   * Records a staged or recovered batch. Of the batches below `acknowledgedOffset`, only the latest are retained. All unacknowledged
   * batches are retained, so that a duplicate is never acknowledged before its original.
   */
  add(
    id: number,
    epoch: number,
    sequenceFirst: number,
    recordCount: number,
    baseOffset: number,
    acknowledgedOffset: number,
  ): void {
    const isKafka = isKafkaProducer(id, epoch)
    const entry = this.#use(id, epoch, acknowledgedOffset)
    if (id === EVICTOR_FENCE) this.#evictNames()
    if (isKafka && epoch > entry.epoch) entry.recent.length = 0
    if (entry.kind === 'named' && sequenceFirst < entry.sequenceNext && (sequenceFirst === 0 || epoch > entry.epoch)) {
      // The batch's writer had evicted this name, which then began again. A fence shows that before its producer has written.
      entry.sequenceNext = 0
      entry.recent.length = 0
      if (sequenceFirst === 0) this.#entries.delete(fencedBy(id))
    }
    if (epoch > entry.epoch) entry.epoch = epoch
    const { recent } = entry
    // Sequences are out of order only if recovery skipped damaged records.
    if (sequenceFirst !== entry.sequenceNext) recent.length = 0
    recent.push(sequenceFirst, recordCount, baseOffset)
    if (isKafka) entry.sequenceNext = kafkaSequenceAfter(sequenceFirst, recordCount)
    else entry.sequenceNext = Math.max(entry.sequenceNext, sequenceFirst + recordCount)
    if (recent.length <= 2 * RECENT_BATCHES * RECENT_NUMBERS) return
    // Prune in bulk instead of after every batch.
    let pruned = 0
    while (
      recent.length - pruned > RECENT_BATCHES * RECENT_NUMBERS &&
      recent[pruned + 2] + recent[pruned + 1] <= acknowledgedOffset
    ) {
      pruned += RECENT_NUMBERS
    }
    dropOldest(recent, pruned, isKafka)
  }

  /** Evicts unnamed producers (Kafka's, and those with epoch 0) that have no batch at or after `offset`. */
  forgetUnnamed(offset: number): void {
    this.#forgetBefore('kafka', offset)
    this.#forgetBefore('unnamed', offset)
  }

  /** Like `forgetUnnamed`, but keeps the `KAFKA_PRODUCERS_KEPT` Kafka producers that wrote last. */
  expireUnnamed(offset: number): void {
    if (this.#counts.kafka > KAFKA_PRODUCERS_KEPT)
      this.#forgetBefore('kafka', Math.min(this.#oldestOfLatest('kafka', KAFKA_PRODUCERS_KEPT), offset))
    this.#forgetBefore('unnamed', offset)
  }

  #forgetBefore(kind: Kind, offset: number): void {
    for (const [id, entry] of this.#entries) {
      if (entry.kind !== kind || lastOffsetOf(entry) >= offset) continue
      this.#entries.delete(id)
      this.#counts[kind]--
    }
  }

  /** Evicts the Kafka or unnamed producers that have been idle longest, except those with unacknowledged batches. */
  #makeRoom(kind: Kind, acknowledgedOffset: number): void {
    const oldestKept = this.#oldestOfLatest(kind, this.#keptOf(kind))
    this.#forgetBefore(kind, Math.min(oldestKept, acknowledgedOffset))
  }

  /** The lowest last offset among the `count` producers that wrote last. The table must have that many of this kind. */
  #oldestOfLatest(kind: Kind, count: number): number {
    const entries = [...this.#entries.values()].filter((entry) => entry.kind === kind)
    return Float64Array.from(entries, lastOffsetOf).sort()[entries.length - count]
  }

  /** Evicts the names that have been idle longest, each with its fence. Ignores what is acknowledged, so that all replicas agree. */
  #evictNames(): void {
    const entries = this.#entries
    const names: { id: number; usedAt: number }[] = []
    for (const [id, { kind, usedAt }] of entries) {
      if (kind !== 'named' || entries.has(fencedBy(id)) || isReservedProducer(id) || isReservedProducer(fencedBy(id)))
        continue
      names.push({ id, usedAt: Math.max(usedAt, entries.get(fenceOf(id))?.usedAt ?? 0) })
    }
    names.sort((left, right) => right.usedAt - left.usedAt)
    for (const { id } of names.splice(this.#keptOf('named'))) {
      this.#epochForgotten = Math.max(this.#epochForgotten, this.epochOf(id), this.epochOf(fenceOf(id)))
      entries.delete(id)
      entries.delete(fenceOf(id))
    }
    this.#counts.named = names.length
  }

  #keptOf(kind: Kind): number {
    return Math.ceil(this.#limits[kind] * KEPT_SHARE)
  }

  /** Whether any `producerId` was opened here. If so, the table is persisted even if no producer has written. */
  get isUsed(): boolean {
    return this.#hasBeenUsed || this.#entries.size > 0
  }

  /** The producers that have written here, for a snapshot. */
  states(): StoredProducer[] {
    const states: StoredProducer[] = []
    for (const [id, { epoch, sequenceNext, recent }] of this.#entries) {
      if (sequenceNext === 0 && recent.length === 0) continue
      const batches: { sequenceFirst: number; recordCount: number; baseOffset: number }[] = []
      const kept = [...recent]
      dropOldest(kept, recent.length - RECENT_BATCHES * RECENT_NUMBERS, isKafkaProducer(id, epoch))
      for (let at = 0; at < kept.length; at += RECENT_NUMBERS) {
        batches.push({ sequenceFirst: kept[at], recordCount: kept[at + 1], baseOffset: kept[at + 2] })
      }
      states.push({ id, epoch, sequenceNext, recent: batches })
    }
    // The sequence makes releases that do not know this entry keep it.
    if (this.#epochForgotten > 0)
      states.push({ id: FORGOTTEN_ID, epoch: this.#epochForgotten, sequenceNext: 1, recent: [] })
    return states
  }

  /** Restores the table from a snapshot. */
  restore(states: readonly StoredProducer[]): void {
    for (const { id, epoch, sequenceNext, recent } of states) {
      assert(!this.#entries.has(id), 'a snapshot is restored before any batch is added')
      if (id === FORGOTTEN_ID) {
        this.#epochForgotten = epoch
        continue
      }
      const entry = this.#create(id, kindOf(id, epoch))
      entry.epoch = epoch
      entry.sequenceNext = sequenceNext
      entry.recent = recent.flatMap((batch) => [batch.sequenceFirst, batch.recordCount, batch.baseOffset])
      entry.usedAt = lastOffsetOf(entry)
      this.#clock = Math.max(this.#clock, entry.usedAt)
    }
  }

  /** Returns the producer's entry and marks it as used. A new Kafka or unnamed producer may evict others. */
  #use(id: number, epoch: number, acknowledgedOffset: number): ProducerEntry {
    let entry = this.#entries.get(id)
    if (entry === undefined) {
      const kind = kindOf(id, epoch)
      if (kind !== 'named' && this.#counts[kind] >= this.#limits[kind]) this.#makeRoom(kind, acknowledgedOffset)
      entry = this.#create(id, kind)
    }
    entry.usedAt = ++this.#clock
    return entry
  }

  #create(id: number, kind: Kind): ProducerEntry {
    if (kind !== 'named' || !this.knows(id)) this.#counts[kind]++
    const entry = { kind, epoch: 0, sequenceNext: 0, usedAt: 0, recent: [] }
    this.#entries.set(id, entry)
    return entry
  }
}

const kindOf = (id: number, epoch: number): Kind =>
  epoch === 0 ? 'unnamed' : isKafkaProducer(id, epoch) ? 'kafka' : 'named'

const lastOffsetOf = ({ recent }: ProducerEntry): number => recent.at(-1) ?? 0

/**
 * Removes the first `numbers` elements. For a Kafka producer, merges them into one entry, so that their sequences are still known. This is
 * needed because the listener may split one Kafka batch into any number of log batches, and a retry repeats them all.
 */
function dropOldest(recent: number[], numbers: number, isKafka: boolean): void {
  if (numbers <= 0) return
  if (!isKafka) return void recent.splice(0, numbers)
  let count = 0
  for (let at = 0; at < numbers; at += RECENT_NUMBERS) count += recent[at + 1]
  const skipped = Math.max(count - MERGED_RECORDS_MAX, 0)
  recent.splice(0, numbers, kafkaSequenceAfter(recent[0], skipped), count - skipped, recent[2])
}

/** Kafka's rule: of the recent batches, only an exact repeat is a duplicate. */
function checkKafka(entry: ProducerEntry, epoch: number, sequenceFirst: number, recordCount: number): number {
  if (entry.epoch > epoch) return FENCED
  if (entry.epoch < epoch) return sequenceFirst === 0 ? ADMIT : OUT_OF_SEQUENCE
  if (entry.sequenceNext === sequenceFirst) return ADMIT
  const { recent } = entry
  for (let at = recent.length - RECENT_NUMBERS; at >= 0; at -= RECENT_NUMBERS) {
    if (recent[at] === sequenceFirst && recent[at + 1] === recordCount) return recent[at + 2]
  }
  const isMerged = recent.length > RECENT_BATCHES * RECENT_NUMBERS
  // The subtraction wraps around, like the sequence numbers.
  return isMerged && ((sequenceFirst - recent[0]) & 0x7fff_ffff) + recordCount <= recent[1]
    ? DUPLICATE
    : OUT_OF_SEQUENCE
}

/** Locates the records with these sequences, in the result format of `check`. */
function offsetOf(recent: readonly number[], sequenceFirst: number, recordCount: number): number {
  let at = recent.length - RECENT_NUMBERS
  while (at >= 0 && recent[at] > sequenceFirst) at -= RECENT_NUMBERS
  if (at < 0) return DUPLICATE
  const offset = recent[at + 2] + sequenceFirst - recent[at]
  let isContiguous = true
  for (let covered = recent[at] + recent[at + 1] - sequenceFirst; covered < recordCount;) {
    const next = at + RECENT_NUMBERS
    if (recent[next + 2] !== recent[at + 2] + recent[at + 1]) isContiguous = false
    at = next
    covered += recent[at + 1]
  }
  return isContiguous ? offset : recent[at + 2] + 0.5
}
