// The client side of consumer groups in a cluster: joins this process's consumers to their group coordinator, sends their
// heartbeats, and caches their assignments.

import {
  consumerFencedError,
  countsDrops,
  type GroupAnswer,
  type GroupChange,
  type GroupCursors,
  type GroupQuestion,
  type HeldPartition,
  type MemberAnswer,
  randomId,
  type Share,
  timeMsOf,
} from '@walrus-log/core'
import type {
  CursorLogPlace,
  GroupAdminCalls,
  GroupCalls,
  GroupStats,
  HostPlace,
  JoinRequest,
  Membership,
} from '../../client/group-messages.js'
import type { LogClient } from '../../client/log-client.js'
import { onLosses } from '../../client/loss-listeners.js'
import type { TopicPlace } from '../../client/place.js'
import { deletedTopicError } from '../../common/errors.js'
import type { CursorEvent } from '../../common/events.js'
import type { Attendance, Destination, DistantMember } from '../../forward/protocol/destination.js'
import { localGeneration, partitionLosses, storedGeneration } from '../../forward/protocol/losses.js'
import { offsetOfTime } from '../../read/reader.js'
import type { GroupLag } from '../../stats/stats.js'
import { type ConsumerThread, GroupLinks } from './group-links.js'
import { groupLags, groupStats } from './group-stats.js'
import { lanesSettled } from './lanes-settled.js'

/** See `ForwardingCalls.attend`. */
type Attend = (member: DistantMember, client: number) => Promise<Attendance | undefined>

export interface ClusterGroupsOptions {
  client: LogClient
  /** A pending call keeps the process alive. */
  destination: Pick<
    Destination,
    'leave' | 'groups' | 'changeGroup' | 'askMembers' | 'answerQuestion' | 'shortenCursors'
  > & { attend: Attend }
  /** The heartbeat call, which does not keep the process alive. */
  listen: Attend
  openCursorTopic: () => Promise<TopicPlace>
  /** Returns undefined unless the topic is open. */
  placeOf: (topic: string) => TopicPlace | undefined
  refresh: (topic: string) => Promise<void>
  /** Opens new partitions until the topic has `partitions` of them in this process. */
  grow: (topic: string, createdMs: number, partitions: number) => Promise<void>
  onEvent: (event: CursorEvent) => void
}

interface Member {
  thread: ConsumerThread
  state: DistantMember
  /** By partition: the count of losses to which its share applies. */
  losses: readonly number[]
  /** Why the member is no longer in its group. */
  failure?: unknown
}

/**
 * Offers the same interface as `GroupService`, and answers calls from the coordinator's last reply. Owned by the host's thread.
 *
 * Invariant: each member without a `failure` has one `attend` in flight that carries its current `state`. Replies to earlier calls are
 * dropped.
 */
export class ClusterGroups implements GroupCalls, GroupAdminCalls {
  readonly #links: GroupLinks<ClusterGroups> = new GroupLinks(this, (thread) => this.#ended(thread))
  readonly place: HostPlace = this.#links.place
  readonly #options: ClusterGroupsOptions
  readonly #members = new Map<number, Member>()
  #cursors: TopicPlace | undefined

