// Tracks when each key of a partition has to be checked for due reminders. Pure.

import { DueIndex, type DueItems } from '../../runtime/due-index.js'
import { retryPauseMs } from './reminder-set.js'

/** The first id for keys. It is above all offsets, and below the numbers that `StateIndex` assigns to newly written states. */
const KEY_IDS_FROM = 2 ** 51

/**
 * A key has one item, however many reminders it has. For a key that is not in memory, the item is the number of its state in `StateIndex`,
 * so neither the key nor its reminders take memory. An item is only a hint: the entity's loaded state decides what is due.
 *
 * Invariant: a key's item is due no later than its first reminder that is not busy, unless a check of the key is running or has failed.
 */
export class DueKeys {
  /** Called when `nextMs` may have changed. */
  onChange = (): void => {}
  readonly #index = new DueIndex()
  readonly #byKey = new Map<string, { readonly id: number; failures: number }>()
  readonly #keys = new Map<number, string>()
  /** The keys that cannot be loaded, each with the time of its first failure. */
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

  /** Moves the key's item to an earlier time, never to a later one. Use this for a key that is not loaded, as it may have earlier reminders. */
  lowerKey(key: string, dueMs: number): void {
    const item = this.#byKey.get(key)
    this.setKey(key, Math.min(dueMs, item === undefined ? dueMs : this.#index.get(item.id)!))
  }

  /** Schedules a retry, with backoff, for a key that could not be loaded. */
  postpone(key: string, nowMs: number): void {
    const failures = (this.#byKey.get(key)?.failures ?? 0) + 1
    const sinceMs = this.#postponed.get(key) ?? nowMs
    this.setKey(key, nowMs + retryPauseMs(failures))
    this.#byKey.get(key)!.failures = failures
    this.#postponed.set(key, sinceMs)
  }

  /** Counts the keys and states that have been waiting to be checked or loaded since before `sinceMs`. Excludes `loaded` keys. */
  countWaiting(sinceMs: number, loaded: (key: string) => boolean): number {
    let count = this.#index.countBefore(sinceMs)
    for (const [key, { id }] of this.#byKey) {
      const isLate = this.#index.get(id)! < sinceMs
      if (loaded(key)) count -= Number(isLate)
      else if (!isLate && (this.#postponed.get(key) ?? sinceMs) < sinceMs) count++
    }
    return count
  }

  /** Compensates for the clock going back by `byMs`, so that each item is still checked after the same delay. */
  bringForward(byMs: number): void {
    const { ids, dueMs } = this.#index.items()
    for (let at = 0; at < ids.length; at++) this.#index.set(ids[at], dueMs[at] - byMs)
    this.onChange()
  }

  /** Returns the first key or state that is due, and reschedules its item to `retryAtMs` in case the check fails. */
  take(nowMs: number, retryAtMs: number): string | number | undefined {
    const id = this.#index.peek(nowMs)
    if (id === undefined) return undefined
    this.#index.set(id, retryAtMs)
    return this.#keys.get(id) ?? id
  }
}
