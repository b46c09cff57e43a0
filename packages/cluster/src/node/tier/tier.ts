// The node's interface to the cluster's object store. It serves the offsets that the replicas no longer have. Used only by thread 0. See
// packages/store/src/tier/README.md for the design.

import {
  type OpenPlace,
  type PartitionSize,
  type Remote,
  type StoredProducer,
  systemErrorCode,
  trimCommand,
  WalrusError,
} from '@walrus-log/core'
import type { TierTasks } from '@walrus-log/store/internal/tier/tier-tasks.js'
import type { TieredPartition } from '@walrus-log/store/internal/tier/types.js'
import { partitionOf, STORE_KEY } from '../../metadata/catalog.js'
import type { ReplicaStatus } from '../../replication/replica-calls.js'
import { type Batches, PIECE_BYTES } from '../../replication/storage/replica-log.js'
import type { NodePhase, Part } from '../part.js'
import { topicDeletedError } from '../topics.js'
import { TierCollector } from './collector.js'
import { TierOwnership } from './ownership.js'
import { ReadSlots } from './read-slots.js'
import { takeOver } from './takeover.js'
import { storedPartition, type TierParts } from './tier-parts.js'
import { Uploader } from './uploader.js'

/** The timeout for a cold read. It is shorter than a client's timeout. */
const COLD_READ_MS = 8000

/**
 * A replica receives `Catalog.localFirst` as if it were a trim, and knows nothing of the bucket. Wherever a replica reports its partition's
 * first offset, this class substitutes the one from the metadata.
 */
export class Tier implements Part {
  readonly #parts: TierParts
  readonly #ownership: TierOwnership
  readonly #uploader: Uploader
  readonly #collector: TierCollector
  /** Partitions for which `fetchProducers` is in progress. */
  readonly #fetching = new Set<string>()
  readonly #readSlots: ReadSlots
  #overdueReads = 0

