import {
  checkName,
  type GroupQuestion,
  type History,
  inOrder,
  type MemberAnswer,
  maxOf,
  type PartitionSize,
  type Remote,
  remoteOf,
  systemErrorCode,
  type TopicConfig,
  type TopicRequest,
  WalrusError,
} from '@walrus-log/core'
import { notifyUser } from '../../../runtime/async-context.js'
import { loadLater } from '../../../runtime/load-part.js'
import {
  FORWARDED_TO_CLUSTER,
  HEADER_FORWARDED_AT,
  HEADER_STATE_AT,
  PARTITIONS_OPEN_MAX,
  STATE_CLOSING,
} from '../../../runtime/memory/layout.js'
import type { Point, SharedMemory } from '../../../runtime/memory/shared-memory.js'
import type { BufferWatchOptions } from '../../buffer/watch.js'
import { publishPartitions } from '../../client/added-partitions.js'
import type {
  EndMark,
  FetchRequest,
  ForwardedCalls,
  OpenedProducer,
  OpenProducerRequest,
  TopicSlot,
  TopicStats,
  TrimmedPartition,
  TrimRequest,
} from '../../client/calls.js'
import type { GroupChange, JoinRequest, Membership, Release } from '../../client/group-messages.js'
import type { LogClient } from '../../client/log-client.js'
import type { PartitionPlace, TopicPlace } from '../../client/place.js'
import { ringClients } from '../../client/ring-clients.js'
import { closedError, deletedTopicError } from '../../common/errors.js'
import type { CursorEvent, LogEvent } from '../../common/events.js'
import type { Machine } from '../../common/machine.js'
import { endReading, SharedPartition } from '../../common/shared-partition.js'
import type { ForwardedPartition, ForwardingCalls } from '../../forward/messages.js'
import type { OpenedTopic, PartitionEnds } from '../../forward/protocol/destination.js'
import { lossEpochOf, partitionLosses } from '../../forward/protocol/losses.js'
import { ClusterGroups } from '../../groups/coordinator/cluster-groups.js'
import { CURSOR_TOPIC, CURSOR_TOPIC_REQUEST, requireNotReserved } from '../../groups/coordinator/cursor-log.js'
import { encodeRefusal } from '../../lanes/outcome.js'
import { trimTopic } from '../../maintenance/trimmable.js'
import type { AheadRequest, FillReply, FillRequest } from '../../pool/read-tasks.js'
import type { ReaderPool } from '../../pool/reader-pool.js'
import type { PartitionFiles } from '../../pool/segment-readers.js'
import type { RelayedRequest } from '../../queue/protocol/messages.js'
import {
  type PendingQuery,
  SCHEDULE_REMEDY,
  type ScheduleReply,
  type ScheduleRequest,
} from '../../schedule/protocol.js'
import { measureQueues } from '../../stats/queue-stats.js'
import type { InspectedLog, WalrusStats } from '../../stats/stats.js'
import { notOnClusterError } from '../../store/store-options.js'
import type { TransactionReply, TransactionRequest } from '../../transaction/protocol.js'
import { SupervisedWriter } from '../../write/supervised-writer.js'
import type { StartWriter } from '../../write/writer-threads.js'
import { TopicChangeQueue } from '../changes.js'
import { LazyBuffers } from '../lazy-buffers.js'
import type { LogHost } from '../log-host.js'
import { PartitionSlots } from '../partition-slots.js'
import { inspectLog, writerNode } from '../stats/log-tree.js'
import { topicStatsOf } from '../stats/topic-stats.js'
import { readStats } from '../stats/writer-stats.js'
import { wakeAll } from '../wake-all.js'

export interface ForwardingHostOptions {
  memory: SharedMemory
  /** Identifies the log in place of a directory. */
  name: string
  /** Starts the forwarding thread, and restarts it after a crash. */
  start: StartWriter<ForwardedPartition>
  machine: Machine
  onEvent: ((event: LogEvent) => void) | undefined
}

/** A forwarded log has only one writer. */
const WRITER = 0
/** The offsets assumed for a new partition until they are fetched from the cluster. */
const NO_RECORDS: PartitionEnds = { first: 0, next: 0 }
/** With fewer open partitions than this, those of deleted topics are not worth looking for. */
const SWEEP_PARTITIONS_MIN = 64

