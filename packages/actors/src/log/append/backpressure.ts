// What a producer does when its lanes are full: it queues appends in call order, and makes `ready()` and `readySync()`
// wait until there is room.

import { isMainThread } from 'node:worker_threads'
import { shown, WalrusError } from '@walrus-log/core'
import type { Waiter } from '../../runtime/lanes/doorbell.js'
import type { LogClient } from '../client/log-client.js'
import { endTurn, nextTurn } from '../client/turn.js'
import { blockForRoom } from './blocking-backpressure.js'
import type { ProducerName } from './producer-identity.js'
import type { ProducerLanes } from './producer-lanes.js'
import type { RecordWriter } from './record-writer.js'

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

  async whenReady(): Promise<void> {
    this.#requireAccepting()
    if (this.#name?.isOpening) {
      await this.#name.opening
      this.#requireAccepting()
    }
    this.#records.closeAll()
    if (isMainThread || this.#hasRoom) await nextTurn()
    while (!this.#hasRoom) {
      this.#requireAccepting()
      await new Promise<void>((resolve) => {
        this.#ready.push(resolve)
        this.#client.doorbell.add(this.#producer)
      })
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
    return blockForRoom(this.#client, wanted, timeoutMs, this.#requireAccepting)
  }

  /** Wakes the callers of `ready()` if there is room, or if there never will be any. */
  maybeWakeReady(): void {
    if (this.#ready.length > 0 && (this.#hasRoom || this.#client.isClosed || this.#name?.error !== undefined))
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
    if (!mayFail && !this.#records.hasRoom && this.#lanes.hasUnsettled) return
    let sent = 0
    for (const { send, reject, timeoutCount } of queue) {
      this.#records.checkPartition =
        timeoutCount === timeouts.count ? undefined : timeouts.requireNoneSince.bind(timeouts, timeoutCount)
      try {
        if (!send()) break
      } catch (error) {
        reject(error)
      }
      sent++
    }
    this.#records.checkPartition = undefined
    if (sent > 0) queue.splice(0, sent)
    if (queue.length === 0) this.#clearQueue()
  }

  /** Removes all queued appends. The caller rejects them. */
  takeQueued(): QueuedAppend[] {
    const queue = this.#queue ?? []
    this.#clearQueue()
    return queue
  }

  #clearQueue(): void {
    this.#queue = undefined
    this.#records.hasQueuedAppends = false
  }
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
