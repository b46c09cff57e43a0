// A partition that this node leads, as Kafka's handlers see it. While clients use it, it tracks the high watermark of the replica, which
// may run on another thread.

import {
  batchBaseOffset,
  batchLength,
  type Divergence,
  endOfLeaderEpoch,
  freeBytes,
  isDivergence,
  leaderEpochOfOffset,
  Region,
  systemErrorCode,
} from '@walrus-log/core'
import {
  BackendError,
  type BackendPartition,
  type KafkaProducer,
  type NewBatch,
  type PartitionOffsets,
  type StoredBatches,
} from '@walrus-log/kafka/internal/backend.js'
import { pause } from '../../machine.js'
import { type Lease, partitionOf } from '../../metadata/catalog.js'
import type { LeaderEnds } from '../../replication/replica-calls.js'
import { requireAppendable } from '../api/validation.js'
import { topicDeletedError } from '../topics.js'
import { failureOf } from './failures.js'
import type { KafkaNode } from './kafka-node.js'
import { APPEND_MS, OrderedAppends } from './ordered-appends.js'

/** How long a lookup waits for a replica that is starting or moving to another thread. */
const OPEN_MS = 3000
const RETRY_MS = 20
/** How long the high watermark is tracked after the last lookup. */
const IDLE_MS = 10_000
const NO_BATCHES = Region.allocate(0)

interface Epochs {
  /** The catalog's version. */
  version: number
  lease: number
  leaderEpoch: number
  divergence: Divergence | undefined
}

/** Invariant: within a lease, `#ends.next` never decreases, and is at least the lease's first offset. */
export class LedPartition implements BackendPartition {
  readonly #node: KafkaNode
  readonly #key: string
  readonly #appends: OrderedAppends
  readonly #watches = new Set<{ offset: number; wake: () => void }>()
  #ends: LeaderEnds = { lease: 0, first: 0, next: 0 }
  #known: Epochs | undefined
  #opening: Promise<this> | undefined
  #isFollowing = false
  #usedMs = 0
  /** The catalog's version when the topic was last found to have no owner. */
  #unownedVersion = -1
  #isClosed = false

