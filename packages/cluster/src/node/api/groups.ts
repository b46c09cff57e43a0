// Answers consumers' heartbeats and `GET` requests. Runs the group coordinator while this node leads the cursor partition.

import { BufferKeeper, type BufferKey } from '@walrus-log/actors/internal/log/buffer/keeper.js'
import { bufferStats } from '@walrus-log/actors/internal/log/buffer/protocol.js'
import type { Attendance, DistantMember } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import type { TopicBufferStats } from '@walrus-log/actors/internal/log/stats/stats.js'
import { TransactionCoordinator } from '@walrus-log/actors/internal/log/transaction/coordinator.js'
import type {
  KafkaTerm,
  KafkaTransactionCalls,
  TransactionReply,
  TransactionRequest,
} from '@walrus-log/actors/internal/log/transaction/protocol.js'
import {
  addDeliveries,
  CURSOR_TOPIC,
  type Cursor,
  type CursorKey,
  cursorDeliveries,
  cursorLag,
  droppedText,
  forgetKafkaMembers,
  type GroupAnswer,
  type GroupChange,
  type GroupQuestion,
  groupDrops,
  KafkaGroups,
  type MarkCounts,
  type MemberAnswer,
  type OffsetBounds,
  RunningClock,
  rewindCursor,
  STAGING_TOPIC,
  WalrusError,
} from '@walrus-log/core'
import type { WriteHold } from '../../backup/write-hold.js'
import { checkGroupChange, checkGroupName } from '../../groups/change-checks.js'
import { GroupCoordinator } from '../../groups/coordinator.js'
import { CoordinatorCursors, notCoordinatorError } from '../../groups/coordinator-cursors.js'
import { GetMember } from '../../groups/get-member.js'
import { SESSION_TIMEOUT_MS } from '../../groups/session-timeout.js'
import { partitionOf } from '../../metadata/catalog.js'
import { requireTransactionRights } from '../../net/access/commits.js'
import type { GetRequest, GetResult } from '../../net/calls/node-calls.js'
import { type Caller, NODE_CALLER } from '../../security/access.js'
import { GET_GROUP } from '../../security/rights.js'
import { useFeature } from '../features.js'
import type { NodePhase, Part, PartDependencies } from '../part.js'
import { knownOwner } from '../topic-owners.js'
import { CURSORS_PARTITION, FORMER_CURSORS_TOPIC, topicDeletedError } from '../topics.js'
import { type NodeBufferOptions, nodeBufferPort } from './buffers.js'
import { type NodeTransactionPort, retryUnlessRefused } from './transactions.js'

export interface GroupApiOptions extends NodeBufferOptions, PartDependencies<'starts' | 'replicas' | 'pools'> {
  hold: WriteHold
  transactionPort: NodeTransactionPort
}

export interface GroupProgress extends MarkCounts {
  topic: string
  group: string
  lag: number
  dropped: number
}

interface Term {
  cursors: CoordinatorCursors
  coordinator: GroupCoordinator
  kafka: KafkaTerm
  transactions: TransactionCoordinator
  buffers: BufferKeeper
  /** By partition key. */
  members: Map<string, GetMember>
}

/** How many bytes `GET` reads ahead. */
const READ_BYTES = 256 * 1024
/** How long after cursors are lost an affected group is still expected to reconnect. This matches Kafka's default retention of offsets. */
const LOST_CURSORS_MS = 7 * 86_400_000

export class GroupApi implements Part {
  readonly methods
  readonly #options: GroupApiOptions
  readonly #clock: RunningClock
  #term: Promise<Term> | undefined
  #claimed: Promise<void> = Promise.resolve()
  /** When the previous coordinator stopped, whichever node it ran on. */
  #failoverMs: number
  #isResuming = false

