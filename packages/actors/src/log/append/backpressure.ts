// What a producer does when its lanes are full: it queues appends in call order, and makes `ready()` and `readySync()`
// wait until there is room. If a buffer is full instead, the queued appends are refused once the host has confirmed it.

import { isMainThread } from 'node:worker_threads'
import { shown, WalrusError, whenAborted } from '@walrus-log/core'
import type { Waiter } from '../../runtime/lanes/doorbell.js'
import { HOST_CLIENT } from '../../runtime/memory/layout.js'
import { type BufferFill, roomOf } from '../buffer/protocol.js'
import type { LogClient } from '../client/log-client.js'
import { endTurn, nextTurn } from '../client/turn.js'
import { closedError, topicFullError } from '../common/errors.js'
import { blockForRoom } from './blocking-backpressure.js'
import type { ProducerName } from './producer-identity.js'
import type { ProducerLanes } from './producer-lanes.js'
import type { RecordWriter } from './record-writer.js'

/** The longest pause before an append asks again whether a buffer is full. */
const RECHECK_MS_MAX = 20

interface QueuedAppend {
  /** Returns false if there is still no room. */
  send: () => boolean
  reject: (error: unknown) => void
  signal: AbortSignal | undefined
  /** `Timeouts.count` when the append was queued. */
  timeoutCount: number
}

/** Invariants: `#queue` is undefined or not empty; `#records.hasQueuedAppends === (#queue !== undefined)`. */
export class Backpressure {
  readonly #client: LogClient
  readonly #lanes: ProducerLanes
  readonly #records: RecordWriter
  readonly #name: ProducerName | undefined
  readonly #producer: Waiter
  readonly #requireAccepting: () => void
  readonly #ready: (() => void)[] = []
  #queue: QueuedAppend[] | undefined
  #isChecking = false
  /** Whether the host has confirmed a full buffer since the last call of `ready()`. */
  #isConfirmedFull = false
  #rechecks = 0
  /** Set only while the answer of `#checkBuffer` is applied. Returns the error for an append that can use only these partitions. */
  #refusalOf: ((partitions: number[]) => unknown) | undefined

  /** `requireAccepting` throws if the producer will never accept another record. */
  constructor(client: LogClient, lanes: ProducerLanes, producer: Waiter, requireAccepting: () => void) {
    this.#client = client
    this.#lanes = lanes
    this.#records = lanes.records
    this.#name = lanes.name
    this.#producer = producer
    this.#requireAccepting = requireAccepting
  }

  /** Whether an append or a call of `ready()` is waiting. */
  get hasWaiters(): boolean {
    return this.#queue !== undefined || this.#ready.length > 0
  }

