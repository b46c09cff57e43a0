import { WalrusError } from '../errors.js'
import { inOrder } from '../in-order.js'
import { offsetInAll, requireOffset } from '../log/offset-in-all.js'
import { isDate } from '../realms.js'
import { type CursorEntry, type CursorKey, type CursorMove, type CursorTable, isPaused, placeCursor } from './cursor.js'
import { changedCursors, changedPause, type GroupChange, groupHasMembers, groupIsFinishing } from './group-change.js'
import type { Assignment, MemberIdentity } from './group-cursors.js'
import { type CursorMarks, cursorEnd, cursorWithin } from './marks.js'
import { type Grant, GroupAssignment } from './rebalance.js'

/** Where a member wants its group to begin, in partitions in which that has no cursor. */
export interface GroupStart {
  from: 'start' | 'end' | number | Date
  /** With 'end': where that was in each partition as the consumer was made. */
  ends?: readonly number[] | undefined
  identity?: MemberIdentity | undefined
}

/** One partition that a member has. */
export interface Share extends Holding {
  /** Where the group's cursor stood when it was granted. */
  offset: number
  /** What else the cursor said, of records that were handled out of order or have failed. */
  marks?: CursorMarks | undefined
  /** It is to be given up, as soon as nothing of it is in flight. */
  isRevoked: boolean
  /** It is revoked because the group is paused, so nothing more of it may be started. Older clients ignore this. */
  isPaused?: true
}

/** A partition in the hands to which it was granted with that generation. */
export interface Holding {
  /** Its number, from 0 on. */
  partition: number
  /** Counts the partition's grants. */
  generation: number
}

/** The first offset that a partition has, and the one behind its last acknowledged record. */
export interface Ends {
  first: number
  next: number
}

/** The log of all groups' cursors. */
export interface Cursors {
  readonly table: CursorTable
  /** Brings the table up to all that is durable at the call. */
  catchUp(): Promise<void>
  /** Resolves when the cursors are durable. `isAtomic`: a crash leaves all of them or none, however many they are. */
  write(cursors: readonly Omit<CursorEntry, 'version'>[], isAtomic?: boolean): Promise<void>
}

export interface ConsumerGroupOptions<Member> {
  log: Cursors
  key: Omit<CursorKey, 'partition'>
  partitions: number
  /** As of the call, or later. */
  endsOf: (partition: number) => Ends | Promise<Ends>
  /** Offset of the first record of that time or later; the end where there is none yet. Left out: no member names a time. */
  offsetOfTime?: (partition: number, timestampMs: number) => Promise<number>
  /**
   * Where the group had members before this object was made, who may still be at work: resolves when these have had their time to come
   * and `claim`. Until then no partition that had an owner is granted.
   */
  claimed?: Promise<void> | undefined
  /** Tells a member to ask for its share. */
  notify: (member: Member, number: number) => void
  onMoved: (partition: number, from: number, to: number, reason: CursorMove) => void
  /** No member is in the group or about to join, and nothing is being written for it: all of it is in the cursor log. */
  onIdle: () => void
}

/**
 * One group, wherever its members are; carries out the decisions of `GroupAssignment`. A member gets a partition only
 * after the grant is in the cursor log, together with the cursor at which it begins. So a group that has begun never
 * begins again, and late commits of a former member do not count.
 */
export class ConsumerGroup<Member extends GroupStart> {
  readonly members = new Map<number, Member>()
  readonly #options: ConsumerGroupOptions<Member>
  /** By partition: the cursor with which it was granted. */
  readonly #granted: Omit<CursorEntry, 'version'>[] = []
  #assignment: GroupAssignment | undefined
  #partitionCount: number
  /** Joins, advances and changes run one after the other. */
  readonly #inOrder = inOrder()
  /** Those of them that have not ended. */
  #pending = 0
  /** A change has found the partitions without owners, and the table does not show it yet. */
  #isChanging = false
  /** The last advance failed with it: members that ask are told, and it is tried again. */
  #failure: unknown
  #end: WalrusError | undefined

