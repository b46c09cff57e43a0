import { backoffMs, type Timer } from '@walrus-log/core'
import type { Machine } from '../../common/machine.js'
import {
  type AttendRequest,
  type BeatRequest,
  type Block,
  LONG_BLOCK_MS,
  QUEUE_TICK_MS,
  type QueueRequest,
  type RelayedRequest,
} from './messages.js'
import { WorkerWords } from './worker-words.js'

interface Attended {
  request: AttendRequest
  onLeft(): void
  /** Answers the take in flight. */
  endTake: ((answer: null) => void) | undefined
  retry: Timer | undefined
  withdrawn: BeatRequest['withdrawn']
  /** Its thread's pulse at the last heartbeat, the time of that heartbeat, and for how long the pulse has not changed. */
  pulse: number
  seenMs: number
  blockedMs: number
}

type RelayMachine = Pick<Machine, 'after' | 'nowMs' | 'warnAtOnce'>

/** A thread's blocks are reported at most this often. */
const WARNING_EVERY_MS = 60_000
const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 500

/**
 * Passes a process's requests to the queues' services, and sends its workers' heartbeats. It runs in the forwarding thread, or in the host's, so
 * a worker whose own thread is busy keeps its jobs. It also tells the services if that thread is blocked.
 */
export class WorkerRelay {
  readonly #words: WorkerWords
  readonly #machine: RelayMachine
  readonly #send: (request: QueueRequest) => Promise<unknown>
  readonly #workers = new Map<number, Attended>()
  /** By thread: the last block that was reported. */
  readonly #warned = new Map<number, { pulse: number; atMs: number }>()

  constructor(words: Int32Array, machine: RelayMachine, send: (request: QueueRequest) => Promise<unknown>) {
    this.#words = new WorkerWords(words)
    this.#machine = machine
    this.#send = send
  }

  /** The slot of the worker's thread. */
  clientOf(worker: number): number | undefined {
    return this.#workers.get(worker)?.request.client
  }

  has(worker: number): boolean {
    return this.#workers.has(worker)
  }

  handle(request: RelayedRequest): Promise<unknown> {
    if (request.op === 'attend') return new Promise<void>((onLeft) => this.#attend(request, onLeft))
    if (request.op === 'ended') return this.#leaveAll(request.client)
    if (request.op === 'leave') this.#forget(request.worker)
    if (request.op !== 'take') return this.#send(request)
    const worker = this.#workers.get(request.worker)
    // A direct connection repeats its takes here. A later service would not know that the worker has left, and would give it jobs.
    if (worker === undefined) return Promise.resolve(null)
    // A worker that leaves during an outage does not wait for its take.
    return new Promise((resolve, reject) => {
      worker.endTake = resolve
      this.#send(request).then(resolve, reject)
    })
  }

  #attend(request: AttendRequest, onLeft: () => void): void {
    const worker: Attended = {
      request,
      onLeft,
      endTake: undefined,
      retry: undefined,
      withdrawn: undefined,
      pulse: 0,
      seenMs: 0,
      blockedMs: 0,
    }
    this.#workers.set(request.worker, worker)
    this.#beat(worker, 0)
  }

