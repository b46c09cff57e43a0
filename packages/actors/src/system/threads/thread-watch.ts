import { ring } from '../../runtime/lanes/doorbell.js'
import { DOORBELL_SLEEPING } from '../../runtime/memory/layout.js'
import { clearTimeout, setTimeout } from '../../runtime/timers.js'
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
const CHECKS_PER_REPORT = 4
const CHECK_MS_MAX = 1_000
/** While all threads are idle, the check interval grows by up to this factor, so that an idle process rarely wakes. */
const IDLE_FACTOR_MAX = 16

interface Seen {
  heartbeat: number
  idleMs: number | undefined
  /** The checks that have found it busy since. They are counted, so that a pause of the whole process is not taken for a blocked thread. */
  checks: number
  isBlocked: boolean
}

/**
 * Detects threads that have work but do not return to their loop, by sampling their turn counters in shared memory. Costs those threads
 * nothing. Runs in thread 0, and does not keep the process alive.
 *
 * A consumer or a timer can block a thread whose actors have no work. So a thread whose event loop has not waited since the last check is
 * rung, and then owes a turn.
 */
export class ThreadWatch {
  readonly #memory: ActorMemory
  readonly #blockedMs: number
  readonly #checkMs: number
  readonly #onChange: (thread: number, isBlocked: boolean) => void
  readonly #threads: () => Iterable<number>
  readonly #idleMsOf: (thread: number) => number | undefined
  readonly #seen = new Map<number, Seen>()
  #timer: NodeJS.Timeout | undefined
  #factor = 1

  /**
   * `threads` returns the threads to check. `onChange` is called once when a thread blocks, and once when it recovers. For `idleMsOf`, see
   * `StartedThread.idleMs`.
   */
  constructor(
    memory: ActorMemory,
    blockedMs: number,
    threads: () => Iterable<number>,
    onChange: (thread: number, isBlocked: boolean) => void,
    idleMsOf: (thread: number) => number | undefined,
  ) {
    this.#memory = memory
    this.#blockedMs = blockedMs
    this.#checkMs = Math.min(blockedMs / CHECKS_PER_REPORT, CHECK_MS_MAX)
    this.#threads = threads
    this.#onChange = onChange
    this.#idleMsOf = idleMsOf
  }

  /** Called when some thread has work. Resumes checking at the full rate. */
  start(): void {
    if (this.#timer !== undefined && this.#factor === 1) return
    clearTimeout(this.#timer)
    this.#factor = 1
    this.#scheduleCheck()
  }

  close(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#seen.clear()
  }

  #scheduleCheck(): void {
    this.#timer = setTimeout(() => this.#checkAll(), this.#checkMs * this.#factor)
    this.#timer.unref()
  }

  #checkAll(): void {
    const threads = new Set(this.#threads())
    for (const thread of this.#seen.keys()) if (!threads.has(thread)) this.#seen.delete(thread)
    let isIdle = true
    for (const thread of threads) if (this.#check(thread)) isIdle = false
    this.#factor = isIdle ? Math.min(this.#factor * 2, IDLE_FACTOR_MAX) : 1
    if (threads.size > 0) this.#scheduleCheck()
    else this.#timer = undefined
  }

  /** Returns whether the thread is active or has pending work. */
  #check(thread: number): boolean {
    const at = threadAt(thread)
    const heartbeat = Atomics.load(this.#memory.words, at + THREAD_HEARTBEAT_AT)
    const seen = this.#seen.get(thread)
    const idleMs = this.#idleMsOf(thread)
    if (idleMs !== undefined && idleMs === seen?.idleMs) ring(this.#memory.words, at + THREAD_DOORBELL_AT)
    const isBusy = this.#isBusy(at)
    if (seen === undefined || !isBusy || seen.heartbeat !== heartbeat) {
      this.#seen.set(thread, { heartbeat, idleMs, checks: 0, isBlocked: false })
      if (seen?.isBlocked) this.#onChange(thread, false)
      return isBusy || seen?.heartbeat !== heartbeat
    }
    seen.idleMs = idleMs
    if (!seen.isBlocked && ++seen.checks * this.#checkMs >= this.#blockedMs) {
      seen.isBlocked = true
      this.#onChange(thread, true)
    }
    return true
  }

  /** Whether the thread is awake or has unread messages. */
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