  constructor(parts: TierParts) {
    this.#parts = parts
    this.#readSlots = new ReadSlots(parts.pools)
    this.#ownership = new TierOwnership(parts, () => {
      for (const partition of parts.catalog.chains.keys()) this.#uploader.wake(partition)
      this.#uploader.beat()
    })
    this.#uploader = new Uploader(parts, this.#ownership)
    this.#collector = new TierCollector(parts, this.#ownership)
  }

  changed(keys: readonly string[], leased: Iterable<string>): void {
    const { catalog } = this.#parts
    const topics = new Set<string>()
    for (const key of keys) {
      const [kind, name] = [key.slice(0, key.indexOf('/')), key.slice(key.indexOf('/') + 1)]
      if (kind === 'stored') this.#collector.stored(name)
      if (kind === 'stored' || kind === 'trimmed') this.#uploader.wake(name)
      else if (kind === 'deleted') this.#collector.deleted(name)
      else if (kind === 'topic') topics.add(name)
    }
    const isForAll = keys.some((key) => key === STORE_KEY || key.startsWith('node/'))
    for (const partition of isForAll || topics.size > 0 ? catalog.chains.keys() : [])
      if (isForAll || topics.has(partitionOf(partition).topic)) this.#uploader.wake(partition)
    for (const partition of leased) this.#uploader.wake(partition)
  }

  /** Call when this node's replica has sealed a segment. */
  sealed(partition: string): void {
    this.#uploader.wake(partition)
  }

  tick(phase: NodePhase): void {
    if (phase !== 'serving') return
    const { binding, catalog, machine, metadata } = this.#parts
    binding.beat(catalog, metadata)
    if (catalog.store === undefined) return
    this.#ownership.beat()
    this.#uploader.beat()
    this.#collector.beat()
    this.#readSlots.beat(machine.nowMs())
  }

  readonly methods = {
    takeOverStore: (acceptsLoss: boolean) => takeOver(this.#parts, this.#ownership, acceptsLoss),
  }

  /** Handles a trim that a leader requests based on its own files: for retention, or because no replica has the earlier records (`isLost`). */
  async trim(partition: string, lease: number, before: number, isLost: boolean): Promise<void> {
    const { machine, catalog, topics, onFailed } = this.#parts
    if (isLost) await topics.refresh()
    const { root, next, local } = catalog.stored(partition)
    if (isLost && next > catalog.trimmed(partition)) {
      if (before <= next) return this.#uploader.wake(partition)
      const message = `no replica has offsets ${next} to ${before - 1}, so their readers and all uploads wait; discard them, together with the earlier records in the store, with '${trimCommand(partition, before)}'`
      return onFailed(partition, message)
    }
    // Timestamps need not increase with offsets, so the bucket may have records that are too recent for retention to delete.
    const { ms } = catalog.configOf(partitionOf(partition).topic)?.retention ?? {}
    const mayBeYounger =
      ms !== undefined && root.some((one) => one.first < local && one.latestMs + ms > machine.dateMs())
    if (isLost || !mayBeYounger) await topics.trim(partition, lease, before)
  }

  /** The partition's first offset, for a leader that has committed up to `next`. */
  first(partition: string, next: number): number {
    return Math.min(this.#parts.catalog.trimmed(partition), next)
  }

  /** A leader's status, with the bucket counted as part of its files. */
  status(partition: string, status: ReplicaStatus): ReplicaStatus {
    const { catalog } = this.#parts
    const first = catalog.trimmed(partition)
    const { firstHere = first } = status
    return { ...status, first, firstHere: firstHere <= catalog.localFirst(partition) ? first : firstHere }
  }

  /** Reads from the bucket if the replicas may have dropped the offset, and otherwise calls `readHere`. */
  async read(
    partition: string,
    from: number,
    bytesMax: number | undefined,
    readHere: () => Promise<Batches | null>,
  ): Promise<Batches | null> {
    const { catalog } = this.#parts
    if (from >= catalog.localFirst(partition)) {
      const batches = await readHere().catch((error) => {
        if (systemErrorCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error
        return null
      })
      if (batches !== null || from >= catalog.localFirst(partition)) return batches
    }
    const first = catalog.trimmed(partition)
    if (from >= first) {
      const bytes = Math.min(bytesMax ?? PIECE_BYTES / 16, PIECE_BYTES)
      return this.#cold(partition, (tasks, stored) => tasks.read(stored, from, bytes))
    }
    const message = `${partition} begins at offset ${first}, but ${from} was requested; request a later offset`
    throw new WalrusError('OFFSET_OUT_OF_RANGE', message, { first, offset: from })
  }

  /** Extends a search by time to the bucket. `found` is the result from the leader's files, and `forgotten` is their first offset. */
  async offsetOfTime(partition: string, timestampMs: number, found: number, forgotten: number): Promise<number> {
    const { catalog } = this.#parts
    const [from, local] = [catalog.trimmed(partition), catalog.localFirst(partition)]
    if (forgotten > local) throw retry(`this node does not know yet where the records of ${partition} are`)
    const end = Math.min(found, local)
    const mayHave = catalog.stored(partition).root.some((one) => one.first < end && one.timestampMax >= timestampMs)
    if (from >= end || !mayHave) return found
    const earlier = await this.#cold(partition, (tasks, stored) => tasks.offsetOfTime(stored, from, end, timestampMs))
    return earlier < end ? earlier : found
  }

  /** Adds the bucket's objects, each counted as a segment, to the local tail. Makes no request. Undefined if the bucket has no records. */
  async size(partition: string, directory: string, open: OpenPlace): Promise<PartitionSize | undefined> {
    const { machine, catalog, binding } = this.#parts
    const { root, next: from } = catalog.stored(partition)
    if (from <= catalog.trimmed(partition)) return undefined
    const tail = await binding.tasks.survey({ directory, open, from, times: { nowMs: machine.dateMs() } })
    return root.reduce(
      (size, { bytes, storedBytes, objects }) => ({
        bytes: size.bytes + bytes,
        storedBytes: size.storedBytes + storedBytes,
        segments: size.segments + objects,
      }),
      { bytes: tail.bytes, storedBytes: tail.storedBytes, segments: tail.segments },
    )
  }

  /** Resolves to undefined if the bucket does not have that offset. */
  async producersAt(partition: string, offset: number): Promise<StoredProducer[] | undefined> {
    const { root, next } = this.#parts.catalog.stored(partition)
    if (root.length === 0 || offset < root[0].first || offset >= next) return undefined
    return this.#cold(partition, (tasks, stored) => tasks.producersAt(stored, offset))
  }

  /** Sends the bucket's producer table at `offset` to the local replica, which must start over there. The replica retries until it gets the table. */
  async fetchProducers(partition: string, offset: number): Promise<void> {
    const { catalog, replicas, onFailed } = this.#parts
    if (offset !== catalog.localFirst(partition) || this.#fetching.has(partition)) return
    this.#fetching.add(partition)
    try {
      const isStored = catalog.stored(partition).next > catalog.trimmed(partition)
      const producers = isStored
        ? await this.#cold(partition, (tasks, stored) => tasks.producersAt(stored, offset))
        : []
      const replica = await replicas.existing(partition)
      replica?.offer.takeStoredProducers(offset, producers)
    } catch (error) {
      // `#explain` has already reported any corruption.
      if (/^(SEGMENT_CORRUPT|ASK_TIMEOUT|ACTOR_\w+)$/.test(systemErrorCode(error)) || catalog.isDeleted(partition))
        return
      const message = `the only replica continues at offset ${offset} once it has read its producers' sequences from the object store (${systemErrorCode(error)}); make the store readable for this node`
      onFailed(partition, message)
    } finally {
      this.#fetching.delete(partition)
    }
  }

  /** A read occupies its slot until the tier thread finishes it, even if its caller timed out long before. */
  #cold<Result>(
    partition: string,
    work: (tasks: Remote<TierTasks>, stored: TieredPartition) => Promise<Result>,
  ): Promise<Result> {
    const { machine, binding, catalog } = this.#parts
    if (catalog.isDeleted(partition)) throw topicDeletedError(partition)
    const unavailable = (): WalrusError => {
      const message = `these records of ${partition} are in the cluster's object store, which does not answer; retry later`
      return new WalrusError('STORE_UNAVAILABLE', message)
    }
    const { topic } = partitionOf(partition)
    if (!this.#readSlots.maybeTake(topic)) {
      if (this.#overdueReads > 0 || binding.isFailing('reads')) throw unavailable()
      throw retry('too many reads on this node are waiting for the object store')
    }
    return new Promise((resolve, reject) => {
      let isOverdue = false
      const timer = machine.after(COLD_READ_MS, () => {
        isOverdue = true
        this.#overdueReads++
        reject(unavailable())
      })
      const stored = storedPartition(this.#parts, partition)
      binding
        .use('reads', (tasks) => work(tasks, stored))
        .catch((error) => this.#explain(stored, error))
        .then(resolve, reject)
        .finally(() => {
          timer.cancel()
          this.#readSlots.release(topic)
          if (isOverdue) this.#overdueReads--
        })
    })
  }

  /** Reports a missing or corrupt object, unless it was collected legitimately after a trim that this node had not seen yet. */
  async #explain({ partition, root }: TieredPartition, error: Error): Promise<never> {
    const { topics, onFailed } = this.#parts
    if (systemErrorCode(error) !== 'SEGMENT_CORRUPT') throw error
    await topics.refresh()
    if (storedPartition(this.#parts, partition).root[0]?.name !== root[0].name)
      throw retry(`${partition} has just been trimmed`)
    onFailed(partition, error.message)
    throw error
  }

  measure(): { lagBytes: number; lagMs: number; requests: Record<string, number> } {
    const { machine, binding } = this.#parts
    const { bytes, sinceMs } = this.#uploader.lag
    return { lagBytes: bytes, lagMs: Math.max(machine.dateMs() - sinceMs, 0), requests: binding.thread.requests() }
  }

  close(): void {
    this.#ownership.close()
    this.#uploader.close()
  }
}

const retry = (reason: string): WalrusError => new WalrusError('ASK_TIMEOUT', `${reason}; retry`)
