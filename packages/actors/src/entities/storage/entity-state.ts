// The durable part of one entity: its state, and the messages and records that it has handled. Tracking these makes redelivery safe.

import { maxOf, pushAll } from '@walrus-log/core'
import type { AnyOptions } from '../../journal/journaled-options.js'
import { migrateStored, type VersionHeaders } from '../../journal/versions.js'
import { pack, unpack } from '../../log/values/msgpack.js'
import { encodeInPool, encodeValue } from '../entity-type.js'
import { OvertakenCalls, type StoredOvertaken } from './overtaken-calls.js'
import { type IdLimits, RememberedAnswers, type StoredAnswer } from './remembered-answers.js'
import { ReminderSet } from './reminder-set.js'
import { isCovered, maybeAdvance, type SourceMark, type SourcePosition, withRecord } from './source-offsets.js'

/** Identifies a message that may be redelivered: by a string that its sender chose, or by its number in the inbox. */
export type MessageId = string | number

/** The headers of an event, which identify its cause. */
export type EventHeaders = VersionHeaders & {
  id?: MessageId
  /** Set if the sender chose the id. See `storedMethod`. */
  method?: string
  /** The number of events that the handler persisted before its first `await`. Set only on those events. */
  of?: number
  /** On events caused by a subscription's record: the record's source and its `SourcePosition`. */
  source?: string
  offset?: number
  epoch?: number | undefined
  timeMs?: number | undefined
  /** The command's `ReminderChange`s, packed. */
  reminders?: Uint8Array
  /** On a deletion: answers below this offset are forgotten. */
  deleted?: number
  /** The numbers of earlier messages to the key that have neither an event nor a durable answer. See `overtaken-calls.ts`. */
  overtakes?: number[]
  /** Written only by 0.7.0: earlier messages, to any key of the partition, whose senders have confirmed their relayed answers. */
  confirmed?: number[]
}

export type AnswerHeaders = {
  /** The epoch of the shard that wrote the answer. The epoch increases each time the partition is opened. */
  epoch: number
  /** Set if the answer must be remembered for duplicates. */
  id?: string | undefined
  /** Set with `id`. See `storedMethod`. */
  method?: string | undefined
  /** The number of the inbox message that this record answers. */
  call?: number | undefined
  /** Set if the value is an error. */
  isRefusal?: true | undefined
  /** Written only for senders of 0.9.0, which otherwise never repeat a failed append. */
  dedups?: true | undefined
}

export type StateHeaders = VersionHeaders & {
  /** The state includes all events of its key below this offset. */
  at: number
  /** `StoredDone`, packed separately because opening a partition needs only `at`. */
  done?: Uint8Array
  /**
   * When the first reminder is due, or when a deleted entity expires. If a reminder is failing, this is no later than the time of the
   * write. This header comes first, so that opening a partition can find it without decoding the others.
   */
  due?: number
  reminders?: Uint8Array
  /** The entity is deleted, and the state is kept only for `done`. */
  deleted?: true
}

/** A message that has stored events but no stored answer. */
export interface PendingMessage {
  readonly timeMs: number
  method?: string | undefined
  /** The data needed to recompute the answer. Undefined if that is impossible. */
  past: { before: unknown; events: Uint8Array[]; of: number } | undefined
}

interface StoredDone {
  answers: StoredAnswer[]
  /** The id and the time, optionally followed by the previous state, the events so far, and their expected number. */
  begun: [MessageId, number, Uint8Array?, Uint8Array[]?, number?][]
  /** Earlier releases stored only the source and its highest offset. */
  sources: [string, number, SourceMark[]?][]
  overtaken?: StoredOvertaken
  /** The methods of the ids in `begun`. */
  methods?: [MessageId, string][]
}

/** Keeps the headers of an event within their bound. */
const METHOD_LENGTH_MAX = 100

/** The name of a method, as it is stored with a message's id. */
export const storedMethod = (method: string): string => method.slice(0, METHOD_LENGTH_MAX).toWellFormed()

/** How long a message with events but no answer is remembered. A sender that is still waiting after a crash resends it within this time. */
const BEGUN_MS = 24 * 3_600_000
/** Replaces `BEGUN_MS` for the ids of a deleted entity. It is shorter, because such an id may also belong to a message that failed. */
const RESENT_ID_MS = 10 * 60_000
/** Limit on the past states that are embedded in one state record. */
const PAST_BYTES_MAX = 1024 * 1024
/** Limit on the ids that are kept under `idsMs` for messages that failed after storing events. */
const FAILED_IDS_MAX = 10_000

