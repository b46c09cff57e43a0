import { assert } from '../errors.js'
import type { Delivery } from './open-records.js'
import { Heap, Queue } from './queues.js'
import { RateLimit } from './rate-limit.js'
import type { ReadyRecords } from './ready-queues.js'

/** The limits for each key. They do not apply to records without a key. */
export interface KeyLimits {
  parallelPerKey?: number | undefined
  ratePerSecondPerKey?: number | undefined
}

/** How many keys without records are remembered for their rate. Beyond that, the rate of the key that has waited longest starts afresh. */
export const IDLE_KEYS_MAX = 100_000

class Key<Item> {
  readonly name: string | undefined
  readonly parallel: number
  readonly rate: RateLimit | undefined
  /** Its first attempts, and its retries that are due. The two alternate. */
  readonly fresh = new Queue<Delivery<Item>>()
  readonly due = new Queue<Delivery<Item>>()
  wasRetry = false
  running = 0
  /** Whether it is in `#turns` or `#early`. */
  isQueued = false
  /** Its rank in `#early`. */
  wakeMs = 0
  /** Its rank in `#idle`. Undefined unless it is there. */
  forgetMs: number | undefined

  constructor(name: string | undefined, { parallelPerKey = Number.POSITIVE_INFINITY, ratePerSecondPerKey }: KeyLimits) {
    this.name = name
    this.parallel = parallelPerKey
    this.rate = ratePerSecondPerKey === undefined ? undefined : new RateLimit(ratePerSecondPerKey)
  }

  get hasWork(): boolean {
    return this.fresh.size > 0 || this.due.size > 0
  }

  get nextMs(): number {
    return this.rate?.nextMs ?? Number.NEGATIVE_INFINITY
  }

  mayStart(nowMs: number): boolean {
    return this.hasWork && this.running < this.parallel && this.nextMs <= nowMs
  }

  take(): Delivery<Item> {
    this.wasRetry = this.due.size > 0 && (!this.wasRetry || this.fresh.size === 0)
    return (this.wasRetry ? this.due : this.fresh).take()!
  }
}

/**
 * Replaces `ReadyQueues` if there are limits for each key. The keys that may start a call take turns, and the records without a key share
 * one turn. Pure.
 *
 * Invariants: no key has more calls than its limit; a key that may start a call is queued, unless its record was taken and has not started; a key is
 * forgotten once it has no ready or running record, and its rate has expired.
 */
export class KeyQueues<Item> implements ReadyRecords<Item> {
  readonly #limits: KeyLimits
  readonly #keys = new Map<string | undefined, Key<Item>>()
  readonly #turns = new Queue<Key<Item>>()
  /** The keys that wait for their rate. */
  readonly #early = new Heap<Key<Item>>(({ wakeMs }) => wakeMs)
  /** The keys that had no records when they were put here. */
  readonly #idle = new Heap<Key<Item>>(({ forgetMs }) => forgetMs!)
  readonly #later = new Heap<Delivery<Item>>(({ dueMs }) => dueMs)
  #nowMs = 0

  constructor(limits: KeyLimits) {
    this.#limits = limits
  }

  /** The number of keys that could start a call now. */
  get size(): number {
    return this.#turns.size
  }

  get dueMs(): number {
    const never = Number.POSITIVE_INFINITY
    return Math.min(
      this.#later.first?.dueMs ?? never,
      this.#early.first?.wakeMs ?? never,
      this.#idle.first?.forgetMs ?? never,
    )
  }

  /** How many keys are remembered. */
  get keys(): number {
    return this.#keys.size
  }

  pushFresh(delivery: Delivery<Item>): void {
    const key = this.#keyOf(delivery)
    key.fresh.push(delivery)
    this.#place(key)
  }

  push(delivery: Delivery<Item>): void {
    if (delivery.isDelayed) this.#later.push(delivery)
    else this.pushFresh(delivery)
  }

  wake(nowMs: number): void {
    this.#nowMs = nowMs
    while (this.#later.size > 0 && this.#later.first!.dueMs <= nowMs) {
      const delivery = this.#later.take()!
      const key = this.#keyOf(delivery)
      key.due.push(delivery)
      this.#place(key)
    }
    while (this.#early.size > 0 && this.#early.first!.wakeMs <= nowMs) this.#placeAgain(this.#early.take()!)
    while (this.#idle.size > 0 && this.#idle.first!.forgetMs! <= nowMs) this.#place(this.#takeIdle())
  }

  take(): Delivery<Item> | undefined {
    for (let key = this.#turns.take(); key !== undefined; key = this.#turns.take()) {
      key.isQueued = false
      // The key may have been queued while an earlier record of it waited to start.
      if (key.mayStart(this.#nowMs)) return key.take()
      this.#place(key)
    }
    return undefined
  }

  /** Without `isCall`, the attempt only writes a dead letter, and no limit applies. */
  started(delivery: Delivery<Item>, isCall: boolean): void {
    const key = this.#keyOf(delivery)
    assert(key.running < key.parallel || !isCall, 'no key has more calls than its limit')
    key.running++
    if (isCall) key.rate?.started(this.#nowMs, key.hasWork || delivery.follower?.key === key.name)
    this.#place(key)
  }

  ended(delivery: Delivery<Item>): void {
    const key = this.#keyOf(delivery)
    key.running--
    this.#place(key)
  }

  remove(isRemoved: (delivery: Delivery<Item>) => boolean, removed: Delivery<Item>[]): void {
    const isKept = (delivery: Delivery<Item>): boolean => {
      if (!isRemoved(delivery)) return true
      removed.push(delivery)
      return false
    }
    this.#later.keep(isKept)
    for (const key of this.#keys.values()) {
      key.fresh.keep(isKept)
      key.due.keep(isKept)
    }
    for (let count = this.#turns.size; count > 0; count--) this.#placeAgain(this.#turns.take()!)
    for (const key of this.#keys.values()) this.#place(key)
  }

  #keyOf({ key: name }: Delivery<Item>): Key<Item> {
    let key = this.#keys.get(name)
    if (key !== undefined) return key
    key = new Key(name, name === undefined ? {} : this.#limits)
    this.#keys.set(name, key)
    return key
  }

  #placeAgain(key: Key<Item>): void {
    key.isQueued = false
    this.#place(key)
  }

  #place(key: Key<Item>): void {
    // The end of one of its calls places it again.
    if (key.isQueued || key.running >= (key.hasWork ? key.parallel : 1)) return
    if (!key.hasWork) return this.#retire(key)
    key.isQueued = true
    key.wakeMs = key.nextMs
    if (key.wakeMs > this.#nowMs) this.#early.push(key)
    else this.#turns.push(key)
  }

  /** Forgets a key without records, once its rate has expired. */
  #retire(key: Key<Item>): void {
    if (key.forgetMs !== undefined) return
    const forgetMs = key.rate?.expiresMs ?? Number.NEGATIVE_INFINITY
    if (forgetMs <= this.#nowMs) return void this.#keys.delete(key.name)
    key.forgetMs = forgetMs
    this.#idle.push(key)
    if (this.#idle.size <= IDLE_KEYS_MAX) return
    const oldest = this.#takeIdle()
    if (!oldest.isQueued && !oldest.hasWork && oldest.running === 0) this.#keys.delete(oldest.name)
  }

  #takeIdle(): Key<Item> {
    const key = this.#idle.take()!
    key.forgetMs = undefined
    return key
  }
}
