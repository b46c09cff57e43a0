// The environment of a `Scheduler`, in memory and on virtual time. Each call has latency, and may fail before, during or after its effect.

import { setImmediate } from 'node:timers/promises'
import {
  encodeBatch,
  type History,
  PoolGauges,
  producerIdOf,
  stampBatch,
  type TopicConfig,
  WalrusError,
  withEpoch,
} from '@walrus-log/core'
import { type LostRange, lostRangeError } from '#actors/log/common/visit-values.js'
import type { ReadOnlyScheduleLog } from '#actors/log/schedule/pending-records.js'
import type {
  ScheduledRecord,
  ScheduleLog,
  ScheduleReply,
  ScheduleRequest,
  SchedulerPort,
  TargetWriter,
} from '#actors/log/schedule/protocol.js'
import { Scheduler } from '#actors/log/schedule/scheduler.js'
import { seededRandom } from '#actors/testkit/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

export interface TargetRecord {
  text: string
  headers: Uint8Array | null
  timestampMs: number
  /** When it was stored: the virtual time, and the latest date that the clock had shown. */
  storedMs: number
  dateMaxMs: number
}

export interface TargetPartition {
  records: TargetRecord[]
  /** The batches that the scheduler has appended. Each is followed by an identical batch from another producer. */
  batches: StoredBatch[]
  epoch: number
  isRefusing?: boolean
}

export interface StoredBatch {
  first: number
  next: number
  bytes: Uint8Array
}

