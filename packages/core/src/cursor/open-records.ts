import { assert } from '../errors.js'
import type { Drain } from './drain.js'
import { type Cursor, type CursorMarks, RAN_ALONE_TWICE, SUSPICION_CODES } from './marks.js'

/** Added to a suspicion while the cursor states the next level, which is what a crash during the attempt would show. */
export const MARKED = 4
/** The suspicion of one of many records that may have run at a crash. The cursor states it only while the record is also `MARKED`. */
export const SIFTED = 8

/** A record that is not handled yet. */
export class Delivery<Item> {
  readonly of: OpenRecords<Item>
  /** Changes only in `supersede`. */
  offset: number
  /** Undefined while the record is known only from the cursor's marks. */
  item: Item | undefined = undefined
  bytes = 0
  /** Undefined if the record has no key, or if no rule needs it. */
  key: string | undefined = undefined
  /** The next record with the same key or in the same partition, if it waits for this one. */
  follower: Delivery<Item> | undefined = undefined
  /** The record's position in read order, across all partitions. */
  arrival = 0
  /** The sequence number of the record's latest attempt. A consumer numbers all its attempts in the order in which they start. */
  number = 0
  /** How often it has failed, and when its next attempt is due. */
  tries = 0
  dueMs = 0
  /** Its `level` or `SIFTED`, plus `MARKED` if it `isMarked`. */
  suspicion = 0
  /** The caller's note on the latest attempt. */
  note: unknown = undefined
  /** Its neighbours in offset order. */
  before: Delivery<Item> | undefined = undefined
  after: Delivery<Item> | undefined = undefined

  constructor(of: OpenRecords<Item>, offset: number) {
    this.of = of
    this.offset = offset
  }

  /** Whether no attempt is known, and none is being prepared. */
  get isUntouched(): boolean {
    return this.number === 0 && this.tries === 0 && this.suspicion === 0
  }

  /** Whether it may not start before `dueMs`, because it has failed or was postponed. */
  get isDelayed(): boolean {
    return this.tries > 0 || this.dueMs > 0
  }

  /** The level of suspicion. */
  get level(): number {
    return this.suspicion & ~(MARKED | SIFTED)
  }

  get runsAlone(): boolean {
    return this.level > 0
  }

  get isMarked(): boolean {
    return (this.suspicion & MARKED) !== 0
  }

  /** Whether this attempt has already run and crashed the process. If so, the caller treats it as failed without calling the handler. */
  get isInterrupted(): boolean {
    return this.suspicion === RAN_ALONE_TWICE
  }
}

/**
 * The unhandled records of one partition, from which its cursor is computed. A linked list in offset order: first the records that have
 * been read, then those that are known from the cursor's marks and still have to be reread. Pure.
 *
 * Invariants: an offset before `#end` that is not in the list is handled or deleted; no offset from `#end` on is handled or has failed; the
 * entries before `#unread` have an item, and the others do not.
 */
export class OpenRecords<Item> {
  readonly partition: number
  readonly generation: number
  /** The last record in the list for each key. */
  readonly lastOfKey = new Map<string, Delivery<Item>>()
  /** `count` is the length of the list. `loaded` and `bytes` cover the records that have an item, and `retrying` those that have failed. */
  count = 0
  loaded = 0
  bytes = 0
  retrying = 0
  running = 0
  /** Set once the partition is being revoked. */
  drain: Drain<Delivery<Item>> | undefined = undefined
  isGone = false
  /** Counts changes to the cursor. The next two fields hold this count as of the last started commit and the last durable commit. */
  changes = 0
  changesBegun = 0
  changesDurable = 0
  /** See `CursorMarks`. */
  isWatched = false
  /** No handler call starts until a durable commit covers this many `changes`. */
  #changesAwaited = 0
  #first: Delivery<Item> | undefined
  #last: Delivery<Item> | undefined
  #unread: Delivery<Item> | undefined
  /** One past the last offset that was read. */
  #next: number
  #end: number
  #failed: number
  #dead: number
  /** The records that an outage has postponed. */
  #postponed: WeakSet<Delivery<Item>> | undefined

