import { assert, batchMagic, batchProducerId, batchSequenceFirst, isBatchOfNamed, type Region } from '@walrus-log/core'
import { ringIfWanted } from '../../runtime/lanes/doorbell.js'
import { LaneReader } from '../../runtime/lanes/lane-reader.js'
import { AtomicWords, type LanePlace } from '../../runtime/lanes/layout.js'
import {
  ACK_NUMBERS,
  ACK_OFFSET_AT,
  CLIENT_BLOCKED_FOR_AT,
  CLIENT_DOORBELL_AT,
  clientAt,
  LANE_ACKS_AT,
  LANE_ACKS_COUNT_AT,
  LANE_CLIENT_AT,
  LANE_HEAD_AT,
  LANE_LIFE_AT,
  LANE_MOVING_AT,
  LANE_NEXT_HEAD_AT,
  LANE_NEXT_WRITTEN_AT,
  LANE_OPEN,
  LANE_PARTITION_AT,
  LANE_RING_AT,
  LANE_RING_BYTES_AT,
  LANE_SETTLED_AT,
  LANE_STATE_AT,
  LANE_TAIL_AT,
  LANE_WRITER_AT,
  LANE_WRITTEN_AT,
  laneAt,
} from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { LargeBatches } from './large-batches.js'
import { isUnstored } from './outcome.js'
import { KIND_REFERENCE, OWN_MEMORY, RECORD_FRAMING, referencedAt, referencedBytes } from './record-lane.js'

/**
 * A pass takes at most this part of a ring, so that producer and writer work at the same time: with all of it they would
 * wait for each other in turn, and with a quarter the writer wakes the producer too often.
 */
const PASS_SHARE = 2
/** A ring with less than this part in use counts as nearly empty. */
const QUIET_SHARE = 16

/** Where the ring of an open lane lies. */
export function lanePlace(words: Int32Array, lane: number): LanePlace {
  const at = laneAt(lane)
  return {
    ringAt: words[at + LANE_RING_AT],
    ringBytes: words[at + LANE_RING_BYTES_AT],
    tailAt: at + LANE_TAIL_AT,
    headAt: at + LANE_HEAD_AT,
  }
}

/** Ends the move of head and count that a dead writer was in, if it was in one. */
export function finishMove(words: Int32Array, lane: number): void {
  const at = laneAt(lane)
  if (Atomics.load(words, at + LANE_MOVING_AT) !== 1) return
  Atomics.store(words, at + LANE_HEAD_AT, words[at + LANE_NEXT_HEAD_AT])
  Atomics.store(words, at + LANE_WRITTEN_AT, words[at + LANE_NEXT_WRITTEN_AT])
  Atomics.store(words, at + LANE_MOVING_AT, 0)
}

/**
 * A record lane as the segment writer sees it: batches are taken in order, given an outcome each, and released when they
 * are written or refused.
 *
 * Invariant: `written (shared) <= taken`; the outcomes of batches in [written, taken) are set before `release`.
 */
export class WriterLane {
  readonly lane: number
  /** Which life of the lane's slot this is; another one needs another object. */
  readonly life: number
  readonly slot: number
  readonly writer: number
  readonly reader: LaneReader
  /** How much of the ring one pass takes, in the lane's 8-byte units. */
  readonly passUnits: number
  /** Runs of the arena that hold this lane's large batches, to be given back when they are written: position, length. */
  readonly references: number[] = []
  /** Numbers of the batches in memory of their own that were taken and not released. */
  readonly #large: number[] = []
  /** Whether the lane may have batches of idempotent producers that a dead writer has written. */
  hasInherited = false
  readonly #largeBatches: LargeBatches
  #taken: number
  readonly #memory: SharedMemory
  readonly #at: number
  readonly #acksAt: number
  readonly #acksMask: number
  readonly #client: number
  readonly #quietUnits: number

