import { randomUUID } from 'node:crypto'
import { invalidOption, RECORD_BYTES_MAX, unlessAborted, WalrusError } from '@walrus-log/core'
import { simulation } from '../../runtime/simulation.js'
import type { RecordOptions } from '../append/producer-options.js'
import { type CallOptions, signalOf } from '../common/call-options.js'
import type { Topic } from '../topic.js'
import type { Transaction } from '../transaction/transaction-options.js'
import { preparedBytes, type ValueCodec } from '../values/codec.js'
import { type JobHeader, MAY_REVISE, QUEUE_HEADER } from './protocol/messages.js'
import type { QueueClient } from './queue-client.js'
import {
  type AddedJob,
  type AddOptions,
  checkAddOptions,
  checkJobOptions,
  checkListedJob,
  type JobOptions,
  type ReplaceOptions,
  refuseJobOptions,
} from './queue-options.js'

/** Room for a job's id and headers. */
const INPUT_BYTES_MAX = RECORD_BYTES_MAX - 8192
const NO_OPTIONS: AddOptions = {}

/** Turns jobs into records of the queue's topic. `JobQueue` documents the calls, and `QueueClient` has the state that they share. */
export class JobAdder<In> {
  readonly #topic: Topic<In>
  readonly #service: QueueClient
  readonly #codec: ValueCodec

  constructor(topic: Topic<In>, service: QueueClient, codec: ValueCodec) {
    this.#topic = topic
    this.#service = service
    this.#codec = codec
  }

  async add(input: In, options?: AddOptions): Promise<AddedJob> {
    const checked = options === undefined ? NO_OPTIONS : checkAddOptions(options)
    if (checked.cron !== undefined || checked.everyMs !== undefined) return this.#addRecurring(input, checked)
    if (checked.timeZone !== undefined) throw invalidOption('timeZone', 'omitted without cron', checked.timeZone)
    if (checked.overlap !== undefined)
      throw invalidOption('overlap', 'omitted without cron or everyMs', checked.overlap)
    if (checked.replace) this.#service.client.requireWritable('adding jobs')
    const preparing = this.#service.maybePrepareAdd(checked.afterMs !== undefined, checked.replace === true)
    if (preparing !== undefined) await unlessAborted(checked.signal, preparing)
    if (checked.replace) this.#service.requireRevisions()
    return await this.#append(input, checked, checked.signal)
  }

  addIn(transaction: Transaction, input: In, options: JobOptions): string {
    if (typeof transaction?.append !== 'function')
      throw invalidOption('transaction', 'the argument of a function that walrus.transaction calls', transaction)
    const job = checkJobOptions(options)
    const { id = newId() } = job
    transaction.append(this.#topic, input, { key: id, headers: headersOf(job, this.#dueMsOf(job)) })
    return id
  }

  async addAll(
    jobs: readonly (JobOptions & ReplaceOptions & { input: In })[],
    options?: CallOptions,
  ): Promise<AddedJob[]> {
    if (!Array.isArray(jobs)) throw invalidOption('jobs', 'an array such as [{ input }]', jobs)
    refuseJobOptions(options, 'each job of addAll has its own options')
    this.#service.client.requireWritable('adding jobs')
    const signal = signalOf(options)
    const checked = Array.from(jobs, checkListedJob)
    for (const { input } of checked) {
      const prepared = input === null ? '' : this.#codec.prepare(input)
      if (3 * prepared.length > INPUT_BYTES_MAX && preparedBytes(prepared) > INPUT_BYTES_MAX)
        throw new WalrusError('RECORD_TOO_LARGE', `a job's input may have ${INPUT_BYTES_MAX} bytes; store it elsewhere`)
    }
    const revises = checked.some(({ replace }) => replace)
    const preparing = this.#service.maybePrepareAdd(
      checked.some(({ afterMs }) => afterMs !== undefined),
      revises,
    )
    if (preparing !== undefined) await unlessAborted(signal, preparing)
    if (revises) this.#service.requireRevisions()
    return Promise.all(checked.map((job) => this.#append(job.input as In, job, signal)))
  }

  #dueMsOf({ at, afterMs }: JobOptions): number | undefined {
    const dueMs = afterMs === undefined ? at : Date.now() + this.#service.skewMs + afterMs
    return dueMs === undefined ? undefined : Math.ceil(Number(dueMs))
  }

  async #append(input: In, job: JobOptions & ReplaceOptions, signal: AbortSignal | undefined): Promise<AddedJob> {
    const { id = newId() } = job
    const headers = headersOf(job, this.#dueMsOf(job))
    const appended = this.#topic.append(input, { key: id, headers, signal })
    if (job.id !== undefined) return { id, isNew: await this.#service.isNewOnceStored(id, appended, signal) }
    let offset: number
    try {
      offset = (await appended).offset
    } catch (error) {
      this.#service.noteRefused(error)
      throw error
    }
    const indexing = this.#service.noteAdded(offset)
    if (indexing !== undefined) await unlessAborted(signal, indexing)
    return { id, isNew: true }
  }

  async #addRecurring(input: In, options: AddOptions): Promise<AddedJob> {
    const { id, cron, everyMs, timeZone, at, afterMs, signal } = options
    if (id === undefined) throw invalidOption('id', 'a string, because the job recurs', id)
    if (options.replace === false)
      throw invalidOption('replace', 'omitted, because a schedule is always replaced', false)
    if (options.overlap === 'skip') {
      this.#service.client.requireWritable('adding jobs')
      await unlessAborted(signal, this.#service.useRevisions())
    }
    const headers = headersOf({ ...options, replace: false }, undefined)
    const schedule = { id, cron, everyMs, timeZone, at: this.#dueMsOf({ at }), afterMs, headers, signal, replace: true }
    return { id, isNew: (await this.#topic.schedule(input, schedule)).status === 'created' }
  }
}

const newId = (): string => simulation.uuid() ?? randomUUID()

function headersOf(options: AddOptions, dueAt: number | undefined): RecordOptions['headers'] {
  const { tenant, priority, retryMs, replace, overlap } = options
  if ((tenant ?? priority ?? retryMs ?? dueAt) === undefined && !replace && overlap !== 'skip') return undefined
  const header: JobHeader = {}
  if (tenant !== undefined) header.tenant = tenant
  if (priority !== undefined) header.priority = priority
  if (retryMs !== undefined) header.retryMs = retryMs
  if (dueAt !== undefined) header.dueAt = dueAt
  if (replace) header.replace = true
  if (overlap === 'skip') header.overlap = overlap
  return replace || overlap === 'skip' ? { [QUEUE_HEADER]: header, [MAY_REVISE]: true } : { [QUEUE_HEADER]: header }
}
