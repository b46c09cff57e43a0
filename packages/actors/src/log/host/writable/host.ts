import type { GroupQuestion, History, MemberAnswer, TopicRequest } from '@walrus-log/core'
import { HEADER_STATE_AT, STATE_CLOSING } from '../../../runtime/memory/layout.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import type { LocalCalls, OpenProducerRequest, TopicSlot, TrimmedPartition, TrimRequest } from '../../client/calls.js'
import type { GroupChange, JoinRequest, KafkaGroupRequest, Membership, Release } from '../../client/group-messages.js'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import type { CursorEvent } from '../../common/events.js'
import type { GroupService } from '../../groups/coordinator/group-service.js'
import type { AheadRequest, FillRequest } from '../../pool/read-tasks.js'
import type { RelayedRequest } from '../../queue/protocol/messages.js'
import type { PendingQuery, ScheduleReply, ScheduleRequest, ScheduleTarget } from '../../schedule/protocol.js'
import { measureQueues } from '../../stats/queue-stats.js'
import type { InspectedLog } from '../../stats/stats.js'
import type { OpenStore } from '../../store/store.js'
import type { TransactionReply, TransactionRequest } from '../../transaction/protocol.js'
import type { LogHost } from '../log-host.js'
import { inspectLog } from '../stats/log-tree.js'
import { wakeAll } from '../wake-all.js'
import { type AssembledHost, assemble } from './assemble.js'
import { closeFiles, type HostFiles, openFiles, requireUnfenced } from './host-files.js'
import type { TopicAdmin } from './topic-admin.js'
import type { TopicFeed } from './topic-feed.js'

/**
 * The host of a writable log. Routes the control calls of all threads to its parts, which `assemble.ts` lists. Runs only in the thread that
 * opened the log, and blocks it on the disk only with inline writers.
 */
export class Host implements LogHost, LocalCalls {
  readonly directory: string
  readonly memory: SharedMemory
  readonly fileSystem: string | undefined
  readonly store: OpenStore | undefined
  readonly #files: HostFiles
  /** Set by `begin`, before any call. */
  #built!: AssembledHost
  #closing: Promise<void> | undefined

  private constructor(files: HostFiles) {
    this.directory = files.directory
    this.memory = files.memory
    this.fileSystem = files.options.fileSystem
    this.store = files.store?.store
    this.#files = files
  }

  static async open(...args: Parameters<typeof openFiles>): Promise<Host> {
    return new Host(await openFiles(...args))
  }

  /** Starts the parts. Some of them use the log as ordinary clients. */
  begin(client: LogClient): void {
    this.#built = assemble(this.#files, client)
  }

  get groups(): GroupService {
    return this.#built.groups
  }

  // Topics.
  openTopic: TopicAdmin['openTopic'] = (...args) => this.#built.admin.openTopic(...args)
  alterTopic = (topic: TopicSlot, request: TopicRequest) => this.#built.admin.alterTopic(topic, request)
  deleteTopic = (name: string, createdMs?: number) => this.#built.topics.delete(name, createdMs)
  topics = () => this.#built.topics.list()
  /** The stored settings of a topic, which need not be open. */
  settingsOf = (name: string) => this.#built.settingsOf(name)
  topicStats = (topic: TopicSlot) => this.#built.admin.topicStats(topic)
  checkBuffer = (topic: TopicSlot) => this.#built.admin.checkBuffer(topic)
  beginStats = (place: TopicPlace) => this.#built.admin.beginStats(place)
  purged = (topic: TopicSlot, partition: number) => this.#built.admin.purged(topic, partition)
  cleaned = ({ topic }: TopicSlot, partition: number) => this.#files.pool.store.cleanedOffset(topic, partition)
  stored = (waitsForever: boolean, changedTopic?: string) => this.#built.topics.stored(waitsForever, changedTopic)
  followTopics = () => this.#built.feed.followTopics()
  unfollowTopics = () => this.#built.feed.unfollowTopics()
  reportPools: TopicFeed['reportPools'] = (usage) => this.#built.feed.reportPools(usage)
  createTopic = (name: string, request: TopicRequest) => this.#built.feed.createTopic(name, request)

  histories(topic: TopicSlot): Promise<History[]> {
    return this.#built.admin.histories(topic)
  }

