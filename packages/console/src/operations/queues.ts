// Operations on queues and their jobs. None of them creates a queue.

import { createHash } from 'node:crypto'
import type { JobQueue, QueueOptions, QueueStats, Walrus } from '@walrus-log/actors'
import { pushAll, systemErrorCode, WalrusError } from '@walrus-log/core'
import { cutError, showJob } from '../records/jobs.js'
import { DETAIL_LENGTH, LIST_LENGTH_MAX, lengthWithin, type ShownJob } from '../records/shown.js'
import * as z from '../schema.js'
import { flag, operation, optionalText, optionalWhole, text, whole, wholeUpTo } from './operation.js'

type Limit =
  | 'concurrency'
  | 'concurrencyPerTenant'
  | 'ratePerSecond'
  | 'keepMs'
  | 'keepFailedMs'
  | 'keepMax'
  | 'keepFailedMax'
  | 'keepBytesMax'

interface RunningJob {
  /** Null if the job's record is damaged. */
  id: string | null
  startedAt: number
  host: string | null
  pid: number | null
  /** How long it has run. */
  seconds?: number
  /** Set if that is unusually long for its queue. */
  isOverlong?: true
}

interface DescribedWorker {
  /** `host` and `pid` are null for a moment after a takeover. */
  host: string | null
  pid: number | null
  /** How many jobs it takes at once. With `workBatch`, those of all its calls count. */
  parallel: number
  running: number
  /** Set if its thread has not answered for at least 5 s. An idle worker is noticed only by repeated descriptions. */
  blockedSeconds?: number
  /** The last error, while every call of its `workBatch` fails. */
  outage?: string
  /** What is full, while its jobs wait for room. */
  shortage?: string
}

/** A queue's attempts by minute. Its service has been counting since `sinceMs`. */
type JobHistory = NonNullable<Awaited<ReturnType<JobQueue['admin']['status']>>['recent']> & { nowMs: number }

export interface QueueDescription extends Omit<QueueStats, 'workers' | 'blockedWorkers' | 'attempts'> {
  /** The attempts of the last hour. From before the start of the queue's service, it has only the jobs that were kept. Omitted by a read-only log. */
  lastHour?: { done: number; failed: number; retried: number } | undefined
  /** When the service began to count, if that was within the last hour. */
  countedSince?: number | undefined
  /** A limit that is not set is omitted. */
  limits: Pick<QueueOptions, Limit>
  /** Omitted by a read-only log, which cannot see them. */
  workers?: DescribedWorker[] | undefined
  oldestRunning?: RunningJob | undefined
  /** The longest duration among the last 100 done jobs. Omitted if none is known. */
  usualSeconds?: number | undefined
  /** The jobs that were added below this offset are counted. */
  end: number
  /** When they were counted, on the service's clock. */
  countedAt?: number | undefined
}

/** The failed jobs whose errors differ only in ids, numbers and addresses. */
interface ErrorGroup {
  /** A hash of `pattern`, which is safe to type into a shell. */
  key: string
  pattern: string
  /** Selects its errors whose ids have no digit, together with `pattern`. */
  variants?: number[] | undefined
  count: number
  firstAt: number
  lastAt: number
  /** One of the jobs. `id` is null if its record is damaged. */
  example: { id: string | null; error: string }
}

export interface QueueFailures {
  count: number
  /** The largest first. */
  groups: ErrorGroup[]
  /** How many jobs are in none of `groups`, because there are too many different errors. */
  others: number
  /** As in a `QueueDescription`. */
  end: number
  countedAt: number
}

const LOOK = { prefersWriter: true } as const
const CHANGE = { isAction: true } as const
const JOB = { queue: text, id: text }
/** From an `ErrorGroup`. */
const GROUP = { pattern: optionalText, variants: z.array(whole).optional() }
const CLEARABLE = ['waiting', 'delayed', 'done', 'failed', 'cancelled'] as const
/** Each may replay its log. */
const QUEUES_AT_ONCE = 8
const NAMES_SHOWN_MAX = 50
const HOUR_MS = 3_600_000
/** A job is overlong after this multiple of `usualSeconds`, but not within a minute, in which a busy host may stall any job. */
const OVERLONG_FACTOR = 3
const OVERLONG_SECONDS_MIN = 60
/** The limit for a queue without `usualSeconds`. */
const OVERLONG_SECONDS_DEFAULT = 300

