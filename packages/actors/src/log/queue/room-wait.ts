import { performance } from '../../runtime/timers.js'
import { areNodesFull } from '../client/outages.js'
import { RoomPacer } from '../handlers/room-pacer.js'
import type { SentStatus } from './protocol/messages.js'
import type { QueueClient } from './queue-client.js'

const DELAY_MS_MAX = 600_000
/** Even an empty job takes its slot for about this long, because its start and its outcome are stored. */
const RUN_MS_MIN = 5
const POSTPONED_MAX = 10_000

/** One attempt of a job. */
interface Attempt {
  readonly job: number
  readonly mark: number
  readonly attempt: number
}

/** What a worker remembers of a postponed job. */
interface Postponed {
  /** The error that has postponed it. */
  readonly refusal: unknown
  /** Set if the job has failed, so that only its dead letter is tried again. */
  readonly failure: { error: unknown } | undefined
}

/**
 * Paces one worker's jobs and hooks that have met the log's full disk. Such a job is postponed, and does not wait in its slot, because the jobs behind
 * it may be the ones that free space.
 */
export class RoomWait extends RoomPacer {
  readonly #service: QueueClient
  readonly #postponed = new Map<string, Postponed>()
  /** When the job that was postponed last is due. */
  #dueMs = Number.NEGATIVE_INFINITY
  /** Jobs that ask together share a request. */
  #asking: Promise<SentStatus | undefined> | undefined

  constructor(service: QueueClient) {
    super(service.client, `a worker of queue ${service.place.config.name}`, 'WALRUS_QUEUE_FULL')
    this.#service = service
  }

  /** Like `delayMs`, but spreads the jobs out, so that they take at most half of the worker's time. A large backlog would otherwise run without a break. */
  spreadDelayMs(error: unknown, ranMs: number, parallel: number): number {
    const nowMs = performance.now()
    const spreadMs = this.#dueMs + (2 * Math.max(ranMs, RUN_MS_MIN)) / Math.max(parallel, 1) - nowMs
    const delayMs = this.delayMs(error, Math.min(spreadMs, DELAY_MS_MAX))
    this.#dueMs = nowMs + delayMs
    return delayMs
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
    if (this.isQuiet) this.#postponed.clear()
    const postponed = this.#postponed.get(keyOf(attempt))
    this.#postponed.delete(keyOf(attempt))
    return postponed
  }
}

const keyOf = ({ job, mark, attempt }: Attempt): string => `${job} ${mark} ${attempt}`
