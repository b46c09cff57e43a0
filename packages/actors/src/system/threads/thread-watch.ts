import { DOORBELL_SLEEPING } from '../../runtime/memory/layout.js'
import { clearTimeout, performance, setTimeout } from '../../runtime/timers.js'
import type { ActorMemory } from '../transport/actor-memory.js'
import {
  THREAD_BIT_WORDS,
  THREAD_DOORBELL_AT,
  THREAD_HEARTBEAT_AT,
  THREAD_READY_AT,
  THREAD_RUNNING,
  THREAD_STATE_AT,
  threadAt,
} from '../transport/layout.js'

/** How long a thread may go without a turn before it is reported, in milliseconds. */
export const BLOCKED_MS_DEFAULT = 5_000
const LOOKS_PER_REPORT = 4
const LOOK_MS_MAX = 1_000
/** While nothing happens anywhere, looks become rarer, up to this many times as rare: an idle process stays asleep. */
const IDLE_FACTOR_MAX = 16

interface Seen {
  heartbeat: number
  sinceMs: number
  isBlocked: boolean
}

/**
 * Sees which threads do not come round their loop though they have something to do: each counts its turns in shared
 * memory. Costs those threads nothing. Runs in thread 0, and keeps no process alive.
 */
export class ThreadWatch {
  readonly #memory: ActorMemory
  readonly #blockedMs: number
  readonly #lookMs: number
  readonly #onChange: (thread: number, isBlocked: boolean) => void
  readonly #threads: () => Iterable<number>
  readonly #seen = new Map<number, Seen>()
  #timer: NodeJS.Timeout | undefined
  #factor = 1

  /** `threads`: those that are to be looked at. `onChange` is called once when a thread is blocked, and when it goes on. */
  constructor(
    memory: ActorMemory,
    blockedMs: number,
    threads: () => Iterable<number>,
    onChange: (thread: number, isBlocked: boolean) => void,
  ) {
    this.#memory = memory
    this.#blockedMs = blockedMs
    this.#lookMs = Math.min(blockedMs / LOOKS_PER_REPORT, LOOK_MS_MAX)
    this.#threads = threads
    this.#onChange = onChange
  }

  /** Some thread has something to do. */
  start(): void {
    if (this.#timer !== undefined && this.#factor === 1) return
    clearTimeout(this.#timer)
    this.#factor = 1
    this.#lookLater()
  }

  close(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#seen.clear()
  }

  #lookLater(): void {
    this.#timer = setTimeout(() => this.#look(), this.#lookMs * this.#factor)
    this.#timer.unref()
  }

  #look(): void {
    const nowMs = performance.now()
    const threads = new Set(this.#threads())
    for (const thread of this.#seen.keys()) if (!threads.has(thread)) this.#seen.delete(thread)
    let isIdle = true
    for (const thread of threads) if (this.#lookAt(thread, nowMs)) isIdle = false
    this.#factor = isIdle ? Math.min(this.#factor * 2, IDLE_FACTOR_MAX) : 1
    if (threads.size > 0) this.#lookLater()
    else this.#timer = undefined
  }

  /** Returns whether it does something, or should. */
  #lookAt(thread: number, nowMs: number): boolean {
    const at = threadAt(thread)
    const heartbeat = Atomics.load(this.#memory.words, at + THREAD_HEARTBEAT_AT)
    const seen = this.#seen.get(thread)
    const isBusy = this.#isBusy(at)
    if (seen === undefined || !isBusy || seen.heartbeat !== heartbeat) {
      this.#seen.set(thread, { heartbeat, sinceMs: nowMs, isBlocked: false })
      if (seen?.isBlocked) this.#onChange(thread, false)
      return isBusy || seen?.heartbeat !== heartbeat
    }
    if (!seen.isBlocked && nowMs - seen.sinceMs >= this.#blockedMs) {
      seen.isBlocked = true
      this.#onChange(thread, true)
    }
    return true
  }

  /** It is awake, or has been rung. */
  #isBusy(at: number): boolean {
    const { words } = this.#memory
    if (Atomics.load(words, at + THREAD_STATE_AT) !== THREAD_RUNNING) return false
    if (Atomics.load(words, at + THREAD_DOORBELL_AT) !== DOORBELL_SLEEPING) return true
    for (let word = 0; word < THREAD_BIT_WORDS; word++) {
      if (Atomics.load(words, at + THREAD_READY_AT + word) !== 0) return true
    }
    return false
  }
}
