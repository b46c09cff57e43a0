import { processNowMs } from '../../runtime/memory/clock.js'
import { type CrashNotes, NOTE_WORDS, readCrashNotes, shareCrashNotes } from '../../runtime/threads/crash-notes.js'
import { loadModule } from '../../runtime/threads/module-loader.js'
import type { KernelServices } from '../kernel/contract.js'
import type { LaneTransport } from '../transport/lane-transport.js'
import { THREAD_DOORBELL_AT, threadAt } from '../transport/layout.js'
import type { PlaceOptions } from '../transport/system-messages.js'
import { SharedAskFlags } from './ask-flags.js'
import type { Loop } from './loop.js'

/** Thread management. Thread 0 implements it, and other threads delegate to thread 0. */
export interface Threads {
  place(options: PlaceOptions): Promise<number>
  release(thread: number, isNow: boolean): void
  replace(thread: number): Promise<void>
}

export class ThreadServices implements KernelServices {
  readonly outbox: LaneTransport
  readonly askFlags: SharedAskFlags
  readonly #loop: Loop
  readonly #threads: Threads
  readonly #walrus: (() => unknown) | undefined

  constructor(transport: LaneTransport, loop: Loop, threads: Threads, walrus?: () => unknown) {
    this.outbox = transport
    this.askFlags = new SharedAskFlags(transport, loop)
    this.#loop = loop
    this.#threads = threads
    this.#walrus = walrus
    if (transport.thread !== 0) shareCrashNotes(this.#noteWords(transport.thread))
  }

  /** The last words of the first line of the thread's record. */
  #noteWords(thread: number): Int32Array {
    const end = threadAt(thread) + THREAD_DOORBELL_AT
    return this.outbox.memory.words.subarray(end - NOTE_WORDS, end)
  }

  crashNotes(thread: number): CrashNotes {
    return readCrashNotes(this.#noteWords(thread))
  }

  nowMs(): number {
    return processNowMs()
  }

  random(): number {
    return Math.random()
  }

  wantRun(): void {
    this.#loop.wantRun()
  }

  wantRunAt(timeMs: number | undefined): void {
    this.#loop.wantRunIn(timeMs === undefined ? undefined : Math.max(timeMs - processNowMs(), 0))
  }

  keepAlive(isNeeded: boolean): void {
    if (isNeeded) this.#loop.ref()
    else this.#loop.unref()
  }

  async load(url: string): Promise<unknown> {
    this.#loop.stayOpen(true)
    try {
      return await loadModule(url)
    } finally {
      this.#loop.stayOpen(false)
    }
  }

  place(options: PlaceOptions): Promise<number> {
    return this.#threads.place(options)
  }

  releaseThread(thread: number, isNow: boolean): void {
    this.#threads.release(thread, isNow)
  }

  replaceThread(thread: number): Promise<void> {
    return this.#threads.replace(thread)
  }

  walrus(): unknown {
    return this.#walrus?.()
  }
}
