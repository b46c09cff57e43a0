import { WalrusError } from '@walrus-log/core'
import { retryablePage } from './failed-jobs.js'
import { CANCELLED, DELAYED, DONE, FAILED, hashOfId, ID_HASH, NUMBER, RUNNING, TIME_MS } from './job-table.js'
import type { QueueStore } from './queue-store.js'
import type { QueueViews } from './queue-views.js'
import { noRoomError } from './queue-warnings.js'
import type { Call, QueueWorkers } from './queue-workers.js'
import type { ResultWaits } from './result-waits.js'
import { savedBytesOf } from './saved-states.js'

const NEVER = Number.POSITIVE_INFINITY
/** About what a row without a note takes. */
const ROW_BYTES = 32

/** Makes an answer once the turn's entry is durable. */
export type Answering = (views: QueueViews) => unknown
type Retry = Call<'retry'> | Call<'retryAll'>
type Reject = (call: Call, error: unknown) => undefined

/** Applies the requests that name a job by its id, and retries. Pure. Call it only within a turn. */
export class JobCalls {
  readonly #topic: string
  readonly #store: QueueStore
  readonly #workers: QueueWorkers
  readonly #waits: ResultWaits
  readonly #reject: Reject
  /** The retries that wait until `onFailed` has been called for this job. */
  #retries: [job: number, call: Retry][] = []

  constructor(topic: string, store: QueueStore, workers: QueueWorkers, waits: ResultWaits, reject: Reject) {
    this.#topic = topic
    this.#store = store
    this.#workers = workers
    this.#waits = waits
    this.#reject = reject
  }

  /** Returns undefined if the call waits, or has been rejected. */
  apply(call: Call<'get' | 'result' | 'find' | 'cancel' | 'retry' | 'remove'>, nowMs: number): Answering | undefined {
    const { request } = call
    const { state, isFull } = this.#store
    const { table } = state
    const idHash = hashOfId(request.id)
    const slot = state.find(idHash)
    const job = slot < 0 ? -1 : table.double(slot, NUMBER)
    if (request.op === 'result') this.#waits.noteAsked(job)
    if (request.op === 'result' && (slot < 0 ? isFull : table.stateOf(slot) < DONE))
      return void this.#waits.add(job, call as Call<'result'>)
    if (slot < 0 && isFull) return this.#reject(call, unindexedError(this.#topic))
    if (request.op === 'get' || request.op === 'result')
      return (views) => views.job(table.slotOf(job), request.op === 'get')
    if (request.op === 'find') return () => job
    if (request.op === 'remove') {
      // The job may have been replaced since it was named.
      const earlier = state.findSuperseded(idHash)
      if (earlier >= 0 && table.double(earlier, NUMBER) <= request.job) this.#cancel(earlier, nowMs)
      if (job === request.job) {
        if (table.stateOf(slot) === RUNNING) this.#cancel(slot, nowMs)
        state.retire(slot)
      }
      return () => slot >= 0
    }
    if (request.op === 'cancel') {
      const isMeant = (one: number): boolean => one >= 0 && table.double(one, NUMBER) <= (request.job ?? NEVER)
      // A superseded job whose replacement has gone has no number to name it by.
      const meant = [state.findSuperseded(idHash), slot].filter((one) => isMeant(one) || (one >= 0 && slot < 0))
      const isCancelled = meant.map((one) => this.#cancel(one, nowMs)).includes(true)
      return () => isCancelled
    }
    if (slot < 0) return () => false
    const isEnded = table.stateOf(slot) === FAILED || table.stateOf(slot) === CANCELLED
    // Otherwise an earlier copy of this request has revived the job, or another caller.
    if (isEnded && job === request.job && table.double(slot, TIME_MS) === request.timeMs) {
      if (request.mayWait && this.#workers.notices.isAwaited(job, nowMs))
        return void this.#retries.push([job, call as Call<'retry'>])
      state.retry(slot, nowMs)
    }
    return () => job === request.job
  }

  /** A failure concerns only this call, because nothing has been retried by then. */
  async retryAll(call: Call<'retryAll'>, nowMs: number): Promise<Answering | undefined> {
    const { state } = this.#store
    try {
      const { slots, after } = await retryablePage(this.#store, call.request)
      const jobs = slots.map((slot) => state.table.double(slot, NUMBER))
      const awaited = jobs.findLast((job) => this.#workers.notices.isAwaited(job, nowMs))
      if (awaited !== undefined) return void this.#retries.push([awaited, call])
      if (!this.#store.room.spend(jobs.reduce((sum, job) => sum + savedBytesOf(state.table, job), 0)))
        throw noRoomError(this.#topic)
      for (const slot of slots) state.retry(slot, nowMs)
      if (state.settings.letterTopics === undefined) return () => ({ count: slots.length, after })
      const marked = slots.map((slot, index) => [jobs[index], state.table.int(slot, ID_HASH)])
      return () => ({ count: slots.length, after, jobs: marked })
    } catch (error) {
      return this.#reject(call, error)
    }
  }

  retryDelayed(call: Call<'retryDelayed'>, nowMs: number): Answering | undefined {
    const { state, room } = this.#store
    const { table } = state
    const slots = new Set<number>()
    for (const [job, timeMs] of call.request.jobs) {
      const slot = table.slotOf(job)
      if (slot >= 0 && table.stateOf(slot) === DELAYED && table.double(slot, TIME_MS) === timeMs) slots.add(slot)
    }
    if (!room.spend(slots.size * ROW_BYTES)) return this.#reject(call, noRoomError(this.#topic))
    state.endDelays(slots, nowMs)
    return () => slots.size
  }

  #cancel(slot: number, nowMs: number): boolean {
    const { state } = this.#store
    const isCancelled = state.cancel(slot, nowMs)
    if (isCancelled && state.table.stateOf(slot) === RUNNING)
      this.#workers.onCancelled(state.table.double(slot, NUMBER))
    return isCancelled
  }

  get hasRetries(): boolean {
    return this.#retries.length > 0
  }

  /** Removes and returns the retries that need wait no longer. */
  takeDueRetries(nowMs: number): Retry[] {
    const due: Retry[] = []
    this.#retries = this.#retries.filter(([job, call]) => {
      const isAwaited = this.#workers.notices.isAwaited(job, nowMs)
      if (!isAwaited) due.push(call)
      return isAwaited
    })
    return due
  }

  /** Their callers ask again. */
  endRetries(): void {
    for (const [, call] of this.#retries.splice(0)) call.resolve('again')
  }
}

const unindexedError = (topic: string): WalrusError =>
  new WalrusError(
    'RESOURCE_EXHAUSTED',
    `queue ${topic} has more jobs than its index holds, and this id is not among the first; call again when the backlog is smaller`,
  )