  constructor(partition: number, generation: number, { offset, marks }: Cursor, dueMsMax = Number.POSITIVE_INFINITY) {
    this.partition = partition
    this.generation = generation
    this.#next = offset
    this.#end = marks?.end ?? offset
    this.#failed = marks?.failed ?? 0
    this.#dead = marks?.dead ?? 0
    const { open = [], retries = [] } = marks ?? {}
    for (let span = 0, retry = 0; span < open.length; span += 2) {
      for (let at = open[span]; at < open[span + 1]; at++) {
        const delivery = this.#append(at)
        if (retries[retry] !== at) continue
        delivery.tries = retries[retry + 1]
        delivery.dueMs = Math.min(retries[retry + 2], dueMsMax)
        if (delivery.tries > 0) this.retrying++
        retry += 3
      }
    }
    this.#unread = this.#first
  }

  /** Whether reading and starting records is suspended. */
  get isHalted(): boolean {
    return this.drain !== undefined && (this.isGone || this.drain.isHalted)
  }

  /** The next offset to read. Any unread records before it are already handled. */
  get wanted(): number {
    return this.#unread?.offset ?? Math.max(this.#next, this.#end)
  }

  /** Whether records listed in the cursor's marks still have to be reread. */
  get hasUnread(): boolean {
    return this.#unread !== undefined
  }

