import { WalrusError } from '../errors.js'
import { inOrder } from '../in-order.js'
import { BLOCKED_MS_MIN } from '../limits.js'
import { offsetInAll, requireOffset } from '../log/offset-in-all.js'
import { type Time, timeMsOf } from '../realms.js'
import {
  type CursorEntry,
  type CursorKey,
  type CursorMove,
  type CursorTable,
  isGroupData,
  isPaused,
  type NewEntry,
  placeCursor,
} from './cursor.js'
import { countsDrops, hasKafkaData, tallyEntry, tallyOf, untallied } from './dropped.js'
import {
  changedCursors,
  changedPause,
  type GroupChange,
  groupFinishingError,
  groupHasMembersError,
} from './group-change.js'
import type { Assignment, MemberIdentity } from './group-cursors.js'
import { type CursorMarks, cursorEnd, cursorWithin } from './marks.js'
import { type Grant, GroupAssignment } from './rebalance.js'

/** By then, the other members of a blocked process have reported that they are cut off. */
export const BLOCKED_TIMEOUT_MS_MIN = 2 * BLOCKED_MS_MIN
/** Long enough for a new owner to repeat the uncommitted records before a slow one. */
const GRACE_LASTS_MS = 600_000

/** What keeps a member from reacting. Empty if nothing does. */
export interface Blockage {
  /** For how long its thread has been blocked. */
  blockedMs?: number | undefined
  /** Set if it runs, but the thread that passes on its assignments is blocked. It would not learn of a loss, so it keeps its partitions. */
  isCutOff?: boolean | undefined
}

const isUnresponsive = ({ blockedMs = 0, isCutOff = false }: Blockage = {}): boolean => blockedMs > 0 || isCutOff

/** A member's starting position, for partitions in which its group has no cursor. */
export interface GroupStart {
  from: 'start' | 'end' | number | Time
  /** For `from: 'end'`: the end offset of each partition when the consumer was created. */
  ends?: readonly number[] | undefined
  identity?: MemberIdentity | undefined
  /** See `ConsumerGroup.setBlocked`. */
  blockedTimeoutMs?: number | undefined
  /** The member may already be blocked or cut off when it enters, after a change of the coordinator. Only `setBlocked` evicts it. */
  blockage?: Blockage | undefined
}

/** A partition that is assigned to a member. */
export interface Share extends HeldPartition {
  /** The group's cursor at the time of the grant. */
  offset: number
  /** The cursor's marks for records that were handled out of order or have failed. */
  marks?: CursorMarks | undefined
  /** The count of the partition's `DropTally`, which the member continues. Omitted if there is none. */
  dropped?: number | undefined
  /** The member must release the partition as soon as none of its records is in flight. */
  isRevoked: boolean
  /** Set if the partition is revoked because the group is paused. The member must then start no more records. */
  isPaused?: true
}

/** One grant of a partition to a member. */
export interface HeldPartition {
  /** The partition's number, from 0. */
  partition: number
  /** Incremented with each grant of the partition. */
  generation: number
}

/** A partition's first offset, and the offset after its last acknowledged record. */
export interface OffsetBounds {
  first: number
  next: number
}

/** The log of all groups' cursors. */
export interface Cursors {
  readonly table: CursorTable
  /** Updates the table with everything that is durable at the time of the call. */
  catchUp(): Promise<void>
  /** Resolves once the cursors are durable. With `isAtomic`, a crash leaves either all of them or none. */
  write(cursors: readonly Omit<CursorEntry, 'version'>[], isAtomic?: boolean): Promise<void>
}

export interface ConsumerGroupOptions<Member> {
  log: Cursors
  key: Omit<CursorKey, 'partition'>
  partitions: number
  /** Returns the partition's offsets as of the call or later. */
  endsOf: (partition: number) => OffsetBounds | Promise<OffsetBounds>
  /** Offset of the first record at or after that time, or the end if there is none. Required only if a member starts at a time. */
  offsetOfTime?: (partition: number, timestampMs: number) => Promise<number>
  /**
   * Set if members of a previous coordinator may still be running. Resolves once they have had time to reconnect and `claim`. Until then,
   * no partition that had an owner is granted.
   */
  claimed?: Promise<void> | undefined
  /** Resolves once the group's committed transactions can be read. Called before each grant. */
  settle?: ((group: string) => Promise<void> | undefined) | undefined
  /** Notifies a member that it should fetch its assignment. */
  notify: (member: Member, number: number) => void
  onMoved: (partition: number, from: number, to: number, reason: CursorMove, dropped?: number) => void
  /** The time since 1970, for the tallies of dropped records. */
  dateMs?: (() => number) | undefined
  /** Called when the group has no members, pending joins or pending writes, so its whole state is in the cursor log. */
  onIdle: () => void
}

