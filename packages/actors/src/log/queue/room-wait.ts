import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import { performance } from '../../runtime/timers.js'
import type { LogClient } from '../client/log-client.js'
import { areNodesFull } from '../client/outages.js'
import type { SentStatus } from './protocol/messages.js'
import type { QueueClient } from './queue-client.js'

/** A pause lasts as long as the disk has been full, within these limits. A hook's pause and its call must together be shorter than `CONFIRM_MS`. */
const PAUSE_MS_MIN = 1000
const PAUSE_MS_MAX = 20_000
const DELAY_MS_MAX = 600_000
/** Even an empty job takes its slot for about this long, because its start and its outcome are stored. */
const RUN_MS_MIN = 5
/** A disk at its limit is full one moment, and has room the next. */
const WARNING_MS = 600_000
const POSTPONED_MAX = 10_000
const LONG_AGO = Number.NEGATIVE_INFINITY

/** By a thread's client: until when any of its workers waits for room. */
const threadsUntilMs = new WeakMap<LogClient, number>()

/** One attempt of a job. */
interface Attempt {
  readonly job: number
  readonly mark: number
  readonly attempt: number
}

/** What a worker remembers of a postponed job. */
interface Postponed {
  /** Set if the job has failed, so that only its dead letter is tried again. */
  readonly failure: { error: unknown } | undefined
}

/**
 * Paces one worker's jobs and hooks that have met the log's full disk. Such a job is postponed, and does not wait in its slot, because the jobs behind
 * it may be the ones that free space.
 */
export class RoomWait {
  readonly #service: QueueClient
  readonly #postponed = new Map<string, Postponed>()
  /** When the disk became full, and when the last pause or delay ends. */
  #sinceMs = 0
  #untilMs = LONG_AGO
  /** When the job that was postponed last is due. */
  #dueMs = LONG_AGO
  #warnedMs = LONG_AGO
  /** Jobs that ask together share a request. */
  #asking: Promise<SentStatus | undefined> | undefined

  constructor(service: QueueClient) {
    this.#service = service
  }

  /** Call when the disk was full. Returns how long to wait before the next try. */
  pauseMs(): number {
    const nowMs = performance.now()
    if (this.#isOver(nowMs)) this.#sinceMs = nowMs
    const pauseMs = Math.min(Math.max(nowMs - this.#sinceMs, PAUSE_MS_MIN), PAUSE_MS_MAX)
    this.#untilMs = Math.max(this.#untilMs, nowMs + pauseMs)
    if (nowMs - this.#warnedMs < WARNING_MS) return pauseMs
    this.#warnedMs = nowMs
    const words = `a topic with bufferBytes or the disk is full, so a worker of queue ${this.#service.place.config.name} postpones the jobs, dead letters and hooks that need room, which costs no attempt; free some space, or let that topic's groups catch up`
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
    if (!this.hasWaitedSince(untilMs)) threadsUntilMs.set(this.#service.client, untilMs)
  }

  /** Whether anything in this thread has waited for room since then. A call that has timed out may have waited for that. */
  hasWaitedSince(startedMs: number): boolean {
    return (threadsUntilMs.get(this.#service.client) ?? LONG_AGO) > startedMs
  }

  /** Like `hasWaitedSince`, but also asks the service, because the call may have waited for another thread or process. Never rejects. */
  async wasFullSince(startedMs: number): Promise<boolean> {
    if (this.hasWaitedSince(startedMs)) return true
    return (await this.#status())?.isDiskFull === true || areNodesFull(this.#service.client)
  }

  #status(): Promise<SentStatus | undefined> {
    this.#asking ??= this.#service
      .ask({ op: 'status' })
      .catch(() => undefined)
      .finally(() => {
        this.#asking = undefined
      })
    return this.#asking
  }

  keep(attempt: Attempt, postponed: Postponed): void {
    if (this.#postponed.size < POSTPONED_MAX) this.#postponed.set(keyOf(attempt), postponed)
  }

  take(attempt: Attempt): Postponed | undefined {
    if (this.#postponed.size === 0) return undefined
    // Another worker may have failed the job by now, and it may be here for its `retry`.
    if (this.#isOver(performance.now())) this.#postponed.clear()
    const postponed = this.#postponed.get(keyOf(attempt))
    this.#postponed.delete(keyOf(attempt))
    return postponed
  }

  #isOver(nowMs: number): boolean {
    return nowMs > this.#untilMs + PAUSE_MS_MAX
  }
}

const keyOf = ({ job, mark, attempt }: Attempt): string => `${job} ${mark} ${attempt}`