  constructor(options: GroupApiOptions) {
    this.#options = options
    this.#clock = new RunningClock(options.machine)
    this.#failoverMs = this.#clock.nowMs()
    this.methods = {
      attend: (member: DistantMember, caller = NODE_CALLER) => this.#attend(member, caller),
      take: options.hold.gated((partition: string, request: GetRequest) => this.#take(partition, request)),
      leave: (id: number, caller = NODE_CALLER) =>
        this.#with(async ({ coordinator }) => coordinator.leaveAs(id, caller)).then(() => null),
      groups: (topic: string | null) =>
        this.#with(async ({ coordinator, transactions }) =>
          transactions.withApplying(await coordinator.groups(topic ?? undefined)),
        ),
      changeGroup: (change: GroupChange) => this.#change(change),
      askMembers: (request: GroupQuestion) => this.#ask(request),
      answerQuestion: (answer: MemberAnswer, caller = NODE_CALLER) =>
        this.#with(async ({ coordinator }) => coordinator.answer(answer, caller)).then(() => null),
      transact: (request: TransactionRequest, caller = NODE_CALLER) => this.#transact(request, caller),
      kafkaStage: async (...args: Parameters<KafkaTransactionCalls['produce']>) => {
        await this.requireTransactions()
        return this.withTransactions(({ kafka }) => kafka.produce(...args))
      },
      checkBuffer: (topic: string, createdMs: number) =>
        this.#with(({ buffers }) => buffers.check({ topic, createdMs })),
      shortenCursors: () => this.#with(({ cursors }) => cursors.shorten()),
      rewindGroups: (topic: string, partition: number, to: number) => this.#rewind(topic, partition, to),
    }
  }

  /** Each group's committed progress. Empty unless this node is the coordinator. */
  async progress(): Promise<GroupProgress[]> {
    const { catalog, node, reads } = this.#options
    if (catalog.chains.get(CURSORS_PARTITION)?.at(-1)?.holder !== node) return []
    const groups = await this.methods.groups(null)
    const living = groups.filter(({ topic, createdMs }) => catalog.topics.get(topic)?.createdMs === createdMs)
    return Promise.all(
      living.map(async (state) => {
        const { topic, group, cursors } = state
        const progress = { topic, group, lag: 0, dropped: 0, waiting: 0, retrying: 0, failed: 0, deadLetters: 0 }
        const add = async (cursor: Cursor & { partition: number }): Promise<void> => {
          const { first, next } = await reads.partitionStatus(topic, cursor.partition)
          progress.lag += cursorLag(cursor, first ?? 0, next ?? 0)
          // Counters must not decrease while a partition leader is unreachable.
          const deliveries = cursorDeliveries(cursor, first ?? 0, next ?? Number.MAX_SAFE_INTEGER)
          if (deliveries !== undefined) addDeliveries(progress, deliveries)
        }
        // A client may have committed for a partition that does not exist, which must not fail the metrics of all groups.
        const known = new Map(cursors.map((cursor) => [cursor.partition, cursor]))
        // The group will read added partitions from their first record.
        const length = catalog.topics.get(topic)?.partitions ?? 0
        await Promise.all(
          Array.from({ length }, (_, partition) => add(known.get(partition) ?? { partition, offset: 0 })),
        )
        // The catalog has the first offsets even while a partition leader is unreachable.
        const firsts = Array.from({ length }, (_, partition) => catalog.trimmed(catalog.keyOf(topic, partition)))
        for (const { dropped } of groupDrops(state, firsts).values()) progress.dropped += dropped
        return progress
      }),
    )
  }