  constructor(options: ConsumerGroupOptions<Member>) {
    this.#options = options
    this.#partitionCount = options.partitions
  }

  /** The topic has this many partitions by now. Members get the added ones from their first record. */
  grow(partitions: number): void {
    if (partitions <= this.#partitionCount) return
    for (; this.#partitionCount < partitions; this.#partitionCount++)
      this.#assignment?.addPartition(this.#generationOf(this.#partitionCount))
    if (this.#assignment !== undefined) this.#advanceLater()
  }

  /** Resolves when the member has what was free for it. */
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

  /**
   * A member that has joined before this object was made continues, with those of its partitions that were not granted to
   * another member since.
   */
  async claim(number: number, member: Member, holdings: readonly Holding[]): Promise<void> {
    // Otherwise at once, because a join may be waiting for this claim.
    if (this.#isChanging) await this.#run(async () => this.#claim(number, member, holdings))
    else this.#claim(number, member, holdings)
  }

  #claim(number: number, member: Member, holdings: readonly Holding[]): void {
    const assignment = this.#enter(number, member)
    for (const { partition, generation } of holdings) {
      const cursor = this.#cursorOf(partition)
      if (cursor !== undefined && assignment.claim(number, partition, generation)) this.#granted[partition] = cursor
    }
    this.#advanceLater()
  }

  #enter(number: number, member: Member): GroupAssignment {
    this.#assignment ??= new GroupAssignment(this.#partitions.map((each) => this.#generationOf(each)))
    this.members.set(number, member)
    this.#assignment.join(number)
    return this.#assignment
  }

  /**
   * Resets or deletes cursors, and resolves when that is durable. Rejects with `GROUP_ACTIVE` if the group has members, unless it is paused
   * and they have released their partitions; one that joins meanwhile begins at the new cursors. Not to be called before `claimed` has
   * resolved. A pause and its end are possible at any time.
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
      // The next member finds the new generations in the table.
      if (this.members.size === 0) this.#assignment = undefined
      else for (const { partition, generation } of cursors) this.#assignment!.skipGeneration(partition, generation)
      try {
        await log.write(cursors, true)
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
    if (!isReset || !this.#isPaused) throw groupHasMembers(this.#options.key, this.members.size, isReset)
    if (!this.#assignment!.isVacant) throw groupIsFinishing(this.#options.key)
  }

  /** An offset that was trimmed since the caller's plan is accepted, and the next grant reports it. */
  async #requireOffsets({ cursors }: GroupChange): Promise<void> {
    const checks = cursors.map(async ({ partition, offset }) => {
      if (offset === null) return
      const { first, next } = await this.#options.endsOf(partition)
      if (offset > next) requireOffset(offset, this.#options.key.topic, partition, first, next)
    })
    await Promise.all(checks)
  }

  /** Which partitions each member has now. */
  get assignments(): Assignment[] {
    const partitionsOf = (id: number): number[] => this.#assignment!.held(id).map(({ partition }) => partition)
    return [...this.members].map(([id, { identity }]) => ({ id, partitions: partitionsOf(id), ...identity }))
  }

  /** The member's partitions. If the last grants failed, it tries them again first, and rejects if they fail again. */
  async share(number: number): Promise<Share[]> {
    if (this.#failure !== undefined) await this.#run(() => this.#advance())
    return this.#shareOf(number)
  }

  /** The same without waiting: failed grants are tried again in the background, and a member that gets one is notified. */
  shareNow(number: number): Share[] {
    const shares = this.#shareOf(number)
    if (this.#failure !== undefined && this.#pending === 0) this.#run(() => this.#advance()).catch(() => {})
    return shares
  }

  #shareOf(number: number): Share[] {
    if (this.#end !== undefined) throw this.#end
    if (!this.members.has(number) || this.#assignment === undefined) throw consumerFenced(this.#options.key.group)
    return this.#assignment.held(number).map((held) => {
      const { offset, marks } = this.#granted[held.partition]
      const isPaused = held.isRevoked && this.#assignment!.isPaused
      return { ...held, offset, ...(marks && { marks }), ...(isPaused && { isPaused }) }
    })
  }

  /** See `GroupAssignment.hasShare`. */
  hasShare(number: number): boolean {
    return this.members.has(number) && this.#assignment!.hasShare(number)
  }

  release(number: number, releases: readonly Holding[]): void {
    const released = releases.filter((each) => this.#assignment?.release(number, each.partition, each.generation))
    if (released.length > 0) this.#advanceLater()
  }

  /** The member left, or died. All that it committed is in the cursor log. */
  leave(number: number): void {
    if (!this.members.delete(number)) return
    this.#assignment?.leave(number)
    this.#advanceLater()
  }

  /** The topic is gone, or another coordinator has the group from now on. */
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
      // A partition that was already revoked is not revoked again.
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
        await this.#writeDown(grants)
      } catch (error) {
        for (const grant of grants) assignment.refused(grant)
        this.#failure = error
        throw error
      }
      for (const grant of grants) if (assignment.granted(grant)) this.#notify(grant.member)
    }
    this.#failure = undefined
  }

  #notify(number: number): void {
    const member = this.members.get(number)
    if (member !== undefined) this.#options.notify(member, number)
  }

