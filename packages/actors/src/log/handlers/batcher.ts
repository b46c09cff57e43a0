// Joins the concurrent calls of `transform` or `work` into batches. Those engines still own each record's attempts, order, commit and dead
// letter, and their crash guards apply unchanged.
//
// Invariants:
//
//   an entry of #entries is in #waiting or in one split, and settles once
//   #running <= parallel, unless that was just lowered
//   an entry that is in a call settles only when that call has ended

import type { Timer } from '@walrus-log/core'
import { after, performance } from '../../runtime/timers.js'
import { nextTurn } from '../client/turn.js'
import { BatchCall } from './batch-call.js'
import type { BatchLimits } from './batch-limits.js'
import { CallTimer } from './call-timer.js'
import { Evidence } from './evidence.js'
import { Split, spread } from './split.js'
import { pauseForOutage } from './split-calls.js'
import { Outage } from './verdict.js'

/** A batch ends with the item that reaches this size, so that it fits into a message to a thread or a process. */
const BYTES_MAX = 8 * 1024 * 1024
/** After an outage, the record in doubt waits this many pauses. It misses the next round, because it may be what takes the database down. */
const DOUBT_PAUSES = 3

export interface BatchItem {
  /** It times each of the item's calls. */
  readonly callTimer: CallTimer | undefined
  /** Unique, and the same for each attempt. */
  readonly id: string
  readonly attempt: number
  readonly bytes: number
}

/** One call of the handler. */
export interface Part<Item> {
  readonly items: Item[]
  readonly signal: AbortSignal
  /** See `Split.rankOf`. */
  readonly rank: number
  readonly evidence: Evidence
}

export interface BatchEngine<Item, Result> {
  readonly subject: string
  /** Read whenever a batch starts. */
  readonly limits: BatchLimits
  /** Resolves to a result for each item, or to none. */
  call(part: Part<Item>): Promise<readonly Result[] | undefined>
  /** Whether the engine will count this error against none of the call's items. */
  isExcused(error: unknown, startedMs: number): boolean
  /** Whether the engine starts no more calls. Call `reconsider` when this or `mayGetMore` changes. */
  isEnding(): boolean
  /** Whether waiting could fill a batch that has these items. */
  mayGetMore?(items: Iterable<Item>): boolean
  /** Whether a part must begin with this item. */
  startsPart?: ((item: Item) => boolean) | undefined
}

interface Entry<Item, Result> {
  readonly item: Item
  readonly addedMs: number
  readonly settled: PromiseWithResolvers<Result | undefined>
  /** Set while it is in a call. */
  running: { call: BatchCall<unknown>; wanted: number } | undefined
  aborted: { reason: unknown } | undefined
}

export class Batcher<Item extends BatchItem, Result = never> {
  readonly #engine: BatchEngine<Item, Result>
  readonly #evidence = new Evidence()
  readonly #entries = new Map<Item, Entry<Item, Result>>()
  /** In the order of their arrival. */
  readonly #waiting = new Set<Item>()
  #running = 0
  #picks = 0
  #isGathering = false
  #lastError: unknown
  #pausedUntilMs = 0
  /** After an outage, batches grow again from one item. Otherwise an item that causes outages would never be alone. */
  #size: number
  /** Set while the next batch waits for more items, or for the end of a pause. */
  #timer: Timer | undefined

  constructor(engine: BatchEngine<Item, Result>) {
    this.#engine = engine
    this.#size = engine.limits.itemsMax
  }

