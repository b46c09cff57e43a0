// The group coordinator: assigns partitions to the members of every consumer group, and rebalances when members join, leave or time out.

import type { Attendance, DistantMember } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import {
  type Assignment,
  ConsumerGroup,
  type CursorKey,
  type Cursors,
  type GroupAnswer,
  type GroupChange,
  type GroupCursors,
  type GroupQuestion,
  type GroupStart,
  groupKeyText,
  groupsOf,
  hasNewQuestion,
  isPaused,
  type KafkaGroups,
  type MemberAnswer,
  type MemberIdentity,
  MemberQuestions,
  type OffsetBounds,
  type PoolGauge,
  type PoolGauges,
  RunningClock,
  type Share,
  type Timer,
  WalrusError,
} from '@walrus-log/core'
import type { Machine } from '../machine.js'
import { type Caller, NODE_CALLER } from '../security/access.js'
import { isSameShares, SESSION_TIMEOUT_MS } from './session-timeout.js'

/** Maximum duration of a member's long poll. The member then polls again at once. */
export const LONG_POLL_MS = 1000
const MEMBERS_MAX = 10_000
/** Further room, for groups with fewer than `MEMBERS_SHARE` members. So an application that leaks consumers of one group stops no other. */
const MEMBERS_RESERVE = 1000
const MEMBERS_SHARE = 100

export interface GroupCoordinatorOptions {
  machine: Pick<Machine, 'after' | 'nowMs' | 'random'> & Partial<Pick<Machine, 'dateMs'>>
  cursors: Cursors
  /** Resolves once the previous coordinator's members have had time to reconnect. */
  claimed: Promise<void>
  /** Returns a partition's bounds. The result is at least as recent as the call. */
  endsOf: (topic: string, partition: number) => Promise<OffsetBounds>
  /** Whether the groups of a topic created at `createdMs` may have lost their cursors. */
  mayHaveLostCursors?: (createdMs: number) => boolean
  /** Kafka's groups, which share the same cursors. */
  kafka?: Pick<KafkaGroups, 'enter' | 'assignments' | 'isKafka'>
  /** See `ConsumerGroupOptions.settle`. */
  settle?: (group: string) => Promise<void> | undefined
  pools?: PoolGauges
}

interface Group {
  group: ConsumerGroup<GroupStart>
  /** Cursor resets that have not been reported to any member yet. */
  moves: Attendance['moves']
  /** The join of the local member, in a group that `enlist` uses. */
  enlisted?: Promise<void>
}

interface Member {
  /** The caller of the last heartbeat. */
  caller: Caller
  groupKey: string
  /** The topic's partition count when the member was admitted. */
  partitions: number
  /** Undefined until the member has joined. */
  group: Group | undefined
  /** The error that the member's next heartbeat receives. */
  failure: unknown
  sessionTimer: Timer | undefined
  /** Sequence numbers of the member's first and last heartbeat, counted across all members. */
  firstCall: number
  lastCall: number
  /** Whether every other member of the group has left, or has sent a heartbeat since this member's first heartbeat. */
  hasLivePeers: boolean
  /** False for clients that do not send their number of partitions. */
  answersQuestions: boolean
  /** Ends the member's open long poll. */
  wake: () => void
}

/**
 * Persists no state of its own. Cursors and generations are in the log, and each heartbeat carries the member's whole state, so the next
 * coordinator continues where this one stopped.
 *
 * Timeouts only decide when a member's partitions are reassigned. Its later commits have an older generation, and are ignored.
 */
export class GroupCoordinator {
  readonly #options: GroupCoordinatorOptions
  /** Times the members' silence. */
  readonly #clock: RunningClock
  readonly #groups = new Map<string, Group>()
  readonly #members = new Map<number, Member>()
  /** The claims that have arrived, and have not been passed to their groups yet. */
  readonly #claims = new Set<Promise<void>>()
  readonly #gauge: PoolGauge | undefined
  readonly #questions: MemberQuestions
  #calls = 0
  /** Whether `claimed` has resolved. */
  #knowsAllMembers = false

