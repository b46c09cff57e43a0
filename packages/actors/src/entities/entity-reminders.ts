// The reminders of one active entity. Tracks each change until it is durable, and each firing until its outcome is written.
//
// A change is stored in the headers of its command's events, or in a control record if there are no events. The removal of a reminder that
// has fired is stored in the same way, so a reminder's events take effect exactly once.

import { WalrusError } from '@walrus-log/core'
import type {
  CommandEvents,
  CurrentReminder,
  EventCause,
  ReminderStore,
  ReminderTime,
} from '../journal/journal-store.js'
import { unpack } from '../log/values/msgpack.js'
import { thisClock } from '../runtime/due-alarm.js'
import { bytesOfCopied } from '../system/kernel/envelope.js'
import { unsendableError } from '../system/kernel/errors.js'
import type { KernelParts } from '../system/kernel/parts.js'
import { failureText } from './entity-errors.js'
import { encodeKept } from './entity-type.js'
import { type Handling, headersOf } from './handling.js'
import { interruptedError } from './interruptions.js'
import { EntityMessage } from './routing/messages.js'
import type { EventHeaders } from './storage/entity-state.js'
import type { KeyEntry } from './storage/entry.js'
import type { PartitionStore } from './storage/partition-store.js'
import {
  afterFailure,
  afterOccurrence,
  afterSuccess,
  bytesOf,
  calendarOf,
  currentOf,
  dueMsOf,
  isRecurring,
  isReminder,
  isSameOccurrence,
  isSameRecurring,
  latestDueOf,
  newReminder,
  packChanges,
  type Reminder,
  type ReminderChange,
  replaceReminder,
} from './storage/reminder-set.js'

/** Limits per entity. Every stored state contains all of the entity's reminders. */
const REMINDERS_MAX = 1_000
const REMINDERS_BYTES_MAX = 1024 * 1024

/** A due reminder, as a message without a sender. */
export class DueReminder extends EntityMessage {
  override readonly call = undefined
  readonly reminder: Reminder
  /** `error` is set if the handler failed. */
  readonly onOver: (firing: DueReminder, error: Error | undefined) => void
  /** True once the reminder's removal or next due time has been written, or the firing has turned out to be obsolete. */
  isSpent = false
  /** True if it was obsolete, so that its handler was not called. */
  isSkipped = false
  readonly #firedMs = thisClock.dateMs()
  #latestDueMs: number | undefined

  constructor(key: string, reminder: Reminder, onOver: DueReminder['onOver']) {
    const [, , , method, args] = reminder
    super(key, method, unpack(args) as unknown[], undefined, bytesOfCopied(args.length), undefined, 0)
    this.reminder = reminder
    this.onOver = onOver
  }

  get name(): string {
    return this.reminder[0]
  }

  /** See `latestDueOf`. */
  get latestDueMs(): number {
    this.#latestDueMs ??= latestDueOf(this.reminder, this.#firedMs)
    return this.#latestDueMs
  }
}

interface RemindedEntity {
  readonly entry: KeyEntry
  readonly isStarting: boolean
  /** Set once this incarnation may no longer append events. */
  readonly refusal: Error | undefined
}

interface EntityShard {
  readonly store: PartitionStore
  readonly kernel: KernelParts
  readonly isDraining: boolean
}

interface Held {
  readonly cause: EventCause | undefined
  readonly change: ReminderChange
}

/**
 * Owned by the entity.
 *
 * Invariants: `#held` is in call order, and writing a change drops earlier ones with the same name, so the last call wins; a name that
 * is held, being written or firing is busy, and does not fire.
 */
export class EntityReminders implements ReminderStore {
  readonly #entity: RemindedEntity
  readonly #store: PartitionStore
  readonly #kernel: KernelParts
  readonly #shard: EntityShard
  #held: Held[] = []
  /** The latest change in flight to the log, by name. */
  readonly #writing = new Map<string, ReminderChange>()
  readonly #firing = new Set<string>()
  #controlRecords = 0
  /** Set if a control record may not have been stored, in which case the shard has failed. */
  #lost: Error | undefined

