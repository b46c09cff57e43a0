// A crash ends all jobs of a thread, and often of its process. So a process runs one suspect at a time, whatever their queues, and its workers start
// no other job meanwhile. The workers of one thread stand in a line, and the threads compete for a word in shared memory.

import type { Timer } from '@walrus-log/core'
import { after, performance } from '../../runtime/timers.js'
import type { LogClient } from '../client/log-client.js'
import { holderOf, isPausing, WorkerWords } from '../common/worker-words.js'
import { EXCLUSION_MS_MAX } from '../groups/each/each-exclusion.js'

/**
 * How long a job without `timeoutMs` delays its own worker's suspect, and how long such a suspect keeps the turn. The next one may crash the thread
 * and so fail both, which is why this is longer than most jobs. But a failed job is reported and can be retried, whereas the jobs behind one that
 * hangs would wait unnoticed.
 */
export const TURN_MS_MAX = 10 * 60_000
/** A thread that has spent this long on suspects rests, so that other jobs can start. */
const STREAK_MS_MAX = 2 * EXCLUSION_MS_MAX
const REST_MS = 10_000
/** The other workers wait for at most this long at a time. */
const PAUSE_MS_MAX = STREAK_MS_MAX + EXCLUSION_MS_MAX
/** Threads do not notify each other. */
const POLL_MS = 100
const NEVER = Number.POSITIVE_INFINITY

/** A worker, as the turn sees it. */
export interface Contender {
  /** See `WorkerWords`. */
  readonly wordAt: number
  /** Until when its own running jobs delay its suspect. */
  busyUntilMs(): number
  /** The answers of `mayStart` and `mayStartSuspect` may have changed. */
  onTurn(): void
}

/**
 * `waiting`: for a rest, or for another thread. `draining`: for the first worker's own jobs. `excluding`: for the other workers' jobs. `ready`: for
 * the suspect. `running`: until its outcome is stored.
 */
type Phase = 'waiting' | 'draining' | 'excluding' | 'ready' | 'running'

/** By a thread's client, so that each simulated thread has its own. */
const turns = new WeakMap<LogClient, SuspectTurn>()

/** Decides which of a thread's workers may start a suspect, and which may start other jobs. */
export class SuspectTurn {
  readonly #words: WorkerWords
  readonly #client: number
  readonly #workers = new Set<Contender>()
  /** The workers whose queues have suspects. The phase is that of the first. */
  readonly #line: Contender[] = []
  #phase: Phase = 'waiting'
  #timer: Timer | undefined
  #pollTimer: Timer | undefined
  /** Since when this thread has been busy with suspects, since when it has paused the other workers, and since when the suspect runs. */
  #streakMs = NEVER
  #pausedMs = NEVER
  #startedMs = NEVER
  #restUntilMs = 0
  /** Another thread's turn, and when this thread first saw it. */
  #seenTurn = 0
  #seenMs = 0

  private constructor(client: LogClient) {
    this.#words = new WorkerWords(client.memory.words)
    this.#client = client.client
  }

  static of(client: LogClient): SuspectTurn {
    const turn = turns.get(client) ?? new SuspectTurn(client)
    turns.set(client, turn)
    return turn
  }

  join(worker: Contender): void {
    this.#workers.add(worker)
  }

  /** The worker keeps its place in the line. */
  leave(worker: Contender): void {
    this.#workers.delete(worker)
    this.onReturned()
  }

  /** Whether the worker may start a job that is no suspect. Count the call before asking, or another thread may overlook it. */
  mayStart(worker: Contender): boolean {
    if (this.#pausedMs < NEVER || (this.#phase !== 'waiting' && this.#line[0] === worker)) return false
    const { turn } = this.#words
    if (!isPausing(turn) || this.#ageMs(turn) >= PAUSE_MS_MAX) return true
    this.#pollTimer ??= after(POLL_MS, () => {
      this.#pollTimer = undefined
      this.#notify()
    })
    return false
  }

  mayStartSuspect(worker: Contender): boolean {
    return this.#phase === 'ready' && this.#line[0] === worker
  }

