import {
  ConsumerGroup,
  type CursorEntry,
  type CursorKey,
  consumerFenced,
  cursorEnd,
  cursorsPastEnd,
  forgetKafkaMembers,
  type GroupChange,
  type GroupCursors,
  groupsOf,
  KafkaGroups,
  ownerBySettings,
  rewound,
  type TopicConfig,
  type TopicOwner,
  WalrusError,
} from '@walrus-log/core'
import type {
  CursorLogPlace,
  GroupAdminCalls,
  GroupCalls,
  GroupStats,
  HostPlace,
  JoinRequest,
  KafkaGroupRequest,
  Membership,
  Release,
  Share,
} from '../../client/group-messages.js'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import { highWatermark, offsetOfTime } from '../../read/reader.js'
import { closedError, deletedTopicError } from '../../shared/errors.js'
import type { CursorEvent, TaskFailed } from '../../shared/events.js'
import { readFirstOffset, SharedPartition } from '../../shared/shared-partition.js'
import type { GroupLag } from '../../shared/stats.js'
import { CURSOR_TOPIC, type CursorFiles, CursorLog } from './cursor-log.js'
import { type ConsumerThread, GroupLinks } from './group-links.js'
import { groupLags, groupStats } from './group-stats.js'
import { lanesSettled } from './lanes-settled.js'

/** What the groups need of the host. */
export interface GroupHost extends CursorFiles {
  /** Opens the cursor log's topic; where there is none, makes it if `isWanted`. Not to be called twice at once. */
  openCursorTopic(isWanted: boolean): Promise<TopicPlace | undefined>
  /** Runs what changes a topic when no other change of that topic is under way. */
  change<Result>(topic: string, action: () => Promise<Result>): Promise<Result>
  topics(): Promise<TopicConfig[]>
  /** An open topic. */
  placeOf(topic: string): Promise<TopicPlace> | undefined
  /** Module of the file system that is read from. */
  readonly fileSystem: string | undefined
}

type Group = ConsumerGroup<JoinRequest>

/** All consumer groups of an open log: who has which partition, and where every group is. Owned by the host's thread. */
export class GroupService implements GroupCalls, GroupAdminCalls {
  readonly #links: GroupLinks<GroupService> = new GroupLinks(this, (thread) => this.#ended(thread))
  readonly place: HostPlace = this.#links.place
  readonly #host: GroupHost
  readonly #client: LogClient
  #loading: Promise<unknown> = Promise.resolve()
  readonly #onEvent: (event: CursorEvent | TaskFailed) => void
  /** Those that have members: what else there is to know of a group is in the cursor log. */
  readonly #groups = new Map<string, Group>()
  #log: CursorLog | undefined
  /** There whenever `#log` is. */
  #kafka: KafkaGroups | undefined
  #kafkaListener: ConsumerThread | undefined
  /** There is no cursor log, and only this service creates one. */
  #isAbsent = false
  /** The topics by name, for all callers in this tick. */
  #configs: Promise<Map<string, TopicConfig>> | undefined
  #members = 0
  #isClosed = false

  constructor(host: GroupHost, client: LogClient, onEvent: (event: CursorEvent | TaskFailed) => void) {
    this.#host = host
    this.#client = client
    this.#onEvent = onEvent
  }

  async cursorLog(): Promise<CursorLogPlace> {
    const { place, compactAt } = await this.#loaded()
    return { place, compactAt }
  }