  constructor(options: ClusterGroupsOptions) {
    this.#options = options
    onLosses(options.client, () => {
      for (const member of this.#members.values()) this.#releaseLost(member)
    })
  }

  async cursorLog(): Promise<CursorLogPlace> {
    // A restored log may have another cursor log.
    this.#cursors = await this.#options.openCursorTopic()
    // A threshold of 0 causes the first commit to request a compaction. The reply to that request contains the real threshold.
    return { place: this.#cursors, compactAt: 0 }
  }

  compactCursors(isLong?: boolean): Promise<number> {
    return this.#options.destination.shortenCursors(isLong)
  }

  async joinGroup(request: JoinRequest): Promise<number> {
    const { client, destination, placeOf } = this.#options
    const { group, topic, createdMs } = request
    const place = placeOf(topic)
    if (place?.config.createdMs !== createdMs) throw deletedTopicError(topic)
    const start = await this.#startOf(place, request)
    const id = randomId(client.machine)
    const state = {
      id,
      group,
      topic,
      createdMs,
      ...start,
      shares: null,
      released: [],
      asked: [],
      partitions: place.partitions.length,
      ...(request.identity && { identity: request.identity }),
      ...(request.blockedTimeoutMs !== undefined && { blockedTimeoutMs: request.blockedTimeoutMs }),
    }
    const member = { thread: request, state, losses: partitionLosses(client.memory, place.partitions) }
    this.#members.set(id, member)
    try {
      this.#applyReply(member, await destination.attend(member.state, request.client))
    } catch (error) {
      this.#members.delete(id)
      throw error
    }
    // Leave again if the member's thread ended during the join, because its exit will not be reported a second time.
    if (request.client !== client.client && !this.#links.has(request)) await this.#leave(id)
    return id
  }

  /** A timestamp is resolved to an offset here, because this process has the readers. */
  async #startOf(place: TopicPlace, { from, ends }: JoinRequest): Promise<Pick<DistantMember, 'from' | 'ends'>> {
    if (typeof from !== 'object') return { from, ends: ends ?? null }
    const { client, refresh } = this.#options
    await refresh(place.config.name)
    const found = place.partitions.map(({ partition }) =>
      offsetOfTime(client, place, { partition, timestampMs: timeMsOf(from)!, fileSystem: undefined }),
    )
    return { from: 'end', ends: await Promise.all(found) }
  }

  #applyReply(member: Member, attendance: Attendance | undefined): void {
    const { id, group, topic } = member.state
    if (attendance === undefined || !this.#members.has(id)) return
    for (const move of attendance.moves) {
      // An older coordinator does not count.
      if (move.reason === 'trimmed') move.dropped ??= countsDrops(member.state) ? move.to - move.from : 0
      this.#options.onEvent({ type: 'cursor-moved', topic, group, ...move })
    }
    const { shares, isAssigned, questions = [] } = attendance
    const fresh = questions.filter((question) => !member.state.asked!.includes(question.id))
    this.#heartbeat(member, { shares, isAssigned, asked: questions.map((question) => question.id) })
    this.#links.notify(member.thread, id)
    for (const question of fresh) this.#links.notify(member.thread, { ...question, member: id })
    this.#releaseLost(member)
  }

  /** Releases the partitions that have lost records, so that they are granted again at the group's cursors. */
  #releaseLost(member: Member): void {
    const { client, placeOf } = this.#options
    const { id, topic, shares } = member.state
    if (shares === null || member.failure !== undefined) return
    const before = member.losses
    member.losses = partitionLosses(client.memory, placeOf(topic)?.partitions ?? [])
    const isLost = (partition: number): boolean => (member.losses[partition] ?? 0) !== (before[partition] ?? 0)
    if (!member.losses.some((_, partition) => isLost(partition))) return
    // Do this even if there is nothing to release, because a reply that is on its way may be from before the loss.
    const lost = shares.filter(({ partition }) => isLost(partition))
    this.#release(
      member,
      lost.map(({ partition, generation }) => ({ partition, generation })),
    )
    this.#links.notify(member.thread, id)
  }