  trim(request: TrimRequest): Promise<TrimmedPartition[]> {
    return this.#built.admin.trim(request)
  }

  /** Waits for the store without a timeout, so that a journal that failed during an outage recovers when the outage ends. */
  openProducer = (request: OpenProducerRequest) => this.#built.producers.open(request, true)
  recoverForeignProducers = (place: TopicPlace) => this.#built.producers.recoverForeign(place)

  fill = (request: FillRequest) => this.#files.pool.fill(request)
  ahead = (request: AheadRequest) => this.#files.pool.ahead(request)
  // Nothing to do: readers in this process see acknowledged records immediately.
  async refresh(): Promise<void> {}
  async recheck(): Promise<void> {}

  // Consumers in other threads reach the groups over the ordinary control lanes.
  cursorLog = () => this.groups.cursorLog()
  compactCursors = (isLong?: boolean) => this.groups.compactCursors(isLong)
  joinGroup = (request: JoinRequest) => this.groups.joinGroup(request)
  groupShare = (membership: Membership) => this.groups.groupShare(membership)
  isAssigned = (membership: Membership) => this.groups.isAssigned(membership)
  releasePartitions = (membership: Membership, releases: Release[]) =>
    this.groups.releasePartitions(membership, releases)
  leaveGroup = (membership: Membership) => this.groups.leaveGroup(membership)
  groupCursors = (topic: string, createdMs: number) => this.groups.groupCursors(topic, createdMs)
  changeGroup = (change: GroupChange) => this.groups.changeGroup(change)
  kafkaGroups = (request: KafkaGroupRequest) => this.groups.kafkaGroups(request)
  askMembers = (request: GroupQuestion) => this.groups.askMembers(request)
  answerQuestion = (answer: MemberAnswer) => this.groups.answerQuestion(answer)
  cursorMoved = (event: CursorEvent) => this.groups.cursorMoved(event)

  async transact(request: TransactionRequest): Promise<TransactionReply> {
    requireUnfenced(this.#files)
    return (await this.groups.transactions()).commit(request)
  }

  finishTransactions = () => this.groups.transactionsApplied()

  async schedule(request: ScheduleRequest): Promise<ScheduleReply> {
    requireUnfenced(this.#files)
    return this.#built.schedule.handle(request)
  }

  scheduledRecords = (query: PendingQuery) => this.#built.schedule.list(query)

  /** See `QueueServices.handle` for `process`. */
  queue = (request: RelayedRequest, process?: number) => this.#built.queues.handle(request, process)
  moveQueues = (target: ScheduleTarget) => this.#built.queues.move(target)
  threadEnded = (client: number) => this.#built.queues.threadEnded(client)
  /** For a shared log. Its owner must go on serving the other processes during `npm ci`, when no thread can start. */
  processJoined = () => this.#files.pool.startThread()
  /** For a shared log: the process has died, or closed the log. */
  processEnded = (process: number) => this.#built.queues.processEnded(process)

  poll(): void {
    this.#built.topics.maintenance.poll()
  }

  stats = () => this.#files.partitions.stats()

  async inspect(): Promise<InspectedLog> {
    const { writers } = this.stats()
    const writerNodes = this.#files.partitions.actors()
    // Ignore an unreadable cursor log here. Consumers get the error.
    const groups = await this.groups.lags().catch(() => [])
    const queues = await measureQueues(this.#built.topics.configs(), (request) => this.queue(request))
    return inspectLog(this.#files.pool, writers, writerNodes, groups, queues, this.#built.buffers.watch?.latestStats)
  }

  beforeExit = () => this.#files.store?.beforeExit(this.stats().records)
  /** Call it before closing a shared log's files that another process will open. */
  beginHandover = () => this.#files.store?.beginHandover()

  beginClosing(): void {
    for (const part of this.#built.parts) part.beginClosing?.()
  }

  /** Settles all accepted appends and stops all threads. The caller must already have flushed its own producers. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const { parts } = this.#built
    for (const part of parts) {
      const draining = part.drain?.()
      if (draining !== undefined) await draining
    }
    Atomics.store(this.memory.words, HEADER_STATE_AT, STATE_CLOSING)
    wakeAll(this.memory, this.#files.partitions.slots)
    this.beginClosing()
    for (const part of parts) if (part.close !== undefined) await part.close()
    await closeFiles(this.#files)
  }
}