  constructor(memory: SharedMemory, lane: number, largeBatches: LargeBatches) {
    const { words } = memory
    const at = laneAt(lane)
    this.lane = lane
    this.life = Atomics.load(words, at + LANE_LIFE_AT)
    this.slot = words[at + LANE_PARTITION_AT]
    this.writer = words[at + LANE_WRITER_AT]
    this.reader = new LaneReader(memory.arena, new AtomicWords(words), lanePlace(words, lane), RECORD_FRAMING)
    this.passUnits = words[at + LANE_RING_BYTES_AT] / PASS_SHARE / 8
    this.#quietUnits = words[at + LANE_RING_BYTES_AT] / QUIET_SHARE / 8
    this.#memory = memory
    this.#largeBatches = largeBatches
    this.#at = at
    this.#taken = Atomics.load(words, at + LANE_WRITTEN_AT)
    this.#acksAt = words[at + LANE_ACKS_AT] >>> 3
    this.#acksMask = words[at + LANE_ACKS_COUNT_AT] - 1
    this.#client = words[at + LANE_CLIENT_AT]
  }

  /** Whether what the constructor read was one life's, from its beginning to its end: asked right behind it. */
  get isSound(): boolean {
    return Atomics.load(this.#memory.words, this.#at + LANE_STATE_AT) === LANE_OPEN && this.isAlive
  }

  /** Whether the slot has not been taken to another life since. */
  get isAlive(): boolean {
    return Atomics.load(this.#memory.words, this.#at + LANE_LIFE_AT) === this.life
  }

  /**
   * Looks at what is published. Returns whether there is anything. A lane's life does not end while something is in
   * the lane. So if a late bit brings the writer here, it sees the next life's batches.
   */
  look(): boolean {
    return this.reader.look() && this.isAlive
  }

  /**
   * Where the batch of the entry at `at` lies: there, or in a run of its own, which `release` then gives back. `OWN_MEMORY`:
   * `takeLarge` has it.
   */
  takeReference(at: number): number {
    const region = this.#memory.arena
    if (batchMagic(region, at) !== KIND_REFERENCE) return at
    const batchAt = referencedAt(region, at)
    if (batchAt === OWN_MEMORY) return OWN_MEMORY
    this.references.push(batchAt, referencedBytes(region, at))
    return batchAt
  }

  /** The batch of the entry that `takeReference` was just asked about, at the beginning of its own memory. */
  takeLarge(): Region {
    const region = this.#largeBatches.find(this.lane, this.life, this.#taken)
    assert(region !== undefined, 'the memory of a batch is posted before its reference is published')
    this.#large.push(this.#taken)
    return region
  }

  /** Notes what became of the batch that `reader.next` gave: its base offset, or a refusal. */
  setOutcome(outcome: number): void {
    this.#memory.arena.f64[this.#outcomeAt(this.#taken)] = outcome
    this.#taken = (this.#taken + 1) | 0
  }

  /**
   * Passes over the batches at the lane's head that a dead writer had handled: up to the last one that is in the
   * file, as `findOffset` says. Earlier ones keep the outcome that the dead writer gave them. Batches of
   * idempotent producers are not looked for, because the writer recognises them when it takes them again.
   */
  resume(findOffset: (producerId: number, sequenceFirst: number) => number | undefined): void {
    const offsets = this.#offsetsFound(findOffset)
    this.reader.look()
    for (const offset of offsets) {
      if (this.takeReference(this.reader.next()) === OWN_MEMORY) this.takeLarge()
      this.setOutcome(offset ?? this.#memory.arena.f64[this.#outcomeAt(this.#taken)])
    }
    this.hasInherited = this.reader.look()
    this.release()
  }

  /** Of each batch at the lane's head, where it is in the file, or undefined; up to the last one that is there. */
  #offsetsFound(findOffset: (producerId: number, sequenceFirst: number) => number | undefined): (number | undefined)[] {
    const { words, arena } = this.#memory
    const ahead = new LaneReader(arena, new AtomicWords(words), lanePlace(words, this.lane), RECORD_FRAMING)
    ahead.look()
    const offsets: (number | undefined)[] = []
    let count = 0
    for (let at = ahead.next(); at >= 0; at = ahead.next()) {
      const [batch, place] = this.batchOf(at, offsets.length)
      const offset = isBatchOfNamed(batch, place)
        ? undefined
        : findOffset(batchProducerId(batch, place), batchSequenceFirst(batch, place))
      offsets.push(offset)
      if (offset !== undefined) count = offsets.length
    }
    return offsets.slice(0, count)
  }

  /** Where the batch of the entry at `at` lies, counted from the last one that was taken. It stays in the lane. */
  batchOf(at: number, behind: number): [region: Region, at: number] {
    const region = this.#memory.arena
    if (batchMagic(region, at) !== KIND_REFERENCE) return [region, at]
    const batchAt = referencedAt(region, at)
    if (batchAt !== OWN_MEMORY) return [region, batchAt]
    const large = this.#largeBatches.find(this.lane, this.life, (this.#taken + behind) | 0)
    assert(large !== undefined, 'the memory of a batch is posted before its reference is published')
    return [large, 0]
  }

  /** Takes all that is published, and refuses it. */
  refuseAll(outcome: number): void {
    if (!this.look()) return
    for (let at = this.reader.next(); at >= 0; at = this.reader.next()) {
      if (this.takeReference(at) === OWN_MEMORY) this.takeLarge()
      this.setOutcome(outcome)
    }
    this.release()
    this.settleAll()
  }

  #outcomeAt(batch: number): number {
    return this.#acksAt + (batch & this.#acksMask) * ACK_NUMBERS + ACK_OFFSET_AT
  }

  /**
   * Overwrites the outcome of all batches from number `from` on that were taken, but for what is there below `durable`. What
   * is behind a batch that is not may repeat records of that one, whatever is known of its first.
   */
  refuseFrom(from: number, outcome: number, durable: number): void {
    const { f64 } = this.#memory.arena
    let isBehind = false
    for (let batch = from; batch !== this.#taken; batch = (batch + 1) | 0) {
      const at = this.#outcomeAt(batch)
      isBehind ||= f64[at] >= durable
      if (isBehind || (f64[at] < 0 && !isUnstored(f64[at]))) f64[at] = outcome
    }
  }

  /**
   * Gives the lane's bytes back to the producer, because the batches are written or refused. Head and count move as
   * one: if a thread dies in between, both new values are already stored, and `finishMove` of its successor completes
   * the move.
   *
   * A producer whose lane was nearly empty hardly waits for room. It is not woken until its batches are settled.
   */
  release(): void {
    const { words } = this.#memory
    // Only this thread moves the head.
    const headBefore = words[this.#at + LANE_HEAD_AT]
    Atomics.store(words, this.#at + LANE_NEXT_HEAD_AT, this.reader.cursor)
    Atomics.store(words, this.#at + LANE_NEXT_WRITTEN_AT, this.#taken)
    Atomics.store(words, this.#at + LANE_MOVING_AT, 1)
    this.reader.release()
    Atomics.store(words, this.#at + LANE_WRITTEN_AT, this.#taken)
    Atomics.store(words, this.#at + LANE_MOVING_AT, 0)
    for (let index = 0; index < this.references.length; index += 2) {
      this.#memory.chunks.give(this.references[index], this.references[index + 1])
    }
    if (this.references.length > 0) this.references.length = 0
    if (this.#large.length > 0)
      for (const number of this.#large.splice(0)) this.#largeBatches.done(this.lane, this.life, number)
    const usedUnits = (Atomics.load(words, this.#at + LANE_TAIL_AT) - headBefore) | 0
    if (usedUnits >= this.#quietUnits) ringLaneOwner(words, this.#client, this.lane)
  }

  /** Settles all that was released, where no partition does it. */
  settleAll(): void {
    Atomics.store(this.#memory.words, this.#at + LANE_SETTLED_AT, this.#taken)
    ringLaneOwner(this.#memory.words, this.#client, this.lane)
  }
}

/** Tells a lane's producer that something has moved there; one that is blocked for another lane is left asleep. */
export function ringLaneOwner(words: Int32Array, client: number, lane: number): void {
  const at = clientAt(client)
  ringIfWanted(words, at + CLIENT_DOORBELL_AT, at + CLIENT_BLOCKED_FOR_AT, lane + 1)
}
