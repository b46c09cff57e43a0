// Joins the concurrent calls of `transform` or `work` into batches. Those engines still own each record's attempts, order, commit and dead
// letter, and their crash guards apply unchanged.
//
// Invariants: an entry settles once; it is in `#waiting` or in one split; at most `parallel` splits run.

import { type Timer, unlessAborted, whenAborted } from '@walrus-log/core'
import { inNoContext } from '../../runtime/async-context.js'
import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import { after, performance, setImmediate } from '../../runtime/timers.js'
import { isLackOfRoom } from '../common/disk-room.js'
import { summaryOf } from '../groups/each/each-options.js'
import { Postponed, timeoutError } from '../groups/each/run.js'
import { Evidence, Split, spread } from './split.js'

/** A batch is never smaller than this for lack of calls, because an outage shows only in several records. */
const CALLS_MIN = 8

export interface BatchItem {
  readonly id: string
  readonly attempt: number
  readonly signal: AbortSignal
}

export interface BatchLimits {
  itemsMax: number
  waitMs: number
  parallel: number
  timeoutMs: number | undefined
}

interface BatcherParts<Item> extends BatchLimits {
  subject: string
  isShuttingDown(): boolean
  /** May resolve to a result for each item. */
  call(items: Item[], signal: AbortSignal): unknown
}

interface Entry<Item> {
  readonly item: Item
  readonly addedMs: number
  isSettled: boolean
  /** Set during a call, which an aborted entry has to wait for. */
  onAbort: (() => void) | undefined
  resolve(result: unknown): void
  reject(error: unknown): void
}

/** How many calls the engine must run at once. */
export const callsFor = ({ itemsMax, parallel }: BatchLimits): number => Math.max(itemsMax * parallel, CALLS_MIN)

const nextTurn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve))

export class Batcher<Item extends BatchItem> {
  readonly #parts: BatcherParts<Item>
  readonly #evidence = new Evidence()
  readonly #waiting = new Set<Entry<Item>>()
  #running = 0
  #picks = 0
  #isGathering = false
  #pausedUntilMs = 0
  /** After an outage, batches grow again from one record. Otherwise a record that causes outages would never be alone. */
  #size: number
  #timer: Timer | undefined

  constructor(parts: BatcherParts<Item>) {
    this.#parts = parts
    this.#size = parts.itemsMax
  }

  /** Rejects with `Postponed` during an outage, with the signal's reason, or with an error that counts as an attempt. */
  add(item: Item): Promise<unknown> {
    return new Promise((resolve, reject) => {
      item.signal.throwIfAborted()
      const settling = (settle: (value: unknown) => void) => (value: unknown) => {
        entry.isSettled = true
        this.#waiting.delete(entry)
        forget()
        settle(value)
      }
      const entry: Entry<Item> = {
        item,
        addedMs: performance.now(),
        isSettled: false,
        onAbort: undefined,
        resolve: settling(resolve),
        reject: settling(reject),
      }
      const forget = whenAborted(item.signal, () => (entry.onAbort ?? (() => entry.reject(item.signal.reason)))())
      this.#waiting.add(entry)
      void this.#gather()
    })
  }