/**
 * Once the list is long, values are cut to previews. With `isBrief`, large jobs shorten the list, because the page asks again every few seconds.
 * `byTime` orders by the time of the state. `next` and `nextAt` are the `after` and `afterAt` of the next page, if there is one. A selection of the jobs is not counted.
 */
const listJobs = operation(
  LOOK,
  {
    ...{ queue: text, state: z.enum([...CLEARABLE, 'running']), limit: wholeUpTo(10_000, 100) },
    ...{ tenant: optionalText, error: optionalText, ...GROUP },
    ...{ after: optionalWhole, lengthMax: optionalWhole, isBrief: flag },
    ...{ byTime: flag, afterAt: z.number().optional() },
  },
  async ({ walrus, signal, decode }, { queue: name, state, limit, after, afterAt, lengthMax, isBrief, ...choice }) => {
    const { tenant, error, pattern: group, variants, byTime } = choice
    const options = { signal, tenant, error, group, variants, byTime }
    const queue = await existingQueue(walrus, name)
    const jobs: ShownJob[] = []
    let [left, idsLeft] = [LIST_LENGTH_MAX, LIST_LENGTH_MAX]
    let last: { after: number; afterMs: number } | undefined
    for await (const page of queue.admin.pages(state, limit, { ...options, after, afterMs: afterAt })) {
      const showing = page.map((sent) => {
        const shown = showJob(queue, queue.admin.storedOf(sent), decode, lengthWithin(left, lengthMax))
        const [id = '', , , input] = sent.record ?? []
        for (const part of [input, sent.saved, ...(Array.isArray(sent.note) ? sent.note : [sent.note])])
          left -= Math.min(part?.length ?? 0, lengthMax ?? 0)
        idsLeft -= id.length
        last = { after: sent.job, afterMs: sent.timeMs }
        return shown
      })
      pushAll(jobs, await Promise.all(showing))
      if (isBrief || idsLeft < 0) break
    }
    const hasMore = last !== undefined && !(await queue.admin.pages(state, 1, { ...options, ...last }).next()).done
    const count =
      (tenant ?? error ?? group) === undefined
        ? Math.max((await queue.counts({ signal }))[state], jobs.length)
        : undefined
    return {
      count,
      jobs,
      next: hasMore ? last!.after : undefined,
      nextAt: hasMore && byTime ? last!.afterMs : undefined,
    }
  },
)

