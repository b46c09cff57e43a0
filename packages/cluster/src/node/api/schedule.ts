// Answers the calls that schedule records. Runs the cluster's one scheduler while this node leads `SCHEDULE_TOPIC`.

import {
  hasJobs,
  type PendingQuery,
  type PendingReply,
  type ScheduleLog,
  type ScheduleReply,
  type ScheduleRequest,
  type ScheduleTarget,
  type TargetWriter,
} from '@walrus-log/actors/internal/log/schedule/protocol.js'
import { Scheduler } from '@walrus-log/actors/internal/log/schedule/scheduler.js'
import {
  backoffMs,
  isError,
  producerIdOf,
  type Remote,
  SCHEDULE_TOPIC,
  systemErrorCode,
  type TopicConfig,
  type WalrusError,
} from '@walrus-log/core'
import type { WriteHold } from '../../backup/write-hold.js'
import { pause } from '../../machine.js'
import { partitionKey } from '../../metadata/catalog.js'
import { isOwnTopic } from '../../metadata/own-topics.js'
import type { NodeCalls } from '../../net/calls/node-calls.js'
import { unnamedProducer } from '../../replication/producer-ids.js'
import type { ReplicaStatus } from '../../replication/replica-calls.js'
import { batchOf } from '../../replication/values.js'
import { useFeature } from '../features.js'
import type { Part, PartDependencies } from '../part.js'
import { CURSORS_PARTITION, topicDeletedError } from '../topics.js'
import { refusal } from './appends.js'
import type { ProduceApi } from './produce.js'
import type { ReadApi } from './reads.js'

type LeaderCalls = Pick<Remote<NodeCalls>, 'scheduleHere' | 'scheduleJobsHere' | 'openProducer' | 'append'>

export interface ScheduleApiOptions
  extends PartDependencies<'majority' | 'catalog' | 'topics' | 'replicas' | 'links' | 'pools' | 'tasks'> {
  hold: WriteHold
  produce: ProduceApi
  reads: ReadApi
  groupsAt: (node: number) => Pick<Remote<NodeCalls>, 'checkBuffer'>
  onFailed: (partition: string, message: string) => void
}

const PARTITION = partitionKey(SCHEDULE_TOPIC, 0)
const APPEND_MS = 10_000
/** The timeout for a call. It is longer than a partition leader's timeout for an append. */
const CALL_MS = 12_000
const POLL_MS = 10
/** Errors that a failover, a full mailbox or a deleted topic can cause. */
const EXPECTED = /^(ASK_TIMEOUT|NOT_CONNECTED|CLOSED|MAILBOX_FULL|ACTOR_\w+|PRODUCER_FENCED|UNKNOWN_TOPIC)$/

/** Any node accepts a client's call and forwards it to the leader. A scheduler lasts for one lease, and writes only under that lease. */
export class ScheduleApi implements Part {
  readonly methods
  readonly #options: ScheduleApiOptions
  readonly #local: LeaderCalls
  #scheduler: Scheduler | undefined
  #isClosed = false

  constructor(options: ScheduleApiOptions) {
    this.#options = options
    const schedule = (request: ScheduleRequest): Promise<ScheduleReply> => this.#schedule(request)
    const scheduleHere = options.hold.gated(async (request: ScheduleRequest) => this.#here().handle(request))
    this.methods = {
      schedule,
      scheduleHere,
      scheduleJobs: schedule,
      scheduleJobsHere: scheduleHere,
      scheduledCount: (topic: string, createdMs: number) => this.#count(topic, createdMs),
      scheduledCountHere: async (topic: string, createdMs: number) => this.#here().count({ topic, createdMs }),
      scheduledRecords: (query: PendingQuery) => this.#list(query),
      scheduledRecordsHere: async (query: PendingQuery) => this.#here().list(query),
    }
    this.#local = { ...options.produce.methods, ...this.methods }
  }

  async #schedule(request: ScheduleRequest): Promise<ScheduleReply> {
    if (isOwnTopic(request.topic) || (await this.#configOf(request)) === undefined)
      throw topicDeletedError(partitionKey(request.topic, 0))
    await useFeature(this.#options, hasJobs(request) ? 'jobs' : 'scheduling')
    return this.#leaderOf(PARTITION)[hasJobs(request) ? 'scheduleJobsHere' : 'scheduleHere'](request)
  }

  async #count(topic: string, createdMs: number): Promise<number | null> {
    const leaderId = await this.#schedulerNode()
    if (leaderId === undefined) return null
    const leader = leaderId === this.#options.node ? this.methods : this.#options.links.to(leaderId)
    return leader.scheduledCountHere(topic, createdMs)
  }

  async #list(query: PendingQuery): Promise<PendingReply> {
    const leaderId = await this.#schedulerNode()
    if (leaderId === undefined) return { count: 0, items: [] }
    const leader = leaderId === this.#options.node ? this.methods : this.#options.links.to(leaderId, CALL_MS, true)
    return leader.scheduledRecordsHere(query)
  }

  /** Returns undefined if nothing was ever scheduled in the cluster. */
  async #schedulerNode(): Promise<number | undefined> {
    const { catalog, topics, majority } = this.#options
    if (!catalog.topics.has(SCHEDULE_TOPIC)) await topics.refresh(majority.signal)
    if (!catalog.topics.has(SCHEDULE_TOPIC)) return undefined
    return this.#leaderIdOf(PARTITION)
  }

