import { setTimeout as sleep } from 'node:timers/promises'
import type { LinkPlace, StoreEvent } from '@walrus-log/actors'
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

/** The thread's garbage is mostly socket buffers, which are freed sooner if it is collected often. */
const YOUNG_GENERATION_MB = 8
const RESTART_MS_MIN = 100
/** A thread that has lived this long is replaced after the shortest pause again. */
const RESTART_MS_MAX = 10_000

export interface ThreadListener {
  /** Undefined: the log is read-only. */
  newLink: (() => LinkPlace) | undefined
  onEvent(event: StoreEvent): void
  onSettled(): void
}

type Start = Omit<StoreThreadData, 'link' | 'isRestart' | 'signals'>

interface Life {
  thread: StartedThread
  calls: Calls<StoreCalls>
  startedMs: number
  /** Why it has ended. */
  error?: Error
}

/**
 * A store thread, as the thread that opened the log sees it. It keeps the process alive only while a call is under way. Once the log
 * is open, a thread that ends is replaced, and its calls are repeated. Only `stored` waits for that without a limit.
 *
 * Invariant: the former thread has exited before the next one starts.
 */
export class StoreThread {
  readonly #start: Start
  readonly #listener: ThreadListener
  readonly #signals = new Int32Array(new SharedArrayBuffer(SIGNAL_COUNT * Int32Array.BYTES_PER_ELEMENT))
  /** Its reason is what calls reject with once there will be no more thread. */
  readonly #ending = new AbortController()
  #life: Life
  #isOpen = false
  #callCount = 0
  #lag = { seconds: 0, bytes: 0 }
  #restart: Promise<void> | undefined
  #restartCount = 0
  #progress = 0
  /** When a thread has crashed, if none has done its work since. */
  #crashedMs: number | undefined
  /** The last `store-failed` that is not over. */
  #failure: Error | undefined
  #retry: { error: Error; atMs: number } | undefined

  constructor(start: Start, listener: ThreadListener) {
    this.#start = start
    this.#listener = listener
    this.#life = this.#spawn(false)
  }

