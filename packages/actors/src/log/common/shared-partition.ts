import type { Durability, TopicOwner } from '@walrus-log/core'
import { notifyAll, ring } from '../../runtime/lanes/doorbell.js'
import {
  PARTITION_AWAITS_STORE_AT,
  PARTITION_DELETED_AT,
  PARTITION_DENIAL_AT,
  PARTITION_DENIALS_AT,
  PARTITION_DIRECT_KEY_AT,
  PARTITION_DIRECT_LOSSES_AT,
  PARTITION_DURABILITY_AT,
  PARTITION_DURABLE_AT,
  PARTITION_DURABLE_SELECT_AT,
  PARTITION_FIRST_OFFSET_AT,
  PARTITION_FOLLOWERS_AT,
  PARTITION_LEASE_EPOCH_AT,
  PARTITION_LIFE_AT,
  PARTITION_LOCAL_AT,
  PARTITION_LOCAL_SELECT_AT,
  PARTITION_LOSS_EPOCH_AT,
  PARTITION_LOSSES_AT,
  PARTITION_LOST_FROM_AT,
  PARTITION_NEXT_SLOT_AT,
  PARTITION_NEXT_WRITER_AT,
  PARTITION_OWNER_AT,
  PARTITION_PUBLISH_WANTED_AT,
  PARTITION_REFILL_WANTED_AT,
  PARTITION_ROLL_WANTED_AT,
  PARTITION_ROOM_AT,
  PARTITION_SEALED_AT,
  PARTITION_SIGNAL_AT,
  PARTITION_STORED_AT,
  PARTITION_STORED_SELECT_AT,
  PARTITION_WAITERS_AT,
  PARTITION_WRITTEN_AT,
  PARTITION_WRITTEN_SELECT_AT,
  PARTITIONS_OPEN_MAX,
  partitionAt,
  STORE_DOORBELL_AT,
  STORE_WANTED_AT,
  WRITER_ATTENTION_AT,
  WRITER_CONTROL_AT,
  WRITER_DOORBELL_AT,
  writerAt,
} from '../../runtime/memory/layout.js'
import type { Point, SharedMemory } from '../../runtime/memory/shared-memory.js'
import { setBit } from '../../runtime/memory/slot-bits.js'
import { writerOfSlot } from '../../runtime/memory/writer-word.js'

/** By the value of `PARTITION_DURABILITY`. */
const DURABILITIES = [undefined, 'none', 'os', 'disk', 'store'] as const
/** By the value of `PARTITION_OWNER`. */
const STATE_OWNERS: readonly (TopicOwner | undefined)[] = [undefined, 'journal', 'events', 'states', 'answers', 'inbox']

/** The position moves by itself when a segment is rolled, and is 0 if it is unknown. */
const isBefore = (one: Point, other: Point): boolean =>
  (one.offset - other.offset || one.baseOffset - other.baseOffset || one.position - other.position) < 0

/**
 * The accessor of a partition's words in shared memory, except those of `SyncState` and of a buffer's credit. An instance stores just their position,
 * so each thread creates its own, and caches it on hot paths. `docs/internals/memory-model.md` explains why each access is safe, and `layout.ts`
 * lists the writer of each word.
 */
export class SharedPartition {
  readonly #memory: SharedMemory
  readonly #slot: number
  readonly #at: number

  constructor(memory: SharedMemory, slot: number) {
    this.#memory = memory
    this.#slot = slot
    this.#at = partitionAt(slot)
  }

  get written(): Point {
    return this.readWritten({ baseOffset: 0, position: 0, offset: 0 })
  }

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
    this.#memory.readPoint(this.#at + PARTITION_DURABLE_SELECT_AT, this.#at + PARTITION_DURABLE_AT, into)
    if (this.#memory.words[this.#at + PARTITION_DIRECT_LOSSES_AT] === 0 || !this.#hasDirectPoint()) return into
    const direct = this.written
    return isBefore(into, direct) ? Object.assign(into, direct) : into
  }