export const QUEUE_OPERATIONS = {
  queues: operation(LOOK, {}, async ({ walrus, signal }) => {
    const queues: QueueDescription[] = []
    const failures: { queue: string; code: string; error: string }[] = []
    const names = (await queueNames(walrus)).values()
    const work = async (): Promise<void> => {
      for (const queue of names) {
        try {
          queues.push(await describeQueue(walrus, await walrus.queue(queue, { mustExist: true, signal }), signal))
        } catch (error) {
          signal.throwIfAborted()
          const code = systemErrorCode(error)
          if (code !== 'UNKNOWN_TOPIC') failures.push({ queue, code, error: (error as Error).message })
        }
      }
    }
    await Promise.all(Array.from({ length: QUEUES_AT_ONCE }, work))
    return { queues: queues.sort(byName), failures: failures.sort(byName) }
  }),
  queue: operation(LOOK, { queue: text }, async ({ walrus, signal }, { queue }) =>
    describeQueue(walrus, await existingQueue(walrus, queue), signal),
  ),
  /** Null for a read-only log. */
  jobHistory: operation(
    LOOK,
    { queue: text, spanMs: wholeUpTo(24 * HOUR_MS, HOUR_MS) },
    async ({ walrus, signal }, { queue, spanMs }): Promise<JobHistory | null> => {
      const { recent, nowMs } = await (await existingQueue(walrus, queue)).admin.status({ signal, recentMs: spanMs })
      return recent === undefined ? null : { ...recent, nowMs }
    },
  ),
  jobPage: listJobs,
  /** Reads the error of every failed job, so it is too slow to poll. */
  failures: operation(LOOK, { queue: text, tenant: optionalText }, async ({ walrus, signal }, { queue, tenant }) =>
    failuresOf(await existingQueue(walrus, queue), tenant, signal),
  ),
  job: operation(LOOK, { ...JOB, lengthMax: optionalWhole }, async ({ walrus, signal, decode }, input) => {
    const queue = await existingQueue(walrus, input.queue)
    const stored = await queue.admin.stored(input.id, { signal })
    return stored === undefined ? null : showJob(queue, stored, decode, input.lengthMax ?? DETAIL_LENGTH)
  }),
  cancelJob: operation(CHANGE, JOB, async ({ walrus, signal }, { queue, id }) => ({
    cancelled: await (await existingQueue(walrus, queue)).cancel(id, { signal }),
  })),
  retryJob: operation(CHANGE, JOB, async ({ walrus, signal }, { queue, id }) => ({
    retried: await (await existingQueue(walrus, queue)).retry(id, { signal }),
  })),
  /** Counts the jobs of `retryJobs` by an error's text, or with `delayed` those of `retryDelayedJobs`. */
  planRetryJobs: operation(
    LOOK,
    { queue: text, error: optionalText, tenant: optionalText, delayed: flag },
    async ({ walrus, signal }, { queue, ...choice }) => {
      const { count, seen, nowMs } = await (await existingQueue(walrus, queue)).admin.planRetry({ ...choice, signal })
      return { count, end: seen, countedAt: nowMs }
    },
  ),
  /** `end` and `countedAt` are from `failures` or `planRetryJobs`, and spare the jobs that have failed since. */
  retryJobs: operation(
    CHANGE,
    { queue: text, ...GROUP, error: optionalText, tenant: optionalText, end: whole, countedAt: z.number() },
    async ({ walrus, signal }, { queue: name, pattern: group, variants, error, tenant, end, countedAt }) => {
      const queue = await existingQueue(walrus, name)
      return {
        retried: await queue.admin.retryCounted({ group, variants, error, tenant }, end, countedAt, { signal }),
      }
    },
  ),
  /** Takes the jobs that have failed before the call. */
  retryAllJobs: operation(
    CHANGE,
    { queue: text, error: optionalText, tenant: optionalText },
    async ({ walrus, signal }, { queue, ...choice }) => ({
      retried: await (await existingQueue(walrus, queue)).retryAll({ ...choice, signal }),
    }),
  ),
  retryDelayedJob: operation(CHANGE, JOB, async ({ walrus, signal }, { queue, id }) => ({
    retried: await (await existingQueue(walrus, queue)).retry(id, { delayed: true, signal }),
  })),
  retryDelayedJobs: operation(
    CHANGE,
    { queue: text, error: optionalText, tenant: optionalText },
    async ({ walrus, signal }, { queue, ...choice }) => ({
      retried: await (await existingQueue(walrus, queue)).retryAll({ ...choice, delayed: true, signal }),
    }),
  ),
  removeJob: operation(CHANGE, JOB, async ({ walrus, signal }, { queue, id }) => ({
    removed: await (await existingQueue(walrus, queue)).remove(id, { signal }),
  })),
  pauseQueue: operation(CHANGE, { queue: text, isPaused: z.boolean() }, async ({ walrus, signal }, input) => {
    await (await existingQueue(walrus, input.queue))[input.isPaused ? 'pause' : 'resume']({ signal })
    return { isPaused: input.isPaused }
  }),
  /** `end` and `countedAt` are from a description, and spare the jobs that it has not counted in that state. */
  clearQueue: operation(
    CHANGE,
    { queue: text, state: z.enum(CLEARABLE), end: whole.optional(), countedAt: whole.optional() },
    async ({ walrus, signal }, { queue: name, state, end, countedAt = null }) => {
      const queue = await existingQueue(walrus, name)
      return {
        cleared: await (end === undefined
          ? queue.clear(state, { signal })
          : queue.admin.clearCounted(state, end, countedAt, { signal })),
      }
    },
  ),
}

