import { threadId } from 'node:worker_threads'
import { randomId, systemErrorCode, unlessAborted, WalrusError } from '@walrus-log/core'
import { KeepAlive } from '../../runtime/lanes/doorbell.js'
import { queueMicrotask } from '../../runtime/timers.js'
import type { HostPlace } from '../client/group-messages.js'
import type { LogClient } from '../client/log-client.js'
import { isOutage, pauseForStore } from '../client/outages.js'
import type { TopicPlace } from '../client/place.js'
import { RelayPort } from '../client/relay-port.js'
import type { OpenConsumer } from '../groups/group-client.js'
import { LoneAdds } from './lone-adds.js'
import {
  fullQueueRemedy,
  JOBS_MAX,
  type QueueAnswer,
  type QueueOp,
  type QueueOperation,
  REQUEST_JOBS_MAX,
  type SentCounts,
  type SentJob,
} from './protocol/messages.js'

/** A service that nobody calls does not run. After so many adds it is called anyway, so that a takeover finds few that it has not indexed. */
const UNASKED_MAX = 4096

/** For how long an answer about the service's clock, or about the queue's room, is trusted. */
const TRUSTED_MS = 10_000

interface Verdict {
  offset: number
  resolve: (isNew: boolean | undefined) => void
}

/** One thread's requests to a queue's service. */
export class QueueClient {
  readonly client: LogClient
  readonly place: TopicPlace
  readonly #caller: number
  readonly #keepAlive = new KeepAlive()
  #verdicts: Verdict[] = []
  readonly #lone = new LoneAdds()
  /** The calls of `isNewOnceStored` whose records are not acknowledged. */
  #storing = 0
  #unasked = 0
  /** The last `TakeReply.isBehind` of this thread's workers. */
  areWorkersBehind = false
  #yielding: Promise<unknown> | undefined
  #indexing: Promise<unknown> | undefined
  /** Whether the queue had `JOBS_MAX` jobs at the last answer, and when it was last asked. */
  #isFull = false
  #askedMs = Number.NEGATIVE_INFINITY
  /** How far the service's clock is ahead of this host's, and when that was measured. */
  skewMs = 0
  #skewAtMs = Number.NEGATIVE_INFINITY
  #preparing: Promise<void> | undefined
  /** The call of `useRevisions` that is in flight or has succeeded, and the error of the last one until then. */
  #revising: Promise<unknown> | undefined
  #revisionError: unknown
  #mayRevise = false
  #maySave = false
  /** The calls of `finished` that are still wanted. */
  #waits = 0
  #hasAbortedWaits = false
  /** Is among the thread's consumers while there are waits, to learn that the log closes. */
  readonly #waiter: OpenConsumer = { notice() {}, end: async () => this.#endWaits() }
  readonly #consumers: Set<OpenConsumer>

  constructor(client: LogClient, place: TopicPlace, consumers: Set<OpenConsumer>) {
    this.client = client
    this.place = place
    this.#consumers = consumers
    this.#caller = randomId(client.machine)
  }

  /** Call it before the first request. From then on, this thread can use the queue while the host's thread is blocked. */
  async bypass(host: HostPlace): Promise<void> {
    const { client } = this
    if (host.thread === threadId || client.isReadOnly) return
    const { name: topic, createdMs } = this.place.config
    if (client.isForwarded || (await client.localControl.moveQueues({ topic, createdMs })))
      client.queueRoute = RelayPort.forQueues(client)
  }

  /** Adds the topic to `operation` itself. */
  ask<Op extends QueueOp>(operation: QueueOperation<Op> & { op: Op }): Promise<QueueAnswer<Op>> {
    const { name: topic, createdMs } = this.place.config
    return this.client.control.queue(Object.assign(operation, { topic, createdMs }) as never) as Promise<
      QueueAnswer<Op>
    >
  }

