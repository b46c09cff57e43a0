// Operations on queues and their jobs. None of them creates a queue.

import type { JobQueue, QueueOptions, QueueStats, Walrus } from '@walrus-log/actors'
import { pushAll, systemErrorCode, WalrusError } from '@walrus-log/core'
import { showJob } from '../records/jobs.js'
import { DETAIL_LENGTH, LIST_LENGTH_MAX, lengthWithin, type ShownJob } from '../records/shown.js'
import * as z from '../schema.js'
import { flag, operation, optionalWhole, text, whole, wholeUpTo } from './operation.js'

type Limit =
  | 'concurrency'
  | 'concurrencyPerTenant'
  | 'ratePerSecond'
  | 'keepMs'
  | 'keepFailedMs'
  | 'keepMax'
  | 'keepBytesMax'

export interface QueueDescription extends Omit<QueueStats, 'workers'> {
  /** A limit that is not set is omitted. */
  limits: Pick<QueueOptions, Limit>
  /** Omitted by a read-only log, which cannot see them. `host` and `pid` are null for a moment after a takeover. */
  workers?: { host: string | null; pid: number | null; parallel: number; running: number }[] | undefined
  /** `id` is null if the job's record is damaged. */
  oldestRunning?: { id: string | null; startedAt: number; host: string | null; pid: number | null } | undefined
  /** Whether adds are refused, because the disk is full. A read-only log does not know. */
  isDiskFull?: boolean | undefined
  /** The jobs that were added below this offset are counted. */
  end: number
  /** When they were counted, on the service's clock. */
  countedAt?: number | undefined
}

const LOOK = { prefersWriter: true } as const
const CHANGE = { isAction: true } as const
const JOB = { queue: text, id: text }
const CLEARABLE = ['waiting', 'delayed', 'done', 'failed', 'cancelled'] as const
/** Each may replay its log. */
const QUEUES_AT_ONCE = 8
const NAMES_SHOWN_MAX = 50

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
  /** Once the list is long, values are cut to previews. With `isBrief`, large jobs shorten the list, because the page asks again every few seconds. */
  jobs: operation(
    LOOK,
    {
      ...{ queue: text, state: z.enum([...CLEARABLE, 'running']), limit: wholeUpTo(10_000, 100) },
      ...{ lengthMax: optionalWhole, isBrief: flag },
    },
    async ({ walrus, signal, decode }, { queue: name, state, limit, lengthMax, isBrief }) => {
      const queue = await existingQueue(walrus, name)
      const jobs: ShownJob[] = []
      let [left, idsLeft] = [LIST_LENGTH_MAX, LIST_LENGTH_MAX]
      for await (const page of queue.pages(state, limit, { signal })) {
        const showing = page.map((sent) => {
          const shown = showJob(queue, queue.storedOf(sent), decode, lengthWithin(left, lengthMax))
          const [id = '', , , input] = sent.record ?? []
          for (const part of [input, ...(Array.isArray(sent.note) ? sent.note : [sent.note])])
            left -= Math.min(part?.length ?? 0, lengthMax ?? 0)
          idsLeft -= id.length
          return shown
        })
        pushAll(jobs, await Promise.all(showing))
        if (isBrief || idsLeft < 0) break
      }
      const { [state]: count } = await queue.counts({ signal })
      return { count: Math.max(count, jobs.length), jobs }
    },
  ),
  job: operation(LOOK, { ...JOB, lengthMax: optionalWhole }, async ({ walrus, signal, decode }, input) => {
    const queue = await existingQueue(walrus, input.queue)
    const stored = await queue.stored(input.id, { signal })
    return stored === undefined ? null : showJob(queue, stored, decode, input.lengthMax ?? DETAIL_LENGTH)
  }),
  cancelJob: operation(CHANGE, JOB, async ({ walrus, signal }, { queue, id }) => ({
    cancelled: await (await existingQueue(walrus, queue)).cancel(id, { signal }),
  })),
  retryJob: operation(CHANGE, JOB, async ({ walrus, signal }, { queue, id }) => ({
    retried: await (await existingQueue(walrus, queue)).retry(id, { signal }),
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
          : queue.clearCounted(state, end, countedAt, { signal })),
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

export async function describeQueue(walrus: Walrus, queue: JobQueue, signal: AbortSignal): Promise<QueueDescription> {
  const { stats, settings, workers, oldestRunning: oldest, seen, nowMs, isDiskFull } = await queue.status({ signal })
  const { host = null, pid = null } = workers.find(({ id }) => id === oldest?.worker) ?? {}
  return {
    ...stats,
    limits: Object.fromEntries(Object.entries(settings).filter(([, limit]) => Number.isFinite(limit))),
    workers: walrus.isReadOnly ? undefined : workers.map(({ id: _id, ...worker }) => worker),
    oldestRunning: oldest ? { id: oldest.id, startedAt: oldest.startedMs, host, pid } : undefined,
    isDiskFull,
    end: seen,
    countedAt: nowMs && Math.floor(nowMs),
  }
}
