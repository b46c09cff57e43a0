import { createRequire } from 'node:module'
import type { MessagePort } from 'node:worker_threads'
import { threadNotStarted } from '@walrus-log/core'
import type { FixedQueue, Piscina, TaskQueue } from 'piscina'
import { type ThreadCode, type ThreadFlags, threadFlags } from '../../runtime/threads/thread-flags.js'
import { queueMicrotask } from '../../runtime/timers.js'

/** An idle thread is given back after this long; a worker costs some 25 ms to start. */
const IDLE_MS = 10_000

const require = createRequire(import.meta.url)
/** Resolved now, because Node remembers a package as missing if it once had no descriptor to look at it. */
const PISCINA = require.resolve('piscina')

type Task = Parameters<FixedQueue['push']>[0]

/** What waits for a thread. Piscina does not report for which task a thread failed to start. */
class WaitingTasks implements TaskQueue {
  readonly #queue: FixedQueue
  #last: Task | undefined

  constructor(queue: FixedQueue) {
    this.#queue = queue
  }

  get size(): number {
    return this.#queue.size
  }

  push(task: Task): void {
    this.#last = task
    this.#queue.push(task)
  }

  unshift(task: Task): void {
    this.#queue.unshift(task)
  }

  shift(): Task | null {
    return this.#queue.shift()
  }

  remove(task: Task): void {
    this.#queue.remove(task)
  }

  removeLast(): void {
    if (this.#last !== undefined) this.remove(this.#last)
  }

  rejectAll(error: Error): void {
    for (let task = this.shift(); task !== null; task = this.shift()) {
      // As piscina itself ends what still waits when the pool is destroyed.
      ;(task as Task & { done(error: Error): void }).done(error)
    }
  }
}

/**
 * Stateless tasks on piscina's threads, which are started as they are needed. Where no thread can be started, piscina keeps
 * the task and waits for another one to come; here it rejects with `RESOURCE_EXHAUSTED`, and the next one tries again.
 */
export class TaskPool {
  readonly #options: { filename: string; name: string; maxThreads: number } & ThreadFlags
  /** Both are created by the first task, which also loads piscina. */
  #pool: Piscina | undefined
  #waiting!: WaitingTasks
  /** Why the last thread that did nothing ended. */
  #failure: unknown

  /** `name`: any one of the tasks that the module exports. */
  constructor(filename: string, name: string, threadsMax: number, code: ThreadCode) {
    // Each thread looks for this task as it starts. If piscina does not find it, it tries `new Function`, which a process may forbid.
    this.#options = { filename, name, maxThreads: threadsMax, ...threadFlags(code) }
  }

  get wasUsed(): boolean {
    return this.#pool !== undefined
  }

  #create(): Piscina {
    const library: typeof Piscina = require(PISCINA)
    const taskQueue = new WaitingTasks(new library.FixedQueue())
    this.#waiting = taskQueue
    this.#pool = new library({ ...this.#options, minThreads: 0, idleTimeout: IDLE_MS, taskQueue })
    // It concerns a task only where no thread is left; of a thread that had one, the task itself is told.
    this.#pool.on('error', (error) => {
      this.#failure = error
    })
    this.#pool.on('workerDestroy', () => queueMicrotask(() => this.#rejectStranded()))
    return this.#pool
  }

  run<Reply>(task: unknown, options: { name: string; transferList?: MessagePort[] }): Promise<Reply> {
    try {
      return (this.#pool ?? this.#create()).run(task, options)
    } catch (error) {
      // Its caller may use the memory for something else: it must not be run later.
      if (this.wasUsed) this.#waiting.removeLast()
      return Promise.reject(threadNotStarted(error))
    }
  }

  /** A thread that is being started, or is at work, will come to what waits. */
  #rejectStranded(): void {
    if (this.#waiting.size === 0 || this.#pool!.threads.length > 0) return
    this.#waiting.rejectAll(threadNotStarted(this.#failure))
  }

  get snapshot(): { threads: number; waiting: number; done: number } {
    if (this.#pool === undefined) return { threads: 0, waiting: 0, done: 0 }
    const { threads, queueSize, completed } = this.#pool
    return { threads: threads.length, waiting: queueSize, done: completed }
  }

  /** Milliseconds that its threads have run tasks that are done. */
  get busyMs(): number {
    if (this.#pool === undefined) return 0
    const { completed, histogram } = this.#pool
    return completed === 0 ? 0 : completed * histogram.runTime.mean
  }

  /** Waits for running tasks and ends the threads. */
  async close(): Promise<void> {
    await this.#pool?.close()
  }

  /** Ends the threads, also in the middle of something. */
  async destroy(): Promise<void> {
    await this.#pool?.destroy()
  }
}