  #heartbeat(member: Member, change: Partial<DistantMember>): void {
    const state = { ...member.state, ...change }
    member.state = state
    // Omit the cursors' marks, which may be large and which the coordinator already has.
    const shares = state.shares?.map(({ marks: _marks, ...share }) => share) ?? null
    this.#options.listen({ ...state, shares }, member.thread.client).then(
      (attendance) => {
        if (member.state === state) this.#applyReply(member, attendance)
      },
      (error) => {
        member.failure = error
        this.#links.notify(member.thread, state.id)
      },
    )
  }

  async groupShare({ group, member: id, isLeaving }: Membership): Promise<Share[]> {
    const member = this.#members.get(id)
    if (member === undefined) throw consumerFencedError(group)
    if (member.failure !== undefined) throw member.failure
    if (isLeaving && !member.state.isLeaving) this.#heartbeat(member, { isLeaving })
    this.#releaseLost(member)
    const { losses } = member
    const { topic, createdMs, shares } = member.state
    // This process may first learn of new partitions from the coordinator.
    await this.#options.grow(
      topic,
      createdMs,
      (shares ?? []).reduce((count, { partition }) => Math.max(count, partition + 1), 0),
    )
    return (shares ?? []).map((share) => ({
      ...share,
      generation: localGeneration(share.generation, losses[share.partition] ?? 0),
    }))
  }

  /** Notifies the coordinator at once, so that a consumer that stops at the end of the topic waits for the new partitions. */
  topicGrown({ config, partitions }: TopicPlace): void {
    for (const member of this.#members.values()) {
      const { topic, shares, isAssigned } = member.state
      if (topic !== config.name || member.failure !== undefined) continue
      // Skip members that are still joining, because they already have a call in flight.
      if (shares !== null) this.#heartbeat(member, { partitions: partitions.length, isAssigned: isAssigned && false })
    }
  }

  async isAssigned({ member: id }: Membership): Promise<boolean> {
    const member = this.#members.get(id)
    if (member !== undefined) this.#releaseLost(member)
    return member?.state.isAssigned !== false
  }

  async releasePartitions({ member: id }: Membership, releases: HeldPartition[]): Promise<void> {
    const member = this.#members.get(id)
    if (member === undefined || member.failure !== undefined) return
    const current = releases.flatMap(({ partition, generation: local }) => {
      const generation = storedGeneration(local, member.losses[partition] ?? 0)
      return generation === undefined ? [] : [{ partition, generation }]
    })
    this.#release(member, current)
  }

  #release(member: Member, releases: HeldPartition[]): void {
    const { shares, released } = member.state
    const isKept = (share: HeldPartition): boolean =>
      !releases.some(({ partition, generation }) => partition === share.partition && generation === share.generation)
    const earlier = released.filter(({ partition }) => !releases.some((release) => release.partition === partition))
    // The assignment is incomplete after a release: a new coordinator may grant these partitions to this member again.
    const isAssigned = member.state.isAssigned === undefined ? undefined : false
    this.#heartbeat(member, { shares: shares?.filter(isKept) ?? null, released: [...earlier, ...releases], isAssigned })
  }

  leaveGroup({ member }: Membership): Promise<void> {
    return this.#leave(member)
  }

  async #leave(id: number): Promise<void> {
    // If this call is lost, the session timeout has the same effect.
    if (this.#members.delete(id)) await this.#options.destination.leave(id).catch(() => {})
  }

  async cursorMoved(event: CursorEvent): Promise<void> {
    this.#options.onEvent(event)
  }

  async groupCursors(topic: string, createdMs: number): Promise<GroupCursors[]> {
    const { destination, refresh, placeOf } = this.#options
    const groups = await destination.groups(topic)
    await refresh(topic)
    if (placeOf(topic)?.config.createdMs !== createdMs) throw deletedTopicError(topic)
    return groups.filter((group) => group.createdMs === createdMs)
  }

  changeGroup(change: GroupChange): Promise<void> {
    return this.#options.destination.changeGroup(change)
  }

  askMembers(request: GroupQuestion): Promise<GroupAnswer> {
    return this.#options.destination.askMembers(request)
  }

  answerQuestion(answer: MemberAnswer): Promise<void> {
    return this.#options.destination.answerQuestion(answer)
  }

  /** Returns the statistics of every group that has a cursor in the topic. */
  async stats(place: TopicPlace): Promise<GroupStats[]> {
    const { client, destination, refresh } = this.#options
    const groups = await destination.groups(place.config.name)
    await refresh(place.config.name)
    return groupStats(client, place, groups)
  }

  /** Returns the lag of every group that has a cursor in an open topic. */
  async lags(): Promise<GroupLag[]> {
    const { client, destination, refresh, placeOf } = this.#options
    const groups = await destination.groups(null)
    await Promise.all([...new Set(groups.map(({ topic }) => topic))].map(refresh))
    return groupLags(client, groups, placeOf)
  }

  /** Removes the members of a thread that has exited, after its commits in flight have settled. */
  async #ended({ client, life }: ConsumerThread): Promise<void> {
    const dead = [...this.#members].filter(([, { thread }]) => thread.client === client && thread.life === life)
    if (dead.length === 0 || this.#cursors === undefined) return
    await lanesSettled(this.#options.client.memory, client, this.#cursors.partitions[0])
    await Promise.all(dead.map(([id]) => this.#leave(id)))
  }

  close(): void {
    this.#links.close()
  }
}