/**
 * Coordinates one group by carrying out the decisions of `GroupAssignment`. A member gets a partition only after the grant and its starting
 * cursor are in the cursor log. So a group's starting position is chosen only once, and late commits of former members are ignored.
 */
export class ConsumerGroup<Member extends GroupStart> {
  readonly members = new Map<number, Member>()
  readonly #options: ConsumerGroupOptions<Member>
  /** By partition: the cursor of its latest grant. */
  readonly #granted: (NewEntry & Pick<Share, 'dropped'>)[] = []
  #assignment: GroupAssignment | undefined
  /** For how long each blocked member has been blocked. Invariant: a member that is missing from `#assignment` is listed here. */
  readonly #blockedMs = new Map<number, number>()
  /** See `setBlocked`. */
  #grace = { ms: 0, untilMs: Number.NEGATIVE_INFINITY }
  #partitionCount: number
  /** Serialises joins, advances and changes. */
  readonly #inOrder = inOrder()
  /** The number of unfinished actions in `#inOrder`. */
  #pending = 0
  /** Set from the moment a change has verified that no partition is owned until its cursors are in the table. */
  #isChanging = false
  /** The error of the last attempt to grant partitions. The grants are retried when a member asks for its assignment. */
  #failure: unknown
  #end: WalrusError | undefined

  constructor(options: ConsumerGroupOptions<Member>) {
    this.#options = options
    this.#partitionCount = options.partitions
  }

  /** Adds partitions up to this count. Members read the new ones from their first record. */
  grow(partitions: number): void {
    if (partitions <= this.#partitionCount) return
    for (; this.#partitionCount < partitions; this.#partitionCount++)
      this.#assignment?.addPartition(this.#generationOf(this.#partitionCount))
    if (this.#assignment !== undefined) this.#advanceLater()
  }

  /** Adds a member. Resolves once the member has been granted its share of the free partitions. */
  join(number: number, member: Member): Promise<void> {
    return this.#run(async () => {
      await this.#options.log.catchUp()
      await this.#requireStart(member.from)
      this.#enter(number, member)
      try {
        await this.#advance()
      } catch (error) {
        this.leave(number)
        throw error
      }
    })
  }

  /** Readmits a member of a previous coordinator. The member keeps its partitions, except any that were reassigned since. */
  async claim(number: number, member: Member, holdings: readonly HeldPartition[]): Promise<void> {
    // Bypass the queue if possible, because a queued join may be waiting for this claim.
    if (this.#isChanging) await this.#run(async () => this.#claim(number, member, holdings))
    else this.#claim(number, member, holdings)
  }

  #claim(number: number, member: Member, holdings: readonly HeldPartition[]): void {
    const assignment = this.#enter(number, member)
    for (const { partition, generation } of holdings) {
      const cursor = this.#cursorOf(partition)
      if (cursor !== undefined && assignment.claim(number, partition, generation))
        this.#granted[partition] = { ...cursor, dropped: tallyOf(this.#options.log.table, cursor)?.count }
      // If the cursor log has lost this grant, a late commit would mask those of all lower generations.
      assignment.skipGeneration(partition, generation)
    }
    this.#advanceLater()
  }

  #enter(number: number, member: Member): GroupAssignment {
    this.#assignment ??= new GroupAssignment(this.#partitions.map((each) => this.#generationOf(each)))
    this.members.set(number, member)
    this.#assignment.join(number)
    if (isUnresponsive(member.blockage)) this.#assignment.pinned.add(number)
    return this.#assignment
  }

