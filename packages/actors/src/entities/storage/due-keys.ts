// When a partition has to look at which key, because a reminder of that key may be due. Pure.

import { DueIndex, type DueItems } from '../../runtime/due-index.js'
import { retryPauseMs } from './reminder-set.js'

/** Above all offsets, and below the numbers that `StateIndex` gives to the states that it has seen written. */
const KEY_IDS_FROM = 2 ** 51

/**
 * A key has one item, however many reminders it has. For a key that is only stored, the item is the number of its state in `StateIndex`,
 * so memory holds nothing of the key or its reminders. An item is a hint: the entity's loaded state decides what is due.
 *
 * Invariant: a key with a reminder that is not busy has an item that is due no later than that, unless a look at the key is under way
 * or has failed.
 */
export class DueKeys {
  /** Called when `nextMs` may have changed. */
  onChange = (): void => {}
  readonly #index = new DueIndex()
  readonly #byKey = new Map<string, { readonly id: number; failures: number }>()
  readonly #keys = new Map<number, string>()
  /** The keys that cannot be loaded, each with the time of its first failed look. */
  readonly #postponed = new Map<string, number>()
  #idNext = KEY_IDS_FROM

  get isEmpty(): boolean {
    return this.#index.size === 0
  }

  get nextMs(): number {
    return this.#index.nextMs
  }

  loadStates(items: DueItems): void {
    this.#index.load(items)
  }

  /** An infinite time removes the item. */
  setState(number: number, dueMs: number): void {
    if (dueMs === Number.POSITIVE_INFINITY) this.#index.delete(number)
    else this.#index.set(number, dueMs)
    this.onChange()
  }

  /** An infinite time removes the item. */
  setKey(key: string, dueMs: number): void {
    let item = this.#byKey.get(key)
    if (item?.failures) this.#postponed.delete(key)
    if (dueMs === Number.POSITIVE_INFINITY) {
      if (item === undefined) return
      this.#byKey.delete(key)
      this.#keys.delete(item.id)
    } else if (item === undefined) {
      item = { id: this.#idNext++, failures: 0 }
      this.#byKey.set(key, item)
      this.#keys.set(item.id, key)
    }
    item.failures = 0
    this.setState(item.id, dueMs)
  }

  /** For a key that is not loaded, and may have earlier reminders. */
  lowerKey(key: string, dueMs: number): void {
    const item = this.#byKey.get(key)
    this.setKey(key, Math.min(dueMs, item === undefined ? dueMs : this.#index.get(item.id)!))
  }

  /** The key could not be loaded. It is looked at again, with backoff. */
  postpone(key: string, nowMs: number): void {
    const failures = (this.#byKey.get(key)?.failures ?? 0) + 1
    const sinceMs = this.#postponed.get(key) ?? nowMs
    this.setKey(key, nowMs + retryPauseMs(failures))
    this.#byKey.get(key)!.failures = failures
    this.#postponed.set(key, sinceMs)
  }

  /** How many keys and states have waited since before that time: to be looked at, or to be loaded. Leaves out the `loaded` keys. */
  countWaiting(sinceMs: number, loaded: (key: string) => boolean): number {
    let count = this.#index.countBefore(sinceMs)
    for (const [key, { id }] of this.#byKey) {
      const isLate = this.#index.get(id)! < sinceMs
      if (loaded(key)) count -= Number(isLate)
      else if (!isLate && (this.#postponed.get(key) ?? sinceMs) < sinceMs) count++
    }
    return count
  }

  /** The clock has gone back by this much. Each item is looked at when it would have been. */
  bringForward(byMs: number): void {
    const { ids, dueMs } = this.#index.items()
    for (let at = 0; at < ids.length; at++) this.#index.set(ids[at], dueMs[at] - byMs)
    this.onChange()
  }

  /** The first key or state that is due. Its item moves to `againMs`, so that a look that fails loses nothing. */
  take(nowMs: number, againMs: number): string | number | undefined {
    const id = this.#index.peek(nowMs)
    if (id === undefined) return undefined
    this.#index.set(id, againMs)
    return this.#keys.get(id) ?? id
  }
}