  constructor(entity: RemindedEntity, shard: EntityShard) {
    const { store, kernel } = shard
    this.#shard = shard
    this.#entity = entity
    this.#kernel = kernel
    this.#store = store
    entity.entry.busyReminders = this
  }

  /** Whether a reminder is busy. */
  has(name: string): boolean {
    return this.#firing.has(name) || this.#writing.has(name) || this.#held.some(({ change }) => change[0] === name)
  }

  isFiring(name: string): boolean {
    return this.#firing.has(name)
  }

  isStoring(name: string): boolean {
    return this.#writing.has(name)
  }

  /** Whether any changes are being written that no `persist` call is waiting for. */
  get isWriting(): boolean {
    return this.#controlRecords > 0 || this.#lost !== undefined
  }

  set(cause: EventCause | undefined, name: string, time: ReminderTime, method: string, args: unknown[]): void {
    const reminder = newReminder(name, time, method, encodeKept(args), thisClock.dateMs())
    if (this.#isRedundant(reminder)) return
    this.#checkRoom(reminder)
    this.#hold(cause, reminder)
  }

  /** Whether to keep the existing reminder. Otherwise `onStart`, or a stream of commands, would keep postponing it. */
  #isRedundant(reminder: Reminder): boolean {
    const [name] = reminder
    if (calendarOf(reminder) === undefined)
      return this.#entity.isStarting && isSameRecurring(this.#decided(name), reminder)
    // A held change may still be written or dropped, so both outcomes must be the same.
    const isSame = ({ change }: Held): boolean => change[0] !== name || isSameRecurring(change, reminder)
    return isSameRecurring(this.#written(name), reminder) && this.#held.every(isSame)
  }

  cancel(cause: EventCause | undefined, name: string): void {
    if (this.#stored(name) !== undefined || this.has(name)) this.#hold(cause, [name])
  }

  commit(cause: EventCause | undefined): void {
    if (this.#holdsFor(cause)) this.#flush(cause, true)
  }

  abort(cause: EventCause | undefined, isDropped?: (name: string) => boolean): void {
    if (!this.#holdsFor(cause)) return
    this.#held = this.#held.filter((held) => held.cause !== cause || isDropped?.(held.change[0]) === false)
    this.#store.entries.trackReminders(this.#entity.entry)
  }

  isObsolete(cause: EventCause | undefined): boolean {
    const firing = firingOf(cause)
    if (firing === undefined) return false
    // The clock may have gone backwards in the meantime.
    const isEarly = dueMsOf(firing.reminder) > thisClock.dateMs()
    firing.isSpent = isEarly || this.#decided(firing.name) !== firing.reminder
    firing.isSkipped = firing.isSpent
    return firing.isSpent
  }

  current(cause: EventCause | undefined): CurrentReminder | undefined {
    const firing = firingOf(cause)
    return firing && { ...currentOf(firing.reminder), latestDueAt: firing.latestDueMs }
  }

  /** Called when the entity receives the message. */
  beginFiring({ name }: DueReminder): void {
    this.#firing.add(name)
  }

  /** Called when a handler has finished. Returns the error with which the message fails, if any. */
  finish(handling: Handling, error: Error | undefined): Error | undefined {
    // A handler does not count as failed just because its answer cannot be sent.
    const hasFailed = error !== undefined && (error as WalrusError).field !== 'answer'
    if (hasFailed) this.abort(handling)
    else if (this.#holdsFor(handling) || firingOf(handling)?.isSpent === false) {
      this.#flush(handling, false)
      return this.#entity.refusal ?? error
    }
    return error
  }

  /** Delays a handler's outcome until all earlier changes are durable. */
  afterWriting(
    { message, takesOriginal }: Handling,
    answer: unknown,
    error: Error | undefined,
    then: (answer: unknown, error: Error | undefined) => void,
  ): void {
    let [kept, refusal] = [answer, error]
    try {
      // Copy the answer now, because the handler's code may modify it before it is sent.
      if (takesOriginal && typeof answer === 'object') [kept] = this.#kernel.outbox.copy([answer], 'entity').args
    } catch (cause) {
      refusal = unsendableError(message.method, cause)
    }
    void this.#store
      .eventsSettled()
      .then(() => then(kept, refusal ?? (this.#lost && interruptedError(message.method, 'partition', this.#lost))))
  }

  /** Ends a firing. If the handler failed without storing a change, stores a backoff, which then survives a passivation or a crash. */
  endFiring(firing: DueReminder, error: Error | undefined, done: () => void): void {
    const end = (): void => {
      this.#firing.delete(firing.name)
      this.#store.entries.trackReminders(this.#entity.entry)
      firing.onOver(firing, (error as WalrusError | undefined)?.field === 'answer' ? undefined : error)
      done()
    }
    const latest = this.#written(firing.name)
    const isInherited = !firing.isSpent && isSameOccurrence(firing.reminder, latest)
    if (!isInherited && !this.#isPending(firing)) return end()
    const isCrash = (error as WalrusError | undefined)?.code === 'HANDLER_CRASHED'
    // The handler may have needed something that has already stopped, so the next shard fires the reminder again at once.
    if (error !== undefined && !isCrash && this.#shard.isDraining) return end()
    this.#writeAlone(
      [afterFailure(latest as Reminder, thisClock.dateMs(), isCrash, error && failureText(error))],
      undefined,
    )
    void this.#store.eventsSettled().then(end)
  }

  /** Returns the changes to store with the next record that `cause` writes. */
  changesOf(cause: EventCause | undefined): ReminderChange[] {
    const firing = firingOf(cause)
    if (firing === undefined && !this.#holdsFor(cause)) return []
    const nowMs = thisClock.dateMs()
    const changes = new Map<string, ReminderChange>()
    const handled = firing && this.#afterFiring(firing, nowMs)
    if (handled !== undefined) changes.set(handled[0], handled)
    // Continue from the earlier reminder only now, because an occurrence may have run since the call of `remind`.
    for (const { cause: own, change } of this.#held) {
      const [name] = change
      if (own === cause) changes.set(name, replaceReminder(changes.get(name) ?? this.#written(name), change, nowMs))
    }
    return [...changes.values()]
  }

  /** The change that records the success of a firing, if one is needed. */
  #afterFiring(firing: DueReminder, nowMs: number): ReminderChange | undefined {
    const { isSpent, name, reminder } = firing
    if (calendarOf(reminder) === undefined && this.#isPending(firing)) return afterSuccess(reminder, nowMs)
    // A replacement has inherited the running occurrence, so it has to move on too.
    const latest = this.#written(name)
    return isSpent || !isRecurring(reminder) || calendarOf(latest) === undefined
      ? undefined
      : afterOccurrence(latest as Reminder, reminder, firing.latestDueMs, nowMs)
  }

  /** Attaches these changes to a decision whose events are being appended. */
  attachChanges(decision: CommandEvents, changes: readonly ReminderChange[]): Pick<CommandEvents, 'state' | 'settle'> {
    const done = this.#noteWriting(decision.cause, changes)
    if (changes.length === 0) return decision
    const settle = (error: Error | undefined): void => {
      done()
      decision.settle(error)
    }
    return { state: decision.state, settle }
  }

  /** Returns a function to call once the record is durable or has failed. */
  #noteWriting(cause: EventCause | undefined, changes: readonly ReminderChange[]): () => void {
    const firing = firingOf(cause)
    if (firing !== undefined) firing.isSpent = true
    const written = new Set<string>()
    this.#held = this.#held
      .reverse()
      .filter((held) => (held.cause === cause ? !written.add(held.change[0]) : !written.has(held.change[0])))
      .reverse()
    return this.#markWriting(changes)
  }

  #markWriting(changes: readonly ReminderChange[]): () => void {
    for (const change of changes) this.#writing.set(change[0], change)
    return () => {
      for (const change of changes) if (this.#writing.get(change[0]) === change) this.#writing.delete(change[0])
      this.#store.entries.trackReminders(this.#entity.entry)
    }
  }

  #hold(cause: EventCause | undefined, change: ReminderChange): void {
    // A change without a cause (made after an `await` in a timer, say) is not committed by any message, so commit it in a microtask.
    if (cause === undefined && !this.#holdsFor(cause)) void Promise.resolve().then(() => this.commit(undefined))
    this.#held.push({ cause, change })
  }

  #holdsFor(cause: EventCause | undefined): boolean {
    return this.#held.length > 0 && this.#held.some((held) => held.cause === cause)
  }

  #flush(cause: EventCause | undefined, isAtOnce: boolean): void {
    if (this.#entity.refusal !== undefined) return this.abort(cause)
    const changes = this.changesOf(cause)
    if (changes.length === 0) return
    this.#entity.entry.deleteEventless((cause as Handling | undefined)?.message.call)
    this.#writeAlone(changes, causeHeaders(cause, { isAtOnce, events: [] }), this.#noteWriting(cause, changes))
  }

  #writeAlone(changes: ReminderChange[], headers: EventHeaders | undefined, done = this.#markWriting(changes)): void {
    this.#controlRecords++
    this.#store.appendControl(this.#entity.entry, { ...headers, reminders: packChanges(changes) }, (error) => {
      this.#lost ??= error
      this.#controlRecords--
      done()
    })
  }

  /** Whether the reminder that fired is still stored unchanged, with no change to it in flight. */
  #isPending({ isSpent, name, reminder }: DueReminder): boolean {
    return !isSpent && !this.#writing.has(name) && this.#stored(name) === reminder
  }

  #stored(name: string): Reminder | undefined {
    return this.#entity.entry.memory!.reminders?.get(name)
  }

  /** The latest change with this name that is durable or in flight. */
  #written(name: string): ReminderChange | undefined {
    return this.#writing.get(name) ?? this.#stored(name)
  }

  /** The latest change with this name, durable or not. */
  #decided(name: string): ReminderChange | undefined {
    const held = this.#held.findLast(({ change }) => change[0] === name)
    return held?.change ?? this.#written(name)
  }

  #checkRoom(reminder: Reminder): void {
    const stored = this.#entity.entry.memory!.reminders
    let count = stored?.size ?? 0
    let bytes = stored?.bytes ?? 0
    const changed = new Map(this.#writing)
    for (const { change } of this.#held) changed.set(change[0], change)
    for (const [name, change] of changed.set(reminder[0], reminder)) {
      const before = stored?.get(name)
      count += Number(isReminder(change)) - Number(before !== undefined)
      bytes += bytesOf(change) - bytesOf(before)
    }
    if (count <= REMINDERS_MAX && bytes <= REMINDERS_BYTES_MAX) return
    throw new WalrusError(
      'RECORD_TOO_LARGE',
      `with '${reminder[0]}' the entity would have ${count} reminders of ${bytes} bytes, and the limits are ${REMINDERS_MAX} and ${REMINDERS_BYTES_MAX}; cancel some, keep their data in the state, or use topic.schedule`,
    )
  }
}

/** The event headers that identify the message. Undefined if the message has no id; such a message is tracked only for its reminders. */
export function causeHeaders(
  cause: EventCause | undefined,
  decision: Pick<CommandEvents, 'isAtOnce' | 'events'>,
): EventHeaders | undefined {
  const handling = cause as Handling | undefined
  return handling?.id === undefined ? undefined : headersOf(handling, decision as CommandEvents)
}

function firingOf(cause: EventCause | undefined): DueReminder | undefined {
  const message = (cause as Handling | undefined)?.message
  return message instanceof DueReminder ? message : undefined
}
