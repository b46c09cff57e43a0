import { existsSync } from 'node:fs'
import path from 'node:path'
import {
  backoffMs,
  READ_CHUNK_BYTES,
  type ReadPosition,
  SCHEDULE_TOPIC,
  SCHEDULE_TOPIC_REQUEST,
  type Timer,
  type TopicConfig,
  WalrusError,
} from '@walrus-log/core'
import { thisClock } from '../../../runtime/due-alarm.js'
import { loadLater } from '../../../runtime/load-part.js'
import { after } from '../../../runtime/timers.js'
import { offsetOf } from '../../append/ack.js'
import type { OwnProducer } from '../../append/own-producer.js'
import { Producer } from '../../append/producer.js'
import { closedError } from '../../common/errors.js'
import { SharedPartition } from '../../common/shared-partition.js'
import {
  hasJobs,
  type PendingQuery,
  type PendingReply,
  SCHEDULE_REMEDY,
  type ScheduleLog,
  type ScheduleReply,
  type ScheduleRequest,
  type SchedulerPort,
  type ScheduleTarget,
  type TargetWriter,
} from '../../schedule/protocol.js'
import type { Scheduler } from '../../schedule/scheduler.js'
import { poolsOf } from '../../stats/pools.js'
import { EncodedHeaders } from '../../values/codec.js'
import { freeBytesOf, type HostServices, openTarget, partitionReader, targetConfig, warner } from './host-services.js'

/** The maximum number of writers. Each needs a lane, and the default `laneBytesMax` allows about 5,000 lanes. */
const WRITERS_MAX = 1024
/** The pause between two attempts to resume the scheduler. */
const RESUME_MS_MIN = 100
const RESUME_MS_MAX = 5000

/** Runs the scheduler of a single-host log. It starts when the log opens if records were ever scheduled, and otherwise on the first request. */
export class HostSchedule {
  readonly #options: HostServices
  #scheduler: Promise<Scheduler> | undefined
  /** Set if the first attempt to resume the scheduler has failed. */
  #retry: Timer | undefined
  #isDelivering = true
  #isClosed = false
  #hasRecordedJobs = false
  readonly #warn: ReturnType<typeof warner>

  constructor(options: HostServices) {
    this.#options = options
    this.#warn = warner('WALRUS_SCHEDULE_FAILED', options)
    if (existsSync(path.join(options.directory, SCHEDULE_TOPIC))) this.#resume(0)
  }

