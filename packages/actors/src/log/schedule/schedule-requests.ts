// The caller's half of `topic.schedule`, and of the calls that change and list scheduled records, in any thread.

import {
  invalidOption,
  Region,
  randomId,
  SCHEDULE_CANCELS_MAX,
  SCHEDULE_ITEMS_MAX,
  SCHEDULE_JOBS_MAX,
  SCHEDULE_LISTED_MAX,
  SCHEDULED_BYTES_MAX,
  systemErrorCode,
  type TopicConfig,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import { queueMicrotask } from '../../runtime/timers.js'
import { encodeNewHeaders } from '../append/new-headers.js'
import { headersForQueue } from '../append/queue-headers.js'
import type { LogClient, OpenProducer } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import type { CallOptions } from '../common/call-options.js'
import { signalOf } from '../common/call-options.js'
import { withKeyTextAndValue } from '../common/listed-records.js'
import { SharedPartition } from '../common/shared-partition.js'
import { CODECS, encodeHeaders, encodeKey } from '../values/codec.js'
import { unpack } from '../values/msgpack.js'
import {
  DUE_HEADER,
  type ItemOutcome,
  isScheduleId,
  JOB_HEADER,
  LATEST_DUE_HEADER,
  MANUAL_HEADER,
  PAUSED_MS,
  type PendingReply,
  parseScheduleId,
  type Repeat,
  recordPartBytes,
  SCHEDULE_ID_EXPECTED,
  type ScheduleItem,
  type ScheduleReply,
  type ScheduleRequest,
  scheduleId,
} from './protocol.js'
import {
  checkListOptions,
  checkScheduleOptions,
  type ListedSchedule,
  type ListScheduledOptions,
  type PendingRecord,
  type ScheduleOptions,
  type ScheduleResult,
} from './schedule-options.js'

/** The size limit of a request, unless a single item is larger. */
const REQUEST_BYTES = 1024 * 1024

const LISTED_DEFAULT = 100

/** See `Topic.scheduled`. */
export async function listScheduled<Value>(
  client: LogClient,
  { name: topic, createdMs, codec }: TopicConfig,
  options: ListScheduledOptions,
): Promise<ListedSchedule<Value>> {
  client.requireAccepting()
  const { limit = LISTED_DEFAULT, key, recurring = false, signal } = checkListOptions(options)
  signal?.throwIfAborted()
  const query = { topic, createdMs, limit, key: copyOf(encodeKey(key)), recurring }
  const reply = await unlessAborted(signal, client.control.scheduledRecords(query))
  const records = reply.items.map(({ value: bytes, headers, repeat, dueMs, lastMs, ...item }) =>
    withKeyTextAndValue({
      ...item,
      dueAt: dueMs,
      ...(lastMs !== undefined && { lastAt: lastMs }),
      ...(repeat && shownRepeat(repeat)),
      ...pausedAt(dueMs),
      headers: headers && (decode('msgpack', headers) as Record<string, unknown>),
      bytes,
      get value(): Value | null {
        return bytes && (decode(codec, bytes) as Value)
      },
    }),
  )
  return { count: recurring ? (reply.recurring ?? 0) : reply.count, records }
}

const pausedAt = (dueMs: number | undefined): { isPaused?: true } => (dueMs === PAUSED_MS ? { isPaused: true } : {})

const shownRepeat = ({
  cron,
  timeZone,
  everyMs,
  missed,
}: Repeat): Pick<PendingRecord, 'cron' | 'timeZone' | 'everyMs' | 'missed'> =>
  cron === null ? { everyMs: everyMs!, missed } : { cron, timeZone, missed }

function decode(codec: TopicConfig['codec'], bytes: Uint8Array): unknown {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  return CODECS[codec].decode(region, 0, bytes.length)
}

/** Calls that share one request. */
interface Gathered extends Pick<ScheduleRequest, 'items' | 'run' | 'pause'> {
  cancelNames: string[]
  bytes: number
  /** The number of recurring items. */
  recurring: number
  /** The ids of the items that have their own. */
  names: Set<string>
  reply: Promise<Omit<ScheduleReply, 'outcomes'> & { outcomes: Map<number, ItemOutcome> }>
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
    if (bySlot.has(slot)) return bySlot.get(slot)!
    // Slots are never reused, so drop those of deleted topics whenever the size is a power of two.
    if ((bySlot.size & (bySlot.size - 1)) === 0)
      for (const other of bySlot.keys()) if (new SharedPartition(client.memory, other).isDeleted) bySlot.delete(other)
    bySlot.set(slot, new ScheduleRequests(client, config))
    return bySlot.get(slot)!
  }

  /** `partitions` is the topic's known partition count. */
  async schedule(value: unknown, options: ScheduleOptions, partitions: number): Promise<ScheduleResult> {
    this.#client.requireWritable('scheduling a record')
    const { name, codec, owner } = this.#config
    const { checked, dueMs, repeat } = checkScheduleOptions(options, name, partitions)
    const { partition = null, id, signal } = checked
    signal?.throwIfAborted()
    // Copy, because the caller may reuse its buffers immediately.
    const key = copyOf(encodeKey(checked.key))
    let packed = encodeNewHeaders(checked.headers)
    if (owner === 'queue') packed &&= headersForQueue(checked.headers!, packed, key ?? undefined, name)
    const headers = copyOf(repeat === undefined ? packed : recurringHeaders(packed))
    const encoded = value === null && key !== null ? null : copyOf(CODECS[codec].encode(value, name))
    const item: ScheduleItem = { dueMs, partition, key, headers, value: encoded }
    const bytes = recordPartBytes(item)
    if (bytes > SCHEDULED_BYTES_MAX) {
      const message = `a scheduled record of ${bytes} bytes is over the limit of ${SCHEDULED_BYTES_MAX}; store it elsewhere and schedule a reference`
      throw new WalrusError('RECORD_TOO_LARGE', message)
    }
    const gathered = this.#gather(bytes)
    if (id !== undefined) {
      item.name = id
      item.replace = checked.replace === true
      gathered.names.add(id)
    }
    if (repeat !== undefined) {
      item.repeat = repeat
      gathered.recurring++
    }
    const index = gathered.items.push(item) - 1
    let reply: Awaited<Gathered['reply']>
    try {
      reply = await unlessAborted(signal, gathered.reply)
    } catch (error) {
      if (systemErrorCode(error) !== 'DISK_FULL' || !item.replace || repeat === undefined) throw error
      // Applications replace their recurring records at each start, and they must be able to start on a full disk.
      const same = await unlessAborted(signal, this.#findSame(item))
      if (same === undefined) throw error
      return { id: same.id, dueAt: same.dueMs, status: 'replaced', ...pausedAt(same.dueMs) }
    }
    const { firstId, epoch, outcomes } = reply
    const outcome = outcomes.get(index)
    const dueAt = outcome?.[2] ?? dueMs
    return {
      id: id ?? scheduleId(firstId + index, epoch),
      dueAt,
      status: outcome?.[1] ?? 'created',
      ...pausedAt(outcome?.[2]),
    }
  }

  /** The pending record that `item` would replace without changing it. */
  async #findSame(item: ScheduleItem): Promise<PendingReply['items'][number] | undefined> {
    const { name: topic, createdMs } = this.#config
    const query = { topic, createdMs, limit: SCHEDULE_LISTED_MAX, key: item.key, recurring: true }
    const listed = await this.#client.control.scheduledRecords(query).catch(() => undefined)
    return listed?.items.find((pending) => pending.id === item.name && isSameRecurring(pending, item))
  }

  async cancel(id: string, options: CallOptions | undefined): Promise<boolean> {
    this.#client.requireWritable('cancelling a scheduled record')
    checkId(id)
    const signal = signalOf(options)
    // A request's cancellations are applied before its items.
    const gathered = this.#gathering?.names.has(id) ? this.#begin() : this.#gather(0)
    const index = gathered.cancelNames.push(id) - 1
    return (await unlessAborted(signal, gathered.reply)).cancelled[index]
  }

  async run(id: string, options: CallOptions | undefined): Promise<boolean> {
    this.#client.requireWritable('running a scheduled record')
    checkId(id)
    const signal = signalOf(options)
    const gathered = this.#begin()
    gathered.run = id
    this.#gathering = undefined
    return (await unlessAborted(signal, gathered.reply)).outcomes.size > 0
  }

  async setPaused(id: string, isPaused: boolean, options: CallOptions | undefined): Promise<boolean> {
    this.#client.requireWritable(`${isPaused ? 'pausing' : 'resuming'} a scheduled record`)
    checkId(id)
    const signal = signalOf(options)
    const gathered = this.#begin()
    gathered.pause = { id, isPaused }
    this.#gathering = undefined
    return (await unlessAborted(signal, gathered.reply)).outcomes.get(0)![1] === 'replaced'
  }

  /** Returns a request that has room for one more call. */
  #gather(bytes: number): Gathered {
    const open = this.#gathering
    const hasRoom =
      open !== undefined &&
      open.bytes + bytes <= REQUEST_BYTES &&
      open.items.length < SCHEDULE_ITEMS_MAX &&
      open.recurring < SCHEDULE_JOBS_MAX &&
      open.cancelNames.length < SCHEDULE_CANCELS_MAX
    const gathered = hasRoom ? open : this.#begin()
    gathered.bytes += bytes
    return gathered
  }

  #begin(): Gathered {
    const turn = this.#last ?? new Promise<void>((resolve) => queueMicrotask(resolve))
    const gathered: Gathered = {
      items: [],
      cancelNames: [],
      bytes: 0,
      recurring: 0,
      names: new Set(),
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

  async #send(gathered: Gathered): Promise<Awaited<Gathered['reply']>> {
    if (this.#gathering === gathered) this.#gathering = undefined
    this.#client.requireOpen()
    const { name: topic, createdMs } = this.#config
    const { items, cancelNames, run, pause } = gathered
    // 0.9.0 requires `cancels` beside `cancelNames`.
    const parsed = cancelNames.map(parseScheduleId)
    const cancels = { cancels: parsed.map(([id]) => id), cancelEpochs: parsed.map(([, epoch]) => epoch), cancelNames }
    const request = { topic, createdMs, client: this.#id, request: this.#requests++, items, ...cancels }
    const reply = await this.#client.writableControl.schedule({
      ...request,
      ...(run && { run }),
      ...(pause && { pause }),
    })
    return { ...reply, outcomes: new Map(reply.outcomes?.map((outcome) => [outcome[0], outcome])) }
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

/** Removes the headers that a recurring record must not pass on to its occurrences. */
function recurringHeaders(packed: Uint8Array | undefined): Uint8Array | undefined {
  if (packed === undefined) return undefined
  const headers = unpack(packed) as Record<string, unknown>
  for (const name of [JOB_HEADER, DUE_HEADER, LATEST_DUE_HEADER, MANUAL_HEADER, 'traceparent', 'tracestate'])
    delete headers[name]
  return encodeHeaders(headers)
}

const isSameBytes = (one: Uint8Array | null, other: Uint8Array | null): boolean =>
  one === null || other === null ? one === other : Buffer.compare(one, other) === 0

/** Due times are not compared, because a replacement with the same schedule keeps them. */
const isSameRecurring = (one: ScheduleItem, other: ScheduleItem): boolean =>
  one.partition === other.partition &&
  (['key', 'headers', 'value'] as const).every((part) => isSameBytes(one[part], other[part])) &&
  Object.entries(other.repeat!).every(([name, value]) => one.repeat?.[name as keyof Repeat] === value)

function checkId(id: unknown): void {
  if (!isScheduleId(id)) throw invalidOption('id', SCHEDULE_ID_EXPECTED, id)
}

const copyOf = (bytes: Uint8Array | undefined): Uint8Array | null =>
  bytes === undefined ? null : new Uint8Array(bytes)
