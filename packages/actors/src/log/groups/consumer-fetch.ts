// Fetches a consumer's next records for `read`, `for await` and streams. If none are available, waits for new records or for the
// assignment.

import { systemErrorCode, whenAborted } from '@walrus-log/core'
import type { LogClient } from '../client/log-client.js'
import { isOutage } from '../client/outages.js'
import type { LogRecord } from '../read/batch.js'
import { readLimitsOf } from './assigned-partitions.js'
import { type ConsumerCalls, consumerClosedError, unlessAbortedBefore } from './consumer-calls.js'
import { type ConsumeWait, checkConsumeWait, type FilledConsumerOptions } from './consumer-options.js'
import type { ConsumerSession } from './consumer-session.js'
import type { PartitionWatch } from './partition-watch.js'

export class ConsumerFetch<Value> {
  readonly #client: LogClient
  readonly #options: FilledConsumerOptions
  readonly #calls: ConsumerCalls<Value>
  readonly #session: ConsumerSession<Value>
  readonly #watch: PartitionWatch
  /** Whether the last `#settle` relied on known ends, which other processes may have advanced. */
  #hasStaleEnds = false

  constructor(client: LogClient, options: FilledConsumerOptions, calls: ConsumerCalls<Value>) {
    this.#client = client
    this.#options = options
    this.#calls = calls
    this.#session = calls.session
    this.#watch = calls.watch
  }

  /** See `Consumer.read`. */
  async read(limits?: number | ConsumeWait): Promise<LogRecord<Value>[]> {
    const { wait, signal, ...given } = checkConsumeWait(limits)
    const wanted = readLimitsOf(given)
    this.#calls.requireOwner()
    let isTaken = false
    const take = async () => {
      await this.#session.settle(wait)
      const records = await this.#session.held.takeMany(wanted)
      // Put the records back if the caller is no longer waiting for them.
      if (signal?.aborted) this.#session.putBack()
      signal?.throwIfAborted()
      isTaken = records.length > 0
      return records
    }
    const read = async () => {
      const records = wait ? [] : await this.#calls.ask(take, false, signal)
      if (!wait && (records.length > 0 || this.#options.follow)) return records
      return this.#waitFor(wait, signal, async () => nonEmpty(await take()))
    }
    const endReading = this.#calls.beginReading(signal)
    try {
      return (await unlessAbortedBefore(() => isTaken, signal, read())) ?? []
    } finally {
      endReading()
    }
  }

  /** See `StreamedRecords.take`. */
  nextForStream(isStreamed: boolean, signal: AbortSignal): Promise<LogRecord<Value> | undefined> {
    const take = async (): Promise<LogRecord<Value> | undefined> => {
      await this.#settle()
      const [record] = await this.#session.held.takeMany({ records: 1, bytes: Number.POSITIVE_INFINITY })
      return record
    }
    return this.#waitFor(this.#options.follow, signal, take, isStreamed)
  }

  /** A loop that does not follow the topic asks for the partitions' true ends only when it has reached the known ones. */
  #settle(): Promise<void> {
    const { follow } = this.#options
    this.#hasStaleEnds = !follow && this.#session.held.hasMore
    return this.#session.settle(follow || this.#hasStaleEnds)
  }

  /** The fast path of `for await`: the next record, if it is available without waiting. */
  nextNow(): Promise<IteratorResult<LogRecord<Value>, undefined>> | undefined {
    if (!this.#calls.isIdle || !this.#session.trySettle()) return undefined
    const value = this.#session.held.tryTake()
    return value && Promise.resolve<IteratorYieldResult<LogRecord<Value>>>({ done: false, value })
  }

  /** The slow path of `for await`. Resolves to undefined at the end. */
  next(signal: AbortSignal): Promise<LogRecord<Value> | undefined> {
    return this.#waitFor(this.#options.follow, signal, async () => {
      await this.#settle()
      return this.#session.held.take()
    })
  }

  /**
   * Repeats `take` until it returns a value. Returns undefined if the consumer was closed. Without `mayWait`, waits only for the
   * assignment, not for new records.
   */
  async #waitFor<Taken>(
    mayWait: boolean,
    signal: AbortSignal | undefined,
    take: () => Promise<Taken | undefined>,
    isStreamed = false,
  ): Promise<Taken | undefined> {
    let awaitsAssignment = false
    const attempt = async (): Promise<Taken | undefined> => {
      // The signal may have aborted while the call was queued.
      signal?.throwIfAborted()
      this.#hasStaleEnds = false
      let found = await take()
      // The offsets up to the known ends may have had no record for this group.
      while (found === undefined && this.#hasStaleEnds) found = await take()
      // Commit while idle, so that a crash redelivers fewer records.
      if (found === undefined && this.#options.checkpoint !== 'manual') {
        if (mayWait) this.#session.beginCommit()
        else await this.#session.commitHandled()
      }
      if (found === undefined && !mayWait) awaitsAssignment = !(await this.#session.isAssigned())
      return found
    }
    const removeAbortListener = signal && whenAborted(signal, () => this.#watch.wake())
    try {
      for (;;) {
        // A closed or failed consumer must not wait: nothing would wake it.
        const watched = (mayWait || awaitsAssignment) && this.#calls.isOpen ? this.#watch.arm() : undefined
        if (this.#calls.isDone) return undefined
        let taken: Taken | undefined
        try {
          taken = await this.#calls.ask(attempt, isStreamed, signal)
        } catch (error) {
          if (mayWait && isOutage(this.#client, error)) continue
          // It is not an error if closing the consumer interrupted a read that was waiting for the object store.
          if (this.#calls.isDone && systemErrorCode(error) === 'CLOSED') return undefined
          throw error
        }
        if (taken !== undefined || !(mayWait || awaitsAssignment)) return taken
        if (watched === undefined || signal?.aborted || this.#options.signal?.aborted) continue
        if (this.#session.hasNotice || this.#calls.isStale(watched)) continue
        if (this.#calls.isClosing || !this.#calls.isOpen) continue
        await (mayWait ? this.#watch.wait() : this.#watch.waitForAssignment())
      }
    } finally {
      removeAbortListener?.()
    }
  }

  /**
   * Waits for the assignment, or for one partition. Returns at once if records are in flight, because they hold up the
   * rebalance.
   */
  async untilAssigned(partition: number | undefined, signal: AbortSignal | undefined): Promise<void> {
    const session = this.#session
    while (!session.hasInFlight() && (partition === undefined || session.held.get(partition) === undefined)) {
      const { generation } = session.held
      if (await session.isAssigned()) return
      if (generation !== session.held.generation) continue
      // The refresh rejects during an outage.
      await session.refresh()
      this.#watch.arm()
      if (!this.#calls.isClosing && !session.hasNotice) await this.#watch.waitForAssignment()
      signal?.throwIfAborted()
      this.#options.signal?.throwIfAborted()
      this.#calls.requireUsable()
      if (this.#calls.isClosing) throw consumerClosedError()
    }
  }
}

function nonEmpty<Value>(values: Value[]): Value[] | undefined {
  return values.length > 0 ? values : undefined
}