  #hasDirectPoint(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_DIRECT_LOSSES_AT) === this.losses + 1
  }

  /**
   * Like `moveDurable`, for a shared log's main thread. Its point has words of its own, so no thread waits for another, and the later of the two
   * points counts. Does nothing after a further loss. Returns whether the high watermark has advanced.
   */
  raiseDirect({ baseOffset, position, offset }: Point, losses: number): boolean {
    const known = this.durableOffset
    if (offset < known || losses !== this.losses || this.isDeleted) return false
    this.moveWritten(baseOffset, position, offset)
    Atomics.store(this.#memory.words, this.#at + PARTITION_DIRECT_LOSSES_AT, losses + 1)
    return offset > known
  }

  /** See `PARTITION_DIRECT_KEY_AT`. */
  get directKey(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_DIRECT_KEY_AT)
  }

  set directKey(key: number) {
    Atomics.store(this.#memory.words, this.#at + PARTITION_DIRECT_KEY_AT, key)
  }

  /** Publishes that all records before the point are acknowledged. The caller holds the sync state, and then calls `signal`. */
  moveDurable({ baseOffset, position, offset }: Point): void {
    const selectAt = this.#at + PARTITION_DURABLE_SELECT_AT
    this.#memory.writePoint(selectAt, this.#at + PARTITION_DURABLE_AT, baseOffset, position, offset)
  }

  /** The high watermark. */
  get durableOffset(): number {
    const memory = this.#memory
    const offset = memory.readPointOffset(this.#slot, PARTITION_DURABLE_SELECT_AT, PARTITION_DURABLE_AT)
    if (memory.words[this.#at + PARTITION_DIRECT_LOSSES_AT] === 0 || !this.#hasDirectPoint()) return offset
    return Math.max(offset, memory.readPointOffset(this.#slot, PARTITION_WRITTEN_SELECT_AT, PARTITION_WRITTEN_AT))
  }

  /** Whether acknowledgements wait for the log's object store. */
  get awaitsStore(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_AWAITS_STORE_AT) !== 0
  }

  /**
   * Sets or clears `awaitsStore`. The writer must hold the sync state, and must move the acknowledged point to the local point before it
   * clears the flag.
   */
  setAwaitsStore(writer: number | undefined): void {
    if (writer !== undefined && !this.awaitsStore) this.#moveLocal(this.durable)
    Atomics.store(this.#memory.words, this.#at + PARTITION_AWAITS_STORE_AT, writer === undefined ? 0 : writer + 1)
  }

  /** The point that would be acknowledged if the partition did not wait for the store. After a failure, the files are truncated to it. */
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
   * Records that all data before `point` is durable locally, and returns the point that may be acknowledged. If the result is before
   * `point`, wakes the store thread to upload the rest. The caller holds the sync state.
   */
  acknowledgeable(point: Point): Point {
    if (!this.awaitsStore) return point
    this.#moveLocal(point)
    const stored = this.#memory.readPoint(this.#at + PARTITION_STORED_SELECT_AT, this.#at + PARTITION_STORED_AT)
    const reached = stored.offset > this.durableOffset ? stored : this.durable
    // Return `point` even if the offsets are equal, because it may be in a newer segment.
    if (reached.offset >= point.offset) return point
    Atomics.add(this.#memory.words, STORE_WANTED_AT, 1)
    ring(this.#memory.words, STORE_DOORBELL_AT)
    return reached
  }

  /** Called by the store thread once the bucket has all records before the point. */
  moveStored({ baseOffset, position, offset }: Point): void {
    if (this.#isReused()) return
    const selectAt = this.#at + PARTITION_STORED_SELECT_AT
    this.#memory.writePoint(selectAt, this.#at + PARTITION_STORED_AT, baseOffset, position, offset)
    this.callForStore()
  }

  /** Asks the writer to settle the batches that are waiting for the store. Does nothing unless `awaitsStore` is set. */
  callForStore(): void {
    const { words } = this.#memory
    const writer = Atomics.load(words, this.#at + PARTITION_AWAITS_STORE_AT) - 1
    if (writer < 0) return
    this.setPublishWanted()
    this.callWriter(writer)
  }

  get firstOffset(): number {
    return Number(Atomics.load(this.#memory.wide, (this.#at + PARTITION_FIRST_OFFSET_AT) >>> 1))
  }

  setFirstOffset(offset: number): void {
    Atomics.store(this.#memory.wide, (this.#at + PARTITION_FIRST_OFFSET_AT) >>> 1, BigInt(offset))
  }

  /** Raises the first offset. It never decreases, even if several threads call this concurrently. Returns whether it changed. */
  raiseFirstOffset(offset: number): boolean {
    const { wide } = this.#memory
    const at = (this.#at + PARTITION_FIRST_OFFSET_AT) >>> 1
    for (let seen = Atomics.load(wide, at); seen < BigInt(offset);) {
      const before = Atomics.compareExchange(wide, at, seen, BigInt(offset))
      if (before === seen) return true
      seen = before
    }
    return false
  }

  /** The word for `SharedWaits`. It changes with the high watermark, and with any other state that readers must check. */
  get signalAt(): number {
    return this.#at + PARTITION_SIGNAL_AT
  }

  /** The current value of the word at `signalAt`. */
  get signals(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_SIGNAL_AT)
  }

  /** Wakes all threads that wait for the high watermark. The caller wakes its `ownWaiters` itself. */
  signal(ownWaiters = 0): void {
    const { words } = this.#memory
    Atomics.add(words, this.#at + PARTITION_SIGNAL_AT, 1)
    if (Atomics.load(words, this.#at + PARTITION_WAITERS_AT) > ownWaiters)
      notifyAll(words, this.#at + PARTITION_SIGNAL_AT)
  }

  /** Call this before reading `signals` for a wait, and call `removeWaiter` after the last wait. */
  addWaiter(): void {
    Atomics.add(this.#memory.words, this.#at + PARTITION_WAITERS_AT, 1)
  }

  removeWaiter(): void {
    Atomics.sub(this.#memory.words, this.#at + PARTITION_WAITERS_AT, 1)
  }

  /** Pass 1 when a wait begins for which the forwarding thread must track the end, and -1 when it ends. */
  countFollower(by: 1 | -1): void {
    Atomics.add(this.#memory.words, this.#at + PARTITION_FOLLOWERS_AT, by)
  }

  get hasFollowers(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_FOLLOWERS_AT) > 0
  }

  /** Whether the topic was deleted. All of its partitions are marked before any reader is woken. */
  get isDeleted(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_DELETED_AT) === 1 || this.#isReused()
  }

  #incarnation(): number {
    return Math.floor(this.#slot / PARTITIONS_OPEN_MAX)
  }

  /** Whether the words have been reused for another partition. Check this after reading them. */
  #isReused(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_LIFE_AT) !== this.#incarnation()
  }

  setDeleted(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_DELETED_AT, 1)
  }

  /** How many times a cluster has refused to report the partition's end. Read this after `signals`. */
  get denials(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_DENIALS_AT)
  }

  /** The most recent denial, as a number for `readDenial`. */
  get denial(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_DENIAL_AT)
  }

  /** Fails all current waits for the high watermark. */
  deny(denial: number): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_DENIAL_AT, denial)
    Atomics.add(this.#memory.words, this.#at + PARTITION_DENIALS_AT, 1)
    this.signal()
  }

  /** How often the remote partition has lost records since this process opened it. See `losses.ts`. */
  get losses(): number {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_LOSSES_AT)
  }

  /** The offset from which records may have been replaced since `losses` had an earlier value. Only the last loss's offset is kept. */
  lostFrom(losses: number): number {
    const offset = Number(Atomics.load(this.#memory.wide, (this.#at + PARTITION_LOST_FROM_AT) >>> 1))
    return this.losses === losses + 1 ? offset : Math.min(offset, this.firstOffset)
  }

  /** Lowers the ends before it counts the loss, so that a reader with the new count never sees the old ends. */
  noteLoss(offset: number): void {
    this.directKey = 0
    // Trims may have been lost too.
    this.setFirstOffset(0)
    this.moveDurable({ baseOffset: 0, position: 0, offset: Math.min(offset, this.durableOffset) })
    Atomics.store(this.#memory.wide, (this.#at + PARTITION_LOST_FROM_AT) >>> 1, BigInt(offset))
    Atomics.add(this.#memory.words, this.#at + PARTITION_LOSSES_AT, 1)
    this.signal()
  }

  /** See `lossEpochOf`. Undefined until the partition's divergences have been reported. */
  get lossEpoch(): number | undefined {
    const word = Atomics.load(this.#memory.words, this.#at + PARTITION_LOSS_EPOCH_AT)
    return word === 0 ? undefined : word - 1
  }

  set lossEpoch(epoch: number) {
    Atomics.store(this.#memory.words, this.#at + PARTITION_LOSS_EPOCH_AT, epoch + 1)
  }

  /** The topic's latest durability, if it has been altered while open. `{ everyMs }` counts as `'os'`. The read is not atomic. */
  get alteredDurability(): Durability | undefined {
    return DURABILITIES[this.#memory.words[this.#at + PARTITION_DURABILITY_AT]]
  }

  set alteredDurability(durability: Durability) {
    const word = DURABILITIES.indexOf(typeof durability === 'string' ? durability : 'os')
    Atomics.store(this.#memory.words, this.#at + PARTITION_DURABILITY_AT, word)
  }

  /** A view of the one word that changes with `alteredDurability`. */
  alteredDurabilityView(): Int32Array {
    const at = this.#at + PARTITION_DURABILITY_AT
    return this.#memory.words.subarray(at, at + 1)
  }

  /** The topic's owner, if it refuses the application's appends. Kept in the topic's first partition. */
  get stateOwner(): TopicOwner | undefined {
    return STATE_OWNERS[this.#memory.words[this.#at + PARTITION_OWNER_AT]]
  }

  set stateOwner(owner: TopicOwner | null | undefined) {
    const word = Math.max(0, STATE_OWNERS.indexOf(owner ?? undefined))
    Atomics.store(this.#memory.words, this.#at + PARTITION_OWNER_AT, word)
  }

  /** A view of the one word that is not 0 while there is a `stateOwner`. */
  stateOwnerView(): Int32Array {
    const at = this.#at + PARTITION_OWNER_AT
    return this.#memory.words.subarray(at, at + 1)
  }

  /** Whether `next` may have been set. The read is not atomic, because producers check this for each record. */
  get hasNext(): boolean {
    return this.#memory.words[this.#at + PARTITION_NEXT_SLOT_AT] !== 0
  }

  /** The partition that was added to the topic after this one. */
  get next(): { slot: number; writer: number } | undefined {
    const { words } = this.#memory
    const slot = Atomics.load(words, this.#at + PARTITION_NEXT_SLOT_AT) - 1
    return slot < 0 || this.#isReused() ? undefined : { slot, writer: words[this.#at + PARTITION_NEXT_WRITER_AT] }
  }

  setNext({ slot, writer }: { slot: number; writer: number }): void {
    const { words } = this.#memory
    words[this.#at + PARTITION_NEXT_WRITER_AT] = writer
    Atomics.store(words, this.#at + PARTITION_NEXT_SLOT_AT, slot + 1)
  }

  /**
   * Resets the words for a new partition. The signal and the counts of waits are kept, because a reader of the previous partition may still be
   * waiting.
   */
  clear(): void {
    const { words } = this.#memory
    const at = this.#at
    Atomics.store(words, at + PARTITION_LIFE_AT, this.#incarnation())
    words.fill(0, at, at + PARTITION_SIGNAL_AT)
    words.fill(0, at + PARTITION_WAITERS_AT + 1, at + PARTITION_LIFE_AT)
    words.fill(0, at + PARTITION_LIFE_AT + 1, at + PARTITION_FOLLOWERS_AT)
  }

  /** The lease epoch of the last writer, or 0 if there was none. */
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

  /** Called by a restarted writer and after a move, to count from zero. */
  resetSealed(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_SEALED_AT, 0)
  }

  /** Called by the host to request a roll of the open segment. */
  setRollWanted(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_ROLL_WANTED_AT, 1)
  }

  /** Clears the roll request, and returns whether there was one. */
  takeRollWanted(): boolean {
    return Atomics.exchange(this.#memory.words, this.#at + PARTITION_ROLL_WANTED_AT, 0) === 1
  }

  /** See `QueueReserve.roomBytes`. */
  get roomBytes(): number | undefined {
    const word = Atomics.load(this.#memory.words, this.#at + PARTITION_ROOM_AT)
    return word === 0 ? undefined : (word - 1) * 1024
  }

  /** Wakes the queue's service if the disk has become full, or has room again. */
  set roomBytes(bytes: number | undefined) {
    const word = bytes === undefined ? 0 : 1 + Math.floor(bytes / 1024)
    const { words } = this.#memory
    if (words[this.#at + PARTITION_ROOM_AT] === word) return
    if (Atomics.exchange(words, this.#at + PARTITION_ROOM_AT, word) === 0 || word === 0) this.signal()
  }

  get isRefillWanted(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_REFILL_WANTED_AT) === 1
  }

  set isRefillWanted(isWanted: boolean) {
    Atomics.store(this.#memory.words, this.#at + PARTITION_REFILL_WANTED_AT, Number(isWanted))
  }

  /** Wakes the partition's writer to handle the requests that are flagged in these words. `first` is its writer unless it has moved. */
  callWriter(first: number): void {
    const { words } = this.#memory
    const writer = writerOfSlot(words, this.#slot, first)
    setBit(words, writerAt(writer) + WRITER_ATTENTION_AT, this.#slot)
    Atomics.add(words, writerAt(writer) + WRITER_CONTROL_AT, 1)
    ring(words, writerAt(writer) + WRITER_DOORBELL_AT)
  }

  /** Asks the writer to publish the watermark to other processes again, for example after the first offset has changed. */
  setPublishWanted(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_PUBLISH_WANTED_AT, 1)
  }

  get isPublishWanted(): boolean {
    return Atomics.load(this.#memory.words, this.#at + PARTITION_PUBLISH_WANTED_AT) === 1
  }

  /** Clears the request. Call it before reading the values to publish. */
  setPublished(): void {
    Atomics.store(this.#memory.words, this.#at + PARTITION_PUBLISH_WANTED_AT, 0)
  }
}

export function readFirstOffset(memory: SharedMemory, slot: number): number {
  return new SharedPartition(memory, slot).firstOffset
}

/** Notifies a topic's readers of its deletion. All partitions are marked before any reader is woken. */
export function endReading(memory: SharedMemory, partitions: readonly { slot: number }[]): void {
  const ended = partitions.map(({ slot }) => new SharedPartition(memory, slot))
  for (const partition of ended) partition.setDeleted()
  for (const partition of ended) {
    partition.signal()
    // A reader that has left no longer counts as a waiter, but its `waitAsync` stays in memory until it is notified.
    notifyAll(memory.words, partition.signalAt)
  }
}
