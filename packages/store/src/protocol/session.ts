// What the parts of one writer share: its epoch, its requests and timers, and its end.

import { setMaxListeners } from 'node:events'
import { backoffMs, systemErrorCode, type WalrusError } from '@walrus-log/core'
import type { ObjectStore } from '../object-store.js'
import { Bucket } from './bucket.js'
import type { StoreClock } from './types.js'

const RETRY_MS_MIN = 100
const RETRY_MS_MAX = 5000

/** Bytes of one object count as progress until it has been sent this often, so that a server which refuses it each time makes none. */
const SENDINGS_MAX = 3

/** What can fail, and recover, by itself. `request`: all that is repeated until the store answers. */
export type Work = 'request' | 'staging' | 'deletion' | 'move' | 'checkpoint' | 'collection' | 'lease' | 'objects'

export interface SessionListener {
  /** A request or a background task has failed, and will be repeated. */
  onFailure?: ((error: unknown, work: Work) => void) | undefined
  /** Work that had failed has succeeded. */
  onRecovered?: ((work: Work) => void) | undefined
  /** Bytes of an object have been sent. */
  onProgress?: (() => void) | undefined
}

export class Session {
  readonly store: ObjectStore
  readonly bucket: Bucket
  readonly clock: StoreClock
  readonly epoch: number
  readonly signal: AbortSignal
  /** Keys that are uploaded, or about to be, and wait for the commit or checkpoint that names them. */
  readonly pending = new Set<string>()
  /** Called when a PUT has failed: it may still create its object, even after the collector has deleted that. */
  onLatePut: (() => void) | undefined
  readonly #ending = new AbortController()
  readonly #wakers = new Set<() => void>()
  readonly #listener: SessionListener
  readonly #failing = new Set<Work>()
  /** Calls of `persist` that have failed and not ended. */
  #retryingCount = 0
  #serial = 0

  constructor(store: ObjectStore, clock: StoreClock, epoch: number, listener: SessionListener) {
    this.store = store
    this.clock = clock
    this.epoch = epoch
    this.signal = this.#ending.signal
    setMaxListeners(0, this.signal)
    this.bucket = new Bucket(store, this.signal)
    this.#listener = listener
  }

  failed(work: Work, error: unknown): void {
    if (this.signal.aborted) return
    this.#failing.add(work)
    this.#listener.onFailure?.(error, work)
  }

  succeeded(work: Work): void {
    if (this.#failing.delete(work)) this.#listener.onRecovered?.(work)
  }

  /** Runs background work, and reports how it ends. Never rejects. */
  attempt(work: Work, action: () => Promise<unknown>): Promise<void> {
    return action().then(
      () => this.succeeded(work),
      (error) => this.failed(work, error),
    )
  }

  nextSerial(): number {
    return this.#serial++
  }

  /** From now on each request and each sleep rejects with `reason`. */
  end(reason: WalrusError): void {
    this.#ending.abort(reason)
    for (const wake of this.#wakers) wake()
  }

  async sleep(ms: number): Promise<void> {
    this.signal.throwIfAborted()
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        this.#wakers.delete(wake)
        timer.cancel()
        resolve()
      }
      const timer = this.clock.after(ms, wake)
      this.#wakers.add(wake)
    })
    this.signal.throwIfAborted()
  }

  /** Repeats the action for as long as the store is unavailable. */
  async persist<Result>(action: () => Promise<Result>): Promise<Result> {
    for (let retries = 0; ; retries++) {
      this.signal.throwIfAborted()
      try {
        const result = await action()
        if (retries > 0) this.#retryingCount--
        // The success of a small request says nothing about a large one that still fails.
        if (this.#retryingCount === 0) this.succeeded('request')
        return result
      } catch (error) {
        this.signal.throwIfAborted()
        const isRepeated = systemErrorCode(error) === 'STORE_UNAVAILABLE'
        this.#retryingCount += Number(isRepeated) - Number(retries > 0)
        if (!isRepeated) throw error
        this.failed('request', error)
      }
      await this.sleep(backoffMs(retries, RETRY_MS_MIN, RETRY_MS_MAX) * (0.5 + this.clock.random() / 2))
    }
  }

  put(key: string, parts: readonly Uint8Array[], ifAbsent = false): Promise<'stored' | 'exists'> {
    let bytesLeft = SENDINGS_MAX * parts.reduce((sum, { length }) => sum + length, 0)
    const onSent = (bytes: number): void => {
      bytesLeft -= bytes
      if (bytesLeft >= 0) this.#listener.onProgress?.()
    }
    return this.persist(() =>
      this.store.put(key, parts, { ifAbsent, onSent, signal: this.signal }).catch((error) => {
        this.onLatePut?.()
        throw error
      }),
    )
  }
}
