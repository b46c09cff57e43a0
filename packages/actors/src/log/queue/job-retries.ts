import { pushAll, unlessAborted } from '@walrus-log/core'
import { loadLater } from '../../runtime/load-part.js'
import { type CallOptions, signalOf } from '../common/call-options.js'
import { readOnlyError } from '../common/errors.js'
import type { Topic } from '../topic.js'
import type { FailureFilter, QueueAnswer, QueueOperation, SentJob } from './protocol/messages.js'
import { ask, change, checkId, jobPages, PAGE_JOBS } from './queue-calls.js'
import type { QueueClient } from './queue-client.js'
import { checkRetryAllOptions, checkRetryOptions, type JobsOptions, type RetryJobOptions } from './queue-options.js'
import type { MarkedJob, RetriedLetters } from './retried-letters.js'
import { hashOfId } from './service/job-table.js'

/**
 * Retries jobs on request. `JobQueue` documents the calls. It owns the search for those jobs' dead letters, which is loaded only if the queue has any.
 *
 * Invariant: the letters' ends are read before a job is retried, so the letter of a later failure is never discarded.
 */
export class JobRetries {
  readonly #parts: Topic['parts']
  readonly #service: QueueClient
  #letters: RetriedLetters | undefined

  constructor(parts: Topic['parts'], service: QueueClient) {
    this.#parts = parts
    this.#service = service
  }

  async retry(id: string, given: RetryJobOptions): Promise<boolean> {
    const { delayed, ...options } = checkRetryOptions(given)
    const sent = await change(this.#service, { op: 'get', id: checkId(id) }, options)
    if (delayed) return sent?.state === 'delayed' && (await this.#retryDelayed([sent], options)) > 0
    if (sent?.state !== 'failed' && sent?.state !== 'cancelled') return false
    const { job, timeMs } = sent
    return this.#discardingLetters(options, async (retried) => {
      const isRetried = await this.#retry<'retry'>({ op: 'retry', id, job, timeMs, mayWait: true }, options)
      if (isRetried) retried.push([job, hashOfId(id)[0]])
      return isRetried
    })
  }

  async retryAll(options: JobsOptions & RetryJobOptions): Promise<number> {
    const { signal, delayed, ...filter } = checkRetryAllOptions(options)
    if (delayed) return this.#retryAllDelayed({ ...filter, signal })
    const { seen, nowMs } = await change(this.#service, { op: 'status' }, { signal })
    return this.retryCounted(filter, seen, nowMs, { signal })
  }

  /** Retries only jobs that had failed at an earlier status. `before` and `countedMs` are its `seen` and `nowMs`. */
  retryCounted(filter: FailureFilter, before: number, countedMs: number, options?: CallOptions): Promise<number> {
    return this.#discardingLetters(options, async (retried) => {
      let total = 0
      let after: number | null = null
      do {
        const request: QueueOperation<'retryAll'> = {
          ...filter,
          op: 'retryAll',
          before,
          countedMs,
          limit: PAGE_JOBS,
          after,
        }
        const page = await this.#retry<'retryAll'>(request, options)
        total += page.count
        pushAll(retried, page.jobs ?? [])
        after = page.after
      } while (after !== null)
      return total
    })
  }

  /** Discards the dead letters of the jobs that `retry` adds to its argument, even if it then rejects. */
  async #discardingLetters<Result>(
    options: CallOptions | undefined,
    retry: (retried: MarkedJob[]) => Promise<Result>,
  ): Promise<Result> {
    const { letterTopics } = await change(this.#service, { op: 'settings' }, options)
    if (letterTopics === undefined) return retry([])
    const { RetriedLetters } = await loadLater(() => import('./retried-letters.js'))
    this.#letters ??= new RetriedLetters(this.#parts)
    const ends = await unlessAborted(signalOf(options), this.#letters.endsOf(letterTopics))
    const retried: MarkedJob[] = []
    try {
      return await retry(retried)
    } finally {
      await unlessAborted(signalOf(options), this.#letters.discard(ends, retried))
    }
  }

  /** Repeats the request for as long as it waits for `onFailed`. */
  async #retry<Op extends 'retry' | 'retryAll'>(
    operation: QueueOperation<Op> & { op: Op },
    options: CallOptions | undefined,
  ): Promise<Exclude<QueueAnswer<Op>, 'again'>> {
    for (;;) {
      const answer = await change<Op>(this.#service, { ...operation }, options)
      if (answer !== 'again') return answer as Exclude<QueueAnswer<Op>, 'again'>
    }
  }

  #retryDelayed(sent: readonly SentJob[], options: CallOptions | undefined): Promise<number> {
    const jobs = sent.map(({ job, timeMs }): [number, number] => [job, timeMs])
    return change(this.#service, { op: 'retryDelayed', jobs }, options)
  }

  async #retryAllDelayed(options: JobsOptions): Promise<number> {
    const { signal } = options
    if (this.#service.client.isReadOnly) throw readOnlyError('changing a queue')
    let total = 0
    const { seen } = await ask(this.#service, { op: 'counts' }, { signal })
    for await (const tried of this.#delayedAfterAttempt(seen, options))
      total += await this.#retryDelayed(tried, { signal })
    return total
  }

  /** Counts the jobs that `retryAll` would take now. `seen` and `nowMs` are for `retryCounted`. */
  async plan(options: JobsOptions & RetryJobOptions): Promise<{ count: number; seen: number; nowMs: number }> {
    const { delayed, ...choice } = checkRetryAllOptions(options)
    const { seen, nowMs } = await ask(this.#service, { op: 'status' }, { signal: choice.signal })
    let count = 0
    if (delayed) for await (const page of this.#delayedAfterAttempt(seen, choice)) count += page.length
    else
      for await (const page of jobPages(this.#service, 'failed', Number.POSITIVE_INFINITY, choice))
        count += page.filter(({ timeMs }) => timeMs <= nowMs).length
    return { count, seen, nowMs }
  }

  /** Yields the delayed jobs below `seen` that have a failed attempt or are suspects. */
  async *#delayedAfterAttempt(seen: number, options: JobsOptions): AsyncGenerator<SentJob[], void, undefined> {
    for await (const page of jobPages(this.#service, 'delayed', Number.POSITIVE_INFINITY, options)) {
      const tried = page.filter(({ job, attempts, crashes = 0 }) => job < seen && attempts + crashes > 0)
      if (tried.length > 0) yield tried
      if (page.at(-1)!.job >= seen) break
    }
  }
}