/**
 * The host of a log that is stored in a cluster. It uses the same shared memory as a local log, but replaces the segment writer with a
 * thread that forwards appends and fetches records for readers. `SharedHost` extends it.
 */
export class ForwardingHost implements LogHost, ForwardedCalls {
  readonly directory: string
  readonly memory: SharedMemory
  /** Set by `begin`, before any topic is opened. */
  groups!: ClusterGroups
  protected readonly buffers: LazyBuffers
  readonly #onEvent: (event: LogEvent) => void
  readonly #writer: SupervisedWriter<ForwardedPartition>
  readonly #calls: Remote<ForwardingCalls>
  /** How many forwarding threads have been started. */
  #starts = 0
  readonly #topics = new Map<string, TopicPlace>()
  /** The partitions with a `checkForLoss` in flight. */
  readonly #checkingSlots = new Set<number>()
  readonly #changes = new TopicChangeQueue()
  /** Topics grow one at a time. */
  readonly #inOrder = inOrder()
  #watching: Promise<void> | undefined
  readonly #slots: PartitionSlots
  /** How many more partitions are opened before the next `#sweep`. */
  #untilSweep = SWEEP_PARTITIONS_MIN
  #closing: Promise<void> | undefined

  constructor({ memory, name, start, machine, onEvent }: ForwardingHostOptions) {
    this.directory = name
    this.memory = memory
    this.#slots = new PartitionSlots(memory)
    this.#onEvent = (event) => onEvent && notifyUser(onEvent, event)
    memory.words[HEADER_FORWARDED_AT] = FORWARDED_TO_CLUSTER
    this.#writer = new SupervisedWriter<ForwardedPartition>({
      memory,
      writer: WRITER,
      fileSystem: undefined,
      filesMax: 0,
      start: (data) => {
        this.#starts++
        return start(data)
      },
      machine,
      onEvent: (event) => {
        if (event.type === 'writer-ended') this.onForwarderEnded()
        // Other threads may wait for it on their own channels.
        if (event.type === 'writer-failed') ringClients(memory)
        this.#onEvent(event)
      },
    })
    this.buffers = new LazyBuffers(memory, machine, async () => {
      const { BufferWatch } = await loadLater(() => import('../../buffer/watch.js'))
      const watch = new BufferWatch({
        memory,
        ...this.bufferPacing(machine),
        check: ({ topic, createdMs }) => this.#calls.checkBuffer(topic, createdMs),
        onFailed: (topic, error) => this.#onEvent({ type: 'task-failed', task: `measuring topic ${topic}`, error }),
      })
      return { watch }
    })
    const calls = this.#writer.asking<ForwardingCalls>()
    this.#calls = remoteOf<ForwardingCalls>((name, args) => {
      this.beforeCall(name)
      return Reflect.apply(calls[name], undefined, args)
    })
  }

  /** Creates the group client, which uses the log as an ordinary client. */
  begin(client: LogClient): void {
    this.groups = new ClusterGroups({
      client,
      destination: this.#calls,
      listen: this.#writer.asking<ForwardingCalls>({ keepsAlive: false }).attend,
      openCursorTopic: () => this.#openTopic(CURSOR_TOPIC, CURSOR_TOPIC_REQUEST),
      placeOf: (topic) => this.#topics.get(topic),
      refresh: (topic) => this.refresh(topic),
      grow: (topic, createdMs, partitions) => this.#grow(topic, createdMs, partitions),
      onEvent: this.#onEvent,
    })
  }

  async openTopic(name: string, request: TopicRequest, create = true): Promise<TopicPlace> {
    requireNotReserved(name)
    this.checkRequest(request)
    return this.#openTopic(name, request, create)
  }

  protected checkRequest({ durability }: TopicRequest): void {
    if (durability === 'store') throw notOnClusterError("durability 'store'", 'durability')
  }

  /** Where readers find a partition's files. A cluster's client has none. */
  protected filesOf(_config: TopicConfig, _partition: number): PartitionFiles {
    return { directory: '', skip: false }
  }

  /** Called when a topic has been opened, altered or given partitions. */
  protected onConfigured(_place: TopicPlace): void {}

  protected bufferPacing(clock: Machine): Pick<BufferWatchOptions, 'clock' | 'isRemote'> {
    return { clock, isRemote: true }
  }

  protected onForwarderEnded(): void {}

  protected beforeCall(_name: keyof ForwardingCalls): void {}

  protected placeOf(topic: string): TopicPlace | undefined {
    return this.#topics.get(topic)
  }

  protected sizeOf({ slot }: PartitionPlace, _acknowledged: Point): Promise<PartitionSize> {
    return this.#calls.sizeOf(slot)
  }

  /** A call that `keepsAlive` keeps the process alive until it is answered. */
  protected calls(keepsAlive: boolean): Remote<ForwardingCalls> {
    return this.#writer.asking<ForwardingCalls>({ keepsAlive })
  }

  /** Adopts the current settings of the open topics among `names`, or of all, and closes those that were deleted. */
  protected async catchUp(names: Iterable<string> = this.#topics.keys()): Promise<void> {
    const catchUp = async (name: string): Promise<void> => {
      const place = this.#topics.get(name)
      if (place === undefined || name === CURSOR_TOPIC) return
      const opened = await this.#calls.openTopic(name, {}, false).catch((error) => {
        if (systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
      })
      if (opened !== undefined && (await this.#isStillOpen(place, opened)))
        await this.#reconfigure(place, opened.config, opened.ends)
      else await this.#drop(name)
    }
    // After a failure, the topic's next read or write finds out what has changed.
    await Promise.allSettled([...names].map((name) => this.#change(name, () => catchUp(name))))
  }

  /** Whether `place` is the topic that has just been opened. A shared log is also checked for losses, which may include partitions. */
  async #isStillOpen({ config, partitions: [{ slot }] }: TopicPlace, opened: OpenedTopic): Promise<boolean> {
    if (opened.config.createdMs !== config.createdMs) return false
    if (this.memory.words[HEADER_FORWARDED_AT] !== FORWARDED_TO_CLUSTER) await this.#calls.checkLosses(slot)
    return !new SharedPartition(this.memory, slot).isDeleted
  }

  #openTopic(name: string, request: TopicRequest, create = true): Promise<TopicPlace> {
    const open = async (): Promise<TopicPlace> => {
      const opened = await this.#calls.openTopic(name, request, create)
      const { config, ends } = opened
      const known = this.#topics.get(name)
      if (known !== undefined && (await this.#isStillOpen(known, opened))) return this.#reconfigure(known, config, ends)
      await this.#drop(name)
      // The ends lack the divergences while the topic is open.
      if (known?.config.createdMs === config.createdMs) return open()
      this.#untilSweep -= ends.length
      if (this.#untilSweep <= 0) void this.#sweep()
      this.#slots.requireRoom(name, ends.length)
      const place = { config, partitions: await Promise.all(ends.map((end, index) => this.#open(config, index, end))) }
      this.#topics.set(name, place)
      new SharedPartition(this.memory, place.partitions[0].slot).stateOwner = config.owner
      this.onConfigured(place)
      // The loop ends when the forwarding thread does. That thread reports its own failure.
      this.#watching ??= this.#watchGrowth().catch(() => {})
      await this.buffers.configure(place)
      return place
    }
    return this.#change(name, open, { request, create })
  }

  async alterTopic(slot: TopicSlot, request: TopicRequest): Promise<TopicConfig> {
    this.checkRequest(request)
    return this.#change(slot.topic, async () => {
      const place = this.#require(slot)
      const config = await this.#calls.alterTopic(slot.topic, request, place.config.createdMs)
      return (await this.#reconfigure(place, config, [])).config
    })
  }

  async #reconfigure(place: TopicPlace, config: TopicConfig, ends: readonly PartitionEnds[]): Promise<TopicPlace> {
    await this.#grow(config.name, config.createdMs, config.partitions, ends)
    place.config = { ...place.config, ...config, partitions: place.partitions.length }
    this.onConfigured(place)
    const first = new SharedPartition(this.memory, place.partitions[0].slot)
    first.alteredDurability = config.durability
    first.stateOwner = config.owner
    await this.buffers.configure(place)
    return place
  }

  async #watchGrowth(): Promise<void> {
    const { awaitGrowth } = this.#writer.asking<ForwardingCalls>({ keepsAlive: false })
    for (;;) {
      for (const { topic, createdMs, partitions } of await awaitGrowth()) {
        // If this fails, the next read of the topic tries again.
        await this.#grow(topic, createdMs, partitions).catch((error: Error) => {
          if (this.memory.isOpen) this.#onEvent({ type: 'task-failed', task: 'opening added partitions', error })
        })
      }
    }
  }

  /** Opens new partitions until the topic has `count` of them in this process. Does not contact the cluster, and may be called within a change. */
  async #grow(name: string, createdMs: number, count: number, ends: readonly PartitionEnds[] = []): Promise<void> {
    const place = this.#topics.get(name)
    if (place?.config.createdMs !== createdMs || count <= place.partitions.length) return
    await this.#inOrder(async () => {
      const { length } = place.partitions
      const numbers = Array.from({ length: count - length }, (_, index) => length + index)
      this.#slots.requireRoom(name, numbers.length)
      const added = await Promise.all(numbers.map((at) => this.#open(place.config, at, ends[at] ?? NO_RECORDS)))
      if (this.#topics.get(name) !== place) await this.#closePartitions(added)
      else if (added.length > 0) {
        publishPartitions(this.memory, place, added)
        this.onConfigured(place)
        void this.buffers.configure(place)
        this.groups.topicGrown(place)
      }
    })
  }

  async #open(config: TopicConfig, partition: number, ends: PartitionEnds): Promise<PartitionPlace> {
    const { first, next, baseOffset = 0, position = 0, divergences } = ends
    const slot = this.#slots.take(config.name)
    const shared = new SharedPartition(this.memory, slot)
    shared.setFirstOffset(first)
    shared.moveDurable({ baseOffset, position, offset: next })
    if (divergences !== undefined) shared.lossEpoch = lossEpochOf(divergences)
    const { name: topic, createdMs, durability } = config
    const isFixed = topic === CURSOR_TOPIC || Boolean(config.owner)
    await this.#writer.open({ slot, topic, createdMs, partition, durability, isFixed })
    return { partition, slot, writer: WRITER, ...this.filesOf(config, partition) }
  }

  topics(wanted?: string): Promise<TopicConfig[]> {
    return this.#calls.topics(wanted)
  }

  /** Returns the topic that owns the slot. Throws if it was deleted, even if it has since been recreated. */
  #require({ topic, slot }: TopicSlot): TopicPlace {
    const place = this.#topics.get(topic)
    if (place?.partitions[0].slot !== slot) throw deletedTopicError(topic)
    return place
  }

  async openProducer(request: OpenProducerRequest): Promise<OpenedProducer> {
    const place = this.#require(request)
    for (;;) {
      const before = partitionLosses(this.memory, place.partitions)
      const opened = await this.#openProducer(request)
      const losses = partitionLosses(this.memory, place.partitions)
      // Otherwise the sequences may be from before the loss.
      if (losses.every((count, at) => count === (before[at] ?? 0))) return { ...opened, losses }
    }
  }

  async #openProducer(request: OpenProducerRequest): Promise<OpenedProducer> {
    const { name, partition, resumed } = request
    const place = this.#require(request)
    const { partitions } = place
    const { name: topic, createdMs } = place.config
    const remote = partitions.map(({ partition }) => ({ topic, createdMs, partition }))
    if (resumed !== undefined) {
      // Check an old partition first, because a newer producer may have fenced this one only in the old partitions.
      await this.#calls.resumeProducer(name, resumed.epoch, remote.slice(0, 1))
      const added = await this.#calls.resumeProducer(name, resumed.epoch, remote.slice(resumed.from))
      return { ...added, lastSequences: [...Array(resumed.from).fill(-1), ...added.lastSequences] }
    }
    const opened = await this.#calls.openProducer(
      name,
      partition === null ? remote : [remote[partition]],
      partition === null,
    )
    // The previous producer with this name is now fenced. Refresh, so that its successor sees all of its records.
    if (partition !== null) {
      await this.#calls.refresh([partitions[partition].slot])
      return { ...opened, lastSequences: partitions.map((_, at) => (at === partition ? opened.lastSequences[0] : -1)) }
    }
    await this.refresh(topic)
    // The producer may have been resumed in partitions that this process did not know about.
    return place.partitions.length > partitions.length ? this.#openProducer(request) : opened
  }

  async refresh(topic: string, partition?: number): Promise<void> {
    await this.ends(topic, partition)
  }

  async ends(topic: string, partition?: number, mark?: EndMark): Promise<number[]> {
    const place = this.#topics.get(topic)
    const only = partition === undefined ? undefined : place?.partitions[partition]
    if (only !== undefined) return (await this.#calls.refresh([only.slot], mark)).map(({ next }) => next)
    const ends = await this.#calls.refresh(place?.partitions.map(({ slot }) => slot) ?? [], mark)
    const count = Math.max(0, maxOf(ends.map(({ partitions = 0 }) => partitions)))
    if (place === undefined || count <= ends.length) return ends.map(({ next }) => next)
    await this.#grow(topic, place.config.createdMs, count)
    return this.ends(topic, partition, mark)
  }

  recheck(topic: string): Promise<void> {
    return this.refresh(topic)
  }

  async checkForLoss(topic: string, partition: number): Promise<void> {
    const slot = this.#topics.get(topic)?.partitions[partition]?.slot
    if (slot === undefined || this.#checkingSlots.has(slot)) return
    this.#checkingSlots.add(slot)
    const done = (): void => void this.#checkingSlots.delete(slot)
    this.calls(false).refresh([slot]).then(done, done)
  }

  fetch(request: FetchRequest): Promise<FillReply> {
    return this.#calls.fetch(request)
  }

  backupTask = () => this.#calls.backupTask()

  // This process has no segment files to read.
  fill(_request: FillRequest): Promise<FillReply> {
    return refuse('its files')
  }

  async ahead(_request: AheadRequest): Promise<boolean> {
    return false
  }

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
  clusterState = () => this.#calls.clusterState()
  areNodesFull = () => this.#calls.areNodesFull()
  askMembers = (request: GroupQuestion) => this.groups.askMembers(request)
  answerQuestion = (answer: MemberAnswer) => this.groups.answerQuestion(answer)
  cursorMoved = (event: CursorEvent) => this.groups.cursorMoved(event)

  checkBuffer = async (topic: TopicSlot) => this.buffers.check(this.#require(topic))

  async topicStats(slot: TopicSlot): Promise<TopicStats> {
    // As on a plain log, earlier changes of the topic come first.
    const place = await this.#change(slot.topic, async () => this.#require(slot))
    const buffer = await this.buffers.stats(place)
    const [groups, scheduled] = await Promise.all([
      this.groups.stats(place),
      this.#calls.scheduledCount(slot.topic, place.config.createdMs),
    ])
    const stats = await topicStatsOf(this.memory, place, groups, (partition, end) => this.sizeOf(partition, end))
    return { ...stats, ...buffer, ...(scheduled !== null && { scheduled }) }
  }

  histories = (slot: TopicSlot): Promise<History[]> => this.#calls.histories(slot)
  cleaned = (slot: TopicSlot, partition: number): Promise<number> => this.#calls.cleaned(slot, partition)
  purged = (slot: TopicSlot, partition: number): Promise<number> => this.#calls.purged(slot, partition)

  queue(request: RelayedRequest): Promise<unknown> {
    return this.#calls.queue(request)
  }

  threadEnded(client: number): void {
    // This fails only if the forwarding thread has ended, and with it the heartbeats.
    this.calls(false)
      .queue({ op: 'ended', client })
      .catch(() => {})
  }

  scheduledRecords = (query: PendingQuery) => this.#calls.scheduledRecords(query)

  schedule = (request: ScheduleRequest): Promise<ScheduleReply> =>
    this.#resent(
      () => this.#calls.schedule(request),
      'the scheduled records may or may not have changed',
      SCHEDULE_REMEDY,
    )

  transact = (request: TransactionRequest): Promise<TransactionReply> =>
    this.#resent(
      () => this.#calls.transact(request),
      'the transaction may or may not have committed',
      'check whether its records were appended before you repeat it',
    )

  /** A restarted forwarding thread resends the request, but does not know that its predecessor may have delivered it. */
  async #resent<Reply>(send: () => Promise<Reply>, doubt: string, remedy: string): Promise<Reply> {
    const starts = this.#starts
    const { hasFailed } = this.#writer
    try {
      return await send()
    } catch (cause) {
      if (this.#starts === starts && this.#writer.hasFailed === hasFailed) throw cause
      const message = `${doubt}, because the forwarding thread has failed (${(cause as Error).message}); ${remedy}`
      throw new WalrusError('UNKNOWN_OUTCOME', message, { cause })
    }
  }

  async deleteTopic(name: string): Promise<void> {
    requireNotReserved(name)
    checkName('topic', name)
    return this.#change(name, async () => {
      await this.#calls.deleteTopic(name)
      await this.#drop(name)
    })
  }

  /**
   * Closes the topics that other clients have deleted, because no node announces that. Runs whenever the number of open partitions has
   * doubled, so it costs little for each of them. After a failure, the next sweep catches up.
   */
  async #sweep(): Promise<void> {
    this.#untilSweep = Number.POSITIVE_INFINITY
    const places = [...this.#topics.values()].filter(({ config }) => config.name !== CURSOR_TOPIC)
    const listed = await this.topics().catch(() => places.map(({ config }) => config))
    const createdMsOf = new Map(listed.map(({ name, createdMs }) => [name, createdMs]))
    for (const place of places) {
      const { name, createdMs } = place.config
      if (createdMsOf.get(name) !== createdMs)
        await this.#change(name, () => this.#dropIfDeleted(place)).catch(() => {})
    }
    const open = [...this.#topics.values()].reduce((sum, { partitions }) => sum + partitions.length, 0)
    this.#untilSweep = Math.min(Math.max(open, SWEEP_PARTITIONS_MIN), (PARTITIONS_OPEN_MAX - open) / 2)
  }

  /** Asks about the topic itself, because a list may be stale, and omits the topics that this client may not see. */
  async #dropIfDeleted(place: TopicPlace): Promise<void> {
    const { name } = place.config
    if (this.#topics.get(name) !== place) return
    await this.#calls
      .refresh([place.partitions[0].slot])
      .catch((error) => (systemErrorCode(error) === 'UNKNOWN_TOPIC' ? this.#drop(name) : undefined))
  }

  /** Closes the partitions of a deleted topic. */
  async #drop(name: string): Promise<void> {
    const partitions = this.#topics.get(name)?.partitions ?? []
    this.#topics.delete(name)
    await this.#closePartitions(partitions)
  }

  async #closePartitions(partitions: readonly PartitionPlace[]): Promise<void> {
    endReading(this.memory, partitions)
    await Promise.all(partitions.map(({ slot }) => this.#writer.close(slot)))
    for (const { slot } of partitions) this.#slots.retire(slot)
  }

  trim(request: TrimRequest): Promise<TrimmedPartition[]> {
    return this.#change(request.topic, async () => {
      const topic = this.#require(request)
      await this.refresh(request.topic)
      const counts = partitionLosses(this.memory, topic.partitions)
      const losses = new Map(topic.partitions.map(({ slot }, at) => [slot, request.losses ?? counts[at]]))
      return trimTopic(this.memory, topic, request, (slot, before) =>
        this.#calls.trim(slot, before, request.isByTopicOwner, losses.get(slot)),
      )
    })
  }

  poll(): void {}

  stats(): WalrusStats {
    return readStats(this.memory, [this.#writer])
  }

  async inspect(pool?: ReaderPool): Promise<InspectedLog> {
    // Ignore an unreachable cluster here. The calls that depend on the cluster report the error.
    const groups = await this.groups.lags().catch(() => [])
    const topics = Array.from(this.#topics.values(), ({ config }) => config)
    const queues = await measureQueues(topics, (request) => this.queue(request))
    const writers = [writerNode(this.memory, this.#writer, undefined)]
    return inspectLog(pool, this.stats().writers, writers, groups, queues, this.buffers.watch?.latestStats)
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const { words } = this.memory
    Atomics.store(words, HEADER_STATE_AT, STATE_CLOSING)
    wakeAll(this.memory, this.#slots.used)
    await this.#changes.settled()
    try {
      await this.#writer.stop()
    } finally {
      this.#writer.refuseAll(encodeRefusal('closed'))
      this.memory.markClosed()
      wakeAll(this.memory, this.#slots.used)
    }
  }

  #change<Result>(topic: string, action: () => Promise<Result>, identity?: object): Promise<Result> {
    if (!this.memory.isOpen) return Promise.reject(closedError())
    return this.#changes.run(topic, action, identity)
  }
}

async function refuse(what: string): Promise<never> {
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `a cluster does not offer ${what} to clients yet; see docs/guide/cluster.md`,
  )
}