  /** Rejects like `appended`. A lone caller of a plain log asks while its record is being synced. */
  isNewOnceStored(
    id: string,
    appended: Promise<{ offset: number }>,
    signal: AbortSignal | undefined,
  ): Promise<boolean | undefined> {
    let freeAt = -1
    const isLone = this.#storing++ === 0 && !this.client.isForwarded
    const onFree = (offset: number): void => {
      freeAt = offset
    }
    if (isLone) this.ask({ op: 'freeAt', id }).then(onFree, () => {})
    return new Promise((resolve, reject) => {
      const onStored = ({ offset }: { offset: number }): void => {
        this.#storing--
        if (isLone && this.#lone.note(id, offset, freeAt)) resolve(true)
        else if (signal === undefined) this.#askIsNew(offset, resolve)
        else resolve(unlessAborted(signal, this.isNew(offset)))
      }
      appended.then(onStored, (error) => {
        this.#storing--
        this.noteRefused(error)
        reject(error)
      })
    })
  }

  /** Never rejects, because the job is stored. */
  isNew(offset: number): Promise<boolean | undefined> {
    return new Promise((resolve) => this.#askIsNew(offset, resolve))
  }

  /** The appends that are acknowledged together share a request. */
  #askIsNew(offset: number, resolve: Verdict['resolve']): void {
    if (offset < 0) resolve(undefined)
    else if (this.#verdicts.push({ offset, resolve }) === 1) queueMicrotask(this.#askVerdicts)
  }

  readonly #askVerdicts = (): void => {
    const verdicts = this.#verdicts.splice(0, REQUEST_JOBS_MAX)
    if (this.#verdicts.length > 0) queueMicrotask(this.#askVerdicts)
    const settle = (answers: (boolean | null)[]): void => {
      for (let index = 0; index < verdicts.length; index++) verdicts[index].resolve(answers[index] ?? undefined)
    }
    this.#areNew(verdicts.map(({ offset }) => offset)).then(settle, () => settle([]))
  }

  async #areNew(offsets: number[]): Promise<(boolean | null)[]> {
    this.#unasked = 0
    const answers = await this.ask({ op: 'areNew', offsets })
    this.#isFull = answers.length > offsets.length
    return answers
  }

  noteCounts({ counts }: SentCounts): void {
    this.#isFull = counts.reduce((sum, count) => sum + count) >= JOBS_MAX
  }

  /** Records the feature `revised-jobs`. Call it before the first use. */
  useRevisions(): Promise<unknown> {
    this.#revising ??= this.ask({ op: 'useRevisions' }).then(
      () => {
        this.#mayRevise = true
      },
      (error) => {
        this.#revising = undefined
        this.#revisionError = error
        throw error
      },
    )
    return this.#revising
  }

