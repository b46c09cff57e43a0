import {
  batchBaseOffset,
  ConsumerGroup,
  CURSOR_TOPIC,
  CURSOR_TOPIC_REQUEST,
  type CursorKey,
  CursorRounds,
  type Cursors,
  CursorTable,
  decodeCursor,
  decodeRecords,
  encodeCursor,
  type GroupAnswer,
  type GroupChange,
  type GroupCursors,
  type GroupQuestion,
  type GroupStart,
  groupKeyText,
  groupsOf,
  hasNewQuestion,
  isDeepEqual,
  MemberQuestions,
  type TopicConfig,
} from '@walrus-log/core'
import { BufferKeeper } from '../log/buffer/keeper.js'
import { deletedTopicError } from '../log/common/errors.js'
import { thisMachine } from '../log/common/machine.js'
import type { Attendance, DistantMember } from '../log/forward/protocol/destination.js'
import { TransactionCoordinator } from '../log/transaction/coordinator.js'
import type { MemoryLog } from './memory-log.js'
import type { MemoryPartition } from './memory-partition.js'
import { memoryTransactionPort } from './memory-transactions.js'

interface Group {
  readonly topic: string
  readonly group: ConsumerGroup<GroupStart>
  /** Cursor moves that have not been reported to a member yet. */
  readonly moves: Attendance['moves']
}

interface Member {
  readonly of: Group
  /** The state passed in the member's latest call. Any earlier call from the member resolves to undefined. */
  state: DistantMember
  wake: () => void
}

/** The cursors of a `MemoryLog`, read from its cursor topic. */
class MemoryCursors implements Cursors {
  readonly table = new CursorTable()
  readonly #partition: MemoryPartition
  #readTo = 0

  constructor(log: MemoryLog) {
    this.#partition = log.open(CURSOR_TOPIC, CURSOR_TOPIC_REQUEST).partitions[0]
  }

  async catchUp(): Promise<void> {
    for (const batch of this.#partition.from(this.#readTo)) {
      this.#readTo = batchBaseOffset(batch, 0)
      for (const { value } of decodeRecords(batch, 0)) this.table.maybeTake(decodeCursor(value, this.#readTo++))
    }
  }

  async write(cursors: Parameters<Cursors['write']>[0]): Promise<void> {
    this.#partition.appendRecords(cursors.map((cursor) => ({ value: encodeCursor(cursor) })))
  }
}

/**
 * The group coordinator of one simulated process. It needs no heartbeats, because its members end with the process. `ConsumerGroup` makes
 * all decisions, as it does on a single host and in a cluster.
 */
export class MemoryGroups {
  readonly transactions: TransactionCoordinator
  readonly buffers: BufferKeeper
  readonly questions = new MemberQuestions(thisMachine)
  readonly #log: MemoryLog
  readonly #cursors: MemoryCursors
  readonly #groups = new Map<string, Group>()
  readonly #members = new Map<number, Member>()

  constructor(log: MemoryLog) {
    this.#log = log
    this.#cursors = new MemoryCursors(log)
    // This reads the log synchronously, so the coordinator finds the transactions of earlier processes.
    void this.#cursors.catchUp()
    const writes = new CursorRounds(this.#cursors)
    this.buffers = new BufferKeeper(this.#cursors, {
      clock: thisMachine,
      trimsAtOnce: true,
      configOf: async ({ topic, createdMs }) => log.find(topic, createdMs)?.config,
      async free(key, before) {
        const partition = log.partition(key)
        if (before > partition.ends.first) partition.trim(before)
        return partition.size.bytes
      },
      // Only a deletion can make it fail.
      onFailed() {},
    })
    this.transactions = new TransactionCoordinator({
      port: memoryTransactionPort(log),
      log: this.#cursors,
      writes,
      requireRoom: (...request) => this.buffers.requireRoom(...request),
    })
  }

  /** See `Destination.attend`. */
  async attend(state: DistantMember): Promise<Attendance | undefined> {
    const { id } = state
    const member = this.#members.get(id) ?? (await this.#join(state))
    const { group, moves } = member.of
    member.state = state
    member.wake()
    if (state.isLeaving) group.beginLeaving(id)
    group.release(id, state.released)
    while (member.state === state && this.#members.has(id)) {
      const shares = group.shareNow(id)
      const isAssigned = group.hasShare(id)
      const assignment = shares.map(({ marks: _marks, ...share }) => share)
      const questions = this.questions.openFor(id)
      const isAsked = hasNewQuestion({ questions }, state)
      if (isAsked || isAssigned !== state.isAssigned || !isDeepEqual(assignment, state.shares))
        return { shares, isAssigned, moves: moves.splice(0), questions }
      await new Promise<void>((resolve) => {
        member.wake = resolve
      })
    }
    return undefined
  }

  async #join(state: DistantMember): Promise<Member> {
    const of = this.#groupOf(state)
    await of.group.join(state.id, { from: state.from, ends: state.ends ?? undefined, identity: state.identity })
    const member = { of, state, wake: () => {} }
    this.#members.set(state.id, member)
    return member
  }

  leave(id: number): void {
    const member = this.#members.get(id)
    this.#members.delete(id)
    member?.of.group.leave(id)
    this.questions.left(id)
    member?.wake()
  }

  /** See `Destination.groups`. */
  async list(topic: string | null): Promise<GroupCursors[]> {
    await this.#cursors.catchUp()
    const { configs } = this.#log
    const { table } = this.#cursors
    table.forget((key) => !configs.some(({ name, createdMs }) => name === key.topic && createdMs === key.createdMs))
    const groups = groupsOf(table, topic ?? undefined, (key) => this.#groups.get(groupKeyText(key))?.group.assignments)
    return this.transactions.withApplying(groups)
  }

  /** See `Destination.changeGroup`. */
  change(change: GroupChange): Promise<void> {
    return this.#groupOf(change).group.change(change)
  }

  /** See `Destination.askMembers`. */
  ask(request: GroupQuestion): Promise<GroupAnswer> {
    return this.questions.ask(request, this.#groups.get(groupKeyText(request))?.group.assignments ?? [], (id) => {
      this.#members.get(id)?.wake()
      return true
    })
  }

  topicAltered({ name, partitions }: TopicConfig): void {
    for (const { topic, group } of this.#groups.values()) if (topic === name) group.grow(partitions)
  }

  topicDeleted(name: string): void {
    for (const { topic, group } of this.#groups.values()) if (topic === name) group.end(deletedTopicError(name))
  }

  #groupOf({ group, topic, createdMs }: Omit<CursorKey, 'partition'>): Group {
    const key = { group, topic, createdMs }
    const known = this.#groups.get(groupKeyText(key))
    if (known !== undefined) return known
    const created: Group = {
      topic,
      moves: [],
      group: new ConsumerGroup<GroupStart>({
        log: this.#cursors,
        key,
        partitions: this.#log.topic(topic).partitions.length,
        endsOf: (partition) => this.#log.partition({ topic, createdMs, partition }).ends,
        settle: (group) => this.transactions.settle(group),
        // Wake all members of the group, because each member's assignment also depends on the others.
        notify: () => {
          for (const member of this.#members.values()) if (member.of === created) member.wake()
        },
        onMoved: (partition, from, to, reason, dropped) =>
          created.moves.push({ partition, from, to, reason, ...(dropped !== undefined && { dropped }) }),
        dateMs: () => Date.now(),
        onIdle: () => {
          if (this.#groups.get(groupKeyText(key)) === created) this.#groups.delete(groupKeyText(key))
        },
      }),
    }
    this.#groups.set(groupKeyText(key), created)
    return created
  }
}
