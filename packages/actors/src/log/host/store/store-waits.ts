import { WalrusError } from '@walrus-log/core'
import type { StoreStats } from '../../stats/stats.js'

interface Wait {
  sinceMs: number
  waitsForever: boolean
  reject: (error: unknown) => void
}

type Lag = Pick<StoreStats, 'lagSeconds' | 'lagBytes'> & { progress?: number }

/**
 * Times out the calls that wait for a log's store. The limit counts from the store's last progress, so that the upload of a large backlog
 * is not cut short. Uses no timers: the owner calls `check` periodically.
 */
export class StoreWaits {
  /** Whether the log's close timed out because the store made no progress. */
  hasTimedOut = false
  readonly #url: string
  readonly #timeoutMs: number
  readonly #waits = new Set<Wait>()
  #lag: Lag = { lagSeconds: 0, lagBytes: 0 }
  #progressMs = Number.NEGATIVE_INFINITY
  #closingMs: number | undefined
  #deadlineMs = Number.POSITIVE_INFINITY

  constructor(url: string, timeoutMs: number) {
    this.#url = url
    this.#timeoutMs = timeoutMs
  }

  get isEmpty(): boolean {
    return this.#waits.size === 0
  }

  hasRecentProgress(nowMs: number): boolean {
    return this.#leftMs(Number.NEGATIVE_INFINITY, nowMs) > 0
  }

  /** Settles like `work`, or rejects on timeout. With `waitsForever`, there is no timeout until the log closes. */
  limit(work: Promise<void>, waitsForever: boolean, nowMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const wait = { sinceMs: nowMs, waitsForever, reject }
      this.#waits.add(wait)
      work.then(resolve, reject).finally(() => this.#waits.delete(wait))
      if (this.hasTimedOut) this.#end(wait)
    })
  }

  beginClosing(nowMs: number): void {
    this.#closingMs ??= nowMs
  }

  /** Makes the log's close time out by then, even if the store makes progress. */
  setDeadline(deadlineMs: number): void {
    this.#deadlineMs = deadlineMs
  }

  /** The time left before the log's close times out. */
  leftMs(nowMs: number): number {
    return this.hasTimedOut ? 0 : Math.min(this.#leftMs(this.#closingMs ?? nowMs, nowMs), this.#deadlineMs - nowMs)
  }

  /** Rejects the waits that have timed out. `hasAppends` says whether appends are waiting, since `lag` may be up to `everyMs` out of date. */
  check(lag: Lag, nowMs: number, hasAppends = false): void {
    const { lagSeconds, lagBytes, progress = 0 } = this.#lag
    if (lag.lagSeconds < lagSeconds || lag.lagBytes < lagBytes || (lag.progress ?? 0) !== progress)
      this.#progressMs = nowMs
    this.#lag = lag
    // Keep restarting the close timeout while the store is idle, because stopping the actors may take a long time.
    if (this.#closingMs !== undefined && lag.lagSeconds === 0 && this.isEmpty && !hasAppends) this.#closingMs = nowMs
    if (this.leftMs(nowMs) <= 0) this.hasTimedOut = true
    for (const wait of this.#waits)
      if (this.hasTimedOut || (!wait.waitsForever && this.#leftMs(wait.sinceMs, nowMs) <= 0)) this.#end(wait)
  }

  #leftMs(sinceMs: number, nowMs: number): number {
    return Math.max(sinceMs, this.#progressMs) + this.#timeoutMs - nowMs
  }

  #end(wait: Wait): void {
    this.#waits.delete(wait)
    wait.reject(
      new WalrusError(
        'STORE_UNAVAILABLE',
        `${this.#url} has made no progress for ${this.#timeoutMs / 1000} s, so the latest changes may not be in the bucket; they are uploaded when it works again`,
      ),
    )
  }
}
