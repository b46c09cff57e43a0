// The durable part of one entity: its state, and the messages and records that it has handled. The latter make redelivery safe.

import type { AnyOptions } from '../../journal/journaled-options.js'
import { migrated, type VersionHeaders } from '../../journal/versions.js'
import { CODECS } from '../../log/values/codec.js'
import { unpack } from '../../log/values/msgpack.js'
import { encodeInPool, encodeValue } from '../entity-type.js'
import { type IdLimits, RememberedAnswers, type StoredAnswer } from './remembered-answers.js'
import { ReminderSet } from './reminder-set.js'
import { isCovered, maybeAdvance, type SourceMark, type SourcePosition, withRecord } from './source-offsets.js'

/** Identifies a message that may be redelivered: by a string that its sender chose, or by its number in the inbox. */
export type MessageId = string | number

/** The headers of an event, which say what has caused it. */
export type EventHeaders = VersionHeaders & {
  id?: MessageId
  /** Of the events that a handler has persisted before its first `await`: how many they are. */
  of?: number
  /** Of a subscription's record: where it came from, and its `SourcePosition` there. */
  source?: string
  offset?: number
  epoch?: number | undefined
  timeMs?: number | undefined
  /** The command's `ReminderChange`s, packed. */
  reminders?: Uint8Array
  /** Of a deletion: it forgets the answers below this offset. */
  deleted?: number
}

/** The headers of an answer. */
export type AnswerHeaders = {
  /** Of the shard that wrote it. Each opening of the partition has a higher one. */
  epoch: number
  /** Set if the answer is to be remembered. */
  id?: string | undefined
  /** Number of a message from the inbox. */
  call?: number | undefined
  /** The value is an error. */
  isRefusal?: true | undefined
  /** The shard drops duplicates in the inbox, so senders may append a message again. Earlier releases do not. */
  dedups?: true | undefined
}

/** The headers of a state. */
export type StateHeaders = VersionHeaders & {
  /** The state has all events of its key below this offset. */
  at: number
  /** `StoredDone`, packed, because an opening looks at `at` alone. */
  done?: Uint8Array
  /** When its first reminder is due, or a deleted entity expires; with a failing reminder, at the latest when it was written. It is the first header, so that an opening finds it without decoding. */
  due?: number
  reminders?: Uint8Array
  /** The entity is deleted, and the state is kept only for `done`. */
  deleted?: true
}

/** A message that has no stored answer, though it has events. */
export interface Begun {
  readonly timeMs: number
  /** What it takes to find the answer; undefined where that cannot be done. */
  past: { before: unknown; events: Uint8Array[]; of: number } | undefined
}

interface StoredDone {
  answers: StoredAnswer[]
  /** The id and the time; then, if they are kept, the state before, the events so far, and how many there are. */
  begun: [MessageId, number, Uint8Array?, Uint8Array[]?, number?][]
  /** Earlier releases read and write only the source and its highest offset. */
  sources: [string, number, SourceMark[]?][]
}

/** A sender that still waits for an answer after a crash sends its message again within this time. */
const BEGUN_MS = 24 * 3_600_000
/** The same for an id that a deletion would forget. Shorter, because a message that failed after its events looks the same. */
const RESENT_ID_MS = 10 * 60_000
/** Of the past states that a state takes along. */
const PAST_BYTES_MAX = 1024 * 1024
/** Age keeps the id of a message that failed after its events only while it is among this many. */
const FAILED_IDS_MAX = 10_000

/**
 * Pure. The same calls bring it up to date as records are
 * acknowledged, and as they are read again.
 *
 * Invariants: an id is in `#answers` or in `#begun`, never in both; both are in arrival order.
 */
export class EntityState {
  state: unknown
  reminders: ReminderSet | undefined
  /** It has had neither an event nor a reminder since a deletion. */
  isDeleted = false
  /** When a deleted entity forgets its subscriptions' records too. See `keepDeletedMs`. */
  expiresMs: number | undefined
  /** Lets `store` leave out the ids that have expired since the last answer. */
  idLimits: IdLimits | undefined
  #answers: RememberedAnswers | undefined
  #begun: Map<MessageId, Begun> | undefined
  /** By source: the records that have led to an event. */
  #sources: Map<string, SourceMark[]> | undefined

  constructor(state: unknown) {
    this.state = state
  }