  async save(operation: QueueOperation<'save'>): Promise<boolean> {
    if (!this.#maySave) await this.ask({ op: 'useSaves' })
    this.#maySave = true
    return this.ask<'save'>(operation)
  }

  /** Call after `maybePrepareAdd` with `revises`. It throws only for the add that needs the feature, and not for those that wait behind it. */
  requireRevisions(): void {
    if (!this.#mayRevise) throw this.#revisionError
  }

  /**
   * Returns a promise if an add must first ask the service whether there is room, what time it is, or whether it may replace a job. The adds that
   * follow wait too, so that they keep their order. Rejects with `RESOURCE_EXHAUSTED` if the queue is full.
   */
  maybePrepareAdd(needsClock: boolean, revises: boolean): Promise<void> | undefined {
    const asksRevisions = revises && !this.#mayRevise
    const asksClock = needsClock && this.client.isInCluster && Math.abs(Date.now() - this.#skewAtMs) > TRUSTED_MS
    if (!asksClock && !asksRevisions && (!this.#isFull || this.#preparing !== undefined)) return this.#preparing
    if (asksClock) this.#skewAtMs = Date.now()
    const preparing = Promise.all([
      this.#preparing,
      asksClock && this.#measureSkew(),
      this.#isFull && this.#requireRoom(),
      asksRevisions && this.useRevisions().catch(() => {}),
    ])
      .then(() => {})
      .finally(() => {
        if (this.#preparing === preparing) this.#preparing = undefined
      })
    this.#preparing = preparing
    return preparing
  }

  /** Clocks that agree within the round trip count as equal. */
  async #measureSkew(): Promise<void> {
    const sentMs = Date.now()
    try {
      const serviceMs = await this.ask({ op: 'clock' })
      this.skewMs = serviceMs - Math.min(Math.max(serviceMs, sentMs), Date.now())
    } catch (error) {
      this.#skewAtMs = Number.NEGATIVE_INFINITY
      throw error
    }
  }

  async #requireRoom(): Promise<void> {
    await this.#areNew([])
    if (!this.#isFull) return
    const { name } = this.place.config
    const message = `queue ${name} has ${JOBS_MAX} jobs, which is the limit, so nothing was added. ${fullQueueRemedy(name)}`
    throw new WalrusError('RESOURCE_EXHAUSTED', message)
  }

  /** Call when a job has been added without `isNew`. Now and then it returns a promise, which keeps the caller from outrunning the service or this thread's workers. */
  noteAdded(offset: number): Promise<unknown> | undefined {
    if (this.areWorkersBehind && !this.client.isInCluster && !this.client.isClosed) return this.#yieldToWorkers()
    // A queue with fewer records cannot be full.
    const mayBeFull = offset >= JOBS_MAX && Math.abs(Date.now() - this.#askedMs) > TRUSTED_MS
    if ((++this.#unasked < UNASKED_MAX && !mayBeFull) || this.client.isClosed) return undefined
    const previous = this.#indexing
    this.#prompt()
    return previous
  }

  /** Waits like a verdict. The adds that are acknowledged together share the request. */
  #yieldToWorkers(): Promise<unknown> {
    const onAnswered = (): void => {
      this.#yielding = undefined
    }
    this.#yielding ??= this.#areNew([]).then(onAnswered, onAnswered)
    return this.#yielding
  }

  /** Call when an add has failed. Only a running service frees the space of expired jobs. */
  noteRefused(error: unknown): void {
    const isDue = Math.abs(Date.now() - this.#askedMs) > TRUSTED_MS
    if (systemErrorCode(error) === 'DISK_FULL' && isDue && !this.client.isClosed) this.#prompt()
  }

  #prompt(): void {
    this.#askedMs = Date.now()
    this.#indexing = this.#areNew([]).catch(() => {})
  }

  /** Waits until the job has finished, also through an outage. Resolves to null if there is no such job. */
  async finished(id: string, signal: AbortSignal | undefined): Promise<SentJob | null> {
    this.#waits++
    this.#consumers.add(this.#waiter)
    this.#keepAlive.hold()
    try {
      for (;;) {
        this.client.requireAccepting()
        const asked = this.ask({ op: 'result', id, caller: this.#caller }).catch((error) => {
          if (!isOutage(this.client, error) && !SERVICE_RESTARTS.includes(systemErrorCode(error))) throw error
          // The request may have failed at once, and each one starts a replay.
          return pauseForStore().then(() => 'again' as const)
        })
        const sent = await unlessAborted(signal, asked)
        if (sent === null || (sent !== 'again' && FINISHED.includes(sent.state))) return sent
      }
    } finally {
      this.#keepAlive.release()
      this.#hasAbortedWaits ||= signal?.aborted === true
      if (--this.#waits === 0) {
        this.#keepAlive.close()
        this.#consumers.delete(this.#waiter)
        if (this.#hasAbortedWaits) this.#endWaits()
      }
    }
  }

  /** Otherwise the requests would keep the process alive, or an attached thread from closing, for some seconds. */
  #endWaits(): void {
    this.#hasAbortedWaits = false
    if (!this.client.isClosed) this.ask({ op: 'forget', caller: this.#caller }).catch(() => {})
  }
}

/** The service has ended because its entry was not stored, or may not be. Its successor finds out. */
const SERVICE_RESTARTS = ['ASK_TIMEOUT', 'UNKNOWN_OUTCOME', 'DISK_FULL']
const FINISHED = ['done', 'failed', 'cancelled']
