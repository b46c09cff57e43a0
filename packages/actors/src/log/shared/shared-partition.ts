import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import { systemErrorCode } from '@walrus-log/core'
import { blockWhile, notifyAll, ring } from '../../runtime/lanes/doorbell.js'
import {
  CUT_BEHIND_FAILED_SYNC,
  CUT_WANTED,
  PARTITION_AWAITS_STORE_AT,
  PARTITION_CUT_WANTED_AT,
  PARTITION_DELETED_AT,
  PARTITION_DENIAL_AT,
  PARTITION_DENIALS_AT,
  PARTITION_DURABLE_AT,
  PARTITION_DURABLE_SELECT_AT,
  PARTITION_FIRST_OFFSET_AT,
  PARTITION_LEASE_EPOCH_AT,
  PARTITION_LIFE_AT,
  PARTITION_LOCAL_AT,
  PARTITION_LOCAL_SELECT_AT,
  PARTITION_NEXT_SLOT_AT,
  PARTITION_NEXT_WRITER_AT,
  PARTITION_PUBLISH_WANTED_AT,
  PARTITION_ROLL_WANTED_AT,
  PARTITION_SEALED_AT,
  PARTITION_SIGNAL_AT,
  PARTITION_STORED_AT,
  PARTITION_STORED_SELECT_AT,
  PARTITION_SYNC_BUSY_AT,
  PARTITION_SYNC_ERROR_AT,
  PARTITION_SYNC_SCHEDULED_AT,
  PARTITION_SYNC_STATE_AT,
  PARTITION_SYNC_WANTED_AT,
  PARTITION_WAITERS_AT,
  PARTITION_WORDS,
  PARTITION_WRITTEN_AT,
  PARTITION_WRITTEN_SELECT_AT,
  PARTITIONS_OPEN_MAX,
  partitionAt,
  STORE_DOORBELL_AT,
  STORE_WANTED_AT,
  SYNC_FAILED,
  SYNC_HELD,
  SYNC_IDLE,
  WRITER_ATTENTION_AT,
  WRITER_CONTROL_AT,
  WRITER_DOORBELL_AT,
  writerAt,
} from '../../runtime/memory/layout.js'
import type { Point, SharedMemory } from '../../runtime/memory/shared-memory.js'
import { setBit } from '../../runtime/memory/slot-bits.js'

/** How long a writer that is a guest of another thread waits for its sync thread, and whether it has done so in vain. */
export interface Patience {
  readonly msMax: number
  isOver: boolean
}

/** A failure that waits for the writer looks this often whether the writer has handed the partition over instead. */
const HELD_LOOK_MS = 10

/**
 * A partition's words in shared memory. Nothing else of the log reads or writes them. This object holds nothing but where
 * they are, so each thread makes its own, and keeps it where it asks often. `docs/internals/memory-model.md` says why each word is
 * sound, and `runtime/memory/layout.ts` who writes it.
 */
export class SharedPartition {
  readonly #memory: SharedMemory
  readonly #slot: number
  readonly #at: number
  readonly #patience: Patience | undefined

  /** `patience`: without it, the caller is ended from outside if no answer comes. */
  constructor(memory: SharedMemory, slot: number, patience?: Patience) {
    this.#patience = patience
    this.#memory = memory
    this.#slot = slot
    this.#at = partitionAt(slot)
  }

  get written(): Point {
    return this.readWritten({ baseOffset: 0, position: 0, offset: 0 })
  }

  /** Reads the written point into `into`, and returns that. */
  readWritten(into: Point): Point {
    return this.#memory.readPoint(this.#at + PARTITION_WRITTEN_SELECT_AT, this.#at + PARTITION_WRITTEN_AT, into)
  }

  moveWritten(baseOffset: number, position: number, offset: number): void {
    const selectAt = this.#at + PARTITION_WRITTEN_SELECT_AT
    this.#memory.writePoint(selectAt, this.#at + PARTITION_WRITTEN_AT, baseOffset, position, offset)
  }

  /** The acknowledged point. */
  get durable(): Point {
    return this.readDurable({ baseOffset: 0, position: 0, offset: 0 })
  }

