import {
  type Checkpoint,
  ConsumerProgress,
  consumerFenced,
  offsetInAll,
  type RetryScheduler,
  requireOffset,
  WalrusError,
} from '@walrus-log/core'
import { currentPartitions } from '../client/added-partitions.js'
import type { Membership, Release } from '../client/group-messages.js'
import type { PartitionPlace } from '../client/place.js'
import type { LogRecord } from '../read/batch.js'
import { highWatermark, highWatermarks, offsetAt, offsetOfTime } from '../read/reader.js'
import { readOnlyError } from '../shared/errors.js'
import type { ConsumeFrom, ConsumeTo } from '../shared/options.js'
import { readFirstOffset } from '../shared/shared-partition.js'
import type { AssignedPartition } from './assigned-partition.js'
import { Committer } from './committer.js'
import { type GroupClient, memberIdentity, type OpenConsumer } from './group-client.js'
import { HeldPartitions, type HeldPartitionsOptions } from './held-partitions.js'

export interface SessionOptions extends HeldPartitionsOptions {
  groups: GroupClient
  checkpoint: Checkpoint
  from: ConsumeFrom
  to?: ConsumeTo | undefined
  name?: string | undefined
}

/**
 * A live member that keeps its records may be waiting for this consumer's caller, so the wait for an assignment ends. This is twice what it
 * takes to move the partitions of a member that has died with its coordinator.
 */
const ASSIGNMENT_WAIT_MS_MAX = 20_000
/** Of a longer time between two looks only this much counts: it was an outage, or the caller did not wait. */
const LOOK_MS_MAX = 1_000

/**
 * A consumer's part in its group: its partitions, the records that it handed out, and its commits. Its owner makes
 * one call at a time. It gives a partition up when no record of it is in flight and the handled ones are durable.
 */
export class ConsumerSession<Value> {
  readonly progress: ConsumerProgress
  readonly held: HeldPartitions<Value>
  /** At the last look, its partitions were revoked because the group is paused. */
  isPaused = false
  readonly #options: SessionOptions
  /** Where the partitions ended as the consumer was made: what is appended while it joins is wanted. */
  readonly #ends: number[] | Promise<number[] | undefined> | undefined
  #membership: Membership | undefined
  #committer: Committer | undefined
  /** With `each`, this has the cursors in place of `progress`. */
  #deliveries: RetryScheduler<LogRecord> | undefined
  #isNoticed = false
  /** Something is left to be taken over or given up, which is tried when more is asked for. */
  #isOwing = false
  /** The caller has abandoned the records in flight: they are redelivered, unless `commit` counts them as handled. */
  #isLetGo = false
  /** How long it has waited for its assignment, as of the last look. */
  #waitedMs = 0
  #lookedAtMs = 0

  constructor(options: SessionOptions) {
    this.#options = options
    this.progress = new ConsumerProgress(options.checkpoint)
    this.held = new HeldPartitions(options, this.progress)
    const { client, topic, from } = options
    if (from !== 'end' || client.isReadOnly) return
    // If the ends are unknown, the group begins where the partitions end as it gets them.
    if (client.isForwarded) this.#ends = client.control.ends!(topic.config.name).catch(() => undefined)
    else this.#ends = highWatermarks(client, topic.partitions)
  }

  get isNoticed(): boolean {
    return this.#isNoticed
  }

  get isOwing(): boolean {
    return this.#isOwing
  }

  notice(): void {
    this.#isNoticed = true
  }

