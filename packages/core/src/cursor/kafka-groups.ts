// Stores the cursors and records of Kafka groups, and keeps Kafka clients and native consumers from sharing a group. Pure.
// Runs alongside the native groups: on a log's host, or in a cluster's group coordinator.
//
// Invariant: a group never has both a Kafka claim and native members in the same topic.

import { pushAll } from '../arrays.js'
import { WalrusError } from '../errors.js'
import type { TopicOwner } from '../log/topics/topic-store.js'
import { shown } from '../shown.js'
import type { Cursors } from './consumer-group.js'
import {
  type CursorEntry,
  type CursorKey,
  groupDataEntry,
  groupDataKey,
  isGroupData,
  isPaused,
  type NewEntry,
  REDRIVE_GROUP,
} from './cursor.js'
import { CursorRounds } from './cursor-rounds.js'
import { countsDrops, deletedTally, tallyEntry, tallyOf, untallied } from './dropped.js'
import { isEntityGroup, mayBeEntityGroup } from './group-change.js'
import type { Assignment } from './group-cursors.js'
import {
  type CommitRefusal,
  CURSOR_METADATA_MAX,
  GROUP_RECORD_BYTES_MAX,
  type GroupListing,
  type GroupRefusal,
  isGroupId,
  type KafkaCursor,
  type KafkaGroupCalls,
  type KafkaMember,
  NO_CURSOR,
  type PartitionKey,
} from './kafka-group-calls.js'
import { KafkaUsage } from './kafka-usage.js'
import { deletedOutputs } from './outputs.js'

/** The group that a cluster uses for the text protocol's `GET`. A single host also reserves it, in case a cluster later adopts the log. */
const GET_GROUP = '__get'

export type GroupName = Pick<CursorKey, 'group' | 'topic'>

export interface KafkaGroupsOptions {
  log: Cursors
  /** The group's native members. Returns `unknown` if there are none, but cursors are being written or earlier members may reconnect. */
  nativeMembers(name: GroupName): Assignment[] | 'unknown'
  /** Resolves to a predicate for the cursors of deleted topics. Rejects if another coordinator may have taken over before the call. */
  deadKeys(): Promise<(key: CursorKey) => boolean>
  ownerOf(topic: string): Promise<TopicOwner | undefined>
  /** In a cluster: the time since this coordinator took over. If set, claims are stored, because Kafka members outlive a coordinator. */
  sinceFailoverMs?: () => number
  /** In a cluster: the end of the cursor log when the whole cluster started. Default: its current end. */
  earlierRunsEnd?: number
  /** See `ConsumerGroupOptions.settle`. Called before a group's record is saved, which precedes any new assignment. */
  settle?: (group: string) => Promise<void> | undefined
  /** Counts the records that are removed before their group commits them. */
  drops?: {
    /** The partition's first offset, or 0 if it is unknown. */
    firstOf(key: CursorKey): number | Promise<number>
    dateMs(): number
    onDropped(loss: CursorKey & { from: number; to: number; dropped: number }): void
  }
}

interface Claim {
  /** In sorted order. */
  topics: ReadonlySet<string>
  sessionMs: number
  /** Undefined if the claim was inherited from an earlier coordinator. */
  members?: readonly KafkaMember[]
}

export class KafkaGroups implements KafkaGroupCalls {
  readonly #options: KafkaGroupsOptions
  readonly #writes: CursorRounds
  readonly #usage: KafkaUsage
  readonly #earlierRunsEnd: number
  readonly #claims = new Map<string, Claim>()
  /** One entry for each `enter` call in progress: a native consumer's join, a reset or a deletion. */
  readonly #entering = new Set<GroupName>()

  /** The table of `options.log` must contain all writes of earlier coordinators. */
  constructor(options: KafkaGroupsOptions) {
    this.#options = options
    this.#writes = new CursorRounds(options.log)
    this.#usage = new KafkaUsage(options.log.table)
    this.#earlierRunsEnd =
      options.earlierRunsEnd ??
      [...options.log.table.entries()].reduce((end, { version }) => Math.max(end, version + 1), 0)
    if (options.sinceFailoverMs === undefined) return
    for (const entry of options.log.table.entries()) {
      const claim = isGroupData(entry, 'claim') && entry.data !== undefined ? decodeClaim(entry.data) : undefined
      if (claim !== undefined) this.#claims.set(entry.group, claim)
    }
  }

  /** Orders the writes of Kafka clients. Transactions use it too. */
  get writes(): CursorRounds {
    return this.#writes
  }

