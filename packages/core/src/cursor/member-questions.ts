// What is in flight is known only to the members of a group, so their coordinator relays questions to them:
//
//   caller ── GroupQuestion ──▶ coordinator ── AskedQuestion ──▶ each member concerned
//   caller ◀── GroupAnswer ──── coordinator ◀── MemberAnswer ───┘

import { type Clock, randomId } from '../clock.js'
import { WalrusError } from '../errors.js'
import { type CursorKey, groupKeyText } from './cursor.js'
import type { Assignment } from './group-cursors.js'

export const IN_FLIGHT_LIMIT_MAX = 1000
export const IN_FLIGHT_KEY_BYTES_MAX = 1024
/** The limit on an attempt's error, in a list of records in flight and in a dead letter. */
export const ERROR_LENGTH_MAX = 2000
/** How long members have to answer. A repair may have to write a dead letter first. */
export const LIST_MS = 2000
export const REPAIR_MS = 5000
/** The limit on a group's open questions. */
export const QUESTIONS_MAX = 100

/** Asking to fail this offset changes nothing, and is refused if a real one would be. A member of 0.9.0 never refuses it. */
export const PROBED_OFFSET = Number.MAX_SAFE_INTEGER

export type Question =
  | {
      /** Asks for the records in flight. */
      kind: 'list'
      /** The maximum number of records. */
      limit: number
    }
  | {
      /** Asks for `retryNow` or `failNow`. */
      kind: 'retry' | 'fail'
      /** The record's partition. */
      partition: number
      /** The record's offset. */
      offset: number
    }

export interface GroupQuestion extends Omit<CursorKey, 'partition'> {
  /** What the members are asked. */
  question: Question
}

export interface AskedQuestion {
  /** Identifies the question in the answer. */
  id: number
  /** What the member is asked. */
  question: Question
}

/** A record that is running, or that has failed or was postponed, and waits for its next attempt. */
export interface InFlightAttempt {
  /** The record's partition. */
  partition: number
  /** The record's offset. */
  offset: number
  /** The record's timestamp, in milliseconds since 1970. */
  timestamp: number
  /** The record's key, cut off after 1,024 bytes. Null if it has none. */
  key: Uint8Array | null
  /** Whether a call is running, or the record waits for its next attempt. */
  state: 'running' | 'retrying'
  /** The number of the attempt that is running, or that has failed last. It is 0 if the record was only postponed for room. */
  attempt: number
  /** When that attempt started, in milliseconds since 1970. Null if an earlier consumer made it. */
  startedAt: number | null
  /** When the next attempt is due, in milliseconds since 1970. Null while the record is running. */
  dueAt: number | null
  /** The error of the last failed attempt, as in a dead letter. Null if there is none, or if an earlier consumer got it. */
  error: string | null
  /** Set if the record is suspected of crashing its process, so that its consumer starts no other call until this one ends. */
  isAlone?: true
}

/** `unable`: the consumer has no dead-letter topic. `unknown`: the repair has begun, but may not have taken effect. */
export type Repair = 'done' | 'nothing' | 'unable' | 'unknown'

export interface MemberAnswer {
  /** The member's id. */
  member: number
  /** The question's id. */
  id: number
  /** A member without `each` answers every question with `'nothing'`. */
  answer: InFlightAttempt[] | Repair
}

interface MembersAttempt extends InFlightAttempt {
  /** The member that has the record. */
  member: Assignment
}

export interface GroupAnswer {
  /** Oldest first, and no more than the question's limit. */
  records: MembersAttempt[]
  /** The partitions whose members have listed their records. */
  partitions: number[]
  /** The answer to a repair. */
  repair: Repair
  /** The members that have not answered in time, or have left meanwhile. */
  silent: Assignment[]
}

export const oldestFirst = (one: InFlightAttempt, other: InFlightAttempt): number =>
  one.timestamp - other.timestamp || one.partition - other.partition || one.offset - other.offset