  /** Joins the group, unless it has. `consumer` is told when what it has was changed. */
  async enter(consumer: OpenConsumer): Promise<void> {
    if (this.#membership !== undefined) return
    const { client, groups, topic, group, from } = this.#options
    await groups.link()
    const { name, createdMs } = topic.config
    if (!client.isReadOnly) {
      const writer = (await groups.writer()).forTopic(topic)
      this.#committer = new Committer(this.progress, writer, { group, topic: name, createdMs })
    }
    const member = await client.control.joinGroup({
      client: client.client,
      life: groups.life,
      group,
      topic: name,
      createdMs,
      from,
      ends: await this.#ends,
      identity: memberIdentity(this.#options.name),
    })
    this.#membership = { group, topic: name, member }
    groups.listen(member, consumer)
    // Notices before this line had no listener.
    this.#isNoticed = true
    await this.maybeRebalance()
  }

  /** Takes over what the host changed. What has records in flight stays until these are handled. */
  async maybeRebalance(): Promise<void> {
    const isWanted = this.#isNoticed || this.#isOwing
    this.#isNoticed = false
    if (this.#membership === undefined || !isWanted) return
    this.#isOwing = true
    await this.#rebalance(this.#membership)
  }

  /**
   * Whether the consumer has all partitions that it is to get for now, and had them before this call. False while one is on its way to
   * it, or is with a member that may be dead, but for `ASSIGNMENT_WAIT_MS_MAX` at most.
   */
  async isAssigned(): Promise<boolean> {
    const { generation } = this.held
    const isAssigned = await this.#options.client.control.isAssigned(this.#membership!)
    // The notice of the last grant may still be on its way.
    this.notice()
    await this.maybeRebalance()
    const nowMs = this.#options.client.machine.nowMs()
    this.#waitedMs = isAssigned ? 0 : this.#waitedMs + Math.min(nowMs - this.#lookedAtMs, LOOK_MS_MAX)
    this.#lookedAtMs = nowMs
    return (isAssigned || this.#waitedMs >= ASSIGNMENT_WAIT_MS_MAX) && generation === this.held.generation
  }

  async #rebalance(membership: Membership): Promise<void> {
    const { held } = this
    const { control } = this.#options.client
    const shares = await control.groupShare(membership)
    currentPartitions(this.#options.client.memory, this.#options.topic)
    const shareOf = new Map(shares.map((share) => [share.partition, share]))
    this.isPaused = shares.some((share) => share.isPaused)
    const releases: Release[] = []
    let isOwing = false
    for (const partition of [...held.all]) {
      const number = partition.place.partition
      const share = shareOf.get(number)
      if (share?.generation !== partition.generation) held.drop(partition)
      else if (!share.isRevoked && !this.#isDraining(number)) continue
      else if (!this.#maybeLetGoOf(number)) isOwing = true
      else releases.push({ partition: number, generation: partition.generation })
    }
    for (const { partition, generation, isRevoked } of shares) {
      // Given and taken away again before this looked.
      if (isRevoked && held.get(partition) === undefined) releases.push({ partition, generation })
    }
    if (releases.length > 0) {
      if (this.#options.checkpoint !== 'manual') await this.commitHandled()
      for (const { partition } of releases) {
        const given = held.get(partition)
        if (given !== undefined) held.drop(given)
      }
      await control.releasePartitions(membership, releases)
    }
    for (const { partition } of releases) shareOf.delete(partition)
    const added = [...shareOf.values()].filter(({ partition }) => held.get(partition) === undefined)
    const { to } = this.#options
    for (const share of added) held.add(share, to === undefined ? undefined : await this.#endOf(share.partition, to))
    this.#isOwing = isOwing
  }

  /** Where the consumer stops in a partition. */
  async #endOf(partition: number, to: ConsumeTo): Promise<number> {
    const { client, topic, fileSystem } = this.#options
    if (client.hasOtherWriters) await client.control.refresh(topic.config.name)
    return offsetAt(client, topic, partition, to, fileSystem)
  }

  /** A new coordinator does not know what the last one revoked. The partition is released anyway, and may be granted again. */
  #isDraining(partition: number): boolean {
    return this.#deliveries?.of(partition).drain !== undefined
  }

  /** Whether a partition that another member is to have can be given up now. */
  #maybeLetGoOf(partition: number): boolean {
    if (this.#deliveries !== undefined) return this.#deliveries.drain(partition, this.isPaused)
    // Records that were let go or are in buffers will never be confirmed: they are redelivered to the partition's next owner.
    return !this.progress.isInHand(partition) || this.#isLetGo || this.progress.isStreamed
  }

  /** From now on `deliveries` gets the records, and says what is committed. As when more is asked for, those in flight are handled. */
  async deliverTo(deliveries: RetryScheduler<LogRecord>, hasKeys: boolean): Promise<void> {
    this.handle()
    if (this.#options.checkpoint !== 'manual') await this.commitHandled()
    this.#deliveries = deliveries
    this.#committer = this.#committer?.handOver(deliveries)
    this.held.deliverTo(deliveries, hasKeys)
  }

  /** Throws `INVALID_ARGUMENT` where `each` has the records. */
  requireNoDeliveries(): void {
    if (this.#deliveries !== undefined) throw usedByEach()
  }

  /**
   * More is asked for: what is in flight is handled, but for what was let go, or goes through streams (`isStreamed`).
   */
  handle(isStreamed = false): void {
    this.requireNoDeliveries()
    this.takeBack()
    if (!isStreamed && this.progress.isStreamed) this.putBack()
    this.progress.handle()
    this.progress.isStreamed = isStreamed
  }

  letGo(): void {
    this.#isLetGo = this.progress.isInHand()
  }

  /** What was let go will be handed out again. */
  takeBack(): void {
    if (this.#isLetGo) this.putBack()
  }

  /** Whether the caller has records that may still be handled. */
  isInHand(): boolean {
    if (this.#deliveries !== undefined) return this.#deliveries.running > 0
    return this.progress.isInHand() && !this.#isLetGo
  }

  /** Resolves when the next record may be handed out. `isFollowing`: whatever is not known here yet will be waited for. */
  async settle(isFollowing: boolean): Promise<void> {
    if (!isFollowing || this.#options.client.isReadOnly) await this.refresh()
    await this.maybeRebalance()
    if (this.progress.isCommitDue) this.beginCommit()
    while (this.progress.mayHandOut === 0) await this.#committer!.next()
  }

  /** Counts as handled what is in flight, where nothing has to be waited for; false, and nothing done, where something has. */
  trySettle(): boolean {
    if (this.#isNoticed || this.#isOwing || this.#isLetGo || this.#options.checkpoint === 'each') return false
    if (this.progress.isStreamed || this.#deliveries !== undefined) return false
    this.progress.handle()
    if (this.progress.isCommitDue) this.beginCommit()
    return this.progress.mayHandOut > 0
  }

  /** What another process has acknowledged by now has to be asked for. */
  async refresh(): Promise<void> {
    const { client, topic } = this.#options
    if (!client.hasOtherWriters) return
    await client.control.refresh(topic.config.name)
    // A read-only consumer has all partitions, and no host tells it of added ones.
    if (client.isReadOnly && currentPartitions(client.memory, topic).length > this.held.all.length) this.notice()
  }

  /**
   * Goes on elsewhere in the partitions that this consumer has. Throws before anything moves: `OFFSET_OUT_OF_RANGE`, and
   * `INVALID_ARGUMENT` for a partition that it does not have, or if it has none.
   */
  async seek(position: ConsumeFrom, partition: number | undefined): Promise<void> {
    this.requireNoDeliveries()
    this.takeBack()
    if (partition === undefined ? this.held.all.length === 0 : this.held.get(partition) === undefined)
      throw notAssigned(this.#options.topic.config.name, this.#options.group, partition)
    await this.refresh()
    const targets: { partition: AssignedPartition<Value>; offset: number }[] = []
    const nexts = highWatermarks(this.#options.client, this.#options.topic.partitions)
    for (const has of this.held.all) {
      if (partition !== undefined && has.place.partition !== partition) continue
      const offset = await this.#offsetOf(has.place, position, partition === undefined ? nexts : [])
      targets.push({ partition: has, offset })
    }
    for (const { partition: has, offset } of targets) {
      has.seek(offset)
      this.progress.seek(has.place.partition, offset)
    }
    if (this.#options.checkpoint !== 'manual') await this.commitHandled()
  }

  /** What is in flight is not handled, or these records of it: it will be handed out again. */
  putBack(records?: readonly LogRecord<Value>[]): void {
    this.requireNoDeliveries()
    this.#isLetGo = false
    const numbers = records === undefined ? this.progress.putBack() : this.#putBackThese(records)
    for (const number of numbers) this.held.get(number)?.seek(this.progress.next(number))
  }

  #putBackThese(records: readonly LogRecord<Value>[]): Iterable<number> {
    const numbers = new Set<number>()
    for (let index = records.length - 1; index >= 0; index--) {
      const { partition, offset } = records[index]
      if (this.held.get(partition) === undefined || offset >= this.progress.next(partition)) continue
      this.progress.putBackLast(partition, offset)
      numbers.add(partition)
    }
    return numbers
  }

  /** Begins to make durable what is handled, unless that is being done. */
  beginCommit(): void {
    this.#committer?.begin()
  }

  /** Resolves when the commit that is on its way is durable, or else one of all that is handled. */
  async commitNext(): Promise<void> {
    await this.#committer?.one()
  }

  /** Resolves when all that is handled is durable. */
  async commitHandled(): Promise<void> {
    await this.#committer?.all()
  }

  /** The same for all that was handed out. Throws `CONSUMER_FENCED` where some of it is another member's by now. */
  async commit(): Promise<void> {
    if (this.#options.client.isReadOnly) throw readOnlyError('moving a cursor')
    this.#isLetGo = false
    this.progress.handleAll()
    await this.commitHandled()
    if (this.progress.takeLost()) throw consumerFenced(this.#options.group)
  }

  /**
   * Gives up everything. With `isOrderly`, what is handled is committed before, and the group is told; with `isFree`, no
   * view that was handed out is valid any more.
   */
  async leave(isOrderly: boolean, isFree: boolean): Promise<void> {
    try {
      if (isOrderly && this.#membership !== undefined && this.#options.checkpoint !== 'manual') {
        await this.commitHandled()
      }
    } finally {
      for (const partition of [...this.held.all]) this.held.drop(partition, isFree)
      const membership = this.#membership
      this.#membership = undefined
      if (membership !== undefined) {
        this.#options.groups.unlisten(membership.member)
        if (isOrderly) await this.#options.client.control.leaveGroup(membership)
      }
    }
  }

  async #offsetOf(place: PartitionPlace, position: ConsumeFrom, nexts: readonly number[]): Promise<number> {
    const { client, topic, fileSystem } = this.#options
    const first = readFirstOffset(client.memory, place.slot)
    const next = highWatermark(client, place)
    if (position === 'start') return first
    if (position === 'end') return next
    const { partition } = place
    if (typeof position !== 'number') {
      return offsetOfTime(client, topic, { partition, timestampMs: position.getTime(), fileSystem })
    }
    const offset = offsetInAll(position, next, nexts)
    requireOffset(offset, topic.config.name, partition, first, next)
    return offset
  }
}

function notAssigned(topic: string, group: string, partition: number | undefined): WalrusError {
  if (partition === undefined) {
    const message = `all partitions of ${topic} are assigned to other consumers of group ${JSON.stringify(group)}, or the group is paused, so this one has nothing to move; stop those consumers first, or let them seek`
    return new WalrusError('INVALID_ARGUMENT', message)
  }
  return new WalrusError(
    'INVALID_ARGUMENT',
    `partition ${partition} of ${topic} is assigned to another consumer of group ${JSON.stringify(group)}; call seek on that consumer`,
    { field: 'partition' },
  )
}

export function usedByEach(): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    'each() was called on this consumer and receives all its records; create another consumer, or do this before each()',
  )
}