/**
 * Pure. It is updated by the same calls when records are acknowledged and when they are replayed.
 *
 * Invariants: an id is in `#answers` or in `#begun`, never in both; both are in arrival order.
 */
export class EntityState {
  state: unknown
  reminders: ReminderSet | undefined
  /** True from a deletion until the next event or reminder. */
  isDeleted = false
  /** The time at which a deleted entity forgets which subscription records it has handled. See `keepDeletedMs`. */
  expiresMs: number | undefined
  /** Lets `store` leave out the ids that have expired since the last answer. */
  idLimits: IdLimits | undefined
  /** Undefined if there are none. */
  overtaken: OvertakenCalls | undefined
  #answers: RememberedAnswers | undefined
  #begun: Map<MessageId, PendingMessage> | undefined
  /** By source: the records that have produced an event. */
  #sources: Map<string, SourceMark[]> | undefined

  constructor(state: unknown) {
    this.state = state
  }

  /** `version` is the version of the stored record. Rethrows errors from `restore` and `migrateStored`. */
  static restore(value: unknown, done: Uint8Array | undefined, options: AnyOptions, version = 1): EntityState {
    const restore = (stored: unknown): unknown =>
      (options.restore ?? same)(migrateStored(options, 'state', stored, version))
    const convert = (events: Uint8Array[]): Uint8Array[] =>
      version === (options.version ?? 1)
        ? events
        : events.map((bytes) => encodeValue(migrateStored(options, 'event', unpack(bytes), version)))
    const memory = new EntityState(restore(value))
    if (done === undefined) return memory
    const { answers, begun, sources, overtaken, methods = [] } = unpack(done) as StoredDone
    memory.overtaken = overtaken && OvertakenCalls.restore(overtaken, (bytes) => restore(unpack(bytes)))
    memory.#answers = new RememberedAnswers(answers)
    memory.#sources = new Map(sources.map(([source, offset, marks]) => [source, marks ?? withRecord([], { offset })]))
    memory.#begun = new Map(
      begun.map(([id, timeMs, before, events, of]) => {
        const past = before &&
          events && { before: restore(unpack(before)), events: convert(events), of: of ?? events.length }
        return [id, { timeMs, past }]
      }),
    )
    for (const [id, method] of methods) memory.#begun.get(id)!.method = method
    return memory
  }

  /** Returns the value and the `done` header of a state record. Throws if `snapshot` throws or the state cannot be encoded. */
  store({ snapshot = same }: AnyOptions, keyBytes: number, nowMs: number): { value: Uint8Array; done?: Uint8Array } {
    if (this.idLimits !== undefined) this.#answers?.forgetOld(this.idLimits, nowMs)
    this.overtaken?.dropBefore(nowMs - BEGUN_MS)
    if (this.overtaken?.size === 0) this.overtaken = undefined
    if (!this.#answers?.size && !this.#begun?.size && !this.#sources?.size && this.overtaken === undefined)
      return { value: encodeInPool(snapshot(this.state), keyBytes) }
    const stored: StoredDone = { answers: this.#answers?.store() ?? [], begun: [], sources: [] }
    for (const [source, marks] of this.#sources ?? [])
      stored.sources.push([source, maxOf(marks.map(([offset]) => offset)), marks])
    let bytesLeft = PAST_BYTES_MAX
    const encodePast = (state: unknown): Uint8Array | undefined => {
      const bytes = bytesLeft < 0 ? undefined : encodeValue(snapshot(state))
      bytesLeft -= bytes?.length ?? 0
      return bytes
    }
    for (const [id, { timeMs, past, method }] of this.#begun ?? []) {
      const isOld = nowMs - timeMs > BEGUN_MS
      if (isOld && typeof id === 'number') continue
      const before = past === undefined || isOld ? undefined : encodePast(past.before)
      stored.begun.push(before === undefined ? [id, timeMs] : [id, timeMs, before, past!.events, past!.of])
      if (method === undefined) continue
      stored.methods ??= []
      stored.methods.push([id, method])
    }
    if (this.overtaken !== undefined) stored.overtaken = this.overtaken.store(encodePast)
    // Skip `encodeValue`: `stored` contains no `Map`, and searching for one would take most of the time.
    const done = pack(stored, 'value')
    return { value: encodeInPool(snapshot(this.state), keyBytes + done.length), done }
  }

  /**
   * Applies a durable deletion, but keeps what is needed to deduplicate subscription records and inbox messages. If the log is shared,
   * `inboxMs` is the time of the deletion. Recent ids are then kept, since a resent inbox message with an id is recognized only by that id.
   */
  forget(initial: unknown, inboxMs?: number): void {
    this.state = initial
    this.isDeleted = true
    this.reminders = undefined
    this.#answers = undefined
    this.overtaken?.dropStates()
    for (const [id, begun] of this.#begun ?? []) {
      const mayBeResent = typeof id === 'number' || (inboxMs !== undefined && inboxMs - begun.timeMs < RESENT_ID_MS)
      if (mayBeResent) begun.past = undefined
      else this.#begun!.delete(id)
    }
  }

  /** When the entity's next reminder is due, ignoring busy ones. If there is none, when the entity expires, or else infinity. */
  dueMs(busy?: { has(name: string): boolean }): number {
    return this.reminders?.next(busy)?.dueMs ?? this.expiresMs ?? Number.POSITIVE_INFINITY
  }

  /** Returns true if this call expired the deleted entity. Its next stored state is then a tombstone. */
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

  /** The method that has used the id. Undefined if none has, or if an earlier release stored the id. */
  methodOf(id: string): string | undefined {
    return this.#answers?.methodOf(id) ?? this.#begun?.get(id)?.method
  }

  begunOf(id: MessageId): PendingMessage | undefined {
    return this.#begun?.get(id)
  }

  hasRecord(source: string, position: SourcePosition): boolean {
    return isCovered(this.#sources?.get(source) ?? [], position)
  }

  /** Records durable events and the `state` after them. A control record has no events. `timeMs` is omitted for new events. */
  noteEvents(headers: EventHeaders, events: readonly Uint8Array[], state: unknown, timeMs?: number): void {
    const { id, method, of, source, overtakes } = headers
    const before = this.state
    this.state = state
    if (headers.deleted === undefined) this.isDeleted = false
    this.expiresMs = undefined
    if (overtakes?.length) {
      this.overtaken ??= new OvertakenCalls()
      this.overtaken.add(overtakes, before, timeMs ?? Date.now())
    }
    if (headers.reminders !== undefined) {
      this.overtaken?.noteReminders(headers.reminders)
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
    // If the id still has an answer, it had expired and the message was handled a second time, so drop the old answer.
    if (typeof id === 'string') this.#answers?.delete(id)
    this.#begun ??= new Map()
    const begun = this.#begun.get(id)
    if (begun === undefined) {
      const past = of === undefined ? undefined : { before, events: events.slice(), of }
      this.#begun.set(id, { timeMs: timeMs ?? Date.now(), past, method })
    } else if (begun.past !== undefined && begun.past.events.length < begun.past.of) pushAll(begun.past.events, events)
    else begun.past = undefined
  }

  /**
   * Records a durable answer, and returns whether anything changed. A message that is identified by its number is never resent afterwards,
   * because its sender reads the answer first.
   */
  noteAnswer(
    id: MessageId,
    answer: Uint8Array | undefined,
    limits: IdLimits,
    timeMs: number,
    method?: string,
  ): boolean {
    const wasBegun = this.#begun?.has(id) ?? false
    // Drop the map with its last entry, because deleting that entry would allocate a new table.
    if (wasBegun && this.#begun!.size === 1) this.#begun = undefined
    else this.#begun?.delete(id)
    if (typeof id === 'number') return this.#forgetOvertaken(id) || wasBegun
    this.expiresMs = undefined
    this.#answers ??= new RememberedAnswers()
    this.#answers.add(id, answer!, limits, timeMs, method)
    return true
  }

  #forgetOvertaken(call: number): boolean {
    if (!this.overtaken?.delete(call)) return false
    if (this.overtaken.size === 0) this.overtaken = undefined
    return true
  }

  /** Forgets those of the messages that are in `calls`. Returns whether there were any. */
  forgetCalls(calls: ReadonlySet<MessageId>): boolean {
    const size = this.#begun?.size
    for (const id of this.#begun?.keys() ?? []) if (calls.has(id)) this.#begun!.delete(id)
    return size !== this.#begun?.size
  }

  /** Records that the message failed, which means that its answer cannot be recomputed. Any events that it stored are kept. */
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