  /**
   * Resets or deletes cursors, and resolves once that is durable. Rejects with `GROUP_ACTIVE` if the group has members, unless it is paused
   * and they have released their partitions. A member that joins during the change starts at the new cursors. Do not call before `claimed`
   * has resolved. Pausing and resuming are allowed at any time.
   */
  async change(change: GroupChange): Promise<void> {
    const { log } = this.#options
    if (change.pause !== undefined) return this.#run(() => this.#setPaused(change))
    if (this.#end !== undefined || !this.#isPaused) this.#requireChangeable(change)
    await this.#run(async () => {
      await this.#requireOffsets(change)
      await log.catchUp()
      this.#requireChangeable(change)
      const cursors = changedCursors(log.table, change)
      this.#isChanging = true
      // Without members, the next join rebuilds the assignment from the new generations in the table.
      if (this.members.size === 0) this.#assignment = undefined
      else
        for (const cursor of cursors)
          if (!isGroupData(cursor)) this.#assignment!.skipGeneration(cursor.partition, cursor.generation)
      try {
        await log.table.turns.place(change.topic, () => log.write(cursors, true))
        await log.catchUp()
      } finally {
        this.#isChanging = false
      }
    })
  }

  async #setPaused(change: GroupChange): Promise<void> {
    const { log } = this.#options
    await log.catchUp()
    if (this.#end !== undefined) throw this.#end
    const entries = changedPause(log.table, change)
    try {
      if (entries.length > 0) await log.write(entries, true)
      await log.catchUp()
    } finally {
      this.#advanceLater()
    }
  }

  get #isPaused(): boolean {
    return isPaused(this.#options.log.table, this.#options.key)
  }

  #requireChangeable({ cursors }: GroupChange): void {
    if (this.#end !== undefined) throw this.#end
    if (this.members.size === 0) return
    const isReset = cursors.every(({ offset }) => offset !== null)
    if (!isReset || !this.#isPaused) throw groupHasMembersError(this.#options.key, this.members.size, isReset)
    if (!this.#assignment!.isVacant) throw groupFinishingError(this.#options.key)
  }

  /** Rejects offsets beyond the end. An offset that was trimmed after the caller chose it is accepted, and the next grant reports the trim. */
  async #requireOffsets({ cursors }: GroupChange): Promise<void> {
    const checks = cursors.map(async ({ partition, offset }) => {
      if (offset === null) return
      const { first, next } = await this.#options.endsOf(partition)
      if (offset > next) requireOffset(offset, this.#options.key.topic, partition, first, next)
    })
    await Promise.all(checks)
  }

  get assignments(): Assignment[] {
    const partitionsOf = (id: number): number[] => this.#assignment!.held(id).map(({ partition }) => partition)
    return [...this.members].map(([id, { identity }]) => ({
      id,
      partitions: partitionsOf(id),
      ...identity,
      ...(this.#blockedMs.has(id) && { blockedMs: this.#blockedMs.get(id) }),
    }))
  }

  /**
   * Call regularly for each member. One that is blocked or cut off is given no further partitions. After its `blockedTimeoutMs`, a blocked
   * one loses its partitions as a dead member would, if another member can take them. It gets a share again once it runs.
   *
   * Its call was then slow rather than stuck, and the new owner has to repeat it. So the group tolerates twice that time for a while, or the
   * call would move between the members for ever.
   */
  setBlocked(number: number, blockage: Blockage, nowMs: number): void {
    const { blockedMs = 0 } = blockage
    const member = this.members.get(number)
    if (member === undefined) return
    const assignment = this.#assignment!
    const { pinned } = assignment
    const [wasPinned, wasAssigned] = [pinned.has(number), assignment.has(number)]
    const graceMs = nowMs - blockedMs <= this.#grace.untilMs ? this.#grace.ms : 0
    if (isUnresponsive(blockage)) pinned.add(number)
    else pinned.delete(number)
    if (blockedMs > 0) {
      this.#blockedMs.set(number, blockedMs)
      const isOverdue = blockedMs >= Math.max(member.blockedTimeoutMs ?? Number.POSITIVE_INFINITY, graceMs)
      if (isOverdue && pinned.size < this.members.size) assignment.leave(number)
    } else {
      if (!wasAssigned) {
        const ms = Math.max(graceMs, 2 * (this.#blockedMs.get(number)! + BLOCKED_MS_MIN))
        this.#grace = { ms, untilMs: nowMs + GRACE_LASTS_MS }
        assignment.join(number)
      }
      this.#blockedMs.delete(number)
    }
    if (wasAssigned !== assignment.has(number)) this.#notify(number)
    else if (wasPinned === pinned.has(number)) return
    this.#advanceLater()
  }

  /** Returns the member's partitions. If the last grants failed, retries them first, and rejects if they fail again. */
  async share(number: number): Promise<Share[]> {
    if (this.#failure !== undefined) await this.#run(() => this.#advance())
    return this.#shareOf(number)
  }

  /** Like `share`, but does not wait. Failed grants are retried in the background, and their members are notified on success. */
  shareNow(number: number): Share[] {
    const shares = this.#shareOf(number)
    if (this.#failure !== undefined && this.#pending === 0) this.#run(() => this.#advance()).catch(() => {})
    return shares
  }

  #shareOf(number: number): Share[] {
    if (this.#end !== undefined) throw this.#end
    if (!this.members.has(number) || this.#assignment === undefined) throw consumerFencedError(this.#options.key.group)
    return this.#assignment.held(number).map((held) => {
      const { offset, marks, dropped } = this.#granted[held.partition]
      const isPaused = held.isRevoked && this.#assignment!.isPaused
      return { ...held, offset, ...(marks && { marks }), ...(dropped && { dropped }), ...(isPaused && { isPaused }) }
    })
  }

  /** See `GroupAssignment.hasShare`. */
  hasShare(number: number): boolean {
    return this.#assignment?.has(number) === true && this.#assignment.hasShare(number)
  }

  release(number: number, releases: readonly HeldPartition[]): void {
    const released = releases.filter((each) => this.#assignment?.release(number, each.partition, each.generation))
    if (released.length > 0) this.#advanceLater()
  }

  /** Revokes all partitions of a member that is about to leave, and grants it no more. Idempotent. */
  beginLeaving(number: number): void {
    if (!this.members.has(number) || this.#assignment!.leaving.has(number)) return
    this.#assignment!.leaving.add(number)
    this.#advanceLater()
  }

  /** Removes a member that has left or died. All of its commits must already be in the cursor log. */
  leave(number: number): void {
    if (!this.members.delete(number)) return
    this.#blockedMs.delete(number)
    this.#assignment?.pinned.delete(number)
    this.#assignment?.leaving.delete(number)
    this.#assignment?.leave(number)
    this.#advanceLater()
  }

  /** Ends the group, because its topic was deleted or another coordinator has taken it over. */
  end(error: WalrusError): void {
    this.#end = error
    for (const [number, member] of this.members) this.#options.notify(member, number)
  }

  #advanceLater(): void {
    this.#run(() => this.#advance()).catch(() => {
      for (const [number, member] of this.members) this.#options.notify(member, number)
    })
  }

  async #advance(): Promise<void> {
    const assignment = this.#assignment
    if (assignment === undefined) return
    if (assignment.isPaused !== this.#isPaused) {
      assignment.isPaused = this.#isPaused
      // Notify members whose partitions are already revoked, because no new revocation will tell them about the change.
      for (const member of this.members.keys())
        if (assignment.held(member).some(({ isRevoked }) => isRevoked)) this.#notify(member)
    }
    if (!assignment.isPaused && assignment.hasVacated && this.#options.claimed !== undefined)
      await this.#options.claimed
    while (this.#end === undefined) {
      const { grants, revocations } = assignment.next()
      for (const { member } of revocations) this.#notify(member)
      if (grants.length === 0) break
      try {
        await this.#persistGrants(grants)
      } catch (error) {
        for (const grant of grants) assignment.refused(grant)
        this.#failure = error
        throw error
      }
      // The table may have a late commit of a grant that the cursor log has lost, from a member that has made no claim.
      for (const { partition } of grants) assignment.skipGeneration(partition, this.#generationOf(partition))
      for (const grant of grants) if (assignment.granted(grant)) this.#notify(grant.member)
    }
    this.#failure = undefined
  }

  #notify(number: number): void {
    const member = this.members.get(number)
    if (member !== undefined) this.#options.notify(member, number)
  }

  async #persistGrants(grants: readonly Grant[]): Promise<void> {
    const { log, key } = this.#options
    // A member may leave during the write. Its starting position still applies to the group.
    const members = new Map(grants.map(({ member }) => [member, this.members.get(member)!]))
    // A former owner's transaction is either refused from now on, or has its cursor and its records in the log before the grant.
    for (const { partition, generation } of grants) log.table.noteGrant({ ...key, partition }, generation)
    await this.#options.settle?.(key.group)
    await log.table.turns.place(key.topic, () => this.#place(grants, members))
  }

  async #place(grants: readonly Grant[], members: ReadonlyMap<number, Member>): Promise<void> {
    const { log, key, endsOf, onMoved, dateMs } = this.#options
    await log.catchUp()
    const hasBegun = this.#hasBegun
    // A buffer may have been trimmed since the join.
    if (!hasBegun) for (const { from } of members.values()) await this.#requireStart(from)
    const tallies: NewEntry[] = []
    const cursors = grants.map(async ({ member, partition, generation }) => {
      const known = this.#cursorOf(partition)
      const from = known?.offset ?? (await this.#startOf(partition, members.get(member)!, hasBegun))
      const { first, next } = await endsOf(partition)
      const { offset, move } = placeCursor(from, first, next)
      const cursor = { ...key, partition, generation, ...cursorWithin({ offset, marks: known?.marks }, first, next) }
      const due = known ?? (hasBegun && !hasKafkaData(log.table, key.group) ? { offset: 0 } : undefined)
      const tally = tallyOf(log.table, cursor)
      const lost = due !== undefined && countsDrops(key) ? untallied(due, tally, first) : 0
      const dropped = (tally?.count ?? 0) + lost
      if (lost > 0) tallies.push(tallyEntry(cursor, { count: dropped, to: first, at: dateMs?.() ?? 0 }))
      if (due !== undefined && due.offset < first) onMoved(partition, due.offset, first, 'trimmed', lost)
      else if (move !== undefined && known !== undefined) onMoved(partition, from, offset, move)
      // Also report a loss if `each` had handled records beyond the cursor, and the log no longer has them.
      else if (known !== undefined && cursorEnd(known) > next) onMoved(partition, cursorEnd(known), next, 'data-loss')
      return { cursor, dropped }
    })
    const placed = await Promise.all(cursors)
    for (const { cursor, dropped } of placed) this.#granted[cursor.partition] = { ...cursor, dropped }
    // The tallies go first, because a moved cursor no longer shows the loss.
    await log.write([...tallies, ...placed.map(({ cursor }) => cursor)])
  }

  /** The group's starting offset in a partition in which it has no cursor. */
  async #startOf(partition: number, { from, ends }: Member, hasBegun: boolean): Promise<number> {
    // `from` does not apply to partitions that were added later. Those are read from their first record.
    const isAdded = hasBegun || (from === 'end' && ends !== undefined && partition >= ends.length)
    if (isAdded) return (await this.#options.endsOf(partition)).first
    if (typeof from === 'object') return this.#options.offsetOfTime!(partition, timeMsOf(from)!)
    const { first, next } = await this.#options.endsOf(partition)
    if (from === 'start') return first
    // The offset may exist only in another partition, so clamp it to the end of this one.
    return from === 'end' ? (ends?.[partition] ?? next) : Math.min(from, next)
  }

  /** Throws `OFFSET_OUT_OF_RANGE` if the starting offset is out of range. */
  async #requireStart(from: GroupStart['from']): Promise<void> {
    if (typeof from !== 'number' || this.#hasBegun) return
    const ends = await Promise.all(this.#partitions.map(this.#options.endsOf))
    const nexts = ends.map(({ next }) => next)
    for (const [partition, { first, next }] of ends.entries()) {
      if (from === 0 && first > 0) throw missedRecordsError(this.#options.key, partition, { first, next })
      if (this.#cursorOf(partition) === undefined)
        requireOffset(offsetInAll(from, next, nexts), this.#options.key.topic, partition, first, next)
    }
  }

  /**
   * Whether the group has any cursor. Its first member is granted all partitions at once, so a partition that still has no cursor was
   * either added later, or never committed by the Kafka clients that created the group.
   */
  get #hasBegun(): boolean {
    for (let partition = 0; partition < this.#partitionCount; partition++)
      if (this.#cursorOf(partition) !== undefined) return true
    return false
  }

  get #partitions(): number[] {
    return Array.from({ length: this.#partitionCount }, (_, partition) => partition)
  }

  #cursorOf(partition: number): CursorEntry | undefined {
    return this.#options.log.table.get({ ...this.#options.key, partition })
  }

  #generationOf(partition: number): number {
    return this.#options.log.table.generationOf({ ...this.#options.key, partition })
  }

  #run<Result>(action: () => Promise<Result>): Promise<Result> {
    this.#pending++
    return this.#inOrder(() =>
      action().finally(() => {
        this.#pending--
        if (this.#pending === 0 && this.members.size === 0) this.#options.onIdle()
      }),
    )
  }
}

/** A buffer's consumers start at offset 0 by default. */
function missedRecordsError(key: Omit<CursorKey, 'partition'>, partition: number, ends: OffsetBounds): WalrusError {
  return new WalrusError(
    'OFFSET_OUT_OF_RANGE',
    `group ${JSON.stringify(key.group)} is new, and partition ${partition} of ${key.topic} has already removed its records before offset ${ends.first}; pass from: 'start' to begin with those that are left, or from: 'end'. To miss no record of a buffer, call createGroup for each group before any consumer starts`,
    { ...ends, offset: 0 },
  )
}

export function consumerFencedError(group: string): WalrusError {
  return new WalrusError(
    'CONSUMER_FENCED',
    `another consumer of group ${JSON.stringify(group)} was given the partition before this commit; uncommitted records are redelivered to that consumer: continue with the next record`,
  )
}
