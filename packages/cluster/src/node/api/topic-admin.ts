// Answers the calls that alter, trim, delete or measure a topic.

import {
  checkName,
  dependsOnOwner,
  type History,
  isDeepEqual,
  knownSettings,
  minOf,
  type OpenPlace,
  ownedTopicError,
  type PartitionSize,
  systemErrorCode,
  type TopicConfig,
  type TopicRequest,
  TopicStore,
  WalrusError,
} from '@walrus-log/core'
import type { WriteHold } from '../../backup/write-hold.js'
import { pause } from '../../machine.js'
import { partitionOf } from '../../metadata/catalog.js'
import type { TrimInitiator } from '../../net/calls/node-calls.js'
import { copiesForward, DelayedTrim } from '../../replication/copied-forward.js'
import type { ReplicaStatus } from '../../replication/replica-calls.js'
import type { LogEnds } from '../../replication/waiting-calls.js'
import type { Part, PartDependencies } from '../part.js'
import type { Tier } from '../tier/tier.js'
import type { TopicOwners } from '../topic-owners.js'
import { isOwnTopic, topicDeletedError } from '../topics.js'
import { refusal } from './appends.js'
import type { ReadApi } from './reads.js'

/** How many times a trim checks whether all replicas have a journal's snapshot, and the interval between checks. */
const SNAPSHOT_CHECKS = 20
const SNAPSHOT_CHECK_MS = 25

export interface TopicAdminApiOptions extends PartDependencies<'catalog' | 'topics' | 'replicas' | 'majority'> {
  hold: WriteHold
  owners: TopicOwners
  reads: ReadApi
  tier: Tier | undefined
}

export class TopicAdminApi implements Part {
  readonly methods
  readonly #options: TopicAdminApiOptions
  /** The journals whose last trim found a lagging replica, by partition. The offsets are valid until the log is shortened. */
  readonly #delayedTrims = new Map<string, { history: History; trims: DelayedTrim }>()

  constructor(options: TopicAdminApiOptions) {
    this.#options = options
    this.methods = {
      alterTopic: (topic: string, request: TopicRequest, createdMs: number) =>
        this.alterTopic(topic, knownSettings(request), createdMs),
      deleteTopic: (topic: string, createdMs: number) => this.#deleteTopic(topic, createdMs),
      trim: options.hold.gated((partition: string, before: number) => this.#trim(partition, before, undefined)),
      trimAs: options.hold.gated((partition: string, before: number, by: TrimInitiator) =>
        this.#trim(partition, before, by),
      ),
      offsetOfTime: (partition: string, timestampMs: number) => this.#offsetOfTime(partition, timestampMs),
      freeBuffer: (partition: string, before: number, lease: number, cursorsLease: number) =>
        this.#freeBuffer(partition, before, lease, cursorsLease),
      sizeOf: (partition: string) => this.#sizeOf(partition),
      histories: (topic: string, createdMs: number) => this.#histories(topic, createdMs),
    }
  }

  async #histories(topic: string, createdMs: number): Promise<History[]> {
    const { topics, catalog, majority } = this.#options
    await topics.refresh(majority.signal)
    const entry = catalog.topics.get(topic)
    if (entry?.createdMs !== createdMs) throw topicDeletedError(catalog.keyOf(topic, 0))
    return Array.from({ length: entry.partitions }, (_, partition) =>
      catalog.historyOf(catalog.keyOf(topic, partition)),
    )
  }

  /** See `Topics.alter`. */
  async alterTopic(
    topic: string,
    request: TopicRequest,
    createdMs: number,
    rebase?: (config: TopicConfig) => TopicRequest,
  ): Promise<TopicConfig> {
    checkName('topic', topic)
    if (isOwnTopic(topic)) throw refused(`${topic} is the cluster's own topic, and its settings are fixed`)
    const { topics, owners, majority } = this.#options
    await topics.refresh(majority.signal)
    const found = request.partitions !== undefined || dependsOnOwner(request) ? await owners.find(topic) : undefined
    return topics.alter(topic, createdMs, request, majority.signal, found, rebase)
  }