  #beat(attended: Attended, failures: number): void {
    const { topic, createdMs, worker, wordAt, host, pid } = attended.request
    const onAnswer = (answer: unknown): void => {
      if (!this.#workers.has(worker)) return
      if (answer !== null && wordAt >= 0) this.#withdraw(attended, answer as number)
      this.#beat(attended, 0)
    }
    // The worker's own requests report what is wrong.
    const onFailure = (): void => {
      const pauseMs = backoffMs(failures, RETRY_MS_MIN, RETRY_MS_MAX)
      if (this.#workers.has(worker))
        attended.retry = this.#machine.after(pauseMs, () => this.#beat(attended, failures + 1))
    }
    const beat: QueueRequest<'beat'> = { op: 'beat', topic, createdMs, worker, host, pid }
    const blocked = wordAt < 0 ? undefined : this.#blockOf(attended)
    const { withdrawn } = attended
    if (blocked !== undefined) beat.blocked = blocked
    // The worker's next take returns the jobs too.
    if (withdrawn !== undefined && withdrawn[0] === this.#words.sequenceOf(wordAt)) beat.withdrawn = withdrawn
    this.#send(beat).then(onAnswer, onFailure)
  }

  #withdraw(attended: Attended, sequence: number): void {
    const started = this.#words.withdraw(attended.request.wordAt, sequence)
    if (started >= 0) attended.withdrawn = [sequence, started]
  }

  /** Call before each heartbeat, of which a worker with jobs has one for each of the service's checks. */
  #blockOf(attended: Attended): Block | undefined {
    const { client, wordAt } = attended.request
    const [words, nowMs] = [this.#words, this.#machine.nowMs()]
    const pulse = words.pulseOf(client)
    // A longer step may be a pause of the whole process.
    const stepMs = Math.min(nowMs - attended.seenMs, 2 * QUEUE_TICK_MS)
    const blockedMs = pulse === attended.pulse && words.isPulsing(client) ? attended.blockedMs + stepMs : 0
    Object.assign(attended, { pulse, seenMs: nowMs, blockedMs })
    if (blockedMs < LONG_BLOCK_MS) return undefined
    const [sequence, culprit] = [words.sequenceOf(wordAt), words.culpritOf(client)]
    if (words.pulseOf(client) !== pulse) return undefined
    // The workers whose jobs may be the cause.
    const causes = [...this.#workers.values()]
      .map(({ request }) => request)
      .filter(
        (other) =>
          other.client === client &&
          (culprit ? other.wordAt === culprit.wordAt : !other.hasThreads && words.callsOf(other.wordAt) > 0),
      )
    const isOverdue = ({ timeoutMs }: AttendRequest): boolean =>
      timeoutMs !== undefined && blockedMs >= timeoutMs + LONG_BLOCK_MS
    const isOver = causes.some(isOverdue) || isOverdue(attended.request)
    if (isOver) this.#withdraw(attended, sequence)
    const topics = new Set((causes.length > 0 ? causes : [attended.request]).map(({ topic }) => topic))
    const what = `${culprit ? 'a job' : 'jobs'} of queue ${[...topics].join(' and of queue ')}`
    if (causes.length > 0 || !attended.request.hasThreads) this.#maybeWarn(client, pulse, what)
    if (culprit === undefined) return { sequence, isOver, culprit: attended.request.hasThreads ? null : 'unknown' }
    return { sequence, isOver, culprit: culprit.wordAt === wordAt ? culprit.job : null }
  }

  #maybeWarn(client: number, pulse: number, what: string): void {
    const [last, atMs] = [this.#warned.get(client), this.#machine.nowMs()]
    if (last !== undefined && (last.pulse === pulse || atMs - last.atMs < WARNING_EVERY_MS)) return
    this.#warned.set(client, { pulse, atMs })
    const words = `a thread has been blocked for ${LONG_BLOCK_MS / 1000} s while it runs ${what}; its jobs go to other workers only after timeoutMs, so restart the process if the handler is stuck, or move long computations to a thread of their own`
    this.#machine.warnAtOnce?.(words, 'WALRUS_WORKER_BLOCKED')
  }

  #forget(id: number): void {
    const worker = this.#workers.get(id)
    if (worker === undefined) return
    this.#workers.delete(id)
    this.#words.free(worker.request.wordAt)
    worker.retry?.cancel()
    worker.endTake?.(null)
    worker.onLeft()
  }

  /** The jobs of an `ended` thread count a crash. After a failure, they return once the service misses the heartbeats. */
  #leaveAll(ended?: number): Promise<unknown> {
    if (ended !== undefined) this.#words.endPulse(ended)
    const leaving = [...this.#workers.values()].filter(({ request }) => request.client === (ended ?? request.client))
    return Promise.allSettled(
      leaving.map(({ request: { topic, createdMs, worker } }) =>
        this.handle({ op: 'leave', topic, createdMs, worker, isCrash: ended !== undefined }),
      ),
    ).then(() => null)
  }

  /** Returns the jobs of the workers in other threads, without blame. */
  close(): Promise<unknown> {
    return this.#leaveAll()
  }
}