  /** Whether `send` would find room. */
  get #hasRoom(): boolean {
    return this.#queue === undefined && this.#records.hasRoom
  }

  /** A closing log stops its consumers first, so they would free no buffer, and the close would wait for this producer's actor. */
  get #isStranded(): boolean {
    return this.#isConfirmedFull && this.#client.isShuttingDown && this.#records.fullPartitions !== undefined
  }

  async whenReady(signal: AbortSignal | undefined): Promise<void> {
    this.#requireAccepting()
    if (this.#name?.isOpening) {
      await this.#name.opening
      this.#requireAccepting()
    }
    this.#records.closeAll()
    this.#isConfirmedFull = false
    if (isMainThread || this.#hasRoom) await nextTurn()
    while (!this.#hasRoom) {
      this.#requireAccepting()
      signal?.throwIfAborted()
      if (this.#isStranded) throw closedError()
      this.#checkBuffer()
      // A buffer may stay full for good, and a wait that was given up must not keep the process alive.
      const unsubscribe = signal && whenAborted(signal, () => this.wakeReady())
      await new Promise<void>((resolve) => {
        this.#ready.push(resolve)
        this.#client.doorbell.add(this.#producer)
      })
      unsubscribe?.()
      if (signal?.aborted) this.#client.doorbell.add(this.#producer)
    }
    this.#requireAccepting()
  }

  /** Blocks the thread until there is room. Returns false after `timeoutMs`. */
  block(timeoutMs?: number): boolean {
    if (isMainThread) endTurn()
    this.#requireAccepting()
    this.#name?.require()
    this.#records.closeAll()
    const hasRoom = (): boolean => {
      // Queued appends must go first. Send them here, because the event loop is blocked.
      if (this.#queue !== undefined) this.#producer.poll()
      return this.#hasRoom
    }
    const wanted = { hasRoom, lane: () => this.#records.fullLane }
    return blockForRoom(this.#client, wanted, timeoutMs, () => {
      this.#requireAccepting()
      // Only the host's thread renews a buffer's credit, so it would wait for itself.
      const full = timeoutMs === undefined && this.#client.client === HOST_CLIENT && this.#records.fullPartitions
      if (full) throw blockedHostError(this.#lanes.topic.topic, full[0])
    })
  }

  /** If the last send lacked credit, asks the host, which renews the credit or confirms that the buffer is full. */
  #checkBuffer(): void {
    if (this.#isChecking || this.#records.fullPartitions === undefined) return
    const { topic } = this.#lanes
    const end = (): void => {
      this.#isChecking = false
      this.#client.doorbell.add(this.#producer)
    }
    const apply = (refusalOf: (partitions: number[]) => unknown): void => {
      const full = this.#records.fullPartitions
      this.#isConfirmedFull = full !== undefined && refusalOf(full) !== undefined
      this.#refusalOf = refusalOf
      this.#producer.poll()
      this.#refusalOf = undefined
      // Batches in flight may still have the credit. Asking again at once would keep them from settling.
      if (this.#queue !== undefined && this.#records.fullPartitions !== undefined)
        this.#client.machine.after(Math.min(this.#rechecks++, RECHECK_MS_MAX), end)
      else end()
    }
    const isFull = (fill: BufferFill, partitions: number[]): boolean => partitions.every((at) => roomOf(fill, at) <= 0)
    this.#isChecking = true
    this.#client.control.checkBuffer(topic).then(
      (fill) =>
        apply((partitions) =>
          fill !== null && isFull(fill, partitions)
            ? topicFullError(`${topic.topic}/${partitions[0]}`, fill.partitions[partitions[0]].slowestGroup)
            : undefined,
        ),
      (error) => apply(() => error),
    )
  }

  /** Wakes the callers of `ready()` if there is room, or if there never will be any. */
  maybeWakeReady(): void {
    if (
      this.#ready.length > 0 &&
      (this.#hasRoom || this.#isStranded || this.#client.isClosed || this.#name?.error !== undefined)
    )
      this.wakeReady()
  }

  wakeReady(): void {
    for (const resolve of this.#ready.splice(0)) resolve()
  }

  enqueue(send: () => boolean, reject: (error: unknown) => void, signal: AbortSignal | undefined): void {
    this.#queue ??= []
    this.#queue.push({ send, reject, signal, timeoutCount: this.#lanes.timeouts.count })
    this.#records.hasQueuedAppends = true
    this.#records.closeAll()
    this.#client.doorbell.add(this.#producer)
  }

  /** Sends queued appends in order, until one finds no room. */
  sendQueued(): void {
    const queue = this.#queue
    if (queue === undefined) return
    const { timeouts } = this.#lanes
    const mayFail = queue[0].timeoutCount !== timeouts.count || queue[0].signal?.aborted
    // An attempt may copy the value, which may be huge, and each further append causes a poll.
    if (!mayFail && !this.#records.hasRoom && this.#lanes.hasUnsettled && !this.#refusalOf) return this.#checkBuffer()
    let sent = 0
    for (const { send, reject, timeoutCount } of queue) {
      this.#records.checkPartition =
        timeoutCount === timeouts.count ? undefined : timeouts.requireNoneSince.bind(timeouts, timeoutCount)
      try {
        if (!send()) {
          const full = this.#refusalOf && this.#records.fullPartitions
          const refusal = full && this.#refusalOf!(full)
          if (refusal === undefined) break
          reject(refusal)
        }
      } catch (error) {
        reject(error)
      }
      sent++
    }
    this.#records.checkPartition = undefined
    if (sent > 0) queue.splice(0, sent)
    if (queue.length === 0) this.#clearQueue()
    else this.#checkBuffer()
  }

  /** Removes all queued appends. The caller rejects them. */
  takeQueued(): QueuedAppend[] {
    const queue = this.#queue ?? []
    this.#clearQueue()
    return queue
  }

  #clearQueue(): void {
    this.#queue = undefined
    this.#rechecks = 0
    this.#records.hasQueuedAppends = false
  }
}

function blockedHostError(topic: string, partition: number): WalrusError {
  const message = `${topic}/${partition} has used up the room that it last had under bufferBytes, and gets no more while the thread that opened the log is blocked; await ready() first`
  return new WalrusError('TOPIC_FULL', message)
}

/** Checks and copies the argument of `appendBatch`, which its caller may change before the acknowledgement. */
export function copyValues<Value>(values: readonly Value[]): Value[] {
  let cause: unknown
  try {
    if (Array.isArray(values)) return Array.from(values)
  } catch (error) {
    cause = error
  }
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `values must be an array (use append() for one value); got ${shown(values)}`,
    { field: 'values', cause },
  )
}