  async #writeDown(grants: readonly Grant[]): Promise<void> {
    const { log, key, endsOf, onMoved } = this.#options
    // A member may leave from here on. Its group has begun all the same, and where that member wanted it to.
    const members = new Map(grants.map(({ member }) => [member, this.members.get(member)!]))
    await log.catchUp()
    const hasBegun = this.#hasBegun
    const cursors = grants.map(async ({ member, partition, generation }) => {
      const known = this.#cursorOf(partition)
      const from = known?.offset ?? (await this.#startOf(partition, members.get(member)!, hasBegun))
      const { first, next } = await endsOf(partition)
      const { offset, move } = placeCursor(from, first, next)
      if (move !== undefined && known !== undefined) onMoved(partition, from, offset, move)
      // Records that `each` had handled beyond the cursor may be lost too.
      else if (known !== undefined && cursorEnd(known) > next) onMoved(partition, cursorEnd(known), next, 'data-loss')
      return { ...key, partition, generation, ...cursorWithin({ offset, marks: known?.marks }, first, next) }
    })
    const placed = await Promise.all(cursors)
    for (const cursor of placed) this.#granted[cursor.partition] = cursor
    await log.write(placed)
  }

  /** Where a group begins in a partition that it has no cursor in. */
  async #startOf(partition: number, { from, ends }: Member, hasBegun: boolean): Promise<number> {
    // `from` was meant for the partitions that the topic had when the group began, or when the consumer was created.
    const isAdded = hasBegun || (from === 'end' && ends !== undefined && partition >= ends.length)
    if (isAdded) return (await this.#options.endsOf(partition)).first
    if (isDate(from)) return this.#options.offsetOfTime!(partition, from.getTime())
    const { first, next } = await this.#options.endsOf(partition)
    if (from === 'start') return first
    // Another partition has the offset, where this one ends before it.
    return from === 'end' ? (ends?.[partition] ?? next) : Math.min(from, next)
  }

  /** Throws `OFFSET_OUT_OF_RANGE` where the group would begin at an offset that a partition does not have. */
  async #requireStart(from: GroupStart['from']): Promise<void> {
    if (typeof from !== 'number' || this.#hasBegun) return
    const ends = await Promise.all(this.#partitions.map(this.#options.endsOf))
    const nexts = ends.map(({ next }) => next)
    for (const [partition, { first, next }] of ends.entries()) {
      if (this.#cursorOf(partition) === undefined)
        requireOffset(offsetInAll(from, next, nexts), this.#options.key.topic, partition, first, next)
    }
  }

  /**
   * A group's first member is granted all partitions at once, so one that has no cursor afterwards was added later. Or Kafka's clients
   * began the group, and committed nothing there.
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

export function consumerFenced(group: string): WalrusError {
  return new WalrusError(
    'CONSUMER_FENCED',
    `another consumer of group ${JSON.stringify(group)} was given the partition before this commit; uncommitted records are redelivered to that consumer: continue with the next record`,
  )
}