  async compactCursors(isLong = false): Promise<number> {
    const log = await this.#loaded()
    try {
      return await log.compact(() => this.#deadKeys(), isLong)
    } catch (error) {
      this.#report('compacting the cursor log', error)
      throw error
    }
  }

  #report(task: string, error: unknown): void {
    if (!this.#isClosed && this.#client.memory.isOpen)
      this.#onEvent({ type: 'task-failed', task, error: error as Error })
  }

  async joinGroup(request: JoinRequest): Promise<number> {
    const log = await this.#loaded()
    const place = await this.#placeOf(request.topic, request.createdMs)
    const member = ++this.#members
    const group = await this.#enter(log, place, request.group, (group) => group.join(member, request))
    // It may have ended while it joined; that would not be reported again.
    if (request.client !== this.#client.client && !this.#links.has(request)) group.leave(member)
    return member
  }

  /** Runs a join or a change, unless Kafka's clients are in the group. */
  #enter(log: CursorLog, place: TopicPlace, name: string, use: (group: Group) => Promise<void>): Promise<Group> {
    const key = { group: name, topic: place.config.name }
    return this.#kafka!.enter(key, async () => {
      // The topic may have been deleted while Kafka's commits were written.
      await this.#placeOf(key.topic, place.config.createdMs)
      const group = this.#groups.get(keyOf(key)) ?? this.#makeGroup(log, place, name)
      await use(group)
      return group
    })
  }

  /** See `KafkaListenerCalls`. Once the cursor log is open, calls take effect in the order in which they arrive. */
  async kafkaGroups({ client, life, method, args }: KafkaGroupRequest): Promise<unknown> {
    const thread = { client, life }
    if (method === 'close') return this.#endKafka(thread)
    this.#requireOpen()
    if (method === 'open') return this.#beginKafka(thread)
    if (!isSameThread(this.#kafkaListener, thread)) throw closedError()
    if (this.#kafka === undefined) await this.#loaded()
    const result = await (this.#kafka![method] as (...args: unknown[]) => Promise<unknown>)(...args)
    if (method === 'commit') await this.#stored((args[1] as { topic: string }[]).map(({ topic }) => topic))
    // Some of the deleted cursors may be those of a `'store'` topic.
    if (method === 'remove' && result === null && this.#client.memory.hasStore)
      await this.#client.control.stored!(false, CURSOR_TOPIC)
    return result
  }

  #beginKafka(thread: ConsumerThread): HostPlace {
    if (this.#kafkaListener !== undefined)
      throw new WalrusError('INVALID_ARGUMENT', 'this log has a Kafka listener already; close that one first')
    this.#kafkaListener = thread
    return this.place
  }

  async #endKafka(thread: ConsumerThread): Promise<void> {
    if (!isSameThread(this.#kafkaListener, thread)) return
    this.#kafkaListener = undefined
    // A cursor log that cannot be read is reported to the next consumer.
    await this.#kafka?.releaseAll().catch(() => {})
  }

  /** The cursors of a `'store'` topic wait for the bucket too. */
  async #stored(topics: readonly string[]): Promise<void> {
    const { memory, control } = this.#client
    if (!memory.hasStore) return
    const places = await Promise.all([...new Set(topics)].map((topic) => this.#host.placeOf(topic)))
    // The durability of a topic that is not open is not known here.
    if (
      places.some((place) => place === undefined || new SharedPartition(memory, place.partitions[0].slot).awaitsStore)
    )
      await control.stored!(false, CURSOR_TOPIC)
  }

  async #placeOf(topic: string, createdMs: number): Promise<TopicPlace> {
    const place = await this.#host.placeOf(topic)
    if (place === undefined || place.config.createdMs !== createdMs) throw deletedTopicError(topic)
    return place
  }

  async groupCursors(topic: string, createdMs: number): Promise<GroupCursors[]> {
    await this.#placeOf(topic, createdMs)
    // Opening a topic ignores a cursor log that cannot be read. Here that must not look like a log without groups.
    if (!this.#isAbsent) await this.#loaded()
    return (await this.#cursors(topic)).filter((group) => group.createdMs === createdMs)
  }

  async changeGroup(change: GroupChange): Promise<void> {
    const log = await this.#loaded()
    const place = await this.#placeOf(change.topic, change.createdMs)
    await this.#enter(log, place, change.group, (group) => group.change(change))
    await this.#stored([change.topic])
  }

  async groupShare(membership: Membership): Promise<Share[]> {
    this.#requireOpen()
    return this.#groupOf(membership).share(membership.member)
  }

  async isAssigned(membership: Membership): Promise<boolean> {
    this.#requireOpen()
    return this.#groupOf(membership).hasShare(membership.member)
  }

  async releasePartitions(membership: Membership, releases: Release[]): Promise<void> {
    this.#requireOpen()
    this.#groups.get(keyOf(membership))?.release(membership.member, releases)
  }

  async leaveGroup(membership: Membership): Promise<void> {
    this.#groups.get(keyOf(membership))?.leave(membership.member)
  }

  async cursorMoved(event: CursorEvent): Promise<void> {
    this.#onEvent(event)
  }

  /** Every group that has a cursor or a member in the topic. */
  async stats(place: TopicPlace): Promise<GroupStats[]> {
    return groupStats(this.#client, place, await this.#cursors(place.config.name))
  }

  /** Every group that has a cursor in an open topic. */
  async lags(): Promise<GroupLag[]> {
    return groupLags(this.#client, await this.#cursors(undefined), (topic) => this.#host.placeOf(topic))
  }

  async #cursors(topic: string | undefined): Promise<GroupCursors[]> {
    const log = this.#log
    if (log === undefined) return []
    await log.catchUp()
    return groupsOf(
      log.table,
      topic,
      (key) => this.#kafka!.assignments(key) ?? this.#groups.get(keyOf(key))?.assignments,
      (key) => this.#kafka!.isKafka(key),
    )
  }

  /** Whether a group has handled records that the topic, which is being opened, no longer has. */
  async isPastEnd(place: TopicPlace): Promise<boolean> {
    return (await this.#pastEnd(place)).length > 0
  }

  async #pastEnd(place: TopicPlace): Promise<CursorEntry[]> {
    // A cursor log that cannot be read is reported to consumers; records can be read and written without it.
    const log = await this.#load(false).catch((error) => void this.#report('reading the cursor log', error))
    if (log === undefined) return []
    const { name, createdMs } = place.config
    return cursorsPastEnd(log.table, (key) =>
      key.topic === name && key.createdMs === createdMs ? this.#next(place, key.partition) : undefined,
    )
  }

  /** Before any producer can append to a topic that may have lost records, so that no group skips the ones that replace them. */
  async rewind(place: TopicPlace): Promise<void> {
    // If the cursor log cannot be read, the topic stays closed until it is repaired.
    const log = await this.#load(false)
    if (log === undefined) return
    const moved = await this.#pastEnd(place)
    const cursors = moved.map((entry) => rewound(entry, this.#next(place, entry.partition)))
    await log.write([...cursors, ...forgetKafkaMembers(log.table)])
    await log.catchUp()
    for (const entry of moved) {
      const { topic, partition, group } = entry
      const to = this.#next(place, partition)
      this.#onEvent({ type: 'cursor-moved', reason: 'data-loss', topic, partition, group, from: cursorEnd(entry), to })
    }
  }

  /** Names of the groups that are kept in memory. */
  get groups(): string[] {
    return [...this.#groups.keys()]
  }

  /** The host has added partitions to this place, which its groups share. */
  topicGrown({ config, partitions }: TopicPlace): void {
    for (const [key, group] of this.#groups) if (key.startsWith(`${config.name}/`)) group.grow(partitions.length)
  }

  topicDeleted(topic: string): void {
    for (const [key, group] of this.#groups) {
      if (!key.startsWith(`${topic}/`)) continue
      group.end(deletedTopicError(topic))
      this.#groups.delete(key)
    }
    this.#log?.table.forget((key) => key.topic === topic)
  }

  /** A thread has ended: what it had on its way to the cursor log counts, then its partitions go to others. */
  async #ended({ client, life }: ConsumerThread): Promise<void> {
    void this.#endKafka({ client, life })
    const dead: { group: Group; member: number }[] = []
    for (const group of this.#groups.values()) {
      for (const [member, of] of group.members) {
        if (of.client === client && of.life === life) dead.push({ group, member })
      }
    }
    if (dead.length === 0) return
    if (this.#log !== undefined) await lanesSettled(this.#client.memory, client, this.#log.place.partitions[0])
    for (const { group, member } of dead) group.leave(member)
  }

  /** Grants nothing any more. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#links.close()
  }

  #makeGroup(log: CursorLog, place: TopicPlace, group: string): Group {
    const topic = place.config.name
    const key = keyOf({ topic, group })
    const made = new ConsumerGroup<JoinRequest>({
      log,
      key: { group, topic, createdMs: place.config.createdMs },
      partitions: place.partitions.length,
      endsOf: (partition) => ({
        first: readFirstOffset(this.#client.memory, place.partitions[partition].slot),
        next: this.#next(place, partition),
      }),
      offsetOfTime: (partition, timestampMs) =>
        offsetOfTime(this.#client, place, { partition, timestampMs, fileSystem: this.#host.fileSystem }),
      notify: (thread, member) => this.#links.notify(thread, member),
      onMoved: (partition, from, to, reason) =>
        this.#onEvent({ type: 'cursor-moved', reason, topic, partition, group, from, to }),
      onIdle: () => {
        if (this.#groups.get(key) === made) this.#groups.delete(key)
      },
    })
    this.#groups.set(key, made)
    return made
  }

  /** Throws what a member is told that is in no group any more. */
  #groupOf(membership: Membership): Group {
    const group = this.#groups.get(keyOf(membership))
    if (group !== undefined) return group
    const { topic, group: name } = membership
    throw this.#host.placeOf(topic) === undefined ? deletedTopicError(topic) : consumerFenced(name)
  }

  #next({ partitions }: TopicPlace, partition: number): number {
    // A restored topic may have fewer partitions than its groups know.
    return partition < partitions.length ? highWatermark(this.#client, partitions[partition]) : 0
  }

  #requireOpen(): void {
    if (this.#isClosed) throw closedError()
  }

  async #loaded(): Promise<CursorLog> {
    this.#requireOpen()
    return this.#log ?? (await this.#host.change(CURSOR_TOPIC, async () => (await this.#load(true))!))
  }

  /** Topics may be opened at once: the cursor log is opened by one of them, and the others wait. Called within a change. */
  #load(isWanted: boolean): Promise<CursorLog | undefined> {
    const loading = this.#loading.then(() => this.#loadNext(isWanted))
    this.#loading = loading.catch(() => {})
    return loading
  }

  async #loadNext(isWanted: boolean): Promise<CursorLog | undefined> {
    if (this.#log !== undefined || (this.#isAbsent && !isWanted)) return this.#log
    const place = await this.#host.openCursorTopic(isWanted)
    this.#isAbsent = place === undefined
    if (place === undefined) return undefined
    const log = new CursorLog(this.#client, this.#host, place)
    await log.catchUp()
    log.table.forget(await this.#deadKeys())
    this.#log = log
    this.#kafka = new KafkaGroups({
      log,
      nativeMembers: (name) => {
        const group = this.#groups.get(keyOf(name))
        return group?.members.size === 0 ? 'unknown' : (group?.assignments ?? [])
      },
      deadKeys: () => this.#deadKeys(),
      ownerOf: (topic) => this.#ownerOf(topic),
    })
    return log
  }

  async #ownerOf(topic: string): Promise<TopicOwner | undefined> {
    const configs = await this.#topics()
    const config = configs.get(topic)
    return config && ownerBySettings(config, (name) => configs.get(name))
  }

  /** Listing them reads the disk, and one request may ask about 100,000. */
  #topics(): Promise<Map<string, TopicConfig>> {
    if (this.#configs !== undefined) return this.#configs
    void Promise.resolve().then(() => {
      this.#configs = undefined
    })
    this.#configs = this.#host.topics().then((configs) => new Map(configs.map((config) => [config.name, config])))
    return this.#configs
  }

  /** Where the topics cannot be told, since the settings of one are damaged, none of them counts as deleted. */
  async #deadKeys(): Promise<(key: CursorKey) => boolean> {
    const topics = await this.#topics().catch(() => undefined)
    if (topics === undefined) return () => false
    return ({ topic, createdMs }) => topics.get(topic)?.createdMs !== createdMs
  }
}

const isSameThread = (one: ConsumerThread | undefined, other: ConsumerThread): boolean =>
  one?.client === other.client && one.life === other.life

/** A topic's name holds no slash. A deleted topic's groups are gone before another one of its name is there. */
function keyOf({ topic, group }: { topic: string; group: string }): string {
  return `${topic}/${group}`
}
