// What a queue's workers publish in shared memory, for their relay. See docs/internals/memory-model.md.

import {
  JOB_THREAD_JOB_AT,
  JOB_THREAD_PULSE_AT,
  JOB_THREAD_WORKER_AT,
  jobThreadAt,
  QUEUE_WORKER_CALLS_AT,
  QUEUE_WORKER_SEQUENCE_AT,
  QUEUE_WORKER_WORDS,
  QUEUE_WORKERS_AT,
  QUEUE_WORKERS_MAX,
} from '../../../runtime/memory/layout.js'

// A worker's first word decides, job by job, whether it starts the jobs in the reply to a take, or its relay withdraws them.
const FREE = 0
const OWNED = 1
/** More than `REQUEST_JOBS_MAX`. */
const STARTS = 2 ** 14
const awaiting = (sequence: number, started: number): number => OWNED + 1 + (sequence % 2 ** 16) * STARTS + started

/** In place of a worker's position, while the thread has no pulse. */
const IDLE = 0
const WORKERS_END = QUEUE_WORKERS_AT + QUEUE_WORKERS_MAX * QUEUE_WORKER_WORDS

/** A worker is named by the position of its words, and a thread by its client's slot. A worker without words has the position -1. */
export class WorkerWords {
  readonly #words: Int32Array
  readonly #doubles: Float64Array

  constructor(words: Int32Array) {
    this.#words = words
    this.#doubles = new Float64Array(words.buffer, 0, words.length >>> 1)
  }

  /** Returns -1 if all words are in use. The worker's jobs are then never withdrawn. */
  claim(): number {
    for (let at = QUEUE_WORKERS_AT; at < WORKERS_END; at += QUEUE_WORKER_WORDS)
      if (Atomics.compareExchange(this.#words, at, FREE, OWNED) === FREE) return at
    return -1
  }

  free(wordAt: number): void {
    this.setCalls(wordAt, 0)
    if (wordAt >= 0) Atomics.store(this.#words, wordAt, FREE)
  }

  /** Call before the take is sent. */
  exposeTake(wordAt: number, sequence: number): void {
    if (wordAt < 0) return
    this.#doubles[(wordAt + QUEUE_WORKER_SEQUENCE_AT) / 2] = sequence
    Atomics.store(this.#words, wordAt, awaiting(sequence, 0))
  }

  /** The sequence of the last exposed take. */
  sequenceOf(wordAt: number): number {
    return this.#doubles[(wordAt + QUEUE_WORKER_SEQUENCE_AT) / 2]
  }

  /** Whether the worker may start the job at this index of the reply. */
  claimStart(wordAt: number, sequence: number, index: number): boolean {
    const expected = awaiting(sequence, index)
    return wordAt < 0 || Atomics.compareExchange(this.#words, wordAt, expected, expected + 1) === expected
  }

  /** Keeps the worker from starting further jobs of the take. Returns how many it has started, or -1 if that is no longer known. */
  withdraw(wordAt: number, sequence: number): number {
    for (;;) {
      const word = Atomics.load(this.#words, wordAt)
      const started = word - awaiting(sequence, 0)
      if (started < 0 || started >= STARTS) return -1
      if (Atomics.compareExchange(this.#words, wordAt, word, OWNED) === word) return started
    }
  }

  /** `count` is the number of handlers that have yet to return. */
  setCalls(wordAt: number, count: number): void {
    if (wordAt >= 0) Atomics.store(this.#words, wordAt + QUEUE_WORKER_CALLS_AT, count)
  }

  callsOf(wordAt: number): number {
    return wordAt < 0 ? 0 : Atomics.load(this.#words, wordAt + QUEUE_WORKER_CALLS_AT)
  }

  /** Shows that the thread is not blocked, and names the job that would be to blame if it were. `wordAt` is -1 if there is none. */
  pulse(client: number, wordAt: number, job: number): void {
    const at = jobThreadAt(client)
    this.#words[at + JOB_THREAD_WORKER_AT] = wordAt
    this.#doubles[(at + JOB_THREAD_JOB_AT) / 2] = job
    Atomics.add(this.#words, at + JOB_THREAD_PULSE_AT, 1)
  }

  /** The thread has no jobs, so the lack of a pulse means nothing. */
  endPulse(client: number): void {
    this.pulse(client, IDLE, 0)
  }

  isPulsing(client: number): boolean {
    return Atomics.load(this.#words, jobThreadAt(client) + JOB_THREAD_WORKER_AT) !== IDLE
  }

  pulseOf(client: number): number {
    return Atomics.load(this.#words, jobThreadAt(client) + JOB_THREAD_PULSE_AT)
  }

  /** What the last `pulse` has named. Valid only while the thread is blocked. */
  culpritOf(client: number): { wordAt: number; job: number } | undefined {
    const at = jobThreadAt(client)
    const wordAt = this.#words[at + JOB_THREAD_WORKER_AT]
    return wordAt < 0 ? undefined : { wordAt, job: this.#doubles[(at + JOB_THREAD_JOB_AT) / 2] }
  }
}
