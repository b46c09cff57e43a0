import { createRequire } from 'node:module'
import type { MessagePort } from 'node:worker_threads'
import { threadNotStarted } from '@walrus-log/core'
import type { FixedQueue, Piscina, TaskQueue } from 'piscina'
import { type ThreadCode, type ThreadFlags, threadFlags } from '../../runtime/threads/thread-flags.js'
import { queueMicrotask } from '../../runtime/timers.js'

/** An idle thread is ended after this long. Starting a worker takes about 25 ms. */
const IDLE_MS = 10_000

const require = createRequire(import.meta.url)
/** Resolved at load time, because Node caches a package as missing if a lookup once fails for lack of file descriptors. */
const PISCINA = require.resolve('piscina')

type Task = Parameters<FixedQueue['push']>[0]

/** The queue of tasks that are waiting for a thread. It is needed because piscina does not say which task's thread failed to start. */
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
      // Call the task's internal `done`, as piscina itself does to reject queued tasks when a pool is destroyed.
      ;(task as Task & { done(error: Error): void }).done(error)
    }
  }
}

/**
 * Runs stateless tasks on piscina's threads, which are started on demand. If no thread can be started, piscina would keep the task queued.
 * This class rejects it with `RESOURCE_EXHAUSTED` instead, and the next task tries again.
 */
export class TaskPool {
  readonly #options: { filename: string; name: string; maxThreads: number } & ThreadFlags
  /** The pool and its queue are created by the first task, which also loads piscina. */
  #pool: Piscina | undefined
  #waiting!: WaitingTasks
  /** The last error of a thread that had no task. */
  #failure: unknown

  /** `name` may be any task that the module exports. */
  constructor(filename: string, name: string, threadsMax: number, code: ThreadCode) {
    // Give a default task `name`: if a starting thread finds no task, piscina tries `new Function`, which the process may forbid.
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
    // A busy thread's error goes to its task. An idle thread's error arrives here, and matters only if no thread is left.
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
      // Dequeue the task so that it never runs: the caller may reuse its memory.
      if (this.wasUsed) this.#waiting.removeLast()
      return Promise.reject(threadNotStarted(error))
    }
  }

  /** Rejects the queued tasks if no thread is starting or running that could serve them. */
  #rejectStranded(): void {
    if (this.#waiting.size === 0 || this.#pool!.threads.length > 0) return
    this.#waiting.rejectAll(threadNotStarted(this.#failure))
  }

  get snapshot(): { threads: number; waiting: number; done: number } {
    if (this.#pool === undefined) return { threads: 0, waiting: 0, done: 0 }
    const { threads, queueSize, completed } = this.#pool
    return { threads: threads.length, waiting: queueSize, done: completed }
  }

  /** The total run time of completed tasks, in milliseconds. */
  get busyMs(): number {
    if (this.#pool === undefined) return 0
    const { completed, histogram } = this.#pool
    return completed === 0 ? 0 : completed * histogram.runTime.mean
  }

  /** Waits for running tasks and ends the threads. */
  async close(): Promise<void> {
    await this.#pool?.close()
  }

  /** Ends the threads without waiting for running tasks. */
  async destroy(): Promise<void> {
    await this.#pool?.destroy()
  }
}
