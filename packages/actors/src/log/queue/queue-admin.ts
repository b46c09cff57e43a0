import type { CallOptions } from '../common/call-options.js'
import { queueStatsOf } from '../stats/queue-stats.js'
import type { QueueStats } from '../stats/stats.js'
import type { ValueCodec } from '../values/codec.js'
import type { JobRetries } from './job-retries.js'
import { type StoredJob, storedJobOf } from './job-values.js'
import type {
  FailureFilter,
  FailureGroup,
  JobState,
  ListedState,
  QueueAnswer,
  QueueCalls,
  SentJob,
  SentStatus,
} from './protocol/messages.js'
import { ask, clearAll, isId, jobPages, PAGE_JOBS, type PageOptions } from './queue-calls.js'
import type { QueueClient } from './queue-client.js'
import { checkJobsOptions, type JobsOptions, type RetryJobOptions } from './queue-options.js'
import { FailureGroups } from './service/error-groups.js'

/** The calls on a queue that only the console and the command make, as `JobQueue.admin`. They are not public. */
export class QueueAdmin {
  readonly #service: QueueClient
  readonly #codec: ValueCodec
  readonly #retries: JobRetries

  constructor(service: QueueClient, codec: ValueCodec, retries: JobRetries) {
    this.#service = service
    this.#codec = codec
    this.#retries = retries
  }

  async status({
    recentMs,
    probes,
    signal,
  }: CallOptions & QueueCalls['status'][0] = {}): Promise<SentStatus & { stats: QueueStats }> {
    const status = await ask(this.#service, { op: 'status', recentMs, probes }, { signal })
    return { ...status, stats: queueStatsOf(this.#service.place.config.name, status, Date.now()) }
  }

  /** Like `JobQueue.get`, but no id is invalid. */
  async stored(id: string, options?: CallOptions): Promise<StoredJob | undefined> {
    const sent = await this.sent(id, options)
    return sent === null ? undefined : storedJobOf(this.#codec, sent, id)
  }

  /** The job with this id, as `pages` would yield it. */
  async sent(id: string, options?: CallOptions): Promise<SentJob | null> {
    return isId(id) ? ask(this.#service, { op: 'get', id }, options) : null
  }

  /** Decodes a job from `pages`. */
  storedOf(sent: SentJob): StoredJob {
    return storedJobOf(this.#codec, sent)
  }

  /** Whether the record that was just appended at this offset became a job. Undefined if that is not known. */
  isNew(offset: number): Promise<boolean | undefined> {
    return this.#service.isNew(offset)
  }

  /** Groups the failed jobs by their errors, with the largest group first. `others` counts those for which there were too many groups. */
  async failures(
    options: Omit<JobsOptions, 'error'> = {},
  ): Promise<{ groups: FailureGroup[]; others: number; seen: number; nowMs: number }> {
    const { tenant, signal } = checkJobsOptions(options)
    const { seen, nowMs } = await ask(this.#service, { op: 'status' }, { signal })
    const count = async (groups: FailureGroups): Promise<FailureGroups> => {
      let after: number | null = null
      do {
        const request = { op: 'failures', tenant, limit: PAGE_JOBS, after } as const
        const page: QueueAnswer<'failures'> = await ask(this.#service, request, { signal })
        for (const part of page.groups) groups.add(part)
        after = page.after
      } while (after !== null)
      return groups
    }
    const first = await count(new FailureGroups())
    const { frequent } = first.omitted
    const groups = frequent.size === 0 ? first : await count(new FailureGroups(frequent))
    return { ...groups.finish(), seen, nowMs }
  }

  /** See `jobPages`. */
  pages(state: ListedState, limit: number, options?: PageOptions): AsyncGenerator<SentJob[], void, undefined> {
    return jobPages(this.#service, state, limit, options)
  }

  /** See `JobRetries.plan`. */
  planRetry(options: JobsOptions & RetryJobOptions): ReturnType<JobRetries['plan']> {
    return this.#retries.plan(options)
  }

  /** See `JobRetries`. */
  retryCounted(filter: FailureFilter, before: number, countedMs: number, options?: CallOptions): Promise<number> {
    return this.#retries.retryCounted(filter, before, countedMs, options)
  }

  /** Removes only jobs that an earlier status has counted in this state. `before` and `countedMs` are its `seen` and `nowMs`. */
  clearCounted(
    state: Exclude<JobState, 'running'>,
    before: number,
    countedMs: number | null,
    options?: CallOptions,
  ): Promise<number> {
    return clearAll(this.#service, { op: 'clearCounted', state, before, countedMs }, options)
  }
}