  /** `version` is the record's. Throws what `restore` and `migrated` throw. */
  static restore(value: unknown, done: Uint8Array | undefined, options: AnyOptions, version = 1): EntityState {
    const restore = (stored: unknown): unknown => (options.restore ?? same)(migrated(options, 'state', stored, version))
    const convert = (events: Uint8Array[]): Uint8Array[] =>
      version === (options.version ?? 1)
        ? events
        : events.map((bytes) => encodeValue(migrated(options, 'event', unpack(bytes), version)))
    const memory = new EntityState(restore(value))
    if (done === undefined) return memory
    const { answers, begun, sources } = unpack(done) as StoredDone
    memory.#answers = new RememberedAnswers(answers)
    memory.#sources = new Map(sources.map(([source, offset, marks]) => [source, marks ?? withRecord([], { offset })]))
    memory.#begun = new Map(
      begun.map(([id, timeMs, before, events, of]) => {
        const past = before &&
          events && { before: restore(unpack(before)), events: convert(events), of: of ?? events.length }
        return [id, { timeMs, past }]
      }),
    )
    return memory
  }

  /** The value and the header `done` of its record. Throws what `snapshot` throws, and where the state cannot be stored. */
  store({ snapshot = same }: AnyOptions, keyBytes: number, nowMs: number): { value: Uint8Array; done?: Uint8Array } {
    if (this.idLimits !== undefined) this.#answers?.forgetOld(this.idLimits, nowMs)
    if (!this.#answers?.size && !this.#begun?.size && !this.#sources?.size)
      return { value: encodeInPool(snapshot(this.state), keyBytes) }
    const stored: StoredDone = { answers: this.#answers?.store() ?? [], begun: [], sources: [] }
    for (const [source, marks] of this.#sources ?? [])
      stored.sources.push([source, Math.max(...marks.map(([offset]) => offset)), marks])
    let bytesLeft = PAST_BYTES_MAX
    for (const [id, { timeMs, past }] of this.#begun ?? []) {
      const isOld = nowMs - timeMs > BEGUN_MS
      if (isOld && typeof id === 'number') continue
      const before = past === undefined || isOld || bytesLeft < 0 ? undefined : encodeValue(snapshot(past.before))
      bytesLeft -= before?.length ?? 0
      stored.begun.push(before === undefined ? [id, timeMs] : [id, timeMs, before, past!.events, past!.of])
    }
    // It has no `Map`, and the search for one would take most of the time.
    const done = CODECS.msgpack.encode(stored)
    return { value: encodeInPool(snapshot(this.state), keyBytes + done.length), done }
  }

  /**
   * A deletion is durable. What tells redelivered records and inbox messages from new ones stays. `inboxMs` is the deletion's time if
   * the log is shared: an inbox message that has an id is known only by that, and its sender may be about to resend it.
   */
  forget(initial: unknown, inboxMs?: number): void {
    this.state = initial
    this.isDeleted = true
    this.reminders = undefined
    this.#answers = undefined
    for (const [id, begun] of this.#begun ?? []) {
      const mayBeResent = typeof id === 'number' || (inboxMs !== undefined && inboxMs - begun.timeMs < RESENT_ID_MS)
      if (mayBeResent) begun.past = undefined
      else this.#begun!.delete(id)
    }
  }

  /** When it has to be looked at next, for a reminder that is not busy or for its expiry. Infinite: never. */
  dueMs(busy?: { has(name: string): boolean }): number {
    return this.reminders?.next(busy)?.dueMs ?? this.expiresMs ?? Number.POSITIVE_INFINITY
  }

  /** Returns whether it has expired now. Its next state is then a tombstone. */
  maybeExpire(nowMs: number): boolean {
    if (this.expiresMs === undefined || nowMs < this.expiresMs) return false
    this.expiresMs = undefined
    this.#sources = undefined
    this.#answers = undefined
    for (const [id, { timeMs }] of this.#begun ?? []) if (nowMs - timeMs > BEGUN_MS) this.#begun!.delete(id)
    return true
  }

  answerOf(id: MessageId): Uint8Array | undefined {
    return typeof id === 'string' ? this.#answers?.get(id) : undefined
  }

  begunOf(id: MessageId): Begun | undefined {
    return this.#begun?.get(id)
  }

  hasRecord(source: string, position: SourcePosition): boolean {
    return isCovered(this.#sources?.get(source) ?? [], position)
  }

  /** Events are durable, and `state` is the one after them. A control record has none. Without `timeMs` they are new. */
  noteEvents(headers: EventHeaders, events: readonly Uint8Array[], state: unknown, timeMs?: number): void {
    const { id, of, source } = headers
    const before = this.state
    this.state = state
    if (headers.deleted === undefined) this.isDeleted = false
    this.expiresMs = undefined
    if (headers.reminders !== undefined) {
      this.reminders ??= new ReminderSet()
      this.reminders.apply(headers.reminders)
    }
    if (source !== undefined) {
      this.#sources ??= new Map()
      const marks = this.#sources.get(source)
      if (marks === undefined || !maybeAdvance(marks, headers as SourcePosition))
        this.#sources.set(source, withRecord(marks ?? [], headers as SourcePosition))
    }
    if (id === undefined) return
    // It was forgotten, and has been done a second time since.
    if (typeof id === 'string') this.#answers?.delete(id)
    this.#begun ??= new Map()
    const begun = this.#begun.get(id)
    if (begun === undefined) {
      const past = of === undefined ? undefined : { before, events: events.slice(), of }
      this.#begun.set(id, { timeMs: timeMs ?? Date.now(), past })
    } else if (begun.past !== undefined && begun.past.events.length < begun.past.of) begun.past.events.push(...events)
    else begun.past = undefined
  }

  /**
   * An answer is durable. A message with a number is never resent after that, because its sender reads the answer first. Returns
   * whether this has changed anything.
   */
  noteAnswer(id: MessageId, answer: Uint8Array | undefined, limits: IdLimits, timeMs: number): boolean {
    const wasBegun = this.#begun?.delete(id) ?? false
    if (typeof id === 'number') return wasBegun
    this.expiresMs = undefined
    this.#answers ??= new RememberedAnswers()
    this.#answers.add(id, answer!, limits, timeMs)
    return true
  }

  /** The message has failed, so there is no answer to be found. Its events stay, if it has any. */
  noteFailure(id: MessageId, { idsMax, idsMs }: IdLimits): void {
    const begun = this.#begun?.get(id)
    if (begun === undefined) return
    begun.past = undefined
    const failed = [...this.#begun!].filter(([other, { past }]) => typeof other === 'string' && past === undefined)
    for (const [index, [oldest, { timeMs }]] of failed.slice(0, -idsMax).entries()) {
      const isYoung = idsMs > 0 && begun.timeMs - timeMs < idsMs && failed.length - index <= FAILED_IDS_MAX
      if (!isYoung) this.#begun!.delete(oldest)
    }
  }
}

function same(value: unknown): unknown {
  return value
}