  constructor(node: KafkaNode, key: string) {
    this.#node = node
    this.#key = key
    this.#appends = new OrderedAppends(node.machine, async (firsts, batches) => {
      const { catalog, produce, links } = node
      const leader = catalog.chains.get(key)?.at(-1)?.holder
      if (leader === undefined) throw topicDeletedError(key)
      return (leader === node.id ? produce.methods : links.to(leader, APPEND_MS, true)).appendAll(key, firsts, batches)
    })
  }

  /** The newest lease, if this incarnation of the node holds it. */
  get #lease(): Lease | undefined {
    const { id, generation, catalog } = this.#node
    const lease = catalog.chains.get(this.#key)?.at(-1)
    return lease?.holder === id && lease.generation === generation && !this.#isClosed ? lease : undefined
  }

  get leaderEpoch(): number {
    return this.#epochs().leaderEpoch
  }

  get divergence(): Divergence | undefined {
    return this.#epochs().divergence
  }

  /** Every fetch needs these, so they are cached per lease and catalog version. */
  #epochs(): Epochs {
    const { catalog, starts } = this.#node
    const { lease } = this.#ends
    const known = this.#known
    if (known?.version === catalog.version && known.lease === lease) return known
    const [loss, start] = [catalog.historyOf(this.#key).findLast(isDivergence), starts.lastOf(this.#key)]
    const last = (start?.id ?? 0) > (loss?.id ?? 0) ? start : loss
    const divergence = last?.id === known?.divergence?.id ? known?.divergence : last
    const leaderEpoch = starts.leaderEpochOf(this.#key, lease)
    this.#known = { version: catalog.version, lease, leaderEpoch, divergence }
    return this.#known
  }

  /** Throws `not-leader` unless this node holds the lease. A returned promise resolves once the replica has reported the partition's end. */
  open(): this | Promise<this> {
    if (this.#lease === undefined) throw this.#notLeader()
    this.#usedMs = this.#node.machine.nowMs()
    if (this.#opening === undefined && this.#isFollowing && this.#ends.lease === this.#lease.number) return this
    this.#opening ??= this.#load().then(
      () => {
        this.#opening = undefined
        void this.#follow()
        return this
      },
      (error) => {
        this.#opening = undefined
        throw error
      },
    )
    return this.#opening
  }

  async #load(): Promise<void> {
    const { machine } = this.#node
    for (const untilMs = machine.nowMs() + OPEN_MS; this.#lease !== undefined && machine.nowMs() < untilMs;) {
      const ends = await this.#ask(null)
      if (ends !== undefined && ends.lease === this.#lease?.number) return
      await pause(machine, RETRY_MS)
    }
    throw this.#notLeader()
  }

  async #follow(): Promise<void> {
    if (this.#isFollowing) return
    const { machine } = this.#node
    this.#isFollowing = true
    do {
      const { next } = this.#ends
      await this.#ask(next)
      if (this.#ends.next === next && this.#lease !== undefined) await pause(machine, RETRY_MS)
    } while (this.#lease !== undefined && (this.#watches.size > 0 || machine.nowMs() < this.#usedMs + IDLE_MS))
    this.#isFollowing = false
    this.#wake(Number.POSITIVE_INFINITY)
  }

  /** Returns undefined if the replica is not the leader. */
  async #ask(beyond: number | null): Promise<LeaderEnds | undefined> {
    const ends = await this.#node.produce.leaderEnds(this.#key, beyond).catch(() => undefined)
    if (ends === undefined) return undefined
    const { lease, next } = this.#ends
    if (ends.lease > lease || (ends.lease === lease && ends.next >= next)) this.#ends = ends
    this.#wake(this.#ends.next)
    return ends
  }

  #wake(end: number): void {
    for (const watch of [...this.#watches]) if (watch.offset < end && this.#watches.delete(watch)) watch.wake()
  }

  watch(offset: number, wake: () => void): () => void {
    const watch = { offset, wake }
    this.#watches.add(watch)
    if (offset < this.#ends.next) this.#node.machine.soon(() => this.#wake(this.#ends.next))
    if (!this.#isFollowing) this.#node.machine.soon(() => void this.#follow())
    return () => void this.#watches.delete(watch)
  }

  offsets(): PartitionOffsets {
    const { first, next: end } = this.#ends
    // Also apply the catalog's trim offset, because the replica may not have learned of the trim yet.
    return { first: Math.min(Math.max(first, this.#node.catalog.trimmed(this.#key)), end), end }
  }

  async confirmedOffsets(): Promise<PartitionOffsets> {
    const { topics, majority } = this.#node
    do {
      await this.#load()
      await topics.refresh(majority.signal).catch((error) => {
        throw this.#notLeader(error)
      })
    } while (this.#ends.lease !== this.#lease?.number)
    return this.offsets()
  }

  async append(batches: readonly NewBatch[], producer?: KafkaProducer): Promise<number> {
    const { catalog, produce } = this.#node
    if (this.#isClosed) throw this.#notLeader()
    const obstacle = produce.obstacleOf(this.#key)
    // Redirect the client, because it may be able to reach a majority that has elected another leader.
    if (obstacle !== undefined) throw this.#notLeader(obstacle)
    if (this.#unownedVersion !== catalog.version) this.#requireUnowned()
    return this.#appends.append(batches, producer)
  }

  #requireUnowned(): void {
    const { catalog } = this.#node
    if (catalog.isDeleted(this.#key)) throw failureOf(topicDeletedError(this.#key))
    try {
      requireAppendable(catalog, partitionOf(this.#key).topic, 'a Kafka producer')
    } catch (error) {
      throw new BackendError('owned-topic', (error as Error).message)
    }
    this.#unownedVersion = catalog.version
  }

  async read<T>(offset: number, bytesMax: number, use: (batches: StoredBatches) => T): Promise<T> {
    const end = this.#ends.next
    if (offset >= end) return use({ region: NO_BATCHES, from: 0, to: 0, next: offset })
    const batches = await this.#node.reads.methods.read(this.#key, offset, bytesMax).catch((error) => {
      throw systemErrorCode(error) === 'OFFSET_OUT_OF_RANGE' && offset >= this.offsets().first
        ? this.#notLeader(error)
        : failureOf(error)
    })
    // The replica is moving, or another one has these records and is about to lead.
    if (batches === null) throw this.#notLeader()
    const { buffer, byteOffset, length } =
      batches.bytes.byteOffset % 8 === 0 ? batches.bytes : new Uint8Array(batches.bytes)
    const region = new Region(buffer, byteOffset, length)
    // Leave out batches beyond the high watermark that is reported to the client. The replica may have committed more since.
    let to = batches.next <= end ? length : 0
    while (to < length && batchBaseOffset(region, to) < end) to += batchLength(region, to)
    try {
      return use({ region, from: 0, to, next: Math.min(batches.next, end) })
    } finally {
      freeBytes(batches.bytes)
    }
  }

  async offsetOfTime(timestampMs: number): Promise<number> {
    const found = await this.#node.topicAdmin.methods.offsetOfTime(this.#key, timestampMs).catch((error) => {
      throw failureOf(error)
    })
    return Math.min(found, this.#ends.next)
  }

  async trim(before: number): Promise<number> {
    const { first } = await this.#node.topicAdmin.methods.trimAs(this.#key, before, 'user').catch((error) => {
      throw failureOf(error, true)
    })
    return first
  }

  /** The epoch comes from the lease number in the batch's header. An adopted log's leases are not in the catalog, so its history is used. */
  epochOfBatch(lease: number, offset: number): number {
    const { catalog, starts } = this.#node
    return Math.max(starts.leaderEpochOf(this.#key, lease), leaderEpochOfOffset(catalog.historyOf(this.#key), offset))
  }

  endOfEpoch(leaderEpoch: number): { leaderEpoch: number; end: number } | undefined {
    if (leaderEpoch < 0 || leaderEpoch > this.leaderEpoch) return undefined
    // After a rescue, a lease may begin at a lower offset than older ones. The first lease of an adopted log has generation 0, and
    // represents all of its earlier epochs.
    const { catalog, starts } = this.#node
    const chain = catalog.chains.get(this.#key) ?? []
    let end = endOfLeaderEpoch(catalog.historyOf(this.#key), leaderEpoch) ?? this.#ends.next
    const isLater = ({ number, generation }: Lease): boolean =>
      generation > 0 && starts.leaderEpochOf(this.#key, number) > leaderEpoch
    for (let index = chain.length - 1; index >= 0 && isLater(chain[index]); index--)
      end = Math.min(end, chain[index].first)
    return { leaderEpoch, end }
  }

  #notLeader(cause?: unknown): BackendError {
    const { topic, partition } = partitionOf(this.#key)
    const message = `node ${this.#node.id} does not lead partition ${partition} of ${topic} now`
    return new BackendError('not-leader', message, { cause })
  }

  close(): void {
    this.#isClosed = true
    this.#appends.close()
    this.#wake(Number.POSITIVE_INFINITY)
  }
}