  /** Retries until the scheduler has started, because pending records come due without any request. */
  #resume(failures: number): void {
    this.#start().catch((error) => {
      if (this.#isClosed) return
      this.#warn('starting the scheduler', error)
      this.#retry = after(backoffMs(failures, RESUME_MS_MIN, RESUME_MS_MAX), () => this.#resume(failures + 1))
    })
  }

  async handle(request: ScheduleRequest): Promise<ScheduleReply> {
    const scheduler = await this.#start()
    if (!this.#hasRecordedJobs && hasJobs(request)) {
      await this.#options.open(SCHEDULE_TOPIC, { ...SCHEDULE_TOPIC_REQUEST, features: ['jobs'] })
      this.#hasRecordedJobs = true
    }
    const reply = await scheduler.handle(request)
    try {
      if ((await targetConfig(this.#options, request))?.durability === 'store')
        await this.#options.client.localControl.stored(false, SCHEDULE_TOPIC)
    } catch (error) {
      const { cause = error } = error as Error
      const message = `the change to the records scheduled for ${request.topic} is on the local disk, and may or may not reach the bucket (${(cause as Error).message}); ${SCHEDULE_REMEDY}`
      throw new WalrusError('UNKNOWN_OUTCOME', message, { cause })
    }
    return reply
  }

  /** Returns undefined if nothing was ever scheduled in this log, or if the schedule cannot be read. */
  async count({ name: topic, createdMs }: TopicConfig): Promise<number | undefined> {
    return this.#scheduler?.then((scheduler) => scheduler.count({ topic, createdMs })).catch(() => undefined)
  }

  async list(query: PendingQuery): Promise<PendingReply> {
    return (await (this.#retry === undefined ? this.#scheduler : this.#start()))?.list(query) ?? { count: 0, items: [] }
  }

  topicDeleted(): void {
    this.#scheduler?.then((scheduler) => scheduler.dropDeleted()).catch(() => {})
  }

  beginClosing(): void {
    this.#isDelivering = false
    this.#scheduler?.then((scheduler) => scheduler.stopDelivering()).catch(() => {})
  }

  /** Returns undefined if the scheduler was never started. */
  close(): Promise<void> | undefined {
    this.#isClosed = true
    this.#retry?.cancel()
    return this.#scheduler?.then((scheduler) => scheduler.close()).catch(() => {})
  }

  #start(): Promise<Scheduler> {
    if (this.#isClosed) return Promise.reject(closedError())
    this.#scheduler ??= startScheduler({
      clock: thisClock,
      openLog: () => this.#openLog(),
      configOf: (target) => targetConfig(this.#options, target),
      openWriter: (target, partition, producerId) => this.#openWriter(target, partition, producerId),
      checkBuffer: async (target) => (await this.#options.bufferKeeper()).check(target),
      writersMax: WRITERS_MAX,
      freeBytes: () => freeBytesOf(this.#options),
      pools: poolsOf(this.#options.client.memory),
      onFailed: (what, error) => this.#warn(what, error),
    }).catch((error) => {
      this.#scheduler = undefined
      throw error
    })
    if (!this.#isDelivering) this.beginClosing()
    return this.#scheduler
  }

  async #openLog(): Promise<ScheduleLog> {
    const { client, pool, open, trim } = this.#options
    const place = await open(SCHEDULE_TOPIC, SCHEDULE_TOPIC_REQUEST)
    const [partition] = place.partitions
    const { slot, directory } = partition
    const shared = new SharedPartition(client.memory, slot)
    const gaps = await pool.store.recordedGaps(directory)
    // Keep this producer out of the client's list, because the client closes its producers while schedule requests may still be pending.
    const producer: OwnProducer<Uint8Array> = new Producer<Uint8Array>(client, place, { partition: 0 }, () => {})
    return {
      first: shared.firstOffset,
      next: shared.durableOffset,
      history: this.#options.historyOf(place),
      gaps,
      async append(batches) {
        const results = await Promise.allSettled(batches.map((values) => producer.appendBatch(values)))
        const failure = results.find((result) => result.status === 'rejected')
        const last = results.at(-1)!
        if (failure === undefined && last.status === 'fulfilled')
          return (offsetOf(last.value.at(-1)!) ?? shared.durableOffset - 1) + 1
        if (results.every(({ status }) => status === 'rejected')) throw failure!.reason
        const message = `the request may or may not have been stored (${failure!.reason.message})`
        throw new WalrusError('UNKNOWN_OUTCOME', message, { cause: failure!.reason })
      },
      read: partitionReader(pool, shared, SCHEDULE_TOPIC, partition),
      trim: async (before) => void (await trim(slot, before)),
      close: () => producer.close().catch(() => {}),
    }
  }

  async #openWriter(target: ScheduleTarget, partition: number, producerId: string): Promise<TargetWriter> {
    const { client, pool } = this.#options
    const place = await openTarget(this.#options, target)
    client.requireAccepting()
    // The records were encoded and checked when they were scheduled. A queue's producer would take an occurrence's headers for copies.
    const encoded = { ...place, config: { ...place.config, codec: 'bytes' as const, owner: undefined } }
    const producer = new Producer<Uint8Array>(client, encoded, { partition, producerId }, (closed) => {
      client.producers.delete(closed)
    })
    client.producers.add(producer)
    const close = (): void => {
      // The scheduler retries failures, so they must not make the log's `close` reject.
      client.producers.delete(producer)
      producer.close().catch(() => {})
    }
    await producer.ready().catch((error) => {
      close()
      throw error
    })
    // The scheduler forgets acknowledged records, so they must be durable. A scratch directory's disk does not count as durable.
    const durability = client.memory.isScratch ? undefined : 'disk'
    const { slot, directory } = place.partitions[partition]
    const shared = new SharedPartition(client.memory, slot)
    let last: ReadPosition | undefined
    return {
      sequenceFirst: producer.lastSequence + 1,
      ends: async () => ({ first: shared.firstOffset, next: shared.localOffset }),
      async read(from) {
        const near = last?.offset === from ? last : undefined
        const request = { directory, from, bytesMax: READ_CHUNK_BYTES, into: undefined, end: shared.local, near }
        const { batches, positions } = await pool.store.readBatches(request)
        last = positions.at(-1)!
        return { batches, next: last.offset }
      },
      async append(records, _sequence, timestamp) {
        try {
          for (const { key, headers, value } of records) {
            const options = { key, headers: headers && EncodedHeaders.of(headers), timestamp, durability } as const
            // A full buffer must fail the step. While it waited, no record of the topic could be cancelled.
            if (!place.config.bufferBytes) while (!producer.send(value, options)) await producer.ready()
            else if (!producer.send(value, options)) await producer.append(value, options)
          }
          await producer.flush()
        } catch (error) {
          close()
          throw error
        }
      },
      close,
    }
  }
}

/** Starts a scheduler. Its code is loaded lazily, because most logs never need it. */
async function startScheduler(port: SchedulerPort): Promise<Scheduler> {
  const { Scheduler } = await loadLater(() => import('../../schedule/scheduler.js'))
  return new Scheduler(port)
}