  /**
   * Runs a native consumer's join, a reset or a deletion, once the pending writes of Kafka clients are done. Until the action ends, new
   * Kafka calls for this group and topic are refused. Rejects with `GROUP_ACTIVE` if the group has Kafka members in the topic.
   */
  async enter<Result>({ group, topic }: GroupName, action: () => Promise<Result>): Promise<Result> {
    const name = { group, topic }
    this.#entering.add(name)
    try {
      await this.#writes.settled()
      if (this.isClaimed(name)) throw kafkaIsActive(name)
      if (this.#hasFormerMembers(group)) await this.#writes.add(() => [this.#forgetFormerMembers(group), null])
      const result = await action()
      if (this.#usage.topicsOf(group)?.has(topic) && this.#hasNativeMembers(name)) {
        // The join has succeeded, so ignore a failure here. If the cursor log is not writable, the member's commits will report it.
        this.#writes.add(() => [this.#usage.drop(group, topic), null]).catch(() => {})
      }
      return result
    } finally {
      this.#entering.delete(name)
    }
  }

  #hasNativeMembers(name: GroupName): boolean {
    const members = this.#options.nativeMembers(name)
    return members !== 'unknown' && members.length > 0
  }

  /** Whether Kafka clients are the group's current or most recent readers of the topic. */
  isKafka(name: GroupName): boolean {
    if (this.isClaimed(name)) return true
    if (this.#hasNativeMembers(name)) return false
    // Fall back on the group's record, the only evidence if the Kafka clients never committed or did so only under an earlier release.
    return this.#usage.topicsOf(name.group)?.has(name.topic) ?? this.#hasFormerMembers(name.group)
  }

  #hasFormerMembers(group: string): boolean {
    return this.#claims.has(group) ? this.#hasLapsed(group) : this.#hasRecord(group)
  }