/** Whether a reply to a heartbeat has a question that the member has not seen. */
export const hasNewQuestion = (
  { questions }: { questions?: readonly AskedQuestion[] | undefined },
  { asked }: { asked?: readonly number[] | undefined },
): boolean => questions?.some(({ id }) => !asked?.includes(id)) === true

/** For a question that was repeated after a lost answer. The first attempt may have left nothing to do. */
export const afterDoubt = (answer: GroupAnswer): GroupAnswer =>
  answer.repair === 'nothing' ? { ...answer, repair: 'unknown' } : answer

interface Open extends AskedQuestion {
  groupKey: string
  awaited: Map<number, Assignment>
  result: GroupAnswer
  end(): void
}

/** A coordinator's open questions. Pure. Invariant: each has a member that it awaits, and a timer that ends it. */
export class MemberQuestions {
  readonly #clock: Pick<Clock, 'after' | 'random'>
  readonly #open = new Map<number, Open>()

  constructor(clock: Pick<Clock, 'after' | 'random'>) {
    this.#clock = clock
  }

  /** Asks those `members` that have a partition, or the question's. `send` returns false if a member cannot answer questions. */
  async ask(
    { question, ...key }: GroupQuestion,
    members: readonly Assignment[],
    send: (member: number, asked: AskedQuestion) => boolean,
  ): Promise<GroupAnswer> {
    const groupKey = groupKeyText(key)
    if ([...this.#open.values()].filter((open) => open.groupKey === groupKey).length >= QUESTIONS_MAX) {
      const message = `${QUESTIONS_MAX} calls wait for the members of group ${key.group}; retry when they have ended`
      throw new WalrusError('RESOURCE_EXHAUSTED', message)
    }
    const concerned = members.filter(({ partitions }) =>
      question.kind === 'list' ? partitions.length > 0 : partitions.includes(question.partition),
    )
    const result: GroupAnswer = { records: [], partitions: [], repair: 'nothing', silent: [] }
    if (concerned.length === 0) return result
    return new Promise((resolve) => {
      // Random, so that a member does not mistake it for a question of the previous coordinator.
      const id = randomId(this.#clock)
      const awaited = new Map(concerned.map((member) => [member.id, member]))
      const end = (): void => {
        timer.cancel()
        this.#open.delete(id)
        resolve({ ...result, silent: [...result.silent, ...awaited.values()] })
      }
      const timer = this.#clock.after(question.kind === 'list' ? LIST_MS : REPAIR_MS, end)
      const open = { id, question, groupKey, awaited, result, end }
      this.#open.set(id, open)
      for (const member of concerned) if (!send(member.id, { id, question })) giveUp(open, member.id)
    })
  }

  /** The questions that the member has yet to answer. */
  openFor(member: number): AskedQuestion[] {
    return [...this.#open.values()]
      .filter(({ awaited }) => awaited.has(member))
      .map(({ id, question }) => ({ id, question }))
  }

  /** Ignores an answer that is late or repeated. */
  answer({ member: number, id, answer }: MemberAnswer): void {
    const open = this.#open.get(id)
    const member = open?.awaited.get(number)
    if (open === undefined || member === undefined) return
    const { question, result, awaited } = open
    if (typeof answer === 'string') result.repair = answer
    else if (question.kind === 'list') {
      result.partitions = result.partitions.concat(member.partitions)
      const all = result.records.concat(answer.map((record) => ({ ...record, member })))
      result.records = all.sort(oldestFirst).slice(0, question.limit)
    }
    awaited.delete(number)
    if (awaited.size === 0) open.end()
  }

  left(member: number): void {
    for (const open of this.#open.values()) giveUp(open, member)
  }

  close(): void {
    for (const open of this.#open.values()) open.end()
  }
}

function giveUp({ awaited, result, end }: Open, number: number): void {
  const member = awaited.get(number)
  if (member === undefined) return
  result.silent.push(member)
  awaited.delete(number)
  if (awaited.size === 0) end()
}