  /** The number of unhandled records if the partition ends at `next`. */
  lag(next: number): number {
    return this.count + Math.max(next - Math.max(this.#next, this.#end), 0)
  }

  /** Adds the next record that was read. Returns undefined if it is already handled. */
  read(offset: number, item: Item, bytes: number): Delivery<Item> | undefined {
    assert(offset >= this.#next, 'records are read in the order of their offsets')
    if (this.#unread !== undefined && this.#unread.offset < offset) this.passTo(offset)
    this.#next = offset + 1
    let delivery = this.#unread
    if (delivery?.offset === offset) this.#unread = delivery.after
    else if (offset < this.#end) return undefined
    else delivery = this.#append(offset)
    delivery.item = item
    delivery.bytes = bytes
    this.loaded++
    this.bytes += bytes
    return delivery
  }

  /** Skips the unread records before `offset`, which were deleted or are addressed to another group. */
  passTo(offset: number): void {
    for (let gone = this.#unread; gone !== undefined && gone.offset < offset; gone = this.#unread) {
      this.#unread = gone.after
      this.#remove(gone)
    }
    this.#next = Math.max(this.#next, offset)
    this.#end = Math.max(this.#end, offset)
    this.changes++
  }

  handled(delivery: Delivery<Item>): void {
    this.#remove(delivery)
    this.loaded--
    this.bytes -= delivery.bytes
    this.#touch(delivery)
  }

  /** Counts the record of `older` as handled, and gives that object the record of `newer`, which thereby gets its place in all queues. */
  supersede(older: Delivery<Item>, newer: Delivery<Item>): void {
    assert(
      older.isUntouched && newer.isUntouched && older.offset < newer.offset,
      'a record supersedes an earlier one that has not started',
    )
    this.handled(older)
    const { offset, item, bytes, before, after } = newer
    older.offset = offset
    older.item = item
    older.bytes = bytes
    older.before = before
    older.after = after
    if (before === undefined) this.#first = older
    else before.after = older
    if (after === undefined) this.#last = older
    else after.before = older
  }

  failed(delivery: Delivery<Item>, dueMs: number): void {
    if (delivery.tries++ === 0) this.retrying++
    delivery.dueMs = dueMs
    this.#failed++
    this.#touch(delivery)
  }

  /** Makes the cursor list a record among its retries, although it has lost no attempt. The next consumer starts it at once. */
  postponed(delivery: Delivery<Item>): void {
    this.#postponed ??= new WeakSet()
    if (this.#postponed.has(delivery)) return
    this.#postponed.add(delivery)
    this.#touch(delivery)
  }

  /** Call when the record has failed its last attempt and is in the dead-letter topic. */
  deadLettered(delivery: Delivery<Item>): void {
    this.#failed++
    this.#dead++
    this.handled(delivery)
  }

  /** Whether the records' suspicions have been durably committed. */
  get isSettled(): boolean {
    return this.changesDurable >= this.#changesAwaited
  }

  /** Loads the suspicions from the initial cursor. Without this call, the next commit drops them. */
  restoreSuspicions(marks: CursorMarks | undefined): void {
    const { suspects = [], isWatched = false } = marks ?? {}
    this.isWatched = isWatched
    for (let each = this.#first, index = 0; each !== undefined && index < suspects.length; each = each.after) {
      if (each.offset !== suspects[index]) continue
      each.suspicion = SUSPICION_CODES.indexOf(suspects[index + 1])
      index += 2
    }
  }

  /** The records that have been read, in offset order. */
  *loadedRecords(): Generator<Delivery<Item>> {
    for (let each = this.#first; each?.item !== undefined; each = each.after) yield each
  }

  *suspects(): Generator<Delivery<Item>> {
    for (let each = this.#first; each !== undefined; each = each.after) if (each.suspicion !== 0) yield each
  }

  suspect(delivery: Delivery<Item>, suspicion: number): void {
    if (delivery.suspicion === suspicion) return
    delivery.suspicion = suspicion
    this.#touch(delivery)
    this.#changesAwaited = this.changes
  }

  watch(isWatched: boolean): void {
    if (this.isWatched === isWatched) return
    this.isWatched = isWatched
    this.changes++
    if (isWatched) this.#changesAwaited = this.changes
  }

  replaceItems(replace: (item: Item) => Item): void {
    for (let each = this.#first; each?.item !== undefined; each = each.after) each.item = replace(each.item)
  }

  /** Returns the current cursor. Empty marks are omitted, so that earlier versions can read it. */
  cursor(): Cursor {
    const open: number[] = []
    const retries: number[] = []
    const suspects: number[] = []
    for (let each = this.#first; each !== undefined && each.offset < this.#end; each = each.after) {
      if (open[open.length - 1] === each.offset) open[open.length - 1]++
      else open.push(each.offset, each.offset + 1)
      if (each.tries > 0) retries.push(each.offset, each.tries, each.dueMs)
      else if (this.#postponed?.has(each)) retries.push(each.offset, 0, 0)
      if (each.suspicion !== 0 && each.suspicion !== SIFTED)
        suspects.push(each.offset, SUSPICION_CODES[each.level + Number(each.isMarked)])
    }
    const offset = open[0] ?? this.#end
    if (open.length === 0 && this.#failed === 0 && !this.isWatched) return { offset }
    const marks: CursorMarks = { end: this.#end, open, retries, failed: this.#failed, dead: this.#dead }
    if (suspects.length > 0) marks.suspects = suspects
    if (this.isWatched) marks.isWatched = true
    return { offset, marks }
  }

  #touch({ offset }: Delivery<Item>): void {
    if (offset >= this.#end) this.#end = offset + 1
    this.changes++
  }

  #append(offset: number): Delivery<Item> {
    const delivery = new Delivery(this, offset)
    delivery.before = this.#last
    if (this.#last === undefined) this.#first = delivery
    else this.#last.after = delivery
    this.#last = delivery
    this.count++
    return delivery
  }

  #remove(delivery: Delivery<Item>): void {
    const { before, after, tries } = delivery
    // Clear the link. Otherwise a dead entry in V8's old generation would keep all later entries alive until they are promoted.
    delivery.after = undefined
    delivery.before = undefined
    if (before === undefined) this.#first = after
    else before.after = after
    if (after === undefined) this.#last = before
    else after.before = before
    this.count--
    if (tries > 0) this.retrying--
  }
}