  /** Waits for a turn without a new call, because an engine spreads its starts over several. */
  async #gather(): Promise<void> {
    if (this.#isGathering) return
    this.#isGathering = true
    const { waitMs, parallel } = this.#parts
    for (let seen = -1; seen !== this.#waiting.size; await nextTurn()) seen = this.#waiting.size
    this.#isGathering = false
    this.#timer?.cancel()
    while (this.#running < parallel && this.#waiting.size > 0) {
      const [oldest] = this.#waiting
      const dueMs = Math.max(this.#waiting.size < this.#size ? oldest.addedMs + waitMs : 0, this.#pausedUntilMs)
      const leftMs = dueMs - performance.now()
      if (leftMs > 0) {
        this.#timer = after(Math.ceil(leftMs), () => void this.#gather())
        return
      }
      void this.#run(this.#take(this.#size))
    }
  }

  /** A record that has failed before runs alone, so that it does not cost its neighbours another split. */
  #take(count: number): Entry<Item>[] {
    const taken: Entry<Item>[] = []
    for (const entry of this.#waiting) {
      const isRetry = entry.item.attempt > 1
      if (isRetry && taken.length > 0) break
      taken.push(entry)
      this.#waiting.delete(entry)
      if (isRetry || taken.length === count) break
    }
    return taken
  }

  /** Never rejects. */
  async #run(entries: Entry<Item>[]): Promise<void> {
    this.#running++
    const split = new Split(entries, { evidence: this.#evidence, idOf: ({ item }) => item.id })
    for (let part = split.next; part !== undefined; part = split.next) {
      const outcome = await this.#call(part)
      if ('error' in outcome) this.#failed(split, part, outcome.error)
      else {
        split.succeeded()
        this.#size = Math.min(2 * this.#size, this.#parts.itemsMax)
        for (const [at, entry] of part.entries()) entry.resolve(outcome.results?.[at])
      }
      // A thread that never yields would seem blocked.
      if (split.next !== undefined) await nextTurn()
      split.drop(({ isSettled }) => isSettled)
    }
    this.#running--
    void this.#gather()
  }

  #failed(split: Split<Entry<Item>>, part: Entry<Item>[], error: unknown): void {
    const { subject, isShuttingDown } = this.#parts
    const aborted = part.filter(({ item }) => item.signal.aborted)
    for (const entry of aborted) entry.reject(entry.item.signal.reason)
    if (aborted.length > 0) return
    // The engine counts neither as an attempt.
    if (isLackOfRoom(error) || isShuttingDown()) {
      for (const entry of split.left) entry.reject(error)
      return
    }
    while (part.length === 1 && this.#waiting.size > 0 && split.wantsWitnesses) {
      const witness = spread([...this.#waiting], this.#picks++)
      this.#waiting.delete(witness)
      split.add([witness])
    }
    const verdict = split.failed(error)
    if (verdict === 'counts') split.first.reject(split.error)
    if (verdict !== 'outage') return
    // The engine then offers other records, one of which may succeed.
    const pauseMs = this.#evidence.nextPauseMs()
    this.#pausedUntilMs = performance.now() + pauseMs
    this.#size = 1
    // The record in doubt misses the next round, because it may be what takes the database down.
    split.first.reject(new Postponed(3 * pauseMs, split.error))
    for (const entry of [...split.left, ...this.#waiting]) entry.reject(new Postponed(pauseMs, error))
    maybeWarnOfOutage(subject, this.#evidence, error)
  }

  async #call(part: Entry<Item>[]): Promise<{ results: unknown[] | undefined } | { error: unknown }> {
    const { call, timeoutMs } = this.#parts
    const [controller, giveUp] = [new AbortController(), new AbortController()]
    let wanted = part.length
    for (const entry of part)
      entry.onAbort = () => --wanted === 0 && inNoContext(() => controller.abort(entry.item.signal.reason))
    const timeOut = (): void => {
      giveUp.abort(timeoutError(timeoutMs!))
      inNoContext(() => controller.abort(giveUp.signal.reason))
    }
    const timer = timeoutMs === undefined ? undefined : after(timeoutMs, timeOut)
    const items = part.map(({ item }) => item)
    try {
      const called = inNoContext(async () => call(items, controller.signal))
      return { results: (await unlessAborted(giveUp.signal, called)) as unknown[] | undefined }
    } catch (error) {
      return { error }
    } finally {
      timer?.cancel()
      for (const entry of part) entry.onAbort = undefined
    }
  }
}

/** At the 4th and 8th pause, and so on. */
export function maybeWarnOfOutage(subject: string, { pauses }: Evidence, error: unknown): void {
  if (pauses < 4 || (pauses & (pauses - 1)) !== 0) return
  const words = `every call of ${subject} fails, last with ${summaryOf(error)}; that counts as an outage, so its records wait and lose no attempt; if they are all bad, throw NonRetryableError`
  emitWarning({ words, code: 'WALRUS_BATCH_FAILING' })
}
