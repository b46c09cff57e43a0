import { randomUUID } from 'node:crypto'
import {
  checkName,
  invalidOption,
  RECORD_BYTES_MAX,
  shown,
  systemErrorCode,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import { simulation } from '../../runtime/simulation.js'
import { readOnlyError } from '../common/errors.js'
import { signalOf } from '../common/giving-up.js'
import type { CallOptions, RecordOptions, TopicOptions } from '../common/options.js'
import {
  JOB_STATES,
  type JobHeader,
  type JobState,
  type ListedState,
  QUEUE_HEADER,
  type QueueAnswer,
  type QueueOp,
  type QueueOperation,
  type QueueSettings,
  type SentJob,
  type SentStatus,
} from '../common/queue.js'
import { queueStatsOf } from '../common/queue-stats.js'
import type { QueueStats } from '../common/stats.js'
import type { Topic } from '../topic.js'
import { codecOf, preparedBytes, type ValueCodec } from '../values/codec.js'
import { decodeValue, jobInfoOf, type StoredJob, storedJobOf } from './job-values.js'
import { watchWait } from './own-results.js'
import { QueueClient } from './queue-client.js'
import {
  type AddedJob,
  type AddOptions,
  checkAddOptions,
  checkListedJob,
  checkListOptions,
  checkQueueOptions,
  checkState,
  checkWork,
  type JobCounts,
  type JobHandler,
  type JobInfo,
  type JobOptions,
  type ListJobsOptions,
  type QueueOptions,
  type WorkOptions,
} from './queue-options.js'
import { QueueWorker } from './queue-worker.js'
import { ID_LENGTH_MAX } from './service/queue-requests.js'

/** Small, because a trim frees only whole segments. */
const SEGMENT_BYTES = 8 * 1024 * 1024
/** Room for a job's id and headers. */
const INPUT_BYTES_MAX = RECORD_BYTES_MAX - 8192
/** Each page of a list takes a pass over the queue's index. */
const PAGE_JOBS = 2000
const NO_OPTIONS: AddOptions = {}
const CLEARABLE = JOB_STATES.filter((state) => state !== 'running')

/**
 * A queue of jobs, in which any free worker takes the next one. `In` is the type of the jobs' inputs, and `Out` that of their results. Open it
 * with `walrus.queue`. See docs/guide/jobs.md.
 *
 * Except for `result`, a call that waits rejects like `Topic.append` if the log is unreachable or closed, or the queue was deleted.
 *
 * @example
 * ```js
 * const reports = await walrus.queue('reports')
 * reports.work(({ month }) => render(month), { parallel: 5 })
 * const { id } = await reports.add({ month: '2026-01' })
 * console.log(await reports.result(id))
 * ```
 */
export class JobQueue<In = unknown, Out = unknown> {
  /** The queue's topic. Each record that is appended to it is a job, and its key is the id. Use it in transactions, and to end a recurring job. */
  readonly topic: Topic<In>
  readonly #service: QueueClient
  readonly #codec: ValueCodec

  private constructor(topic: Topic<In>) {
    const { client, place, access } = topic.parts
    this.topic = topic
    this.#service = new QueueClient(client, place, access.groups.consumers)
    this.#codec = codecOf(place.config)
  }

  /**
   * The implementation of `Walrus.queue`.
   *
   * @internal
   */
  static async open<In, Out>(
    openTopic: (options: TopicOptions & CallOptions) => Promise<Topic<In>>,
    name: string,
    options: QueueOptions,
    isReadOnly: boolean,
  ): Promise<JobQueue<In, Out>> {
    checkName('topic', name)
    const { codec, durability, signal, mustExist, ...given } = checkQueueOptions(options)
    // Look first, so that an omitted codec keeps its value, and so that opening a queue needs no right to change it.
    const known = await openTopic({ codec, create: false, signal }).catch((error) => {
      if (isReadOnly || mustExist || systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
    })
    if (known !== undefined && known.config.owner !== 'queue')
      throw new WalrusError('TOPIC_MISMATCH', `topic ${JSON.stringify(name)} is not a queue; choose another name`, {
        field: 'owner',
      })
    const created = known === undefined && { codec: codec ?? 'json', partitions: 1, segmentBytes: SEGMENT_BYTES }
    const topic =
      known !== undefined && durability === undefined
        ? known
        : await openTopic({ ...created, durability, owner: 'queue', signal })
    const queue = new JobQueue<In, Out>(topic)
    await unlessAborted(signal, queue.#service.bypass(topic.parts.access.groups.place))
    const settings = Object.entries(given).filter(([, value]) => value !== undefined)
    const stored = settings.length === 0 ? undefined : await queue.#ask({ op: 'settings' }, { signal })
    if (settings.some(([setting, value]) => stored![setting as keyof QueueSettings] !== value)) {
      // With `isOpening`, a cluster accepts a new queue's settings from any client that may create it.
      const operation = { op: 'configure', settings: Object.fromEntries(settings), isOpening: true } as const
      await queue.#change(operation, { signal }).catch((cause) => {
        if (given.keepBytesMax === undefined || cause?.field !== 'settings') throw cause
        const message =
          'keepBytesMax needs walrus 0.8.0 in all processes and nodes; finish that deploy before you set it'
        throw new WalrusError('UNKNOWN_MESSAGE', message, { cause })
      })
    }
    return queue
  }

  async #ask<Op extends QueueOp>(
    operation: QueueOperation<Op> & { op: Op },
    options: CallOptions | undefined,
  ): Promise<QueueAnswer<Op>> {
    this.#service.client.requireAccepting()
    const signal = signalOf(options)
    return unlessAborted(signal, this.#service.ask<Op>(operation))
  }

  async #change<Op extends QueueOp>(
    operation: QueueOperation<Op> & { op: Op },
    options: CallOptions | undefined,
  ): Promise<QueueAnswer<Op>> {
    if (this.#service.client.isReadOnly) throw readOnlyError('changing a queue')
    return this.#ask<Op>(operation, options)
  }

  /**
   * Adds a job, and resolves once it is stored. If it rejects with `UNKNOWN_OUTCOME`, add it again with the same `id`. Rejects with
   * `RESOURCE_EXHAUSTED` while the queue has two million jobs.
   */
  async add(input: In, options?: AddOptions): Promise<AddedJob> {
    const checked = options === undefined ? NO_OPTIONS : checkAddOptions(options)
    if (checked.cron !== undefined || checked.everyMs !== undefined) return this.#addRecurring(input, checked)
    if (checked.timeZone !== undefined) throw invalidOption('timeZone', 'omitted without cron', checked.timeZone)
    const preparing = this.#service.maybePrepareAdd(checked.afterMs !== undefined)
    if (preparing !== undefined) await unlessAborted(checked.signal, preparing)
    return this.#append(input, checked, checked.signal)
  }

  async #append(input: In, job: JobOptions, signal: AbortSignal | undefined): Promise<AddedJob> {
    const { at, afterMs, id = simulation.uuid() ?? randomUUID() } = job
    const dueMs = afterMs === undefined ? at : Date.now() + this.#service.skewMs + afterMs
    const headers = headersOf(job, dueMs === undefined ? undefined : Math.ceil(Number(dueMs)))
    let offset: number
    try {
      offset = (await this.topic.append(input, { key: id, headers, signal })).offset
    } catch (error) {
      this.#service.noteRefused(error)
      throw error
    }
    if (job.id !== undefined) return { id, isNew: await unlessAborted(signal, this.#service.isNew(offset)) }
    const indexing = this.#service.noteAdded(offset)
    if (indexing !== undefined) await unlessAborted(signal, indexing)
    return { id, isNew: true }
  }

  async #addRecurring(input: In, options: AddOptions): Promise<AddedJob> {
    const { id, cron, everyMs, timeZone, at, afterMs, signal } = options
    if (id === undefined) throw invalidOption('id', 'a string, because the job recurs', id)
    const headers = headersOf(options, undefined)
    const schedule = { id, cron, everyMs, timeZone, at, afterMs, headers, signal, replace: true }
    return { id, isNew: (await this.topic.schedule(input, schedule)).status === 'created' }
  }

  /**
   * Adds the jobs in order, after it has checked them all. It is not atomic: if it rejects for another reason, some may have been added. For
   * all or none, append them to `topic` in a transaction.
   */
  async addAll(
    jobs: readonly (JobOptions & {
      /** The job's input. */
      input: In
    })[],
    options?: CallOptions,
  ): Promise<AddedJob[]> {
    if (!Array.isArray(jobs)) throw invalidOption('jobs', 'an array such as [{ input }]', jobs)
    this.#service.client.requireWritable('adding jobs')
    const signal = signalOf(options)
    const checked = Array.from(jobs, checkListedJob)
    for (const { input } of checked) {
      const prepared = input === null ? '' : this.#codec.prepare(input)
      if (3 * prepared.length > INPUT_BYTES_MAX && preparedBytes(prepared) > INPUT_BYTES_MAX)
        throw new WalrusError('RECORD_TOO_LARGE', `a job's input may have ${INPUT_BYTES_MAX} bytes; store it elsewhere`)
    }
    const preparing = this.#service.maybePrepareAdd(checked.some(({ afterMs }) => afterMs !== undefined))
    if (preparing !== undefined) await unlessAborted(signal, preparing)
    return Promise.all(checked.map((job) => this.#append(job.input as In, job, signal)))
  }

  /** Starts a worker in this thread. It runs jobs, and keeps the process alive, until it or the log is closed. */
  work(handle: JobHandler<In, Out>, options: WorkOptions = {}): QueueWorker {
    const { client, access } = this.topic.parts
    client.requireWritable('a worker')
    const filled = checkWork(handle, options, this.topic.name)
    return new QueueWorker(this.#service, access.groups, handle as JobHandler<unknown, unknown>, filled)
  }

  /** Describes a job. Resolves to undefined if no job with this id is kept. */
  async get(id: string, options?: CallOptions): Promise<JobInfo<In, Out> | undefined> {
    const sent = await this.#ask({ op: 'get', id: checkId(id) }, options)
    return sent === null ? undefined : jobInfoOf(this.#codec, sent, id)
  }

  /**
   * Waits until the job has finished, also through an outage, and resolves to its result. Rejects with `JOB_FAILED`, `JOB_CANCELLED`, or
   * `UNKNOWN_JOB` if no job with this id is kept.
   */
  async result(id: string, options?: CallOptions): Promise<Out> {
    const signal = signalOf(options)
    const sent = await watchWait(this.#service, id, this.#service.finished(checkId(id), signal))
    if (sent?.state !== 'done' || sent.isNoteLost) throw resultError(id, sent)
    return (sent.note === null ? undefined : decodeValue(this.#codec, sent.note as Uint8Array)) as Out
  }

  /**
   * Cancels a job. If it runs, its signal aborts, and it stays `running` until its handler has ended. Resolves to false if the job is done, has
   * failed or is unknown. To end a recurring job, use `topic.cancelScheduled`.
   */
  async cancel(id: string, options?: CallOptions): Promise<boolean> {
    return this.#change({ op: 'cancel', id: checkId(id) }, options)
  }

  /** Gives a failed or cancelled job all its attempts again. Resolves to false for any other. */
  async retry(id: string, options?: CallOptions): Promise<boolean> {
    const sent = await this.#change({ op: 'get', id: checkId(id) }, options)
    if (sent?.state !== 'failed' && sent?.state !== 'cancelled') return false
    return this.#change({ op: 'retry', id, job: sent.job, timeMs: sent.timeMs }, options)
  }

  /** Counts the jobs in each state, including all that were added before the call. */
  async counts(options?: CallOptions): Promise<JobCounts> {
    const sent = await this.#ask({ op: 'counts' }, options)
    const [waiting, delayed, running, done, failed, cancelled] = sent.counts
    this.#service.noteCounts(sent)
    return { waiting, delayed, running, done, failed, cancelled, isPaused: sent.isPaused }
  }

  /** Lists the jobs in one state. Unfinished jobs begin with the one that was added first, and finished ones with the one that was added last. */
  async list(state: JobState, options: ListJobsOptions = {}): Promise<JobInfo<In, Out>[]> {
    checkState(state)
    const { limit, signal } = checkListOptions(options)
    const listed: JobInfo<In, Out>[] = []
    for await (const sent of this.pages(state, limit, { signal }))
      for (const job of sent) listed.push(jobInfoOf(this.#codec, job))
    return listed
  }

  /**
   * Yields up to `limit` jobs, as they are stored.
   *
   * @internal
   */
  async *pages(state: ListedState, limit: number, options?: CallOptions): AsyncGenerator<SentJob[], void, undefined> {
    for (let left = limit, after: number | null = null; left > 0; ) {
      const sent: SentJob[] = await this.#ask({ op: 'list', state, limit: Math.min(left, PAGE_JOBS), after }, options)
      if (sent.length === 0) return
      yield sent
      left -= sent.length
      after = sent.at(-1)!.job
    }
  }

  /**
   * What the console and the command show.
   *
   * @internal
   */
  async status(options?: CallOptions): Promise<SentStatus & { stats: QueueStats }> {
    const status = await this.#ask({ op: 'status' }, options)
    return { ...status, stats: queueStatsOf(this.topic.name, status, Date.now()) }
  }

  /**
   * Like `get`, but no id is invalid.
   *
   * @internal
   */
  async stored(id: string, options?: CallOptions): Promise<StoredJob | undefined> {
    const sent = isId(id) ? await this.#ask({ op: 'get', id }, options) : null
    return sent === null ? undefined : storedJobOf(this.#codec, sent, id)
  }

  /**
   * Decodes a job from `pages`.
   *
   * @internal
   */
  storedOf(sent: SentJob): StoredJob {
    return storedJobOf(this.#codec, sent)
  }

  /**
   * Whether the record that was just appended at this offset became a job. Undefined if that is not known.
   *
   * @internal
   */
  isNew(offset: number): Promise<boolean | undefined> {
    return this.#service.isNew(offset)
  }

  /** Removes the jobs in one state that were added before the call, and frees their ids. Resolves to their number. */
  async clear(state: Exclude<JobState, 'running'>, options?: CallOptions): Promise<number> {
    checkState(state, CLEARABLE)
    const { seen: before } = await this.#change({ op: 'counts' }, options)
    return this.#clearAll({ op: 'clear', state, before }, options)
  }

  /**
   * Removes only jobs that an earlier status has counted in this state. `before` and `countedMs` are its `seen` and `nowMs`.
   *
   * @internal
   */
  clearCounted(
    state: Exclude<JobState, 'running'>,
    before: number,
    countedMs: number | null,
    options?: CallOptions,
  ): Promise<number> {
    return this.#clearAll({ op: 'clearCounted', state, before, countedMs }, options).catch(async (error) => {
      // The service of 0.7.0 cannot tell which jobs were counted, unless nothing has been written since.
      if (systemErrorCode(error) !== 'UNKNOWN_MESSAGE') throw error
      if ((await this.#ask({ op: 'counts' }, options)).seen !== before) throw error
      return this.#clearAll({ op: 'clear', state, before }, options)
    })
  }

  async #clearAll(
    operation: QueueOperation<'clear' | 'clearCounted'>,
    options: CallOptions | undefined,
  ): Promise<number> {
    for (let total = 0; ; ) {
      const count = await this.#change<'clear' | 'clearCounted'>({ ...operation }, options)
      if (count === 0) return total
      total += count
    }
  }

  /** Starts no further job in any worker until `resume`, even after a restart. Running jobs continue, and jobs can be added. */
  async pause(options?: CallOptions): Promise<void> {
    await this.#change({ op: 'configure', settings: { isPaused: true } }, options)
  }

  /** Undoes `pause`. */
  async resume(options?: CallOptions): Promise<void> {
    await this.#change({ op: 'configure', settings: { isPaused: false } }, options)
  }
}

function headersOf({ tenant, priority, retryMs }: JobOptions, dueAt: number | undefined): RecordOptions['headers'] {
  if ((tenant ?? priority ?? retryMs ?? dueAt) === undefined) return undefined
  const header: JobHeader = {}
  if (tenant !== undefined) header.tenant = tenant
  if (priority !== undefined) header.priority = priority
  if (retryMs !== undefined) header.retryMs = retryMs
  if (dueAt !== undefined) header.dueAt = dueAt
  return { [QUEUE_HEADER]: header }
}

const isId = (id: string): boolean => typeof id === 'string' && id.length <= ID_LENGTH_MAX && id.isWellFormed()

function checkId(id: string): string {
  if (isId(id)) return id
  throw invalidOption('id', "a job's id, which is a string", id)
}

function resultError(id: string, sent: SentJob | null): WalrusError {
  const job = `job ${shown(id)}`
  if (sent === null)
    return new WalrusError(
      'UNKNOWN_JOB',
      `${job} was never added, or was cleared or has expired; check keepMs, keepMax, keepBytesMax and its id, which for a recurring job is ID@TIME`,
    )
  if (sent.state === 'cancelled') return new WalrusError('JOB_CANCELLED', `${job} was cancelled; retry revives it`)
  if (sent.state === 'done')
    return new WalrusError('SEGMENT_CORRUPT', `${job} is done, but its result is damaged; run 'walrus verify'`)
  return new WalrusError('JOB_FAILED', `${job} has failed: ${sent.note?.[0] ?? 'its error is damaged'}`)
}