  constructor(options: GroupCoordinatorOptions) {
    this.#options = options
    const clock = new RunningClock(options.machine)
    this.#clock = clock
    this.#questions = new MemberQuestions({
      after: (ms, action) => clock.after(ms, action),
      random: () => options.machine.random(),
    })
    this.#gauge = options.pools?.add({
      name: 'group_members',
      what: 'memberships of consumer groups',
      max: MEMBERS_MAX,
      used: () => this.#members.size,
      users: () => Array.from(this.#members.values(), ({ groupKey }) => [groupText(groupKey), 1]),
      remedy: 'close each consumer when it is no longer used',
    })
    void options.claimed.then(() => {
      this.#knowsAllMembers = true
    })
  }

  /**
   * Resolves when the member's assignment changes, or after `LONG_POLL_MS` at the latest, because the member's next call is its heartbeat. The
   * result is null if the member has not joined yet.
   */
  async attend(state: DistantMember, partitions: number, caller = NODE_CALLER): Promise<Attendance | null> {
    const member = this.#members.get(state.id) ?? this.#admit(state, partitions, caller)
    // A member that joined without credentials continues as `anonymous` after the cluster is secured.
    if (member.caller.kind !== 'plain' || member.groupKey !== groupKeyText(state)) requireOwn(member, caller)
    member.caller = caller
    if (state.partitions === undefined && partitions > member.partitions) member.failure ??= tooOldToGrow(state.topic)
    else member.group?.group.grow(partitions)
    member.group?.group.setBlocked(state.id, state, this.#options.machine.nowMs())
    this.#renewSession(state.id, member)
    member.wake()
    let timer: Timer | undefined
    const woken = new Promise<void>((resolve) => {
      member.wake = resolve
      timer = this.#options.machine.after(LONG_POLL_MS, resolve)
    })
    try {
      const attendance = this.#attendanceOf(state, member)
      if (attendance !== null && hasChanged(attendance, state)) return this.#withMoves(member, attendance)
      await woken
      return this.#withMoves(member, this.#attendanceOf(state, member))
    } finally {
      timer?.cancel()
    }
  }

  #attendanceOf({ id, released, isLeaving }: DistantMember, member: Member): Attendance | null {
    const { group, failure } = member
    if (failure !== undefined) {
      // If the member calls again, it joins as a new member.
      this.leave(id)
      throw failure
    }
    if (group === undefined) return null
    if (isLeaving) group.group.beginLeaving(id)
    group.group.release(id, released)
    const shares = group.group.shareNow(id)
    // Wait until the other members have proved to be alive. If one has just died, its partitions are about to be reassigned.
    member.hasLivePeers ||= this.#haveAllCalled(group, member.firstCall)
    const questions = this.#questions.openFor(id)
    const isAssigned = member.hasLivePeers && group.group.hasShare(id)
    return { shares, moves: [], isAssigned, ...(questions.length > 0 && { questions }) }
  }

  #haveAllCalled({ group }: Group, since: number): boolean {
    for (const id of group.members.keys()) if ((this.#members.get(id)?.lastCall ?? -1) < since) return false
    return true
  }

  #withMoves({ group }: Member, attendance: Attendance | null): Attendance | null {
    return attendance && { ...attendance, moves: group?.moves.splice(0) ?? [] }
  }

  #admit(state: DistantMember, partitions: number, caller: Caller): Member {
    const hasShare = (this.#groups.get(groupKeyText(state))?.group.members.size ?? 0) < MEMBERS_SHARE
    if (this.#members.size >= (hasShare ? MEMBERS_MAX + MEMBERS_RESERVE : MEMBERS_MAX))
      throw new WalrusError(
        'RESOURCE_EXHAUSTED',
        `the consumer groups have reached the limit of ${MEMBERS_MAX} members; close some consumers`,
      )
    const calls = { firstCall: this.#calls, lastCall: this.#calls, hasLivePeers: false }
    const member: Member = {
      caller,
      groupKey: groupKeyText(state),
      partitions,
      group: undefined,
      failure: undefined,
      sessionTimer: undefined,
      ...calls,
      answersQuestions: state.asked !== undefined,
      wake: () => {},
    }
    this.#members.set(state.id, member)
    this.#gauge?.check()
    const onClaiming = state.shares === null ? () => {} : this.#expectClaim()
    void this.#unlessKafka(state, () => this.#enter(state, partitions, member, onClaiming))
      .then(
        () => member.wake(),
        (error) => {
          member.failure = error
          member.wake()
        },
      )
      .finally(onClaiming)
    return member
  }

  /** Grants wait until the returned function is called. They must not wait until the claim is done, which may be queued behind one of them. */
  #expectClaim(): () => void {
    let resolve!: () => void
    const claim = new Promise<void>((given) => {
      resolve = given
    })
    this.#claims.add(claim)
    return () => {
      this.#claims.delete(claim)
      resolve()
    }
  }

  #unlessKafka<Result>(key: Omit<CursorKey, 'partition'>, action: () => Promise<Result>): Promise<Result> {
    return this.#options.kafka?.enter(key, action) ?? action()
  }

  /** See `KafkaGroupsOptions.nativeMembers`. */
  members(key: Omit<CursorKey, 'partition'>): Assignment[] | 'unknown' {
    const known = this.#groups.get(groupKeyText(key))?.group
    if (known !== undefined) return known.members.size > 0 ? known.assignments : 'unknown'
    // A native group's members may still reconnect. A native group can be recognized by its cursor in partition 0.
    const mayReturn = !this.#knowsAllMembers && this.#options.cursors.table.get({ ...key, partition: 0 }) !== undefined
    return mayReturn ? 'unknown' : []
  }

  async #enter(state: DistantMember, partitions: number, member: Member, onClaiming: () => void): Promise<void> {
    const { id, from, ends, shares } = state
    // A group that lost its cursors looks like a new group, and would skip records if it started at the end.
    const mustReplay = from === 'end' && this.#options.mayHaveLostCursors?.(state.createdMs)
    const start: GroupStart = mustReplay ? { from: 'start' } : { from, ends: ends ?? undefined }
    if (state.identity !== undefined) start.identity = identityOf(state.identity)
    start.blockedTimeoutMs = state.blockedTimeoutMs
    start.blockage = { blockedMs: state.blockedMs, isCutOff: state.isCutOff }
    if (shares !== null) await this.#options.cursors.catchUp()
    if (this.#members.get(id) !== member) return
    const group = this.#groups.get(groupKeyText(state)) ?? this.#makeGroup(state, partitions, this.#options)
    group.group.grow(partitions)
    onClaiming()
    if (shares === null) await group.group.join(id, start)
    else await group.group.claim(id, start, shares)
    if (this.#members.get(id) === member) member.group = group
    else group.group.leave(id)
  }

  #renewSession(id: number, member: Member): void {
    member.lastCall = this.#calls++
    member.sessionTimer?.cancel()
    member.sessionTimer = this.#clock.after(SESSION_TIMEOUT_MS, () => this.leave(id))
  }

  /** Throws `FORBIDDEN` if the member joined with a different token. */
  leaveAs(id: number, caller: Caller): void {
    const member = this.#members.get(id)
    if (member !== undefined) requireOwn(member, caller)
    this.leave(id)
  }

  /** Removes the member, and reassigns its partitions. */
  leave(id: number): void {
    const member = this.#members.get(id)
    if (member === undefined) return
    this.#members.delete(id)
    member.sessionTimer?.cancel()
    member.group?.group.leave(id)
    member.group = undefined
    this.#questions.left(id)
    member.wake()
  }

  /**
   * Resolves to the grant of a partition to the group's one local member. The first call creates the group. The member ends with this
   * coordinator, so there are no earlier members to wait for.
   */
  async enlist(key: CursorKey, partitions: number, endsOf: GroupCoordinatorOptions['endsOf']): Promise<Share> {
    const entry = this.#groups.get(groupKeyText(key)) ?? this.#makeGroup(key, partitions, { endsOf })
    const { group } = entry
    // Join only once, because a failed join gives up the member's partitions. That leaves the group idle, so the next call makes a new one.
    entry.enlisted ??= group.join(0, { from: 'start' })
    await entry.enlisted
    group.grow(partitions)
    const share = (await group.share(0)).find(({ partition }) => partition === key.partition)
    if (share === undefined) throw new WalrusError('ASK_TIMEOUT', 'the added partition is not granted yet; retry')
    return share
  }

  /** Removes a group that `enlist` created. */
  dismiss(key: CursorKey): void {
    this.#groups.delete(groupKeyText(key))
  }

  #makeGroup(
    { group, topic, createdMs }: Omit<CursorKey, 'partition'>,
    partitions: number,
    { claimed, endsOf }: Pick<GroupCoordinatorOptions, 'endsOf'> & { claimed?: Promise<void> },
  ): Group {
    const { cursors } = this.#options
    const key = { group, topic, createdMs }
    const made: Group = {
      moves: [],
      group: new ConsumerGroup<GroupStart>({
        log: cursors,
        key,
        partitions,
        // If this coordinator was slow to start, the time is up, and the first claimant would be granted the partitions of the others.
        claimed: claimed?.then(async () => void (await Promise.all(this.#claims))),
        endsOf: (partition) => endsOf(topic, partition),
        settle: this.#options.settle,
        notify: (_start, id) => this.#members.get(id)?.wake(),
        onMoved: (partition, from, to, reason, dropped) =>
          made.moves.push({ partition, from, to, reason, ...(dropped !== undefined && { dropped }) }),
        dateMs: () => this.#options.machine.dateMs?.() ?? Date.now(),
        onIdle: () => {
          if (this.#groups.get(groupKeyText(key)) === made) this.#groups.delete(groupKeyText(key))
        },
      }),
    }
    this.#groups.set(groupKeyText(key), made)
    return made
  }

  /** The groups that have cursors in `topic`, or in any topic if it is undefined. */
  async groups(topic: string | undefined): Promise<GroupCursors[]> {
    const { cursors, kafka } = this.#options
    await cursors.catchUp()
    return groupsOf(
      cursors.table,
      topic,
      (key) => kafka?.assignments(key) ?? this.#groups.get(groupKeyText(key))?.group.assignments,
      (key) => kafka?.isKafka(key) ?? false,
    )
  }

  /**
   * See `ConsumerGroup.change`. Does nothing and resolves to false while members may still be reconnecting. The caller retries, because a
   * change that waited here could take effect long after the caller had timed out.
   */
  change(change: GroupChange, partitions: number): Promise<boolean> {
    return this.#unlessKafka(change, () => this.#change(change, partitions))
  }

  async #change(change: GroupChange, partitions: number): Promise<boolean> {
    const known = this.#groups.get(groupKeyText(change))
    // Only a change that could take effect has to wait. An unpaused group with members refuses the change at once.
    const mayApply = !known?.group.members.size || isPaused(this.#options.cursors.table, change)
    if (!this.#knowsAllMembers && mayApply && change.pause === undefined) return false
    await (known ?? this.#makeGroup(change, partitions, this.#options)).group.change(change)
    return true
  }

  /** See `MemberQuestions.ask`. Does nothing and resolves to null while the members concerned may still be reconnecting. */
  async ask(request: GroupQuestion, partitions: number): Promise<GroupAnswer | null> {
    const members = this.#groups.get(groupKeyText(request))?.group.assignments ?? []
    const claimed = members.reduce((sum, member) => sum + member.partitions.length, 0)
    if (claimed < partitions && !this.#knowsAllMembers) return null
    return this.#questions.ask(request, members, (id) => {
      const member = this.#members.get(id)
      member?.wake()
      return member?.answersQuestions === true
    })
  }

  /** Throws `FORBIDDEN` if the member joined with a different token. */
  answer(answer: MemberAnswer, caller = NODE_CALLER): void {
    const member = this.#members.get(answer.member)
    if (member !== undefined) requireOwn(member, caller)
    this.#questions.answer(answer)
  }

  /** Stops granting partitions. Members receive `error`, and move to the next coordinator. */
  close(error: WalrusError): void {
    this.#gauge?.remove()
    this.#questions.close()
    for (const member of this.#members.values()) {
      member.sessionTimer?.cancel()
      member.failure = error
      member.wake()
    }
    for (const { group } of this.#groups.values()) group.end(error)
  }
}

function groupText(groupKey: string): string {
  const [group, topic] = groupKey.split('/')
  return `group '${group}' of topic '${topic}'`
}

/** Drops any unknown fields that the client sent. */
function identityOf({ host, pid, name }: MemberIdentity): MemberIdentity {
  return { ...(host !== undefined && { host }), ...(pid !== undefined && { pid }), ...(name !== undefined && { name }) }
}

/** A token may act only for members that joined with a token of the same name. */
function requireOwn({ caller: joiner }: Member, caller: Caller): void {
  if (caller.kind !== 'token' || (joiner.kind === 'token' && joiner.name === caller.name)) return
  throw new WalrusError('FORBIDDEN', `this member did not join with token ${caller.name}; start a new consumer`)
}

/** The error that a client without `partitions` gets after partitions are added to its topic, because it could be granted one that it cannot read. */
const tooOldToGrow = (topic: string): WalrusError =>
  new WalrusError(
    'TOPIC_MISMATCH',
    `partitions were added to topic ${topic}, and this client is too old to detect new partitions; restart or upgrade it`,
  )

function hasChanged(attendance: Attendance, known: DistantMember): boolean {
  const { shares, isAssigned } = attendance
  if (hasNewQuestion(attendance, known)) return true
  return !isSameShares(shares, known.shares) || isAssigned !== (known.isAssigned ?? isAssigned)
}