  /** Rejects with an `Outage`, the reason of `abort`, an error that is excused, or one that counts as an attempt. */
  add(item: Item): Promise<Result | undefined> {
    const settled = Promise.withResolvers<Result | undefined>()
    this.#entries.set(item, { item, addedMs: performance.now(), settled, running: undefined, aborted: undefined })
    this.#waiting.add(item)
    if (!this.#isGathering) void this.#gather()
    return settled.promise
  }

  /** The signal of the item's call aborts once all of its items have. With `endsCall`, the call is given up, and its other items run again. */
  abort(item: Item, reason: unknown, endsCall = false): void {
    const entry = this.#entries.get(item)
    if (entry === undefined || entry.aborted !== undefined) return
    entry.aborted = { reason }
    const { running } = entry
    if (running === undefined) this.#reject(item, reason)
    else if (endsCall) running.call.giveUp(reason)
    else if (--running.wanted === 0) running.call.abort(reason)
  }

  isAborted(item: Item): boolean {
    return this.#entries.get(item)?.aborted !== undefined
  }

  /** The last error of an outage that lasts. */
  get outage(): { error: unknown } | undefined {
    return this.#evidence.isOutage ? { error: this.#lastError } : undefined
  }

  reconsider(): void {
    if (this.#waiting.size > 0 && this.#running < this.#parallel && !this.#isGathering) this.#startBatches()
  }

  /** The items that have started must end, even if the worker now takes no more. */
  get #parallel(): number {
    return Math.max(this.#engine.limits.parallel, 1)
  }

  /** Waits for a turn without a new item, because an engine spreads its starts over several. */
  async #gather(): Promise<void> {
    this.#isGathering = true
    for (let seen = -1; seen !== this.#waiting.size && seen < this.#size; await nextTurn()) seen = this.#waiting.size
    this.#isGathering = false
    this.#startBatches()
  }

  #startBatches(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    while (this.#running < this.#parallel && this.#waiting.size > 0) {
      const nowMs = performance.now()
      const isEnding = this.#engine.isEnding()
      if (isEnding && nowMs < this.#pausedUntilMs) {
        for (const item of this.#waiting) this.#reject(item, new Outage(0, undefined))
        return
      }
      const leftMs = Math.max(isEnding ? 0 : this.#fillsUntilMs(), this.#pausedUntilMs) - nowMs
      if (leftMs > 0) {
        this.#timer = after(Math.ceil(leftMs), () => this.#startBatches())
        return
      }
      void this.#run(this.#take())
    }
  }

  #fillsUntilMs(): number {
    const { limits, mayGetMore } = this.#engine
    if (limits.waitMs === 0 || this.#waiting.size >= this.#size || mayGetMore?.(this.#waiting) === false) return 0
    const [oldest] = this.#waiting
    return isRetry(oldest) ? 0 : this.#entries.get(oldest)!.addedMs + limits.waitMs
  }

  /** An item that has failed before runs alone, so that it does not cost its neighbours another split. */
  #take(): Item[] {
    const taken: Item[] = []
    let bytes = 0
    for (const item of this.#waiting) {
      if (isRetry(item) && taken.length > 0) continue
      taken.push(item)
      this.#waiting.delete(item)
      bytes += item.bytes
      if (isRetry(item) || taken.length === this.#size || bytes >= BYTES_MAX) break
    }
    return taken
  }

  /** Never rejects. */
  async #run(items: Item[]): Promise<void> {
    const { startsPart } = this.#engine
    this.#running++
    const split = new Split<Item>(items, { evidence: this.#evidence, idOf, isRetry })
    for (;;) {
      if (startsPart !== undefined) split.cutBefore(startsPart)
      await this.#call(split)
      if (split.isDone) break
      // A thread that never yields would seem blocked.
      await nextTurn()
      split.drop((item) => !this.#entries.has(item))
      // A handler that is closing finishes its calls, but does not search for a bad record.
      if (split.isDone || this.#engine.isEnding()) break
    }
    for (const item of split.unresolved) this.#reject(item, new Outage(0, split.error))
    this.#running--
    if (this.#waiting.size > 0 && !this.#isGathering) void this.#gather()
  }

  async #call(split: Split<Item>): Promise<void> {
    const engine = this.#engine
    const items = [...split.next]
    const entries = items.map((item) => this.#entries.get(item)!)
    const call = new BatchCall<readonly Result[] | undefined>()
    const running = { call, wanted: items.length }
    for (const entry of entries) entry.running = running
    const [rank, evidence, startedMs] = [split.rankOf(items[0].attempt), this.#evidence, performance.now()]
    const timers = items.map(({ callTimer }) => callTimer).filter((timer) => timer !== undefined)
    for (const timer of timers) timer.start(startedMs)
    const called = call.run((signal) => engine.call({ items, signal, rank, evidence }), engine.limits.timeoutMs)
    CallTimer.yieldedTogether(timers)
    const outcome = await called
    const endedMs = performance.now()
    for (const timer of timers) timer.stop(endedMs)
    for (const entry of entries) entry.running = undefined
    if ('result' in outcome) {
      split.succeeded()
      this.#size = Math.min(2 * this.#size, engine.limits.itemsMax)
      for (const [at, { item, settled, aborted }] of entries.entries()) {
        this.#entries.delete(item)
        // Its output may have been dropped.
        if (aborted !== undefined) settled.reject(aborted.reason)
        else settled.resolve(outcome.result?.[at])
      }
    } else if (entries.some(({ aborted }) => aborted !== undefined)) {
      // The abort may be the cause, so the others run again.
      for (const { item, aborted } of entries) if (aborted !== undefined) this.#reject(item, aborted.reason)
    } else if (engine.isExcused(outcome.error, startedMs)) {
      for (const item of split.unresolved) this.#reject(item, outcome.error)
    } else this.#failed(split, outcome.error)
  }

  #failed(split: Split<Item>, error: unknown): void {
    // The item in doubt may have been aborted during its witness's call.
    if (!this.#entries.has(split.head[0])) return
    if (split.next.length === 1) this.#addWitnesses(split)
    this.#lastError = error
    const step = split.failed(error)
    if (step === 'counts') this.#reject(split.head[0], split.error)
    if (step !== 'outage') return
    // The engine then offers other items, one of which may succeed.
    const pauseMs = pauseForOutage(this.#engine.subject, this.#evidence, error)
    this.#pausedUntilMs = performance.now() + pauseMs
    if (this.#evidence.isOutage) {
      this.#size = 1
      this.#reject(split.head[0], new Outage(DOUBT_PAUSES * pauseMs, split.error))
    }
    const outage = new Outage(pauseMs, error)
    for (const item of [...split.unresolved, ...this.#waiting]) this.#reject(item, outage)
  }

  #addWitnesses(split: Split<Item>): void {
    while (split.wantsWitnesses) {
      const fresh = [...this.#waiting].filter((item) => !isRetry(item))
      if (fresh.length === 0) return
      const witness = spread(fresh, this.#picks++)
      this.#waiting.delete(witness)
      split.add([witness])
    }
  }

  /** Does nothing if the item has settled. */
  #reject(item: Item, error: unknown): void {
    this.#entries.get(item)?.settled.reject(error)
    this.#entries.delete(item)
    this.#waiting.delete(item)
  }
}

const idOf = ({ id }: BatchItem): string => id
const isRetry = ({ attempt }: BatchItem): boolean => attempt > 1