  /** Frees what the groups have read, and returns how full each buffer is. Empty unless this node is the coordinator. */
  async buffers(): Promise<TopicBufferStats[]> {
    const checks = this.#bufferKeys().map(async (key) => {
      const fill = await this.methods.checkBuffer(key.topic, key.createdMs)
      return fill === null ? [] : [{ topic: key.topic, ...bufferStats(fill) }]
    })
    return (await Promise.all(checks)).flat()
  }

  #bufferKeys(): BufferKey[] {
    const { catalog, node } = this.#options
    if (!catalog.features.has('buffers') || catalog.chains.get(CURSORS_PARTITION)?.at(-1)?.holder !== node) return []
    return [...catalog.topics].flatMap(([topic, { createdMs, settings }]) =>
      settings?.bufferBytes ? { topic, createdMs } : [],
    )
  }

  /** Kafka's clients and older ones never ask for room. */
  #freeBuffers(): void {
    const { tasks, majority } = this.#options
    const keys = majority.isMissing ? [] : this.#bufferKeys()
    if (keys.length === 0) return
    void this.#term?.then(
      ({ buffers }) => buffers.keepOnly(keys),
      () => {},
    )
    for (const { topic, createdMs } of keys)
      tasks.run(`freeing topic ${topic}`, () => this.methods.checkBuffer(topic, createdMs))
  }

  /** See `TransactionCoordinator.stalledMs`. Empty unless this node is the coordinator. */
  async stalledMs(): Promise<Map<string, number>> {
    return (await this.#term)?.transactions.stalledMs() ?? new Map()
  }

  /** Returns the same object for the lifetime of a coordinator. Rejects if this node is not the coordinator. */
  async kafkaGroups(): Promise<KafkaTerm> {
    // Without a majority this call rejects, and the Kafka listener then forgets its members. Close the coordinator to free their
    // partitions.
    if (this.#options.majority.isMissing && this.#term !== undefined) this.close()
    const term = await this.#with(async (term) => term)
    // If the coordinator had already ended, `#with` has just closed it, and a second call opens a new one.
    return term.cursors.isOver ? this.#with(async ({ kafka }) => kafka) : term.kafka
  }

  /** Runs an action on the transaction coordinator. Rejects with `ASK_TIMEOUT` if the action should be repeated. */
  async withTransactions<Result>(use: (transactions: TransactionCoordinator) => Promise<Result>): Promise<Result> {
    return this.#with(({ transactions }) => use(transactions)).catch(retryUnlessRefused)
  }

  /** Rejects unless all nodes can run transactions. */
  requireTransactions(): Promise<void> {
    return this.#options.transactionPort.enable()
  }

  async #transact(request: TransactionRequest, caller: Caller): Promise<TransactionReply> {
    requireTransactionRights(caller, request)
    await this.#options.transactionPort.enable()
    return this.#with(({ transactions, cursors }) =>
      transactions.commit(request).catch(async (error) => {
        // A deposed coordinator must not refuse the request, because its successor may have committed it.
        await cursors.catchUp()
        throw error
      }),
    ).catch(retryUnlessRefused)
  }

  /** Keeps a coordinator running if the cluster has had transactions, because committed ones must be applied even if no client calls. */
  tick(phase: NodePhase): void {
    const { catalog, node } = this.#options
    if (phase === 'serving') this.#freeBuffers()
    if (phase !== 'serving' || this.#isResuming || !catalog.topics.has(STAGING_TOPIC)) return
    if (catalog.chains.get(CURSORS_PARTITION)?.at(-1)?.holder !== node) return
    this.#isResuming = true
    const ended = (): void => {
      this.#isResuming = false
    }
    this.#with(async () => {}).then(ended, ended)
  }

  leased(partition: string): void {
    if (partition === CURSORS_PARTITION) this.close()
  }

  /** Stops the coordinator. Its members may still be processing records, so the next coordinator waits for them. */
  close(): void {
    const { node, catalog } = this.#options
    void this.#term?.then(
      ({ cursors, coordinator, transactions }) => {
        transactions.close()
        // Mark the cursors as closed explicitly, because the next coordinator may run under the same lease.
        cursors.isOver = true
        coordinator.close(notCoordinatorError())
      },
      () => {},
    )
    this.#term = undefined
    this.#failoverMs = this.#clock.nowMs()
    if (catalog.chains.get(CURSORS_PARTITION)?.at(-1)?.holder === node)
      this.#claimed = new Promise((resolve) => this.#clock.after(SESSION_TIMEOUT_MS, resolve))
  }

  async #attend(member: DistantMember, caller: Caller): Promise<Attendance | null> {
    const { catalog, topics, majority } = this.#options
    checkGroupName(member.group)
    const isKnown = (): boolean => catalog.topics.get(member.topic)?.createdMs === member.createdMs
    if (!isKnown() || catalog.topics.get(member.topic)!.partitions < (member.partitions ?? 0))
      await topics.refresh(majority.signal)
    if (!isKnown()) throw new WalrusError('UNKNOWN_TOPIC', `topic ${member.topic} was deleted; create it again`)
    const { partitions } = catalog.topics.get(member.topic)!
    return this.#with(({ coordinator }) => coordinator.attend(member, partitions, caller))
  }

  #ask(request: GroupQuestion): Promise<GroupAnswer | null> {
    const partitions = this.#options.catalog.topics.get(request.topic)?.partitions ?? 0
    return this.#with(({ coordinator }) => coordinator.ask(request, partitions))
  }

  async #change(change: GroupChange): Promise<boolean> {
    const { catalog, topics, majority } = this.#options
    await topics.refresh(majority.signal)
    const partitions = checkGroupChange(catalog, change, knownOwner(catalog, change.topic))
    if (change.cursors.some(({ offset }) => offset === null)) await useFeature(this.#options, 'deleted-groups')
    if (change.pause !== undefined) await useFeature(this.#options, 'paused-groups')
    return this.#with(({ cursors, coordinator }) => {
      if (change.cursors.every(({ partition }) => !cursors.table.has({ ...change, partition })))
        checkGroupName(change.group)
      return coordinator.change(change, partitions)
    })
  }

  async #take(partition: string, request: GetRequest): Promise<GetResult> {
    const { catalog, topics, majority } = this.#options
    if (!catalog.chains.has(partition)) await topics.refresh(majority.signal)
    // Refuse a request made under another lease, because this coordinator cannot know whether it was already answered with `EMPTY`.
    if (request.lease !== catalog.chains.get(CURSORS_PARTITION)?.at(-1)?.number) throw notCoordinatorError()
    if (catalog.topics.has(FORMER_CURSORS_TOPIC)) throw notCoordinatorError()
    return this.#with((term) => (term.members.get(partition) ?? this.#makeMember(partition, term)).take(request))
  }

  #makeMember(partition: string, { cursors, coordinator, members }: Term): GetMember {
    const { catalog, reads } = this.#options
    const { topic, partition: number } = partitionOf(partition)
    if (!catalog.chains.has(partition)) throw topicDeletedError(partition)
    const { createdMs, partitions } = catalog.topics.get(topic)!
    const key = { group: GET_GROUP, topic, createdMs, partition: number }
    const trimmed = (): number => catalog.trimmed(partition)
    // Report 0 as the first offset, because other replicas may have records that the partition leader's files lack.
    const endsOf = async (_topic: string, each: number): Promise<OffsetBounds> => ({
      ...(await reads.endsOf(catalog.keyOf(topic, each))),
      first: 0,
    })
    const member = new GetMember({
      key,
      cursors,
      trimmed,
      join: () => coordinator.enlist(key, partitions, endsOf),
      endOf: (wanted) => reads.endOf(partition, wanted),
      read: (from) => reads.read(partition, from, READ_BYTES),
    })
    members.set(partition, member)
    return member
  }

  dropDeleted(): void {
    const drop = ({ coordinator, members }: Term): void => {
      for (const [partition, { key }] of members) {
        if (!this.#options.catalog.isDeleted(partition)) continue
        members.delete(partition)
        coordinator.dismiss(key)
      }
    }
    void this.#term?.then(drop, () => {})
  }

  /** Raises the cursors' generations, so that the partition is granted again and late commits from its member are ignored. */
  async #rewind(topic: string, partition: number, to: number): Promise<null> {
    await this.#with(async ({ cursors }) => {
      // `GET` delivers entries once it has committed them, so its pending commits must finish first.
      await cursors.endCommits()
      await cursors.catchUp()
      const affected = [...cursors.table.entries()].filter(
        (entry) => entry.topic === topic && entry.partition === partition,
      )
      await cursors.write([...affected.map((entry) => rewindCursor(entry, to)), ...forgetKafkaMembers(cursors.table)])
      // Close this coordinator. The next one reads the new generations from the log.
    }).finally(() => this.close())
    return null
  }

  async #with<Result>(use: (term: Term) => Promise<Result>): Promise<Result> {
    // Reject if there is no majority, because the other nodes may have chosen a new coordinator.
    this.#options.majority.signal.throwIfAborted()
    this.#term ??= this.#open()
    const opening = this.#term
    const term = await opening.catch((error) => {
      if (this.#term === opening) this.#term = undefined
      throw error
    })
    try {
      return await use(term)
    } finally {
      if (term.cursors.isOver && this.#term === opening) this.close()
    }
  }

  async #open(): Promise<Term> {
    const { machine, node, catalog, starts, replicas, reads } = this.#options
    const lease = catalog.chains.get(CURSORS_PARTITION)?.at(-1)
    const replica = await replicas.existing(CURSORS_PARTITION)
    if (lease?.holder !== node || replica === undefined) throw notCoordinatorError()
    // The first lease of an adopted topic covers all records from before the adoption.
    const isAdopted = catalog.topics.get(CURSOR_TOPIC)?.leaseFirst !== undefined
    const adoptedEnd = isAdopted ? catalog.chains.get(CURSORS_PARTITION)?.at(1)?.first : 0
    const cursors = await CoordinatorCursors.open(machine, replica, lease.number, () => this.#deadKeys(), adoptedEnd)
    // If there are no cursors, the previous coordinator had no members, so there is no need to wait.
    const claimed = cursors.table.size === 0 ? Promise.resolve() : this.#claimed
    const endsOf = (topic: string, partition: number): Promise<OffsetBounds> =>
      reads.endsOf(catalog.keyOf(topic, partition))
    const settle = (group: string): Promise<void> | undefined => transactions.settle(group)?.catch(retryUnlessRefused)
    const kafka: KafkaGroups = new KafkaGroups({
      log: cursors,
      settle,
      nativeMembers: ({ group, topic }) => {
        const createdMs = catalog.topics.get(topic)?.createdMs
        return createdMs === undefined ? [] : coordinator.members({ group, topic, createdMs })
      },
      deadKeys: async () => {
        const isDead = await this.#deadKeys()
        // The catalog was just refreshed, so this check detects any lease that began before the call.
        if (catalog.chains.get(CURSORS_PARTITION)?.at(-1)?.number !== lease.number) throw notCoordinatorError()
        return isDead
      },
      ownerOf: async (topic) => knownOwner(catalog, topic),
      earlierRunsEnd: starts.cursorsEnd(catalog.chains.get(CURSORS_PARTITION) ?? []),
      drops: {
        firstOf: ({ topic, createdMs, partition }) =>
          catalog.topics.get(topic)?.createdMs === createdMs ? catalog.trimmed(catalog.keyOf(topic, partition)) : 0,
        dateMs: () => machine.dateMs(),
        onDropped: ({ group, topic, partition, dropped }) => {
          const message = `topic '${topic}', partition ${partition}: ${droppedText(group, dropped)}`
          this.#options.settings.onEvent?.({ type: 'kafka', level: 'warn', message })
        },
      },
      sinceFailoverMs: () => this.#clock.nowMs() - this.#failoverMs,
    })
    const mayHaveLostCursors = (createdMs: number): boolean => {
      const lostMs = catalog.cursorsLostMs
      return lostMs !== undefined && createdMs <= lostMs && machine.dateMs() < lostMs + LOST_CURSORS_MS
    }
    const coordinator = new GroupCoordinator({
      machine,
      cursors,
      claimed,
      endsOf,
      mayHaveLostCursors,
      kafka,
      settle,
      pools: this.#options.pools,
    })
    const buffers = new BufferKeeper(cursors, nodeBufferPort(this.#options, lease.number))
    const transactions = new TransactionCoordinator({
      requireRoom: (...request) => buffers.requireRoom(...request),
      port: this.#options.transactionPort,
      log: cursors,
      writes: kafka.writes,
      kafka,
    })
    const kafkaTerm = Object.assign(kafka, { transactions: transactions.kafka })
    return { cursors, coordinator, kafka: kafkaTerm, transactions, buffers, members: new Map() }
  }

  async #deadKeys(): Promise<(key: CursorKey) => boolean> {
    const { catalog, topics, majority } = this.#options
    await topics.refresh(majority.signal)
    return ({ topic, createdMs }) => catalog.topics.get(topic)?.createdMs !== createdMs
  }
}
