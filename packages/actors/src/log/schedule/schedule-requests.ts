// The caller's half of `topic.schedule`, `topic.unschedule` and `topic.scheduled`, in any thread.

import {
  Region,
  SCHEDULE_CANCELS_MAX,
  SCHEDULE_ITEMS_MAX,
  SCHEDULED_BYTES_MAX,
  shown,
  type TopicConfig,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import { queueMicrotask } from '../../runtime/timers.js'
import type { LogClient, OpenProducer } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import { signalOf } from '../shared/giving-up.js'
import { randomId } from '../shared/machine.js'
import type { CallOptions } from '../shared/options.js'
import { recordPartBytes, type ScheduleReply, type ScheduleRequest, scheduleId } from '../shared/schedule.js'
import { CODECS, encodeHeaders, encodeKey } from '../values/codec.js'
import {
  checkListOptions,
  checkScheduleOptions,
  type ListedSchedule,
  type ListScheduledOptions,
  type Scheduled,
  type ScheduleOptions,
} from './schedule-options.js'

/** The size limit of a request, unless a single item is larger. */
const REQUEST_BYTES = 1024 * 1024
/** An id is an offset in the schedule's log, followed by the epoch in base 36. Ids from earlier releases have only the offset. */
const ID = /^(0|[1-9]\d{0,14})(-[0-9a-z]{1,10})?$/

const LISTED_DEFAULT = 100

/** See `Topic.scheduled`. */
export async function listScheduled<Value>(
  client: LogClient,
  { name: topic, createdMs, codec }: TopicConfig,
  options: ListScheduledOptions,
): Promise<ListedSchedule<Value>> {
  client.requireAccepting()
  const { limit = LISTED_DEFAULT, key, signal } = checkListOptions(options)
  signal?.throwIfAborted()
  const query = { topic, createdMs, limit, key: copyOf(encodeKey(key)) }
  const { count, items } = await unlessAborted(signal, client.control.scheduledRecords(query))
  const records = items.map(({ value: bytes, headers, ...item }) => ({
    ...item,
    headers: headers && (decode('msgpack', headers) as Record<string, unknown>),
    bytes,
    get value(): Value | null {
      return bytes && (decode(codec, bytes) as Value)
    },
  }))
  return { count, records }
}

function decode(codec: TopicConfig['codec'], bytes: Uint8Array): unknown {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  return CODECS[codec].decode(region, 0, bytes.length)
}

/** Calls that share one request. */
interface Gathered extends Pick<ScheduleRequest, 'items' | 'cancels'> {
  cancelEpochs: (number | null)[]
  bytes: number
  reply: Promise<ScheduleReply>
}

/**
 * Batches one thread's calls for one topic into requests, and sends them one at a time, so that they are stored in call order. While
 * requests are pending, this object is registered as a producer, so that closing the log waits for them.
 */
export class ScheduleRequests implements OpenProducer {
  static readonly #ofClient = new WeakMap<LogClient, Map<number, ScheduleRequests>>()
  readonly #client: LogClient
  readonly #config: TopicConfig
  readonly #id: number
  #requests = 0
  #gathering: Gathered | undefined
  /** Resolves when the last request has finished. Undefined if none is pending. */
  #last: Promise<void> | undefined

  private constructor(client: LogClient, config: TopicConfig) {
    this.#client = client
    this.#config = config
    this.#id = randomId(client.machine)
  }

  static of(client: LogClient, { config, partitions }: TopicPlace): ScheduleRequests {
    const bySlot = ScheduleRequests.#ofClient.get(client) ?? new Map<number, ScheduleRequests>()
    ScheduleRequests.#ofClient.set(client, bySlot)
    const [{ slot }] = partitions
    if (!bySlot.has(slot)) bySlot.set(slot, new ScheduleRequests(client, config))
    return bySlot.get(slot)!
  }

  /** `partitions` is the topic's known partition count. */
  async schedule(value: unknown, options: ScheduleOptions, partitions: number): Promise<Scheduled> {
    this.#client.requireWritable('scheduling a record')
    const { name, codec } = this.#config
    const { dueMs, partition = null, signal, ...given } = checkScheduleOptions(options, name, partitions)
    signal?.throwIfAborted()
    // Copy, because the caller may reuse its buffers immediately.
    const key = copyOf(encodeKey(given.key))
    const headers = copyOf(encodeHeaders(given.headers))
    const encoded = value === null && key !== null ? null : copyOf(CODECS[codec].encode(value, name))
    const item = { dueMs, partition, key, headers, value: encoded }
    const bytes = recordPartBytes(item)
    if (bytes > SCHEDULED_BYTES_MAX) {
      const message = `a scheduled record of ${bytes} bytes is over the limit of ${SCHEDULED_BYTES_MAX}; store it elsewhere and schedule a reference`
      throw new WalrusError('RECORD_TOO_LARGE', message)
    }
    const gathered = this.#gather(bytes)
    const index = gathered.items.push(item) - 1
    const { firstId, epoch } = await unlessAborted(signal, gathered.reply)
    return { id: scheduleId(firstId + index, epoch), dueMs }
  }

  async unschedule(id: string, options: CallOptions | undefined): Promise<boolean> {
    this.#client.requireWritable('unscheduling a record')
    if (typeof id !== 'string' || !ID.test(id)) {
      const message = `${shown(id)} is not the id of a scheduled record; pass the id that schedule() returned`
      throw new WalrusError('INVALID_ARGUMENT', message, { field: 'id' })
    }
    const signal = signalOf(options)
    const gathered = this.#gather(0)
    const [offset, epoch] = id.split('-')
    const index = gathered.cancels.push(Number(offset)) - 1
    gathered.cancelEpochs.push(epoch === undefined ? null : Number.parseInt(epoch, 36))
    return (await unlessAborted(signal, gathered.reply)).cancelled[index]
  }

  /** Returns a request that has room for one more call. */
  #gather(bytes: number): Gathered {
    const open = this.#gathering
    const hasRoom =
      open !== undefined &&
      open.bytes + bytes <= REQUEST_BYTES &&
      open.items.length < SCHEDULE_ITEMS_MAX &&
      open.cancels.length < SCHEDULE_CANCELS_MAX
    const gathered = hasRoom ? open : this.#begin()
    gathered.bytes += bytes
    return gathered
  }

  #begin(): Gathered {
    const turn = this.#last ?? new Promise<void>((resolve) => queueMicrotask(resolve))
    const gathered: Gathered = {
      items: [],
      cancels: [],
      cancelEpochs: [],
      bytes: 0,
      reply: turn.then(() => this.#send(gathered)),
    }
    const ended = (): void => {
      if (this.#last !== last) return
      this.#last = undefined
      this.#client.producers.delete(this)
    }
    const last = gathered.reply.then(ended, ended)
    this.#last = last
    this.#gathering = gathered
    this.#client.producers.add(this)
    return gathered
  }

  #send(gathered: Gathered): Promise<ScheduleReply> {
    if (this.#gathering === gathered) this.#gathering = undefined
    this.#client.requireOpen()
    const { name: topic, createdMs } = this.#config
    const { items, cancels, cancelEpochs } = gathered
    const request = { topic, createdMs, client: this.#id, request: this.#requests++, items, cancels, cancelEpochs }
    return this.#client.control.schedule!(request)
  }

  get hasUnsettled(): boolean {
    return this.#last !== undefined
  }

  /** Never rejects, because each caller gets its own error. */
  async flush(): Promise<void> {
    await this.#last
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.flush()
  }

  // Nothing to do: there are no lanes, and a closed log rejects the calls.
  leave(): void {}
  abandon(): void {}
}

const copyOf = (bytes: Uint8Array | undefined): Uint8Array | null =>
  bytes === undefined ? null : new Uint8Array(bytes)
