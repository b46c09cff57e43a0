// The caller's half of `walrus.transaction`, in any thread.

import { invalidOption, isPromise, randomId, systemErrorCode, unlessAborted, whenAborted } from '@walrus-log/core'
import { isTracing } from '../../runtime/tracing/active-context.js'
import type { LogClient } from '../client/log-client.js'
import type { CallOptions } from '../common/call-options.js'
import { signalOf } from '../common/call-options.js'
import { closedError } from '../common/errors.js'
import { OpenTransaction, PendingRecords } from './pending-records.js'
import { inDoubtError, type TargetedRecords } from './protocol.js'
import type { Transaction } from './transaction-options.js'

/** How many commits to the same set of topics one thread has in flight. Further ones wait their turn. */
const COMMITS_MAX = 256
/** With this many commits in flight in all, a set of topics may have only one. */
const ALL_COMMITS_MAX = 1024

/** See `TransactionRequest`. */
export interface TransactionSender {
  readonly name: string
  number: number
}

/** The coordinator stores an entry for each name, so a thread's transactions and stages reuse names. */
const idleSenders = new WeakMap<LogClient, TransactionSender[]>()

export function acquireSender(client: LogClient): TransactionSender {
  const id = (): string => randomId(client.machine).toString(36)
  return idleSenders.get(client)?.pop() ?? { name: `${id()}-${id()}`, number: 0 }
}

/** Call only if the sender's committed records are applied, because its next transaction would have to wait for them. */
export function releaseSender(client: LogClient, sender: TransactionSender): void {
  if (idleSenders.get(client)?.push(sender) === undefined) idleSenders.set(client, [sender])
}

/** The commits to one set of topics. Each set has its own queue, so that an unavailable topic delays no other. */
class Queue {
  inFlight = 0
  readonly waiting = new Set<() => void>()
  /** Yields the oldest waiter. A new iterator would have to skip all deleted ones. */
  readonly oldest = this.waiting.values()
}

export class TransactionClient {
  readonly #client: LogClient
  /** Only the queues with commits in flight. */
  readonly #queues = new Map<string, Queue>()
  readonly #commits = new Set<Promise<void>>()
  #inFlight = 0
  #isClosed = false

  constructor(client: LogClient) {
    this.#client = client
  }

  /** See `Walrus.transaction`. */
  async run<Result>(write: (transaction: Transaction) => Result, options?: CallOptions): Promise<Awaited<Result>> {
    if (typeof write !== 'function') throw invalidOption('write', 'a function', write)
    const signal = signalOf(options)
    // Detects an SDK, so that the records carry the caller's trace.
    isTracing()
    const records = new PendingRecords(this.#client)
    const transaction = new OpenTransaction(this.#client, records)
    let result: Result
    try {
      result = write(transaction)
      if (isPromise(result)) result = await unlessAborted(signal, result as Promise<Result>)
    } finally {
      OpenTransaction.end(transaction)
    }
    signal?.throwIfAborted()
    if (this.#isClosed) throw closedError()
    this.#client.requireOpen()
    if (records.bytes > 0) {
      const commit = this.#commit(records, signal).finally(() => this.#commits.delete(commit))
      this.#commits.add(commit)
      await unlessAborted(signal, commit)
    }
    return result as Awaited<Result>
  }

  async #commit(records: PendingRecords, signal: AbortSignal | undefined): Promise<void> {
    const batches = records.batches(Date.now())
    const topics = [...new Set(batches.map(({ topic }) => topic))].sort().join()
    const queue = this.#queues.getOrInsertComputed(topics, () => new Queue())
    if (queue.waiting.size === 0 && this.#hasRoom(queue)) this.#count(queue, 1)
    else await this.#turn(queue, signal)
    try {
      signal?.throwIfAborted()
      await this.#send(batches, signal)
    } finally {
      this.#count(queue, -1)
      while (queue.waiting.size > 0 && this.#hasRoom(queue)) queue.oldest.next().value!()
      if (queue.inFlight === 0) this.#queues.delete(topics)
    }
  }

  #hasRoom({ inFlight }: Queue): boolean {
    return inFlight === 0 || (inFlight < COMMITS_MAX && this.#inFlight < ALL_COMMITS_MAX)
  }

  #count(queue: Queue, change: 1 | -1): void {
    queue.inFlight += change
    this.#inFlight += change
  }

  /** Resolves once the commit counts as in flight. An abort before that drops it. */
  #turn(queue: Queue, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const start = (): void => {
        queue.waiting.delete(start)
        unsubscribe?.()
        this.#count(queue, 1)
        resolve()
      }
      const drop = (): void => {
        queue.waiting.delete(start)
        reject(signal!.reason)
      }
      queue.waiting.add(start)
      const unsubscribe = signal && whenAborted(signal, drop)
    })
  }

  async #send(batches: TargetedRecords[], signal: AbortSignal | undefined): Promise<void> {
    const sender = acquireSender(this.#client)
    try {
      const request = { name: sender.name, number: sender.number++, batches, source: null, cursors: [] }
      // The coordinator waits for a while before it reports a full buffer, so this needs no pause.
      const mayWait = (error: unknown): boolean =>
        systemErrorCode(error) === 'TOPIC_FULL' && !signal?.aborted && !this.#isClosed && !this.#client.isShuttingDown
      const send = (): Promise<unknown> =>
        this.#client.writableControl.transact({ ...request, dateMs: Date.now(), awaitsRecords: true })
      for (;;) {
        try {
          await send()
          break
        } catch (error) {
          if (!mayWait(error)) throw error
        }
      }
    } catch (error) {
      if (systemErrorCode(error) !== 'UNKNOWN_OUTCOME') releaseSender(this.#client, sender)
      rethrowCommitError(error)
    }
    releaseSender(this.#client, sender)
  }

  /** Resolves when the commits that have begun have ended. Their callers get the errors. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.allSettled(this.#commits)
  }
}

/** Rethrows the error of a commit. Another thread may have closed the log while only the answer was outstanding. */
export function rethrowCommitError(error: unknown): never {
  throw systemErrorCode(error) === 'CLOSED' ? inDoubtError(error as Error) : error
}