  request(worker: Contender): void {
    if (!this.#line.includes(worker) && this.#line.push(worker) === 1) this.#update()
  }

  /** Call when the suspect starts. */
  begin(): void {
    this.#phase = 'running'
    this.#startedMs = performance.now()
    this.#update()
  }

  /** Takes the worker out of the line. With `isAgain`, it goes to the end. */
  release(worker: Contender, isAgain = false): void {
    const at = this.#line.indexOf(worker)
    if (at >= 0) this.#line.splice(at, 1)
    if (isAgain) this.#line.push(worker)
    if (at === 0) {
      this.#phase = 'waiting'
      if (this.#line.length > 0 && performance.now() - this.#streakMs >= STREAK_MS_MAX) this.#beginRest()
    }
    if (at === 0 || (isAgain && this.#line.length === 1)) this.#update()
  }

  /** Call if the worker's queue has suspects, but does not hand one out. */
  rest(worker: Contender): void {
    this.#beginRest()
    this.release(worker, true)
  }

  #beginRest(): void {
    this.#restUntilMs = performance.now() + REST_MS
    this.#streakMs = NEVER
  }

  /** Call when a handler has returned. */
  onReturned(): void {
    if (this.#phase === 'draining' || this.#phase === 'excluding') this.#update()
  }

  readonly #update = (): void => {
    const nowMs = performance.now()
    const nextMs = this.#advance(nowMs)
    this.#timer?.cancel()
    this.#timer = nextMs === NEVER ? undefined : after(Math.ceil(nextMs - nowMs), this.#update)
    this.#notify()
  }

  #notify(): void {
    for (const worker of this.#workers) worker.onTurn()
  }

  /** Returns when to look again. */
  #advance(nowMs: number): number {
    const [first] = this.#line
    if (this.#phase === 'running') {
      const untilMs = this.#startedMs + EXCLUSION_MS_MAX
      if (nowMs >= untilMs) this.#resumeOthers()
      return nowMs < untilMs ? untilMs : NEVER
    }
    if (first === undefined) {
      this.#streakMs = NEVER
      this.#pausedMs = NEVER
      this.#words.releaseTurn(this.#client)
      return NEVER
    }
    this.#phase = 'waiting'
    // The suspect has not come, as in an outage.
    if (nowMs >= this.#pausedMs + STREAK_MS_MAX) {
      this.#beginRest()
      this.#line.push(this.#line.shift()!)
    }
    // It keeps the word meanwhile, or another thread would prolong the pause.
    if (nowMs < this.#restUntilMs) {
      this.#resumeOthers()
      return this.#restUntilMs
    }
    const busyUntilMs = first.busyUntilMs()
    const pauses = nowMs >= busyUntilMs
    if (!this.#acquire(pauses)) {
      this.#pausedMs = NEVER
      return nowMs + POLL_MS
    }
    this.#streakMs = Math.min(this.#streakMs, nowMs)
    this.#pausedMs = pauses ? Math.min(this.#pausedMs, nowMs) : NEVER
    this.#phase = pauses ? 'excluding' : 'draining'
    if (!pauses) return busyUntilMs
    if (nowMs < this.#pausedMs + EXCLUSION_MS_MAX && this.#words.hasCallsBeside(first.wordAt)) return nowMs + POLL_MS
    this.#phase = 'ready'
    return this.#pausedMs + STREAK_MS_MAX
  }

  /** A thread that keeps the word unchanged for too long may be blocked, and loses it. */
  #acquire(pauses: boolean): boolean {
    const { turn } = this.#words
    const holder = holderOf(turn)
    if (holder === this.#client && isPausing(turn) === pauses) return true
    const isFree = holder < 0 || holder === this.#client || this.#ageMs(turn) >= TURN_MS_MAX
    return isFree && this.#words.changeTurn(turn, this.#client, pauses)
  }

  #resumeOthers(): void {
    const { turn } = this.#words
    this.#pausedMs = NEVER
    if (holderOf(turn) === this.#client && isPausing(turn)) this.#words.changeTurn(turn, this.#client, false)
  }

  #ageMs(turn: number): number {
    if (turn !== this.#seenTurn) [this.#seenTurn, this.#seenMs] = [turn, performance.now()]
    return performance.now() - this.#seenMs
  }
}