function storedBatch(first: number, ...[records, origin]: Parameters<typeof encodeBatch>): StoredBatch {
  const { region, length } = encodeBatch(records, origin)
  stampBatch(region, 0, { baseOffset: first, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  return { first, next: first + records.length, bytes: region.u8.slice(0, length) }
}

/** The contents of a replica that stopped at an earlier time. */
export interface LogCopy {
  first: number
  next: number
  batches: StoredBatch[]
}

export const SLACK_BYTES = 4096
/** How many trimmed batches a host still has in its segments. */
const TRIMMED_BATCHES = 200

export const textOf = (value: Uint8Array | null): string => Buffer.from(value!).toString().trim()

export class ScheduleWorld {
  readonly random: () => number
  readonly clock = new VirtualClock()
  readonly topics = new Map<string, TargetPartition[]>()
  /** Topics whose appends fail. */
  readonly refusing = new Set<string>()
  /** Topics that entities have taken over. */
  readonly owned = new Set<string>()
  /** Offsets whose batches fail their checksums. */
  readonly damaged = new Set<number>()
  /** The error messages that the scheduler has reported. */
  readonly failures: string[] = []
  readonly pools = new PoolGauges((message) => this.failures.push(message))
  readonly writers = { open: 0, openMax: 0 }
  batches: StoredBatch[] = []
  scheduler!: Scheduler
  /** The fraction of calls that fail, or that take a hundred times as long. */
  faultRate = 0
  /** The number of upcoming batches that the schedule log will lose. */
  batchesToLose = 0
  /** The latest time that the clock has ever shown. */
  dateMaxMs = 0
  /** Whether the scheduler's reads treat damage as a gap, as with `recovery: 'skip'`. */
  skipsDamage = false
  /** How long each append takes, beyond the latency of its call. */
  commitMs = 0
  /** The room for the schedule's log. Targets accept records as long as any of it is free. */
  diskBytes = Number.POSITIVE_INFINITY
  readBytes = 0
  targetReads = 0
  #history: History = [{ id: 0, offset: 0 }]
  #skewMs = 1e6
  #lease = 0
  #first = 0
  #next = 0
  readonly #writersMax: number | undefined

  /** Undefined unless the log is on one host. */
  readonly #gaps: LostRange[] | undefined
  #trimmed: StoredBatch[] = []

  constructor(seed: number, writersMax?: number, isHost = false) {
    this.#gaps = isHost ? [] : undefined
    this.#writersMax = writersMax
    this.random = seededRandom(seed)
    this.takeOver()
  }

  get logBytes(): number {
    return this.batches.reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  get history(): History {
    return this.#history
  }

  readonly dateMs = (): number => {
    this.dateMaxMs = Math.max(this.dateMaxMs, this.clock.nowMs() + this.#skewMs)
    return this.clock.nowMs() + this.#skewMs
  }

  jump(ms: number): void {
    this.#skewMs += ms
  }

  below(count: number): number {
    return Math.floor(this.random() * count)
  }

  addPartitions(topic: string, count: number): void {
    const added = Array.from({ length: count }, () => ({ records: [], batches: [], epoch: 0 }))
    this.topics.set(topic, [...(this.topics.get(topic) ?? []), ...added])
  }

  textsOf(topic: string): string[] {
    return this.topics.get(topic)!.flatMap(({ records }) => records.map(({ text }) => text))
  }

  /** Starts a new scheduler. The previous one keeps running for `zombieMs`, and can do everything except write to its log. */
  takeOver(zombieMs = 0): void {
    const { scheduler: previous } = this
    this.clock.after(zombieMs, () => void previous?.close())
    this.scheduler = new Scheduler(this.#port(++this.#lease))
  }

  /** Starts a new scheduler in a new epoch of its log. */
  restart(): void {
    this.#history = withEpoch(this.#history, { id: this.#history.at(-1)!.id + 1, offset: this.#next })
    this.takeOver()
  }

  #isDamaged({ first, next }: StoredBatch): boolean {
    return [...this.damaged].some((at) => at >= first && at < next)
  }

  /** Does what `walrus verify --repair skip` does, and starts a new scheduler. */
  repair(): void {
    const damaged = [...this.#trimmed, ...this.batches].filter((batch) => this.#isDamaged(batch))
    for (const { first, next } of damaged) this.#gaps!.push([first, next])
    this.restart()
  }

  /** What a read-only log sees now. Its reads have no faults. */
  readonly readOnlyLog = async (): Promise<ReadOnlyScheduleLog> => ({
    first: this.#first,
    next: this.#next,
    read: async (from) => this.batches.find(({ next }) => next > from)!.bytes,
  })

  copyLog(): LogCopy {
    return { first: this.#first, next: this.#next, batches: [...this.batches] }
  }

  /**
   * Rolls the log back to the copy. The target topics keep their records. `isKnown` is true to simulate a rescue, and false to simulate the
   * repair of a partition's only replica.
   */
  loseTail({ first, next, batches }: LogCopy, isKnown = true): void {
    this.#first = first
    this.#next = next
    this.batches = [...batches]
    const id = this.#history.at(-1)!.id + 1
    this.#history = withEpoch(this.#history, { id, offset: next, ...(isKnown && { leaderEpoch: id }) })
    this.takeOver()
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.clock.nowMs() + ms
    for (await setImmediate(); this.clock.nextMs <= untilMs; await setImmediate())
      this.clock.advance(this.clock.nextMs - this.clock.nowMs())
    this.clock.moveTo(untilMs)
  }

  async settled<Result>(promise: Promise<Result>): Promise<Result> {
    let isSettled = false
    const settle = (): void => {
      isSettled = true
    }
    promise.then(settle, settle)
    for (const untilMs = this.clock.nowMs() + 600_000; !isSettled; await this.pass(5))
      if (this.clock.nowMs() > untilMs) throw new Error('a call is never answered')
    return promise
  }

  sleep(ms: number): Promise<void> {
    return this.clock.sleep(ms)
  }

  #isFaulty(): boolean {
    return this.random() < this.faultRate
  }

  /** Simulates the latency and faults of one direction of a call. */
  async #travel(): Promise<void> {
    await this.sleep(this.#isFaulty() ? this.below(300) : 1 + this.below(3))
    if (this.#isFaulty()) throw new Error('a simulated fault')
  }

  async #call<Result>(effect: () => Result, ms = 0): Promise<Result> {
    await this.#travel()
    if (ms > 0) await this.sleep(ms)
    const result = effect()
    await this.#travel()
    return result
  }

  #port(lease: number): SchedulerPort {
    return {
      clock: { dateMs: this.dateMs, after: this.clock.after },
      sooner: () => SLACK_BYTES,
      writersMax: this.#writersMax,
      pools: this.pools,
      freeBytes: this.#gaps && (() => this.#call(() => this.diskBytes - this.logBytes)),
      onFailed: (_what, { message }) => void this.failures.push(message),
      configOf: ({ topic }) =>
        this.#call(() => {
          const partitions = this.topics.get(topic)?.length
          const owner = this.owned.has(topic) ? 'events' : undefined
          return partitions === undefined ? undefined : ({ name: topic, partitions, owner } as TopicConfig)
        }),
      openLog: () => this.#call(() => this.#openLog(lease)),
      openWriter: ({ topic }, partition, name) => this.#call(() => this.#openWriter(topic, partition, name)),
    }
  }

  #openLog(lease: number): ScheduleLog {
    const requireLease = (): void => {
      if (lease !== this.#lease) throw new Error('the lease is over')
    }
    requireLease()
    const history = this.#history
    const requireHistory = (): void => {
      if (history !== this.#history) throw new Error('the replica is lost')
    }
    return {
      history,
      first: this.#first,
      next: this.#next,
      ...(this.#gaps && { gaps: [...this.#gaps] }),
      append: (batches) =>
        this.#call(() => {
          requireLease()
          if (batches.flat().reduce((bytes, { length }) => bytes + length, this.logBytes) > this.diskBytes)
            throw new WalrusError('DISK_FULL', 'a simulated full disk')
          // Any batch may be lost while the others are stored.
          const kept = batches.filter(() => this.batchesToLose-- <= 0 && !this.#isFaulty())
          for (const values of kept) this.#store(values)
          if (kept.length < batches.length) throw new Error('a simulated fault')
          return this.#next
        }, this.commitMs),
      read: (from, bytesMax) =>
        this.#call(() => {
          requireHistory()
          if (from < this.#first && this.#gaps === undefined) throw new Error(`offset ${from} is trimmed`)
          const batches = [...this.#trimmed, ...this.batches]
          if (from < batches[0]?.first) throw new WalrusError('OFFSET_OUT_OF_RANGE', `offset ${from} is removed`)
          const found = batches.filter(({ next }) => next > from).slice(0, 1 + this.below(bytesMax / 8192))
          const damage = found.findIndex((batch) => this.#isDamaged(batch))
          if (damage === 0 && (this.skipsDamage || this.#gaps?.some(([first]) => first === found[0].first)))
            throw lostRangeError('the schedule', [found[0].first, found[0].next])
          if (damage === 0) throw new WalrusError('SEGMENT_CORRUPT', 'a simulated checksum error')
          if (damage > 0) found.length = damage
          const bytes = Buffer.concat(found.map((batch) => batch.bytes))
          this.readBytes += bytes.length
          return bytes
        }),
      trim: (before) =>
        this.#call(() => {
          requireHistory()
          this.#first = Math.max(this.#first, before)
          const trimmed = this.batches.filter(({ next }) => this.#gaps !== undefined && next <= before)
          this.#trimmed = [...this.#trimmed, ...trimmed].slice(-TRIMMED_BATCHES)
          this.batches = this.batches.filter(({ next }) => next > before)
        }),
      close: async () => {},
    }
  }

  #store(values: Uint8Array[]): void {
    const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 }
    const records = values.map((value) => ({ value }))
    this.batches.push(storedBatch(this.#next, records, origin))
    this.#next += values.length
  }

  #openWriter(topic: string, index: number, name: string): TargetWriter {
    const partition = this.topics.get(topic)![index]
    const epoch = ++partition.epoch
    this.writers.openMax = Math.max(this.writers.openMax, ++this.writers.open)
    const end = (): number => partition.batches.at(-1)?.next ?? 0
    const store = (records: readonly ScheduledRecord[], sequence: number, timestampMs: number): boolean => {
      if (epoch !== partition.epoch || sequence !== partition.records.length || this.refusing.has(topic)) return false
      if (partition.isRefusing || this.logBytes >= this.diskBytes) return false
      this.dateMs()
      const times = { timestampMs, storedMs: this.clock.nowMs(), dateMaxMs: this.dateMaxMs }
      for (const { value, headers } of records) partition.records.push({ text: textOf(value), headers, ...times })
      const origin = { producerEpoch: epoch, sequenceFirst: sequence, timestampMs }
      for (const producerId of records.length > 0 ? [producerIdOf(name), 1] : [])
        partition.batches.push(storedBatch(end(), records, { ...origin, producerId }))
      return true
    }
    return {
      sequenceFirst: partition.records.length,
      ends: () => this.#call(() => ({ first: partition.batches[0]?.first ?? 0, next: end() })),
      read: (from) =>
        this.#call(() => {
          this.targetReads++
          const found = partition.batches.filter(({ next }) => next > from).slice(0, 1 + this.below(32))
          return { batches: Buffer.concat(found.map(({ bytes }) => bytes)), next: found.at(-1)!.next }
        }),
      append: (records, sequence, timestampMs) =>
        this.#call(() => {
          if (!this.#isFaulty() && store(records, sequence, timestampMs)) return
          // A prefix of the records may be stored long after the call has failed.
          const some = records.slice(0, this.below(records.length + 1))
          this.clock.after(this.below(2) * this.below(100), () => void store(some, sequence, timestampMs))
          throw new Error('a simulated fault')
        }, this.commitMs),
      close: () => void this.writers.open--,
    }
  }
}

/** A client of one topic, which retries each request until it is answered. */
export function senderOf(world: ScheduleWorld, topic: string) {
  const client = world.below(2 ** 32)
  let requests = 0
  return async (calls: Omit<ScheduleRequest, 'topic' | 'createdMs' | 'client' | 'request'>): Promise<ScheduleReply> => {
    const request = { topic, createdMs: 1, client, request: requests++, ...calls }
    for (;;) {
      // Sometimes retry a request that is still in flight.
      const timeout = world.faultRate > 0 && world.below(4) === 0 ? [world.sleep(world.below(10))] : []
      const reply = await Promise.race([world.scheduler.handle(request).catch(() => world.sleep(20)), ...timeout])
      if (reply !== undefined) return reply
    }
  }
}

/** A client of an earlier release, whose ids are offsets. */
export function clientOf(world: ScheduleWorld, topic: string) {
  const send = senderOf(world, topic)
  return (texts: [text: string, dueMs: number, bytes?: number][], cancels: number[] = []) => {
    const items = texts.map(([text, dueMs, bytes = 0]) => {
      return { dueMs, partition: null, key: null, headers: null, value: Buffer.from(text.padEnd(bytes)) }
    })
    return send({ items, cancels })
  }
}
