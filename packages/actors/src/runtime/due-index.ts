import { assert } from '@walrus-log/core'

/** Items in no particular order: `ids[n]` is due at `dueMs[n]`. */
export interface DueItems {
  readonly ids: Float64Array
  readonly dueMs: Float64Array
}

const CAPACITY_MIN = 16
/** 2^32 divided by the golden ratio, which spreads consecutive ids evenly. */
const HASH_FACTOR = 0x9e37_79b1

/**
 * Pending scheduled records or reminders, ordered by due time and then by id. Pure.
 *
 * An id is an integer below 2^53, normally the offset of the item's record, so ties keep their storage order. The index stores only ids and
 * times. It uses 28 bytes per slot, and fewer than four slots per item.
 *
 * The first three arrays are a binary heap. `#table` is a hash table with linear probing, at most half full.
 *
 * Invariants: `#table[#buckets[at]] === at + 1` for `at < #size`; all other buckets are 0; no item sorts before its parent.
 */
export class DueIndex {
  #ids = new Float64Array(CAPACITY_MIN)
  #dueMs = new Float64Array(CAPACITY_MIN)
  #buckets = new Uint32Array(CAPACITY_MIN)
  #table = new Uint32Array(2 * CAPACITY_MIN)
  #size = 0

  get size(): number {
    return this.#size
  }

  get bytes(): number {
    return this.#ids.byteLength + this.#dueMs.byteLength + this.#buckets.byteLength + this.#table.byteLength
  }

  /** When the first item is due; infinite if there is none. */
  get nextMs(): number {
    return this.#size === 0 ? Number.POSITIVE_INFINITY : this.#dueMs[0]
  }

  /** When the item is due; undefined if it is not pending. */
  get(id: number): number | undefined {
    const entry = this.#table[this.#bucketOf(id)]
    return entry === 0 ? undefined : this.#dueMs[entry - 1]
  }

  /** Adds the item, or changes its time. */
  set(id: number, dueMs: number): void {
    assert(Number.isSafeInteger(id) && id >= 0 && Number.isFinite(dueMs), 'an item has an integer id and a finite time')
    if (this.#size === this.#ids.length) this.#resize(2 * this.#size)
    const bucket = this.#bucketOf(id)
    const entry = this.#table[bucket]
    this.#sift(entry === 0 ? this.#size++ : entry - 1, id, dueMs, bucket)
  }

  /** Makes room for at least `count` items. */
  reserve(count: number): void {
    let capacity = this.#ids.length
    while (capacity < count) capacity *= 2
    if (capacity > this.#ids.length) this.#resize(capacity)
  }

  /** Adds or updates many items, and resizes at most once. */
  load({ ids, dueMs }: DueItems): void {
    this.reserve(this.#size + ids.length)
    for (let at = 0; at < ids.length; at++) this.set(ids[at], dueMs[at])
  }

  /** Returns whether the item was pending. */
  delete(id: number): boolean {
    const bucket = this.#bucketOf(id)
    const at = this.#table[bucket] - 1
    if (at < 0) return false
    this.#vacate(bucket)
    const last = --this.#size
    if (at < last) this.#sift(at, this.#ids[last], this.#dueMs[last], this.#buckets[last])
    const capacity = this.#ids.length
    if (capacity > CAPACITY_MIN && last <= capacity / 4) this.#resize(capacity / 2)
    return true
  }

  /** The id of the first item, if it is due by `nowMs`. The item stays pending. */
  peek(nowMs: number): number | undefined {
    return this.#size > 0 && this.#dueMs[0] <= nowMs ? this.#ids[0] : undefined
  }

  /** Removes the first item and returns its id, if it is due by `nowMs`. */
  take(nowMs: number): number | undefined {
    const id = this.peek(nowMs)
    if (id !== undefined) this.delete(id)
    return id
  }

  /** Counts the items due before `timeMs`, without visiting later ones. */
  countBefore(timeMs: number, at = 0): number {
    if (at >= this.#size || this.#dueMs[at] >= timeMs) return 0
    return 1 + this.countBefore(timeMs, 2 * at + 1) + this.countBefore(timeMs, 2 * at + 2)
  }

  /** A copy of all items, in the order that `load` handles fastest. */
  items(): DueItems {
    return { ids: this.#ids.slice(0, this.#size), dueMs: this.#dueMs.slice(0, this.#size) }
  }

  /** The bucket that holds the id, or the empty bucket where it belongs. */
  #bucketOf(id: number): number {
    const table = this.#table
    let bucket = this.#homeOf(id)
    while (table[bucket] !== 0 && this.#ids[table[bucket] - 1] !== id) bucket = (bucket + 1) & (table.length - 1)
    return bucket
  }

  #homeOf(id: number): number {
    const mixed = Math.imul(id ^ Math.imul(id / 2 ** 32, HASH_FACTOR), HASH_FACTOR)
    return Math.imul(mixed ^ (mixed >>> 15), HASH_FACTOR) >>> (Math.clz32(this.#table.length) + 1)
  }

  /** Empties a bucket, and moves back the entries that probing would no longer reach. */
  #vacate(bucket: number): void {
    const table = this.#table
    const mask = table.length - 1
    let hole = bucket
    for (let next = (hole + 1) & mask; table[next] !== 0; next = (next + 1) & mask) {
      const at = table[next] - 1
      if (((next - this.#homeOf(this.#ids[at])) & mask) < ((next - hole) & mask)) continue
      table[hole] = at + 1
      this.#buckets[at] = hole
      hole = next
    }
    table[hole] = 0
  }

  /** Puts an item into the heap, starting from a vacant position. */
  #sift(from: number, id: number, dueMs: number, bucket: number): void {
    let at = from
    while (at > 0 && !this.#isBefore((at - 1) >>> 1, id, dueMs)) at = this.#move((at - 1) >>> 1, at)
    for (let child = 2 * at + 1; child < this.#size; child = 2 * at + 1) {
      if (child + 1 < this.#size && this.#isBefore(child + 1, this.#ids[child], this.#dueMs[child])) child++
      if (!this.#isBefore(child, id, dueMs)) break
      at = this.#move(child, at)
    }
    this.#put(at, id, dueMs, bucket)
  }

  #isBefore(at: number, id: number, dueMs: number): boolean {
    return this.#dueMs[at] < dueMs || (this.#dueMs[at] === dueMs && this.#ids[at] < id)
  }

  /** Returns the position that is now vacant. */
  #move(from: number, to: number): number {
    this.#put(to, this.#ids[from], this.#dueMs[from], this.#buckets[from])
    return from
  }

  #put(at: number, id: number, dueMs: number, bucket: number): void {
    this.#ids[at] = id
    this.#dueMs[at] = dueMs
    this.#buckets[at] = bucket
    this.#table[bucket] = at + 1
  }

  #resize(capacity: number): void {
    const ids = this.#ids
    const dueMs = this.#dueMs
    this.#ids = new Float64Array(capacity)
    this.#dueMs = new Float64Array(capacity)
    this.#buckets = new Uint32Array(capacity)
    this.#table = new Uint32Array(2 * capacity)
    for (let at = 0; at < this.#size; at++) this.#put(at, ids[at], dueMs[at], this.#bucketOf(ids[at]))
  }
}