  readDurable(into: Point): Point {
    return this.#memory.readPoint(this.#at + PARTITION_DURABLE_SELECT_AT, this.#at + PARTITION_DURABLE_AT, into)
  }

  /** Says that all before the point is acknowledged: the holder of the sync state, which then calls `signal`. */
  moveDurable({ baseOffset, position, offset }: Point): void {
    const selectAt = this.#at + PARTITION_DURABLE_SELECT_AT
    this.#memory.writePoint(selectAt, this.#at + PARTITION_DURABLE_AT, baseOffset, position, offset)
  }

  /** The high watermark. */
  get durableOffset(): number {
    return this.#memory.readPointOffset(this.#slot, PARTITION_DURABLE_SELECT_AT, PARTITION_DURABLE_AT)
  }

  /** Whether acknowledgements wait for the log's object store. */
  get awaitsStore(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_AWAITS_STORE_AT) !== 0
  }

  /** Begins or ends that. The writer holds the sync state. To end it, it has moved the acknowledged point to the local one. */
  setAwaitsStore(writer: number | undefined): void {
    if (writer !== undefined && !this.awaitsStore) this.#moveLocal(this.durable)
    Atomics.store(this.#memory.words, this.#at + PARTITION_AWAITS_STORE_AT, writer === undefined ? 0 : writer + 1)
  }

  /** The acknowledged point, or what would be that but for the store. A failure truncates the files to here. */
  get local(): Point {
    return this.readLocal({ baseOffset: 0, position: 0, offset: 0 })
  }

  readLocal(into: Point): Point {
    if (!this.awaitsStore) return this.readDurable(into)
    return this.#memory.readPoint(this.#at + PARTITION_LOCAL_SELECT_AT, this.#at + PARTITION_LOCAL_AT, into)
  }

  get localOffset(): number {
    if (!this.awaitsStore) return this.durableOffset
    return this.#memory.readPointOffset(this.#slot, PARTITION_LOCAL_SELECT_AT, PARTITION_LOCAL_AT)
  }

  #moveLocal({ baseOffset, position, offset }: Point): void {
    const selectAt = this.#at + PARTITION_LOCAL_SELECT_AT
    this.#memory.writePoint(selectAt, this.#at + PARTITION_LOCAL_AT, baseOffset, position, offset)
  }

  /**
   * The holder of the sync state says that all before `point` has its local durability. Returns the point that it may acknowledge.
   * If that is an earlier one, the rest is handed to the store thread.
   */
  acknowledgeable(point: Point): Point {
    if (!this.awaitsStore) return point
    this.#moveLocal(point)
    const stored = this.#memory.readPoint(this.#at + PARTITION_STORED_SELECT_AT, this.#at + PARTITION_STORED_AT)
    const reached = stored.offset > this.durableOffset ? stored : this.durable
    // The same offset may be the start of a new segment by now.
    if (reached.offset >= point.offset) return point
    Atomics.add(this.#memory.words, STORE_WANTED_AT, 1)
    ring(this.#memory.words, STORE_DOORBELL_AT)
    return reached
  }

  /** The store thread says that the bucket has all before the point. */
  moveStored({ baseOffset, position, offset }: Point): void {
    if (this.#isReused) return
    const selectAt = this.#at + PARTITION_STORED_SELECT_AT
    this.#memory.writePoint(selectAt, this.#at + PARTITION_STORED_AT, baseOffset, position, offset)
    this.callForStore()
  }

  /** Has the writer settle the batches that wait for the store, if any can. */
  callForStore(): void {
    const { words } = this.#memory
    const writer = Atomics.load(words, this.#at + PARTITION_AWAITS_STORE_AT) - 1
    if (writer < 0) return
    this.setPublishWanted()
    setBit(words, writerAt(writer) + WRITER_ATTENTION_AT, this.#slot)
    Atomics.add(words, writerAt(writer) + WRITER_CONTROL_AT, 1)
    ring(words, writerAt(writer) + WRITER_DOORBELL_AT)
  }

  get firstOffset(): number {
    return Number(Atomics.load(this.#memory.wide, (this.#at + PARTITION_FIRST_OFFSET_AT) >>> 1))
  }

  setFirstOffset(offset: number): void {
    Atomics.store(this.#memory.wide, (this.#at + PARTITION_FIRST_OFFSET_AT) >>> 1, BigInt(offset))
  }

  /** Moves the first offset on; never back, even if other threads move it too. Returns whether it has moved. */
  raiseFirstOffset(offset: number): boolean {
    const { wide } = this.#memory
    const at = (this.#at + PARTITION_FIRST_OFFSET_AT) >>> 1
    for (let seen = Atomics.load(wide, at); seen < BigInt(offset); ) {
      const before = Atomics.compareExchange(wide, at, seen, BigInt(offset))
      if (before === seen) return true
      seen = before
    }
    return false
  }

  /** The word that moves with the high watermark, and with whatever else a reader is to look at: for `SharedWaits`. */
  get signalAt(): number {
    return this.#at + PARTITION_SIGNAL_AT
  }

  /** What that word says now. */
  get signals(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SIGNAL_AT)
  }

  /** Wakes all that wait for the high watermark. */
  signal(): void {
    const { words } = this.#memory
    Atomics.add(words, this.#at + PARTITION_SIGNAL_AT, 1)
    if (Atomics.load(words, this.#at + PARTITION_WAITERS_AT) > 0) notifyAll(words, this.#at + PARTITION_SIGNAL_AT)
  }

  /** To be said before `signals` is read that a wait compares with; and `removeWaiter` when no wait follows any more. */
  addWaiter(): void {
    Atomics.add(this.#memory.words, this.#at + PARTITION_WAITERS_AT, 1)
  }

  get hasWaiters(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_WAITERS_AT) > 0
  }

  removeWaiter(): void {
    Atomics.sub(this.#memory.words, this.#at + PARTITION_WAITERS_AT, 1)
  }

  /** Whether its topic is deleted. All partitions of a topic are marked before any reader is woken for that. */
  get isDeleted(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_DELETED_AT) === 1 || this.#isReused
  }

  get #life(): number {
    return Math.floor(this.#slot / PARTITIONS_OPEN_MAX)
  }

  /** Whether the words are a later partition's by now. Ask after reading them. */
  get #isReused(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_LIFE_AT) !== this.#life
  }

  setDeleted(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_DELETED_AT, 1)
  }

  /** How often a cluster has refused to report the partition's end. Read it after `signals`. */
  get denials(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_DENIALS_AT)
  }

  /** The last of those refusals, for `readDenial`. */
  get denial(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_DENIAL_AT)
  }

  /** Fails the waits for the high watermark that are under way. */
  deny(denial: number): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_DENIAL_AT, denial)
    Atomics.add(this.#memory.words, this.#at + PARTITION_DENIALS_AT, 1)
    this.signal()
  }

  /** Whether `next` is worth asking for. A plain read, because producers make it for each record. */
  get hasNext(): boolean {
    return this.#memory.words[this.#at + PARTITION_NEXT_SLOT_AT] !== 0
  }

  /** The partition that was added to the topic after this one. */
  get next(): { slot: number; writer: number } | undefined {
    const { words } = this.#memory
    const slot = Atomics.load(words, this.#at + PARTITION_NEXT_SLOT_AT) - 1
    return slot < 0 || this.#isReused ? undefined : { slot, writer: words[this.#at + PARTITION_NEXT_WRITER_AT] }
  }

  setNext({ slot, writer }: { slot: number; writer: number }): void {
    const { words } = this.#memory
    words[this.#at + PARTITION_NEXT_WRITER_AT] = writer
    Atomics.store(words, this.#at + PARTITION_NEXT_SLOT_AT, slot + 1)
  }

  /** Makes the words a new partition's. The signal and its waiters stay, because a former partition's reader may still count among them. */
  clear(): void {
    const { words } = this.#memory
    const at = this.#at
    Atomics.store(words, at + PARTITION_LIFE_AT, this.#life)
    words.fill(0, at, at + PARTITION_SIGNAL_AT)
    words.fill(0, at + PARTITION_WAITERS_AT + 1, at + PARTITION_LIFE_AT)
    words.fill(0, at + PARTITION_LIFE_AT + 1, at + PARTITION_WORDS)
  }

  /** Lease epoch of the last writer; 0: there was none. */
  get leaseEpoch(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_LEASE_EPOCH_AT)
  }

  set leaseEpoch(epoch: number) {
    Atomics.store(this.#memory.words, this.#at + PARTITION_LEASE_EPOCH_AT, epoch)
  }

  /** How many full segments the sync thread has sealed. */
  get sealedCount(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SEALED_AT)
  }

  countSealed(): void {
    Atomics.add(this.#memory.words, this.#at + PARTITION_SEALED_AT, 1)
  }

  /** A successor counts its own. */
  resetSealed(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_SEALED_AT, 0)
  }

  /** The host's wish that the open segment be ended. */
  setRollWanted(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_ROLL_WANTED_AT, 1)
  }

  /** Takes the host's wish that the open segment be ended. Returns whether there was one. */
  takeRollWanted(): boolean {
    return Atomics.exchange(this.#memory.words, this.#at + PARTITION_ROLL_WANTED_AT, 0) === 1
  }

  /** The host's wish that other processes be told of another first offset. */
  setPublishWanted(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_PUBLISH_WANTED_AT, 1)
  }

  get isPublishWanted(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_PUBLISH_WANTED_AT) === 1
  }

  /** Before it is read what they are told. */
  setPublished(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_PUBLISH_WANTED_AT, 0)
  }

  /** Says that there is something for a scheduled sync. Returns whether that is news to the sync thread. */
  setSyncScheduled(): boolean {
    const { words } = this.#memory
    if (Atomics.load(words, this.#at + PARTITION_SYNC_SCHEDULED_AT) === 1) return false
    Atomics.store(words, this.#at + PARTITION_SYNC_SCHEDULED_AT, 1)
    return true
  }

  get isSyncScheduled(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SYNC_SCHEDULED_AT) === 1
  }

  /** Before the written point is read that the scheduled sync is for: what the writer writes after that schedules the next one. */
  takeSyncScheduled(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_SYNC_SCHEDULED_AT, 0)
  }

  /** Gives the held sync state to the sync thread. */
  setSyncWanted(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_SYNC_WANTED_AT, 1)
  }

  get isSyncWanted(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SYNC_WANTED_AT) === 1
  }

  /** Returns whether the writer has given the sync state to the sync thread, which holds it from here on. */
  takeSyncWanted(): boolean {
    return Atomics.exchange(this.#memory.words, this.#at + PARTITION_SYNC_WANTED_AT, 0) === 1
  }

  /** Whether this thread may sync and acknowledge now. Otherwise the sync thread does, and looks again when it is done. */
  tryHold(): boolean {
    const { words } = this.#memory
    return Atomics.compareExchange(words, this.#at + PARTITION_SYNC_STATE_AT, SYNC_IDLE, SYNC_HELD) === SYNC_IDLE
  }

  /** Hands the held sync state back. */
  letGo(): void {
    const { words } = this.#memory
    Atomics.store(words, this.#at + PARTITION_SYNC_STATE_AT, SYNC_IDLE)
    notifyAll(words, this.#at + PARTITION_SYNC_STATE_AT)
  }

  /** Waits until the sync thread is done with the partition, and holds it. Returns false where its sync has failed. */
  hold(): boolean {
    const { words } = this.#memory
    const at = this.#at + PARTITION_SYNC_STATE_AT
    while (!this.tryHold()) {
      if (Atomics.compareExchange(words, at, SYNC_FAILED, SYNC_HELD) === SYNC_FAILED) return false
      this.#wait(at, SYNC_HELD)
    }
    return true
  }

  /**
   * The same for the sync thread, which has a failure to tell. The writer may have given it the state, and wait for it. Returns
   * false where its sync has failed already.
   */
  holdForFailure(): boolean {
    const { words } = this.#memory
    const at = this.#at + PARTITION_SYNC_STATE_AT
    while (!this.tryHold()) {
      if (this.takeSyncWanted()) return true
      if (this.hasSyncFailed) return false
      blockWhile(words, at, SYNC_HELD, HELD_LOOK_MS)
    }
    return true
  }

  /** Leaves the held sync state to the writer, which refuses what is not acknowledged. Said behind `setCutWanted`. */
  setSyncFailed(): void {
    const { words } = this.#memory
    Atomics.store(words, this.#at + PARTITION_SYNC_STATE_AT, SYNC_FAILED)
    notifyAll(words, this.#at + PARTITION_SYNC_STATE_AT)
  }

  /** No thread of the writer lives: the partition is neither held nor in use. */
  takeFromDead(): void {
    const { words } = this.#memory
    Atomics.store(words, this.#at + PARTITION_SYNC_WANTED_AT, 0)
    Atomics.store(words, this.#at + PARTITION_SYNC_BUSY_AT, 0)
    Atomics.store(words, this.#at + PARTITION_SYNC_STATE_AT, SYNC_IDLE)
  }

  get hasSyncFailed(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SYNC_STATE_AT) === SYNC_FAILED
  }

  /** What the sync thread's failed call said. */
  get syncError(): { code: string } {
    const errno = this.#memory.words[this.#at + PARTITION_SYNC_ERROR_AT]
    return { code: getSystemErrorName(-(errno || constants.errno.EIO)) }
  }

  /** Says, before anything else is done about a failure, that the files may hold what is refused for it. */
  setCutWanted(error: unknown): void {
    const { words } = this.#memory
    words[this.#at + PARTITION_SYNC_ERROR_AT] =
      (constants.errno as Record<string, number>)[systemErrorCode(error)] ?? constants.errno.EIO
    Atomics.or(words, this.#at + PARTITION_CUT_WANTED_AT, CUT_WANTED)
  }

  get isCutWanted(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_CUT_WANTED_AT) !== 0
  }

  /** The sync thread's word, before it lets a cut begin, that a sync has failed which it made without the sync state. */
  noteFailedSync(): void {
    Atomics.or(this.#memory.words, this.#at + PARTITION_CUT_WANTED_AT, CUT_BEHIND_FAILED_SYNC)
  }

  /** Whether it has said so since the last cut. Asked behind `waitWhileBusy`. */
  get hasNotedFailedSync(): boolean {
    return (Atomics.load(this.#memory.words, this.#at + PARTITION_CUT_WANTED_AT) & CUT_BEHIND_FAILED_SYNC) !== 0
  }

  setCutDone(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_CUT_WANTED_AT, 0)
  }

  /** The sync thread's word that it works on the files without the sync state. Returns false where they are about to be cut. */
  beginWork(): boolean {
    Atomics.store(this.#memory.words, this.#at + PARTITION_SYNC_BUSY_AT, 1)
    return !this.isCutWanted
  }

  endWork(): void {
    const { words } = this.#memory
    Atomics.store(words, this.#at + PARTITION_SYNC_BUSY_AT, 0)
    notifyAll(words, this.#at + PARTITION_SYNC_BUSY_AT)
  }

  get isSyncBusy(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SYNC_BUSY_AT) === 1
  }

  /** Waits until the sync thread does not work on the files. Only a wanted cut keeps it from beginning again. */
  waitWhileBusy(): void {
    const { words } = this.#memory
    const busyAt = this.#at + PARTITION_SYNC_BUSY_AT
    while (Atomics.load(words, busyAt) === 1) this.#wait(busyAt, 1)
  }

  #wait(at: number, value: number): void {
    const patience = this.#patience
    if (blockWhile(this.#memory.words, at, value, patience?.msMax) || patience === undefined) return
    patience.isOver = true
    throw new Error(`the sync thread has not answered for ${patience.msMax / 1000} s`)
  }
}

/** First offset of a partition that exists. */
export function readFirstOffset(memory: SharedMemory, slot: number): number {
  return new SharedPartition(memory, slot).firstOffset
}

/** Tells a topic's readers that it is deleted: all its partitions are marked before any reader is woken. */
export function endReading(memory: SharedMemory, partitions: readonly { slot: number }[]): void {
  const ended = partitions.map(({ slot }) => new SharedPartition(memory, slot))
  for (const partition of ended) partition.setDeleted()
  for (const partition of ended) partition.signal()
}