  async #deleteTopic(topic: string, createdMs: number): Promise<null> {
    if (isOwnTopic(topic)) throw refused(`${topic} is the cluster's own topic, and cannot be deleted`)
    // A topic named `raft` cannot be deleted, because it shares its folder with the Raft metadata.
    if (topic.toLowerCase() === 'raft')
      throw refused(`a topic named ${topic} cannot be deleted from a cluster; trim it`)
    await this.#options.topics.delete(topic, createdMs, this.#options.majority.signal)
    return null
  }

  async #trim(partition: string, before: number, by: TrimInitiator | undefined): Promise<LogEnds> {
    const { topics, catalog, majority } = this.#options
    await topics.refresh(majority.signal)
    if (!catalog.isDeleted(partition)) await this.#requireSafeTrim(partition, before, by)
    return this.#trimChecked(partition, before, by, await this.#leaderStatus(partition))
  }

  /** For a queue's service, which trims only under its own lease. While a replica lags, it may trim less, or nothing. */
  async trimQueue(partition: string, lease: number, before: number): Promise<void> {
    const status = await this.#leaderStatus(partition)
    if (status.lease !== lease) throw refusal(partition, 'not-holder')
    await this.#trimChecked(partition, before, 'service', status)
  }

  async #freeBuffer(partition: string, before: number, lease: number, cursorsLease: number): Promise<number> {
    const { catalog, topics, replicas, majority, hold } = this.#options
    if (before > catalog.trimmed(partition)) {
      const trim = hold.gated(async (_partition: string) => {
        const { lease: newest, committed } = await this.#leaderStatus(partition)
        return (
          newest === lease && topics.trim(partition, lease, Math.min(before, committed), majority.signal, cursorsLease)
        )
      })
      if (!(await trim(partition))) throw refusal(partition, 'not-holder')
    }
    const bytes = await (await replicas.existing(partition))?.ask.keptBytes()
    if (bytes === undefined) throw refusal(partition, 'not-holder')
    return bytes
  }

  async #trimChecked(
    partition: string,
    before: number,
    by: TrimInitiator | 'service' | undefined,
    status: ReplicaStatus,
  ): Promise<LogEnds> {
    const { topics, catalog, majority, tier } = this.#options
    const { topic } = partitionOf(partition)
    const { lease, first, committed } = tier?.status(partition, status) ?? status
    const mustWait = catalog.store !== undefined && copiesForward(catalog.configOf(topic)?.owner) && before > first
    const safe = mustWait ? await this.#safeTrimOfJournal(partition, lease, before, status.acknowledged) : before
    // The owner trims again after its next snapshot, so a partial trim is useful. For other callers, the trim is all or nothing.
    if (safe < before && by !== 'service' && (by !== 'owner' || safe <= first)) throw replicaBehind(partition)
    const isDone = await topics.trim(partition, lease, Math.min(safe, committed), majority.signal)
    if (!isDone) throw refusal(partition, 'not-holder')
    return { first: Math.min(Math.max(first, catalog.trimmed(partition)), committed), next: committed }
  }

  /** Rejects unless this node's replica leads the partition under its newest lease. */
  async #leaderStatus(partition: string): Promise<ReplicaStatus> {
    const { replicas, catalog } = this.#options
    const status = await (await replicas.existing(partition))?.ask.status()
    if (!status?.isHolding || status.lease !== catalog.chains.get(partition)?.at(-1)?.number)
      throw refusal(partition, 'not-holder')
    return status
  }

  /**
   * Returns the offset up to which a journal can safely be trimmed. With an object store a trim cannot be undone, so every replica must
   * first have the snapshot, which lies below `end`.
   *
   * Waits briefly for that. If a replica still lags, returns the offset of an earlier trim that has since become safe, or 0.
   */
  async #safeTrimOfJournal(partition: string, lease: number, before: number, end: number): Promise<number> {
    let synced = await this.#syncedOnAllReplicas(partition, lease)
    for (let check = 0; check < SNAPSHOT_CHECKS && synced < end; check++) {
      await pause(this.#options.machine, SNAPSHOT_CHECK_MS)
      synced = await this.#syncedOnAllReplicas(partition, lease)
    }
    if (synced >= end) {
      this.#delayedTrims.delete(partition)
      return before
    }
    const { catalog } = this.#options
    for (const other of this.#delayedTrims.keys()) if (catalog.isDeleted(other)) this.#delayedTrims.delete(other)
    const history = catalog.historyOf(partition)
    const delayed = this.#delayedTrims.get(partition)
    const trims = isDeepEqual(delayed?.history, history) ? delayed!.trims : new DelayedTrim()
    this.#delayedTrims.set(partition, { history, trims })
    const safe = trims.safeAt(synced)
    trims.announce(before, end)
    return Math.min(safe, before)
  }

  /** The offset below which every replica has synced the log. It is 0 if the leader has not heard from one of them. */
  async #syncedOnAllReplicas(partition: string, lease: number): Promise<number> {
    const status = await this.#leaderStatus(partition)
    const newest = this.#options.catalog.chains.get(partition)?.at(-1)
    if (status.lease !== lease || newest?.number !== lease) throw refusal(partition, 'not-holder')
    const lags = new Map([...status.lags, [newest.holder, status.next - status.synced]])
    return minOf(newest.copies.map((node) => status.next - (lags.get(node) ?? status.next)))
  }

  /** `by` is undefined for the call `trim`, by which other clients name no role. */
  async #requireSafeTrim(partition: string, before: number, by: TrimInitiator | undefined): Promise<void> {
    const { topic } = partitionOf(partition)
    const { catalog, owners } = this.#options
    if (isOwnTopic(topic))
      throw refused(`${topic} is the cluster's own topic, and is trimmed automatically; choose another topic`)
    const isUnmarked = catalog.topics.get(topic)?.settings?.owner === undefined
    const known = owners.known(topic)
    // A client without a role is assumed to be the owner, unless the topic is marked as a journal or a state topic.
    const mayBeOwner = by === 'owner' || (by === undefined && (isUnmarked || known === 'answers' || known === 'inbox'))
    // Owners never trim a state topic, and a queue's service is no client.
    if (mayBeOwner && known !== 'states' && known !== 'queue') return
    const owner = await owners.find(topic)
    if (owner === undefined || (owner === 'journal' && (await owners.hasSnapshotFrom(topic, before)))) return
    if (owner === 'queue' && (await this.#endsInDamage(partition, before))) return
    throw ownedTopicError(topic, owner, 'this trim')
  }

  /** Whether the last record that a trim removes cannot be read. A queue waits there, and a lost object cannot be repaired. */
  async #endsInDamage(partition: string, before: number): Promise<boolean> {
    const { catalog, reads } = this.#options
    if (before <= catalog.trimmed(partition)) return false
    try {
      await reads.methods.read(partition, before - 1, 1)
      return false
    } catch (error) {
      if (!/^(SEGMENT_CORRUPT|OFFSET_OUT_OF_RANGE)$/.test(systemErrorCode(error))) throw error
      return systemErrorCode(error) === 'SEGMENT_CORRUPT'
    }
  }

  #offsetOfTime(partition: string, timestampMs: number): Promise<number> {
    const { replicas, catalog, tier } = this.#options
    return this.#withFiles(partition, async (directory, { offset: end }) => {
      const found = await replicas.maintenance.run(partition, 'offsetOfTime', directory, end, timestampMs)
      // If this replica's oldest segments were removed manually, they may have contained an earlier match.
      const status = await (await replicas.existing(partition))?.ask.status()
      const { first = 0, firstHere = 0 } = status ?? {}
      if (status === undefined || (firstHere > first && found <= firstHere)) throw refusal(partition, 'not-holder')
      const earliest = tier === undefined ? found : await tier.offsetOfTime(partition, timestampMs, found, first)
      return Math.max(earliest, catalog.trimmed(partition))
    })
  }

  #sizeOf(partition: string): Promise<PartitionSize> {
    const { replicas, tier } = this.#options
    return this.#withFiles(partition, async (directory, open) => {
      const size = tier && (await tier.size(partition, directory, open))
      return size ?? replicas.maintenance.run(partition, 'size', directory, open)
    })
  }

  /** Reads the partition's files directly. This node must be its leader. */
  async #withFiles<Result>(
    key: string,
    read: (directory: string, open: OpenPlace) => Promise<Result>,
  ): Promise<Result> {
    const { machine, directory, replicas } = this.#options
    const open = await (await replicas.existing(key))?.ask.openPlace()
    if (open === undefined) throw refusal(key, 'not-holder')
    const { topic, partition } = partitionOf(key)
    try {
      return await read(new TopicStore(machine.fs, directory).partitionDirectory(topic, partition), open)
    } catch (error) {
      // `ENOENT` means that segments were removed during the read.
      throw systemErrorCode(error) === 'ENOENT' ? refusal(key, 'not-holder') : error
    }
  }
}

const replicaBehind = (partition: string): WalrusError =>
  refused(
    `${partition} cannot be trimmed while one of its replicas may lack the newest snapshot; wait with 'walrus cluster wait', and try again`,
  )

const refused = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