  /** After a crash the lag grows until the work is done, so that an alert shows it. */
  get lag(): { lagSeconds: number; lagBytes: number } {
    const downSeconds = this.#crashedMs === undefined ? 0 : (performance.now() - this.#crashedMs) / 1000
    return { lagSeconds: Math.max(this.#lag.seconds, downSeconds), lagBytes: this.#lag.bytes }
  }

  /** Threads that keep crashing read the same bytes again and again, which is no progress. */
  get progress(): number {
    if (this.#restartCount > 1 && performance.now() - this.#life.startedMs < RESTART_MS_MAX) return this.#progress
    this.#progress = Atomics.load(this.#signals, PROGRESS_AT)
    return this.#progress
  }

  get hasDamage(): boolean {
    return Atomics.load(this.#signals, DAMAGE_AT) === 1
  }

  get areRewritesPaused(): boolean {
    return Atomics.load(this.#signals, REWRITES_PAUSED_AT) === 1
  }

  /** A request counts as failed only after `timeoutMs`, when its callers have just given up. So a recent attempt's error counts too. */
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
    if (this.#callCount++ === 0) this.#life.thread.ref()
    let untilMs = name === 'stored' ? Number.POSITIVE_INFINITY : undefined
    try {
      for (;;) {
        while (this.#restart !== undefined) {
          untilMs ??= performance.now() + this.#start.settings.timeoutMs
          await this.#restarted(this.#restart, untilMs)
        }
        this.#ending.signal.throwIfAborted()
        const life = this.#life
        try {
          const answer = await life.calls.ask(undefined, name, ...args)
          this.#isOpen ||= name === (this.#listener.newLink === undefined ? 'open' : 'start')
          return answer
        } catch (error) {
          if (life.error === undefined) throw error
        }
      }
    } finally {
      if (--this.#callCount === 0 && !this.#ending.signal.aborted) this.#life.thread.unref()
    }
  }

  /** Calls that are still under way reject with `CLOSED`. */
  async stop(): Promise<void> {
    this.#ending.abort(new WalrusError('CLOSED', 'the log is closed; open it again'))
    await this.#endLife(this.#life, this.#ending.signal.reason)
  }

  async #restarted(restart: Promise<void>, untilMs: number): Promise<void> {
    const limit = new AbortController()
    const check = (): void => {
      if (performance.now() >= untilMs) limit.abort(this.#life.error ?? this.#failure)
    }
    // Also keeps the process alive between two threads.
    const timer = setInterval(check, RESTART_MS_MIN)
    try {
      await unlessAborted(limit.signal, restart)
    } finally {
      clearInterval(timer)
    }
  }

  #spawn(isRestart: boolean): Life {
    const link = this.#listener.newLink?.()
    let thread: StartedThread
    try {
      thread = startThread(new URL('./store-thread.js', import.meta.url), {
        name: 'walrus-store',
        data: { ...this.#start, link, isRestart, signals: this.#signals } satisfies StoreThreadData,
        transferList: link === undefined ? [] : [link.port],
        resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      })
    } catch (error) {
      throw threadNotStarted(error)
    }
    const life: Life = { thread, calls: new Calls((_, call) => thread.postMessage(call)), startedMs: performance.now() }
    thread.onMessage((message: StoreThreadMessage) => life.error ?? this.#receive(life, message))
    void thread.ended.then(({ error }) => this.#onCrash(life, error))
    if (!isRestart || this.#callCount > 0) thread.ref()
    return life
  }

  async #endLife(life: Life, error: Error): Promise<void> {
    life.error ??= error
    life.calls.rejectAll(error)
    life.thread.ref()
    await life.thread.terminate()
    Atomics.store(this.#signals, REWRITES_PAUSED_AT, 0)
  }

  #receive(life: Life, message: StoreThreadMessage): void {
    if (message[0] === 'lag') this.#lag = { seconds: message[1], bytes: message[2] }
    else if (message[0] === 'settled') this.#listener.onSettled()
    else if (message[0] === 'retry') this.#retry = { error: decodeError(message[1]), atMs: performance.now() }
    else if (message[0] === 'broken') this.#onCrash(life, decodeError(message[1]))
    else if (message[0] !== 'event') life.calls.receive(message)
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

  #onCrash(life: Life, cause: unknown): void {
    if (life.error !== undefined) return
    const reason = isError(cause) ? cause.message : String(cause)
    const next = this.#isOpen
      ? `it is restarted. If that recurs, ${remedyFor(cause)}`
      : `${remedyFor(cause)}, then open the log again`
    const error = new WalrusError('STORE_UNAVAILABLE', `the log's store thread has ended (${reason}); ${next}`, {
      cause,
    })
    if (!this.#isOpen) this.#ending.abort(error)
    const ended = this.#endLife(life, error)
    if (!this.#isOpen) return
    this.#restart ??= ended.then(() => this.#replace())
    if (performance.now() - life.startedMs >= RESTART_MS_MAX) this.#restartCount = 0
    this.#report(error)
  }

  /** Once for each cause. */
  #report(error: Error): void {
    const isKnown = this.#crashedMs !== undefined && this.#failure?.message === error.message
    this.#crashedMs ??= performance.now()
    if (!isKnown) this.#emit({ type: 'store-failed', error })
  }

  /** Ends when a new thread runs, or there will be none. Never rejects. */
  async #replace(): Promise<void> {
    const { signal } = this.#ending
    for (let isReported = false; !signal.aborted; isReported = true) {
      try {
        await sleep(backoffMs(this.#restartCount++, RESTART_MS_MIN, RESTART_MS_MAX), undefined, { signal, ref: false })
        const life = this.#spawn(true)
        this.#life = life
        await life.calls.ask(undefined, 'open')
        if (this.#listener.newLink !== undefined) await life.calls.ask(undefined, 'start')
        if (life.error !== undefined) throw life.error
        void this.#awaitRecovery(life)
        break
      } catch (error) {
        if (systemErrorCode(error) === 'STORE_FENCED') this.#ending.abort(error)
        if (!signal.aborted && !isReported) this.#report(error as Error)
        await this.#endLife(this.#life, error as Error)
      }
    }
    this.#restart = undefined
  }

  /** If this thread fails at its work, it reports that, and its recovery, by itself. */
  async #awaitRecovery({ calls }: Life): Promise<void> {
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
