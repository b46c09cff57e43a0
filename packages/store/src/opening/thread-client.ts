import { setTimeout as sleep } from 'node:timers/promises'
import type { StoreEvent } from '@walrus-log/actors'
import type { LinkPlace } from '@walrus-log/actors/internal/log/store/store.js'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { type StartedThread, startThread } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import {
  type AnswerOf,
  backoffMs,
  Calls,
  decodeError,
  isError,
  remedyFor,
  systemErrorCode,
  threadNotStarted,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import {
  DAMAGE_AT,
  PROGRESS_AT,
  REWRITES_PAUSED_AT,
  SIGNAL_COUNT,
  type StoreCalls,
  type StoreThreadData,
  type StoreThreadMessage,
} from './messages.js'

/** A small young generation makes the thread collect garbage often, which frees its socket buffers sooner. */
const YOUNG_GENERATION_MB = 8
const RESTART_MS_MIN = 100
/** The maximum restart backoff. The backoff is reset once a thread has run for this long. */
const RESTART_MS_MAX = 10_000

export interface ThreadListener {
  /** Undefined for a read-only log. */
  newLink: (() => LinkPlace) | undefined
  onEvent(event: StoreEvent): void
  onSettled(): void
}

type Start = Omit<StoreThreadData, 'link' | 'isRestart' | 'signals'>

interface Incarnation {
  thread: StartedThread
  calls: Calls<StoreCalls>
  startedMs: number
  error?: Error
}

/**
 * The host's handle on a store thread. It keeps the process alive only while a call is in flight. Once the log is open, a thread that exits
 * is replaced, and its calls are retried. Only `stored` waits indefinitely for the replacement.
 *
 * Invariant: the previous thread has exited before the next one starts.
 */
export class StoreThread {
  readonly #start: Start
  readonly #listener: ThreadListener
  readonly #startThread: typeof startThread
  readonly #signals = new Int32Array(new SharedArrayBuffer(SIGNAL_COUNT * Int32Array.BYTES_PER_ELEMENT))
  /** Aborted once no more threads will be started. Calls then reject with its reason. */
  readonly #ending = new AbortController()
  #current: Incarnation
  #isOpen = false
  #callCount = 0
  #lag = { seconds: 0, bytes: 0 }
  #restart: Promise<void> | undefined
  #restartCount = 0
  #progress = 0
  /** The time of the first crash since the store thread last caught up with its work. */
  #crashedMs: number | undefined
  /** The last `store-failed` error, until recovery. */
  #failure: Error | undefined
  #retry: { error: Error; atMs: number } | undefined

  constructor(start: Start, listener: ThreadListener, starter = startThread) {
    this.#startThread = starter
    this.#start = start
    this.#listener = listener
    this.#current = this.#spawn(false)
  }

  /** After a crash, the reported lag keeps growing until a new thread has caught up, so that alerts fire. */
  get lag(): { lagSeconds: number; lagBytes: number } {
    const downSeconds = this.#crashedMs === undefined ? 0 : (performance.now() - this.#crashedMs) / 1000
    return { lagSeconds: Math.max(this.#lag.seconds, downSeconds), lagBytes: this.#lag.bytes }
  }

  /** The progress counter. It is frozen during a crash loop, in which each new thread only rereads the same bytes. */
  get progress(): number {
    if (this.#restartCount > 1 && performance.now() - this.#current.startedMs < RESTART_MS_MAX) return this.#progress
    this.#progress = Atomics.load(this.#signals, PROGRESS_AT)
    return this.#progress
  }

  get hasDamage(): boolean {
    return Atomics.load(this.#signals, DAMAGE_AT) === 1
  }

  get areRewritesPaused(): boolean {
    return Atomics.load(this.#signals, REWRITES_PAUSED_AT) === 1
  }

  /** Also reports a recent failed attempt, because callers time out before the request itself gives up. */
  get failure(): Error | undefined {
    const isRecent = performance.now() - (this.#retry?.atMs ?? -Infinity) < this.#start.settings.timeoutMs
    return isRecent ? this.#retry!.error : this.#failure
  }

  get isRestarting(): boolean {
    return this.#restart !== undefined
  }

  async ask<Name extends keyof StoreCalls>(
    name: Name,
    ...args: Parameters<StoreCalls[Name]>
  ): Promise<AnswerOf<StoreCalls, Name>> {
    if (this.#callCount++ === 0) this.#current.thread.ref()
    let untilMs = name === 'stored' ? Number.POSITIVE_INFINITY : undefined
    try {
      for (;;) {
        while (this.#restart !== undefined) {
          untilMs ??= performance.now() + this.#start.settings.timeoutMs
          await this.#restarted(this.#restart, untilMs)
        }
        this.#ending.signal.throwIfAborted()
        const incarnation = this.#current
        try {
          const answer = await incarnation.calls.ask(undefined, name, ...args)
          this.#isOpen ||= name === (this.#listener.newLink === undefined ? 'open' : 'start')
          return answer
        } catch (error) {
          if (incarnation.error === undefined) throw error
        }
      }
    } finally {
      if (--this.#callCount === 0 && !this.#ending.signal.aborted) this.#current.thread.unref()
    }
  }

  /** Pending calls reject with `CLOSED`. */
  async stop(): Promise<void> {
    this.#ending.abort(new WalrusError('CLOSED', 'the log is closed; open it again'))
    await this.#terminate(this.#current, this.#ending.signal.reason)
  }

  async #restarted(restart: Promise<void>, untilMs: number): Promise<void> {
    const limit = new AbortController()
    const check = (): void => {
      if (performance.now() >= untilMs) limit.abort(this.#current.error ?? this.#failure)
    }
    // The timer also keeps the process alive while no thread is running.
    const timer = setInterval(check, RESTART_MS_MIN)
    try {
      await unlessAborted(limit.signal, restart)
    } finally {
      clearInterval(timer)
    }
  }

  #spawn(isRestart: boolean): Incarnation {
    const link = this.#listener.newLink?.()
    let thread: StartedThread
    try {
      thread = this.#startThread(entryUrl('store-thread'), {
        name: 'walrus-store',
        data: { ...this.#start, link, isRestart, signals: this.#signals } satisfies StoreThreadData,
        transferList: link === undefined ? [] : [link.port],
        resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      })
    } catch (error) {
      throw threadNotStarted(error)
    }
    const incarnation: Incarnation = {
      thread,
      calls: new Calls((_, call) => thread.postMessage(call)),
      startedMs: performance.now(),
    }
    thread.onMessage((message: StoreThreadMessage) => incarnation.error ?? this.#receive(incarnation, message))
    void thread.ended.then(({ error }) => this.#onCrash(incarnation, error))
    if (!isRestart || this.#callCount > 0) thread.ref()
    return incarnation
  }

  async #terminate(incarnation: Incarnation, error: Error): Promise<void> {
    incarnation.error ??= error
    incarnation.calls.rejectAll(error)
    incarnation.thread.ref()
    await incarnation.thread.terminate()
    Atomics.store(this.#signals, REWRITES_PAUSED_AT, 0)
  }

  #receive(incarnation: Incarnation, message: StoreThreadMessage): void {
    if (message[0] === 'lag') this.#lag = { seconds: message[1], bytes: message[2] }
    else if (message[0] === 'settled') this.#listener.onSettled()
    else if (message[0] === 'retry') this.#retry = { error: decodeError(message[1]), atMs: performance.now() }
    else if (message[0] === 'broken') this.#onCrash(incarnation, decodeError(message[1]))
    else if (message[0] !== 'event') incarnation.calls.receive(message)
    else this.#emit({ ...message[1], ...(message[2] && { error: decodeError(message[2]) }) } as StoreEvent)
  }

  #emit(event: StoreEvent): void {
    if (event.type === 'store-failed') this.#failure = event.error
    if (event.type === 'store-recovered') {
      this.#failure = undefined
      this.#retry = undefined
      this.#crashedMs = undefined
    }
    this.#listener.onEvent(event)
  }

  #onCrash(incarnation: Incarnation, cause: unknown): void {
    if (incarnation.error !== undefined) return
    const reason = isError(cause) ? cause.message : String(cause)
    const next = this.#isOpen
      ? `it will be restarted. If this recurs, ${remedyFor(cause)}`
      : `${remedyFor(cause)}, then open the log again`
    const error = new WalrusError('STORE_UNAVAILABLE', `the log's store thread has ended (${reason}); ${next}`, {
      cause,
    })
    if (!this.#isOpen) this.#ending.abort(error)
    const ended = this.#terminate(incarnation, error)
    if (!this.#isOpen) return
    this.#restart ??= ended.then(() => this.#replace())
    if (performance.now() - incarnation.startedMs >= RESTART_MS_MAX) this.#restartCount = 0
    this.#report(error)
  }

  /** Reports each cause once. */
  #report(error: Error): void {
    const isKnown = this.#crashedMs !== undefined && this.#failure?.message === error.message
    this.#crashedMs ??= performance.now()
    if (!isKnown) this.#emit({ type: 'store-failed', error })
  }

  /** Resolves when a new thread is running, or none will be started. Never rejects. */
  async #replace(): Promise<void> {
    const { signal } = this.#ending
    for (let isReported = false; !signal.aborted; isReported = true) {
      try {
        await sleep(backoffMs(this.#restartCount++, RESTART_MS_MIN, RESTART_MS_MAX), undefined, { signal, ref: false })
        const incarnation = this.#spawn(true)
        this.#current = incarnation
        await incarnation.calls.ask(undefined, 'open')
        if (this.#listener.newLink !== undefined) await incarnation.calls.ask(undefined, 'start')
        if (incarnation.error !== undefined) throw incarnation.error
        void this.#awaitRecovery(incarnation)
        break
      } catch (error) {
        if (systemErrorCode(error) === 'STORE_FENCED') this.#ending.abort(error)
        if (!signal.aborted && !isReported) this.#report(error as Error)
        await this.#terminate(this.#current, error as Error)
      }
    }
    this.#restart = undefined
  }

  /** Reports recovery once the new thread has caught up. If that fails, the thread itself reports the failure and the later recovery. */
  async #awaitRecovery({ calls }: Incarnation): Promise<void> {
    const work =
      this.#listener.newLink === undefined ? calls.ask(undefined, 'refresh') : calls.ask(undefined, 'stored', undefined)
    const isDone = await work.then(
      () => true,
      () => false,
    )
    if (!isDone) return
    if (this.#crashedMs !== undefined) this.#emit({ type: 'store-recovered' })
    this.#listener.onSettled()
  }
}
