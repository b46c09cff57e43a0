import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import { performance } from '../../runtime/timers.js'
import type { LogClient } from '../client/log-client.js'

/** A pause lasts as long as the disk has been full, within these limits. A hook's pause and its call must together be shorter than `CONFIRM_MS`. */
const PAUSE_MS_MIN = 1000
const PAUSE_MS_MAX = 20_000
const DELAY_MS_MAX = 600_000
/** Even an empty job takes its slot for about this long, because its start and its outcome are stored. */
const RUN_MS_MIN = 5
/** A disk at its limit is full one moment, and has room the next. */
const WARNING_MS = 600_000
const FAILURES_MAX = 10_000
const LONG_AGO = Number.NEGATIVE_INFINITY

/** By a thread's client: until when any of its workers waits for room. */
const threadsUntilMs = new WeakMap<LogClient, number>()

/** One attempt of a job. */
interface Attempt {
  readonly job: number
  readonly mark: number
  readonly attempt: number
}

/**
 * Paces one worker's jobs and hooks that have met the log's full disk. Such a job is postponed, and does not wait in its slot, because the jobs behind
 * it may be the ones that free space.
 */
export class RoomWait {
  readonly #client: LogClient
  readonly #topic: string
  /** The errors of the failed jobs that were postponed for their dead letters. */
  readonly #failures = new Map<string, { error: unknown }>()
  /** When the disk became full, and when the last pause or delay ends. */
  #sinceMs = 0
  #untilMs = LONG_AGO
  /** When the job that was postponed last is due. */
  #dueMs = LONG_AGO
  #warnedMs = LONG_AGO

  constructor(client: LogClient, topic: string) {
    this.#client = client
    this.#topic = topic
  }

  /** Call when the disk was full. Returns how long to wait before the next try. */
  pauseMs(): number {
    const nowMs = performance.now()
    if (this.#isOver(nowMs)) this.#sinceMs = nowMs
    const pauseMs = Math.min(Math.max(nowMs - this.#sinceMs, PAUSE_MS_MIN), PAUSE_MS_MAX)
    this.#untilMs = Math.max(this.#untilMs, nowMs + pauseMs)
    if (nowMs - this.#warnedMs < WARNING_MS) return pauseMs
    this.#warnedMs = nowMs
    const words = `the disk is full, so a worker of queue ${this.#topic} postpones the jobs, dead letters and hooks that need room, which costs no attempt; free some space`
    emitWarning({ words, code: 'WALRUS_QUEUE_FULL' })
    return pauseMs
  }

  /** Like `pauseMs`, but spreads the jobs out, so that they take at most half of the worker's time. A large backlog would otherwise run without a break. */
  delayMs(ranMs: number, parallel: number): number {
    const nowMs = performance.now()
    const spreadMs = this.#dueMs + (2 * Math.max(ranMs, RUN_MS_MIN)) / Math.max(parallel, 1) - nowMs
    const delayMs = Math.min(Math.max(this.pauseMs(), spreadMs), DELAY_MS_MAX)
    this.#dueMs = nowMs + delayMs
    this.#untilMs = Math.max(this.#untilMs, this.#dueMs)
    return delayMs
  }

  /** Call when a write was refused, and will be repeated within `ms`. A timeout is no such proof, or calls that hang would excuse each other for good. */
  noteRefusal(ms: number): void {
    const untilMs = performance.now() + ms
    if (!this.hasWaitedSince(untilMs)) threadsUntilMs.set(this.#client, untilMs)
  }

  /** Whether anything in this thread has waited for room since then. A call that has timed out may have waited for that. */
  hasWaitedSince(startedMs: number): boolean {
    return (threadsUntilMs.get(this.#client) ?? LONG_AGO) > startedMs
  }

  /** If the job returns to this worker, only its letter is tried again. */
  keepFailure(attempt: Attempt, error: unknown): void {
    if (this.#failures.size < FAILURES_MAX) this.#failures.set(keyOf(attempt), { error })
  }

  takeFailure(attempt: Attempt): { error: unknown } | undefined {
    if (this.#failures.size === 0) return undefined
    // Another worker may have failed the job by now, and it may be here for its `retry`.
    if (this.#isOver(performance.now())) this.#failures.clear()
    const failure = this.#failures.get(keyOf(attempt))
    this.#failures.delete(keyOf(attempt))
    return failure
  }

  #isOver(nowMs: number): boolean {
    return nowMs > this.#untilMs + PAUSE_MS_MAX
  }
}

const keyOf = ({ job, mark, attempt }: Attempt): string => `${job} ${mark} ${attempt}`
