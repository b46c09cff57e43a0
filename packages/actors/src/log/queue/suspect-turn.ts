// A crash ends all jobs of a thread, and often of its process. So a process runs one suspect at a time, whatever their queues, and its workers start
// no other job meanwhile. The workers of one thread stand in a line, and the threads compete for a word in shared memory.
//
// The other workers wait only briefly, because the suspect may need them. If it crashes after that, it gets a last chance, for which they wait longer.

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
/** A thread changes the word more often than this while it pauses the others, unless it is blocked. */
const PAUSE_MS_MAX = 2 * EXCLUSION_MS_MAX
/** The service is told this long before other jobs start beside a suspect, so that it has stored that when one of them crashes. */
const NOTICE_MS = 5000
/** Threads do not notify each other. */
const POLL_MS = 100
const NEVER = Number.POSITIVE_INFINITY

/** A worker, as the turn sees it. */
export interface Contender {
  /** See `WorkerWords`. */
  readonly wordAt: number
  /** Until when its own running jobs delay its suspect. */
  busyUntilMs(): number
  /** The answers of `mayStart`, `mayStartSuspect` and `isBeside` may have changed. */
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
  /** How long the other workers wait for their jobs to finish, and again for the suspect. */
  #limitMs = EXCLUSION_MS_MAX
  #isBeside = false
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

  /** See `TakeRequest`. */
  isBeside(worker: Contender): boolean {
    return this.#isBeside && this.#line[0] === worker
  }

  request(worker: Contender): void {
    if (!this.#line.includes(worker) && this.#line.push(worker) === 1) this.#update()
  }

  /** Call just before the suspect starts. Returns false if it must not, because the others have yet to wait longer for it. */
  begin(isLastChance: boolean): boolean {
    const isEarly = isLastChance && this.#limitMs < TURN_MS_MAX && this.#words.hasCallsBeside(this.#line[0].wordAt)
    this.#limitMs = isLastChance ? TURN_MS_MAX : EXCLUSION_MS_MAX
    if (!isEarly) this.#phase = 'running'
    this.#startedMs = performance.now()
    this.#update()
    return !isEarly
  }

  /** Takes the worker out of the line. With `isAgain`, it goes to the end. */
  release(worker: Contender, isAgain = false): void {
    const at = this.#line.indexOf(worker)
    if (at >= 0) this.#line.splice(at, 1)
    if (isAgain) this.#line.push(worker)
    if (at === 0) {
      this.#phase = 'waiting'
      this.#limitMs = EXCLUSION_MS_MAX
      this.#isBeside = false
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
    if (this.#phase === 'running') return this.#whileRunning(nowMs)
    if (first === undefined) {
      this.#streakMs = NEVER
      this.#pausedMs = NEVER
      this.#words.releaseTurn(this.#client)
      return NEVER
    }
    this.#phase = 'waiting'
    this.#isBeside = false
    // The suspect has not come, as in an outage.
    if (nowMs >= this.#pausedMs + this.#limitMs + EXCLUSION_MS_MAX) {
      this.#limitMs = EXCLUSION_MS_MAX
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
    const hasCalls = this.#words.hasCallsBeside(first.wordAt)
    if (hasCalls && nowMs < this.#pausedMs + this.#limitMs) return nowMs + POLL_MS
    this.#phase = 'ready'
    this.#isBeside = hasCalls || this.#words.callsOf(first.wordAt) > 0
    return Math.min(this.#pausedMs + this.#limitMs, nowMs) + EXCLUSION_MS_MAX
  }

  #whileRunning(nowMs: number): number {
    const untilMs = this.#startedMs + this.#limitMs
    const noticeMs = untilMs - NOTICE_MS
    this.#isBeside ||= nowMs >= noticeMs && this.#words.hasWorkersBeside(this.#line[0].wordAt)
    if (nowMs >= untilMs) {
      this.#resumeOthers()
      return NEVER
    }
    this.#acquire(true)
    return nowMs < noticeMs ? Math.min(noticeMs, nowMs + EXCLUSION_MS_MAX) : untilMs
  }

  /** A thread that keeps the word unchanged for too long may be blocked, and loses it. */
  #acquire(pauses: boolean): boolean {
    const { turn } = this.#words
    const holder = holderOf(turn)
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