  #leaderOf(partition: string): LeaderCalls {
    const { node, links } = this.#options
    const leaderId = this.#leaderIdOf(partition)
    return leaderId === node ? this.#local : links.to(leaderId, CALL_MS, true)
  }

  #leaderIdOf(partition: string): number {
    const lease = this.#options.catalog.chains.get(partition)?.at(-1)
    if (lease === undefined) throw refusal(partition, 'not-holder')
    return lease.holder
  }

  #here(): Scheduler {
    // Throw if there is no majority, because the other nodes may have started a new scheduler.
    this.#options.majority.signal.throwIfAborted()
    if (this.#scheduler === undefined) throw refusal(PARTITION, 'not-holder')
    return this.#scheduler
  }

  leased(partition: string): void {
    if (partition !== PARTITION) return
    const { machine, node, catalog, onFailed } = this.#options
    this.#stop()
    const { holder: leaderId, number } = catalog.chains.get(PARTITION)!.at(-1)!
    if (leaderId !== node || this.#isClosed) return
    const report = (what: string, error: Error): void => {
      if (!EXPECTED.test(systemErrorCode(error))) onFailed(PARTITION, `${what} has failed: ${error.message}`)
    }
    this.#scheduler = new Scheduler({
      clock: machine,
      openLog: () => this.#openLog(number),
      configOf: (target) => this.#configOf(target),
      openWriter: (target, index, producerId) => this.#openWriter(target, index, producerId),
      checkBuffer: ({ topic, createdMs }) =>
        this.#options.groupsAt(this.#leaderIdOf(CURSORS_PARTITION)).checkBuffer(topic, createdMs),
      onFailed: report,
      onJobsFound: () => this.#options.tasks.watch('recording the use of jobs', useFeature(this.#options, 'jobs')),
      pools: this.#options.pools,
      sooner: machine.sooner?.bind(machine),
    })
  }

  dropDeleted(): void {
    this.#scheduler?.dropDeleted()
  }

  close(): void {
    this.#isClosed = true
    this.#stop()
  }

  #stop(): void {
    void this.#scheduler?.close()
    this.#scheduler = undefined
  }

  async #configOf({ topic, createdMs }: ScheduleTarget): Promise<TopicConfig | undefined> {
    const { catalog, topics } = this.#options
    const isKnown = (): boolean => catalog.topics.get(topic)?.createdMs === createdMs
    // This node may not have heard of the topic yet.
    if (!isKnown()) await topics.refresh(this.#options.majority.signal)
    return isKnown() ? catalog.configOf(topic) : undefined
  }

  async #openLog(lease: number): Promise<ScheduleLog> {
    const { machine, replicas, catalog } = this.#options
    const lost = (): WalrusError => refusal(PARTITION, 'not-holder')
    const replica = await replicas.existing(PARTITION)
    if (replica === undefined) throw lost()
    const status = async (): Promise<ReplicaStatus> => {
      const found = await replica.ask.status().catch(() => undefined)
      if (!found?.isHolding || found.lease !== lease) throw lost()
      return found
    }
    const { first, next } = await status()
    // Wait for any writes that an earlier scheduler made under the same lease to be committed.
    for (let retries = 0; (await status()).committed < next; retries++)
      await pause(machine, backoffMs(retries, POLL_MS, APPEND_MS))
    const producerId = unnamedProducer(machine)
    let sequence = 0
    return {
      first,
      next,
      history: catalog.historyOf(PARTITION),
      async append(batches) {
        const appended = batches.map((values) => {
          const origin = { producerId, producerEpoch: 0, sequenceFirst: sequence, timestampMs: machine.dateMs() }
          sequence += values.length
          const records = values.map((value) => ({ value }))
          return replica.ask
            .with({ timeoutMs: APPEND_MS })
            .append({ batch: batchOf(records, origin), lease })
            .catch(() => false)
        })
        if ((await Promise.all(appended)).includes(false)) throw lost()
        return (await status()).next
      },
      async read(from, bytesMax) {
        const batches = await replica.ask.read(from, bytesMax).catch(() => undefined)
        if (batches === undefined || isError(batches)) throw batches ?? lost()
        return batches.bytes
      },
      trim: async (before) => void replica.offer.forget(before),
      close: async () => {},
    }
  }

  async #openWriter(target: ScheduleTarget, index: number, name: string): Promise<TargetWriter> {
    const { node, catalog, produce, links, reads } = this.#options
    // If the topic was deleted and recreated, the partition key would refer to the new topic.
    if (catalog.topics.get(target.topic)?.createdMs !== target.createdMs)
      throw topicDeletedError(partitionKey(target.topic, index))
    const partition = catalog.keyOf(target.topic, index)
    const producerId = producerIdOf(name)
    const { epoch, lastSequence } = await this.#leaderOf(partition).openProducer(partition, producerId, 1)
    return {
      sequenceFirst: lastSequence + 1,
      ends: async () => {
        const leaderId = this.#leaderIdOf(partition)
        return (leaderId === node ? produce.methods : links.to(leaderId, CALL_MS)).ends(partition, null)
      },
      read: async (from) => {
        const batches = await reads.at(this.#leaderIdOf(partition)).read(partition, from)
        if (batches === null) throw refusal(partition, 'not-holder')
        return { batches: batches.bytes, next: batches.next }
      },
      append: async (records, sequenceFirst, timestampMs) => {
        const origin = { producerId, producerEpoch: epoch, sequenceFirst, timestampMs }
        await this.#leaderOf(partition).append(partition, { batch: batchOf(records, origin) })
      },
      close() {},
    }
  }
}
