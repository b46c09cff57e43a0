// A queue's partition as its service sees it, on the node that leads it. The replica may run on another thread.

import type { ActorRef } from '@walrus-log/actors'
import type { QueueBatches, QueueLog } from '@walrus-log/actors/internal/log/queue/protocol/messages.js'
import {
  backoffMs,
  CLUSTER_BATCH_BYTES_MAX,
  freeBytes,
  Region,
  systemErrorCode,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import type { WriteHold } from '../../backup/write-hold.js'
import { pause } from '../../machine.js'
import type { QueueEnd, ReplicaProtocol } from '../../replication/replica-calls.js'
import type { PartDependencies } from '../part.js'
import type { Tier } from '../tier/tier.js'
import { refusal } from './appends.js'
import type { ReadApi } from './reads.js'
import type { TopicAdminApi } from './topic-admin.js'

export interface QueueLogOptions extends PartDependencies<'catalog' | 'topics' | 'replicas'> {
  hold: WriteHold
  reads: ReadApi
  topicAdmin: TopicAdminApi
  tier: Tier | undefined
}

/** One lease of a queue's partition on this node. */
export interface QueueLease {
  readonly partition: string
  readonly number: number
  /** Aborts when the node stops serving the queue. No call reaches the replica after that. */
  readonly signal: AbortSignal
  /** How many entries were submitted, and the number of the last one that was committed. */
  submitted: number
  committed: number
}

type ReplicaCalls = ReturnType<ActorRef<ReplicaProtocol>['ask']['with']>

const RETRY_MS_MIN = 2
const RETRY_MS_MAX = 100
/** A call that timed out could still take effect. If the replica hangs, another node takes the lease. */
const NO_TIMEOUT = { timeoutMs: Number.POSITIVE_INFINITY }
const FAILED: QueueEnd = { next: Number.POSITIVE_INFINITY, roomBytes: undefined }

const ignore = (): void => {}
const endOf = (end: QueueEnd | number): QueueEnd =>
  typeof end === 'number' ? { next: end, roomBytes: undefined } : end

export class ReplicatedQueueLog implements QueueLog {
  first = 0
  /** `roomBytes` is as of the last `end`. */
  readonly reserve = {
    roomBytes: undefined as number | undefined,
    refill: (): Promise<void> => this.#ask((calls) => calls.refillReserve().then(() => true)).then(ignore, ignore),
  }
  readonly #options: QueueLogOptions
  readonly #lease: QueueLease
  readonly #calls: ReplicaCalls
  #watch: { offset: number; wake: () => void } | undefined
  #isFollowing = false

  private constructor(options: QueueLogOptions, lease: QueueLease, calls: ReplicaCalls) {
    this.#options = options
    this.#lease = lease
    this.#calls = calls
  }

  static async open(options: QueueLogOptions, lease: QueueLease): Promise<QueueLog> {
    const { machine, replicas, catalog, tier } = options
    const { partition, signal } = lease
    const replica = await unlessAborted(signal, replicas.existing(partition))
    if (replica === undefined) throw refusal(partition, 'not-holder')
    const log = new ReplicatedQueueLog(options, lease, replica.ask.with(NO_TIMEOUT))
    const status = () => log.#ask(async (calls) => calls.status().then((all) => (all.isHolding ? all : undefined)))
    const { first, next } = await status()
    // An earlier service's entry may be in flight under the same lease.
    for (let retries = 0; (await status()).committed < next; retries++)
      await pause(machine, backoffMs(retries, RETRY_MS_MIN, RETRY_MS_MAX))
    log.first = Math.min(Math.max(tier?.first(partition, next) ?? first, catalog.trimmed(partition)), next)
    return log
  }

  /** Rejects if the replica has stopped, or answers undefined. */
  async #ask<Result>(call: (calls: ReplicaCalls) => Promise<Result | undefined>): Promise<Result> {
    const { partition, signal } = this.#lease
    for (let retries = 0; ; retries++) {
      signal.throwIfAborted()
      try {
        const result = await unlessAborted(signal, call(this.#calls))
        if (result !== undefined) return result
      } catch (error) {
        // Adds can fill the mailbox, and that must not cost a replay.
        if (systemErrorCode(error) === 'MAILBOX_FULL') {
          await pause(this.#options.machine, backoffMs(retries, RETRY_MS_MIN, RETRY_MS_MAX))
          continue
        }
        if (!/^(ACTOR_\w+|CLOSED)$/.test(systemErrorCode(error))) throw error
      }
      throw refusal(partition, 'not-holder')
    }
  }

  /** The lease may have ended unnoticed, so `QueueApi` confirms it before an answer leaves the node. */
  async end(): Promise<number> {
    const { next, roomBytes } = endOf(await this.#ask((calls) => calls.leaseEnd(this.#lease.number, null)))
    this.reserve.roomBytes = roomBytes
    return next
  }

  watch(offset: number, wake: () => void): () => void {
    this.#watch = { offset, wake }
    if (!this.#isFollowing) void this.#follow()
    return () => {
      this.#watch = undefined
    }
  }

  /** At most one call waits at the replica, however often the service watches. */
  async #follow(): Promise<void> {
    this.#isFollowing = true
    for (let end: QueueEnd = { next: -1, roomBytes: this.reserve.roomBytes }; this.#watch !== undefined;) {
      const { offset, wake } = this.#watch
      const isFull = this.reserve.roomBytes !== undefined
      const isFullNow = end.roomBytes !== undefined
      if (end.next > offset || isFullNow !== isFull) {
        this.#watch = undefined
        wake()
      } else {
        // After a failure, the service's next turn fails too.
        end = await this.#ask((calls) => calls.leaseEnd(this.#lease.number, offset, isFull)).then(endOf, () => FAILED)
      }
    }
    this.#isFollowing = false
  }

  async read<Result>(offset: number, bytesMax: number, use: (batches: QueueBatches) => Result): Promise<Result> {
    const { bytes, next, place } = await this.#ask(async (calls) => {
      try {
        return (await this.#options.reads.methods.read(this.#lease.partition, offset, bytesMax)) ?? undefined
      } catch (error) {
        // Only a lone replica reports damage. Any other resigns, and the next leader has the records. A service that skipped damage would
        // forget those jobs for good, so it waits for the file or for a repair.
        const intact = systemErrorCode(error) === 'SEGMENT_CORRUPT' && (await calls.readPastGaps(offset, bytesMax))
        if (intact) return intact
        throw error
      }
    })
    return lend(bytes, (region) => use({ region, from: 0, to: bytes.length, next, place } as QueueBatches))
  }

  async readRanges(ranges: readonly number[], bytes: number, use: (region: Region) => void): Promise<void> {
    lend(await this.#ask((calls) => calls.readRanges(ranges, bytes)), use)
  }

  /** A committed record is always synced. */
  async append(batch: Uint8Array): Promise<number> {
    // No frame could carry it to the followers, and the partition would be stuck.
    if (batch.length > CLUSTER_BATCH_BYTES_MAX)
      throw new WalrusError(
        'RECORD_TOO_LARGE',
        `an entry of ${batch.length} bytes is too large; report fewer results at once`,
      )
    const lease = this.#lease
    const number = ++lease.submitted
    const append = this.#options.hold.gated(() => this.#ask((calls) => calls.appendEntry(lease.number, batch)))
    const offset = await append()
    lease.committed = number
    return offset
  }

  /** The replica schedules its turn after this call, so it takes a second round of the event loop. */
  untilSent(): Promise<void> {
    const { machine } = this.#options
    return new Promise((resolve) => machine.soon(() => machine.soon(resolve)))
  }

  async trim(before: number): Promise<void> {
    const { hold, topicAdmin } = this.#options
    const { partition, number } = this.#lease
    await hold.gated(() => this.#ask(() => topicAdmin.trimQueue(partition, number, before).then(() => true)))()
  }

  close(): void {}
}

/** Frees the bytes after `use`. */
function lend<Result>(bytes: Uint8Array, use: (region: Region) => Result): Result {
  const { buffer, byteOffset, length } = bytes.byteOffset % 8 === 0 ? bytes : new Uint8Array(bytes)
  try {
    return use(new Region(buffer, byteOffset, length))
  } finally {
    freeBytes(bytes)
  }
}