  #hasRecord(group: string): boolean {
    return this.#options.log.table.get(groupDataKey(group, 'record')) !== undefined
  }

  /**
   * Forgets a group's former Kafka members when native members take over. Otherwise the next coordinator would honour the expired claim and
   * refuse the native members, or a former Kafka member could return and overwrite their commits.
   */
  #forgetFormerMembers(group: string): NewEntry[] {
    return this.#hasFormerMembers(group) ? [...this.#setClaim(group), groupDataEntry(group, 'record', null)] : []
  }

  /** The Kafka members in the topic, numbered from 1. Undefined if there are none, or they have not reached this coordinator yet. */
  assignments({ group, topic }: GroupName): Assignment[] | undefined {
    const assignments = (this.#claims.get(group)?.members ?? []).flatMap((member, index) =>
      member
        .filter((each) => each.topic === topic)
        .map(({ partitions }) => ({ id: index + 1, partitions: [...partitions] })),
    )
    return assignments.length === 0 ? undefined : assignments
  }

  /** Drops all claims after the listener has closed. Use only if claims are not stored. */
  releaseAll(): Promise<void> {
    return this.#writes.alone(async () => {
      this.#claims.clear()
      await this.#options.log.catchUp()
    })
  }

  async claim(group: string, members: readonly KafkaMember[], sessionMs: number): Promise<GroupRefusal | null> {
    const topics = [...new Set(members.flatMap((member) => member.map(({ topic }) => topic)))].sort()
    const claim = { topics: new Set(topics), sessionMs, members }
    if (!isGroupId(group) || encodeClaim(claim).length > GROUP_RECORD_BYTES_MAX) return 'invalid'
    return this.#writes.add(async () => {
      const reserved = await this.#reserved(group, topics)
      const refusal = topics.map((topic) => this.#refusal({ group, topic }, reserved)).find((each) => each !== null)
      return refusal ? [[], refusal] : [this.#setClaim(group, topics.length === 0 ? undefined : claim), null]
    })
  }

  /** Sets or removes the group's claim, and returns the entries to write. */
  #setClaim(group: string, claim?: Claim): NewEntry[] {
    const earlier = this.#claims.get(group)
    if (claim === undefined) this.#claims.delete(group)
    else this.#claims.set(group, claim)
    if (this.#options.sinceFailoverMs === undefined || claimText(earlier) === claimText(claim)) return []
    return [groupDataEntry(group, 'claim', claim === undefined ? null : encodeClaim(claim))]
  }

  #hasLapsed(group: string): boolean {
    const claim = this.#claims.get(group)
    return claim !== undefined && claim.members === undefined && this.#options.sinceFailoverMs!() >= claim.sessionMs
  }

  /** Whether the group has Kafka members in the topic. */
  isClaimed({ group, topic }: GroupName): boolean {
    return (this.#claims.get(group)?.topics.has(topic) ?? false) && !this.#hasLapsed(group)
  }

  /** Why Kafka clients may not use the group in this topic now, or null if they may. */
  #refusal(name: GroupName, reserved: ReadonlySet<string>): GroupRefusal | null {
    if (reserved.has(name.topic)) return 'reserved'
    if (this.isClaimed(name)) return null
    const members = this.#options.nativeMembers(name)
    if (members === 'unknown') return 'busy'
    if (members.length > 0 || this.#isPaused(name)) return 'active'
    return [...this.#entering].some(({ group, topic }) => group === name.group && topic === name.topic) ? 'busy' : null
  }

  /** Whether the group is paused in this topic. A pause cannot stop Kafka clients from fetching, because fetch requests name no group. */
  #isPaused({ group, topic }: GroupName): boolean {
    const { table } = this.#options.log
    return table.entriesOf(group).some((entry) => entry.topic === topic && isPaused(table, entry))
  }

  /** The subset of `topics` in which entities or `GET` use the group. */
  async #reserved(group: string, topics: readonly string[]): Promise<Set<string>> {
    if (!mayBeEntityGroup(group)) return new Set(group === GET_GROUP ? topics : [])
    const owners = await Promise.all(topics.map((topic) => this.#options.ownerOf(topic)))
    return new Set(topics.filter((_topic, index) => isEntityGroup(group, owners[index])))
  }

  async commit(group: string, cursors: readonly KafkaCursor[], isChecked = false): Promise<(CommitRefusal | null)[]> {
    if (!isGroupId(group)) return cursors.map(() => 'invalid')
    return this.#writes.add(async () => {
      const refusals = await this.refusals(group, cursors, isChecked)
      const admitted = cursors.filter((_cursor, index) => refusals[index] === null)
      return [await this.commitEntries(group, admitted), refusals]
    })
  }

  /** Why each cursor cannot be committed now. The answer is binding only within a decision of `writes`. */
  async refusals(
    group: string,
    cursors: readonly KafkaCursor[],
    isChecked: boolean,
  ): Promise<(CommitRefusal | null)[]> {
    const topics = [...new Set(cursors.map(({ topic }) => topic))]
    const reserved = await this.#reserved(group, topics)
    const byTopic = new Map(topics.map((topic) => [topic, this.#refusal({ group, topic }, reserved)]))
    const unchecked = isChecked ? [] : this.#mayHaveLetters(group, topics)
    return cursors.map((cursor): CommitRefusal | null => {
      if (!isStorable(cursor)) return 'invalid'
      const isUnchecked = cursor.offset !== NO_CURSOR && unchecked.includes(cursor.topic)
      return byTopic.get(cursor.topic) ?? (isUnchecked ? 'unchecked' : null)
    })
  }

  /** The entries that commit the cursors. Call it within a decision of `writes`, and return them from it. */
  async commitEntries(group: string, cursors: readonly KafkaCursor[]): Promise<NewEntry[]> {
    const firsts = await Promise.all(cursors.map((cursor) => this.#options.drops?.firstOf({ ...cursor, group })))
    const used = cursors.filter(({ offset }) => offset !== NO_CURSOR).map(({ topic }) => topic)
    return [
      ...cursors.flatMap((cursor, index) => this.#entriesOf(group, cursor, firsts[index])),
      ...this.#usage.add(group, used),
    ]
  }

  /** The cursor's entry, after the change of its tally. A fetch names no group, so only a commit shows that a group has skipped records. */
  #entriesOf(group: string, cursor: KafkaCursor, first = 0): NewEntry[] {
    const { log, drops } = this.#options
    const entry = this.#entryOf(group, cursor)
    if (entry.isDeleted) return [...deletedTally(log.table, entry), entry]
    const known = log.table.get(entry)
    // A client that commits a removed offset is still working through what it had fetched.
    if (known === undefined || known.offset >= first || entry.offset < first || !countsDrops(entry)) return [entry]
    const tally = tallyOf(log.table, entry)
    const dropped = untallied(known, tally, first)
    if (dropped === 0) return [entry]
    const { topic, createdMs, partition } = entry
    drops!.onDropped({ group, topic, createdMs, partition, from: known.offset, to: first, dropped })
    return [tallyEntry(entry, { count: (tally?.count ?? 0) + dropped, to: first, at: drops!.dateMs() }), entry]
  }

  /** Builds a Kafka cursor's entry. It has no marks, and its new generation fences late commits from a native member that timed out. */
  #entryOf(group: string, { topic, createdMs, partition, offset, metadata }: KafkaCursor): NewEntry {
    const key = { group, topic, createdMs, partition }
    const entry: NewEntry = {
      ...key,
      offset: Math.max(offset, 0),
      generation: this.#options.log.table.generationOf(key) + 1,
    }
    if (offset === NO_CURSOR) return { ...entry, isDeleted: true }
    if (offset < 0) entry.negativeOffset = offset
    if (metadata !== '') entry.metadata = metadata
    return entry
  }

  fetch(group: string, partitions: readonly PartitionKey[] | null): Promise<KafkaCursor[]> {
    return this.#read((isDead) => {
      const { table } = this.#options.log
      const entries = partitions?.flatMap((key) => table.get({ ...key, group }) ?? []) ?? this.#cursors(group)
      return entries
        .filter((entry) => !isDead(entry))
        .map(({ topic, createdMs, partition, offset, negativeOffset, metadata = '' }) => ({
          topic,
          createdMs,
          partition,
          offset: negativeOffset ?? offset,
          metadata,
        }))
    })
  }

  async beforeRedriven(group: string, topics: readonly string[]): Promise<KafkaCursor[]> {
    await this.#caughtUp()
    const native = new Set(this.#mayHaveLetters(group, topics))
    return native.size === 0 ? [] : (await this.fetch(group, null)).filter(({ topic }) => native.has(topic))
  }

  /** The subset of `topics` in which native consumers left cursors. Empty if no dead letters were ever redriven. */
  #mayHaveLetters(group: string, topics: readonly string[]): string[] {
    const used = this.#usage.topicsOf(group)
    const native = topics.filter((topic) => !used?.has(topic))
    if (native.length === 0 || this.#cursors(REDRIVE_GROUP).length === 0) return []
    const known = new Set(this.#cursors(group).map(({ topic }) => topic))
    return native.filter((topic) => known.has(topic))
  }

  list(group: string | null): Promise<GroupListing[]> {
    return this.#read((isDead) => {
      const topicsByGroup = new Map<string, Set<string>>()
      for (const entry of this.#cursors(group))
        if (!isDead(entry))
          topicsByGroup.set(entry.group, (topicsByGroup.get(entry.group) ?? new Set()).add(entry.topic))
      if (group === null) topicsByGroup.delete(GET_GROUP)
      return [...topicsByGroup].map(([group, topics]) => ({
        group,
        topics: [...topics].sort(),
        nativeMembers: [...topics].flatMap((topic) => {
          const members = this.#options.nativeMembers({ group, topic })
          return members === 'unknown' ? [] : members.map((member) => ({ ...member, topic }))
        }),
      }))
    })
  }

  remove(group: string): Promise<GroupRefusal | 'unknown' | null> {
    const { deadKeys } = this.#options
    return this.#writes.addAfterOthers<GroupRefusal | 'unknown' | null>(async () => {
      const isDead = await deadKeys()
      const cursors = this.#cursors(group).filter((entry) => !isDead(entry))
      const topics = [...new Set(cursors.map(({ topic }) => topic))]
      const reserved = await this.#reserved(group, topics)
      if (this.#hasMembers(group)) return [[], 'active']
      const refusal = topics.map((topic) => this.#refusal({ group, topic }, reserved)).find((each) => each !== null)
      if (refusal) return [[], refusal]
      return cursors.length === 0 && !this.#hasRecord(group) ? [[], 'unknown'] : [this.#delete(group, cursors), null]
    })
  }

  /** Returns the tombstones of the cursors and of the group's data. */
  #delete(group: string, cursors: readonly CursorEntry[]): NewEntry[] {
    const entries = cursors.flatMap((cursor) => this.#entriesOf(group, { ...cursor, offset: NO_CURSOR, metadata: '' }))
    for (const key of new Map(cursors.map((cursor) => [cursor.topic, cursor])).values())
      pushAll(entries, deletedOutputs(this.#options.log.table, key))
    if (this.#hasRecord(group)) entries.push(groupDataEntry(group, 'record', null))
    return [...entries, ...this.#setClaim(group), ...this.#usage.delete(group)]
  }

  idle(dateMs: number, retentionMs: number): Promise<string[]> {
    return this.#writes.addAfterOthers(() => {
      const { table } = this.#options.log
      const entries: NewEntry[] = []
      const due: string[] = []
      for (const group of table.groups()) {
        const isKafkas = this.#usage.topicsOf(group) !== undefined || this.#hasRecord(group)
        if (!isKafkas || this.#hasMembers(group)) continue
        const sinceMs = this.#usage.idleSinceMs(group)
        if (sinceMs === undefined || sinceMs > dateMs) pushAll(entries, this.#usage.noteIdle(group, dateMs))
        else if (dateMs - sinceMs >= retentionMs) due.push(group)
      }
      return [entries, due]
    })
  }

  expire(group: string): Promise<boolean> {
    return this.#writes.addAfterOthers(() => {
      const cursors = this.#usage.cursorsOf(group).filter(({ isDeleted }) => !isDeleted)
      const isInUse =
        this.#hasMembers(group) ||
        this.#usage.idleSinceMs(group) === undefined ||
        cursors.some((cursor) => this.#refusal(cursor, new Set()) !== null)
      return isInUse ? [[], false] : [this.#delete(group, cursors), true]
    })
  }

  #hasMembers(group: string): boolean {
    return this.#claims.has(group) && !this.#hasLapsed(group)
  }

  recorded(): Promise<string[]> {
    return this.#read(() =>
      [...this.#options.log.table.entries()]
        .filter((entry) => isGroupData(entry, 'record') && !entry.isDeleted)
        .map(({ group }) => group),
    )
  }

  load(group: string): Promise<Uint8Array | null> {
    const read = (): Uint8Array | null => this.#options.log.table.get(groupDataKey(group, 'record'))?.data ?? null
    // A single host cannot lose the coordinator role, so skip `deadKeys`, which would list all topics once per group.
    return this.#options.sinceFailoverMs === undefined ? this.#caughtUp().then(read) : this.#read(read)
  }

  async isFromEarlierRun(group: string): Promise<boolean> {
    await this.#caughtUp()
    const record = this.#options.log.table.get(groupDataKey(group, 'record'))
    return record !== undefined && record.version < this.#earlierRunsEnd
  }

  async save(group: string, record: Uint8Array | null): Promise<void> {
    if (!isGroupId(group) || (record?.length ?? 0) > GROUP_RECORD_BYTES_MAX) {
      const message = `the id or the record of group ${shown(group)} is too long; use a shorter id, or fewer members`
      throw new WalrusError('INVALID_ARGUMENT', message, { field: 'group' })
    }
    const settling = this.#options.settle?.(group)
    if (settling !== undefined) await settling
    await this.#writes.add(() => [[groupDataEntry(group, 'record', record)], null])
  }

  /** The cursors of one group, or of all groups if null. */
  #cursors(group: string | null): CursorEntry[] {
    const { table } = this.#options.log
    const entries = group === null ? [...table.entries()] : table.entriesOf(group)
    return entries.filter((entry) => !entry.isDeleted && !isGroupData(entry))
  }

  async #read<Result>(read: (isDead: (key: CursorKey) => boolean) => Result): Promise<Result> {
    const isDead = await this.#options.deadKeys()
    await this.#caughtUp()
    return read(isDead)
  }

  async #caughtUp(): Promise<void> {
    await this.#writes.settled()
    await this.#options.log.catchUp()
  }
}

const isStorable = ({ offset, metadata }: KafkaCursor): boolean =>
  Number.isSafeInteger(offset) && metadata.length <= CURSOR_METADATA_MAX

const claimText = (claim: Claim | undefined): string | undefined =>
  claim && JSON.stringify({ topics: [...claim.topics], sessionMs: claim.sessionMs })

const encodeClaim = (claim: Claim): Uint8Array => Buffer.from(claimText(claim)!)

/** Returns undefined for an invalid claim. Without tokens, any client can append to the cursor log, so a bad entry must not stop all groups. */
function decodeClaim(data: Uint8Array): Claim | undefined {
  try {
    const { topics, sessionMs } = JSON.parse(Buffer.from(data).toString()) as { topics: string[]; sessionMs: number }
    return Array.isArray(topics) && Number.isFinite(sessionMs) ? { topics: new Set(topics), sessionMs } : undefined
  } catch {
    return undefined
  }
}

function kafkaIsActive({ group, topic }: GroupName): WalrusError {
  return new WalrusError(
    'GROUP_ACTIVE',
    `Kafka clients are members of group ${shown(group)} of topic ${topic}; stop them and try again, or use another group. A client that was killed counts until its session times out`,
  )
}