const byName = (one: { queue: string }, other: { queue: string }): number => one.queue.localeCompare(other.queue)

const queueNames = async (walrus: Walrus): Promise<string[]> =>
  (await walrus.topics()).filter(({ owner }) => owner === 'queue').map(({ name }) => name)

/** If there is no such queue, the error lists the queues. */
async function existingQueue(walrus: Walrus, name: string): Promise<JobQueue> {
  try {
    return await walrus.queue(name, { mustExist: true })
  } catch (error) {
    if (!['UNKNOWN_TOPIC', 'TOPIC_MISMATCH', 'INVALID_ARGUMENT'].includes(systemErrorCode(error))) throw error
    const names = await queueNames(walrus)
    if (names.includes(name)) throw error
    const more = names.length > NAMES_SHOWN_MAX ? ` and ${names.length - NAMES_SHOWN_MAX} more` : ''
    const known =
      names.length > 0 ? `there are: ${names.slice(0, NAMES_SHOWN_MAX).join(', ')}${more}` : 'there are none yet'
    throw new WalrusError('UNKNOWN_TOPIC', `there is no queue ${JSON.stringify(name)}; ${known}`)
  }
}

async function failuresOf(queue: JobQueue, tenant: string | undefined, signal: AbortSignal): Promise<QueueFailures> {
  const { groups, others, seen, nowMs } = await queue.admin.failures({ signal, tenant })
  return {
    count: groups.reduce((sum, { count }) => sum + count, others),
    groups: groups.map(({ group, variants, count, firstMs, lastMs, id, error }) => ({
      key: createHash('sha256').update(group).digest('hex').slice(0, 10),
      ...{ pattern: group, variants, count, firstAt: firstMs, lastAt: lastMs, example: { id, error: cutError(error) } },
    })),
    ...{ others, end: seen, countedAt: nowMs },
  }
}

export async function describeQueue(walrus: Walrus, queue: JobQueue, signal: AbortSignal): Promise<QueueDescription> {
  const status = await queue.admin.status({ signal, recentMs: HOUR_MS, probes: true })
  const { attempts: _attempts, blockedWorkers: _blocked, ...stats } = status.stats
  const { recent, settings, workers, oldestRunning: oldest, seen, nowMs, usualMs } = status
  const { host = null, pid = null } = workers.find(({ id }) => id === oldest?.worker) ?? {}
  const sumOf = (field: 'done' | 'failed' | 'retried'): number =>
    recent!.minutes.reduce((sum, minute) => sum + minute[field], 0)
  const usualSeconds = typeof usualMs === 'number' ? usualMs / 1000 : undefined
  const seconds = oldest ? Math.max(nowMs - oldest.startedMs, 0) / 1000 : 0
  const secondsMax =
    usualSeconds === undefined
      ? OVERLONG_SECONDS_DEFAULT
      : Math.max(OVERLONG_FACTOR * usualSeconds, OVERLONG_SECONDS_MIN)
  return {
    ...stats,
    lastHour: recent && { done: sumOf('done'), failed: sumOf('failed'), retried: sumOf('retried') },
    countedSince: recent && recent.sinceMs > nowMs - HOUR_MS ? Math.floor(recent.sinceMs) : undefined,
    limits: Object.fromEntries(Object.entries(settings).filter(([, limit]) => Number.isFinite(limit))),
    workers: walrus.isReadOnly
      ? undefined
      : workers.map(({ id: _id, blockedMs, ...worker }) => ({
          ...worker,
          ...(blockedMs && { blockedSeconds: blockedMs / 1000 }),
        })),
    oldestRunning: oldest
      ? {
          id: oldest.id,
          startedAt: oldest.startedMs,
          host,
          pid,
          seconds,
          ...(seconds > secondsMax && { isOverlong: true }),
        }
      : undefined,
    usualSeconds,
    end: seen,
    countedAt: nowMs && Math.floor(nowMs),
  }
}
