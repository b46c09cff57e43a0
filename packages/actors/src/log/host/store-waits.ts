import { WalrusError } from '@walrus-log/core'
import type { StoreStats } from '../shared/stats.js'

interface Wait {
  sinceMs: number
  isPatient: boolean
  reject: (error: unknown) => void
}

type Lag = Pick<StoreStats, 'lagSeconds' | 'lagBytes'> & { progress?: number }

/**
 * The calls that wait for a log's store, and their time limit. The limit counts from the store's last progress, so that the upload
 * of a large backlog is not cut short. Pure: its owner calls `look` now and then.
 */
export class StoreWaits {
  /** The log is closing, and the store has made no progress for the whole limit. */
  hasGivenUp = false
  readonly #url: string
  readonly #timeoutMs: number
  readonly #waits = new Set<Wait>()
  #lag: Lag = { lagSeconds: 0, lagBytes: 0 }
  #progressMs = Number.NEGATIVE_INFINITY
  #closingMs: number | undefined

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

  /** Settles as `work` does, or rejects at the limit. A patient wait has no limit until the log closes. */
  limit(work: Promise<void>, isPatient: boolean, nowMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const wait = { sinceMs: nowMs, isPatient, reject }
      this.#waits.add(wait)
      work.then(resolve, reject).finally(() => this.#waits.delete(wait))
      if (this.hasGivenUp) this.#end(wait)
    })
  }

  beginClosing(nowMs: number): void {
    this.#closingMs ??= nowMs
  }

  /** What is left of the limit for closing. */
  leftMs(nowMs: number): number {
    return this.hasGivenUp ? 0 : this.#leftMs(this.#closingMs ?? nowMs, nowMs)
  }

  /** `hasAppends`: some wait for the store, which `lag` shows only once per `everyMs`. */
  look(lag: Lag, nowMs: number, hasAppends = false): void {
    const { lagSeconds, lagBytes, progress = 0 } = this.#lag
    if (lag.lagSeconds < lagSeconds || lag.lagBytes < lagBytes || (lag.progress ?? 0) !== progress)
      this.#progressMs = nowMs
    this.#lag = lag
    // The actors may take long to stop, while the store has nothing to do.
    if (this.#closingMs !== undefined && lag.lagSeconds === 0 && this.isEmpty && !hasAppends) this.#closingMs = nowMs
    if (this.leftMs(nowMs) <= 0) this.hasGivenUp = true
    for (const wait of this.#waits)
      if (this.hasGivenUp || (!wait.isPatient && this.#leftMs(wait.sinceMs, nowMs) <= 0)) this.#end(wait)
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
