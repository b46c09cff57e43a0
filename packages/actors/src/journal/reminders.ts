// `remind` and `cancelReminder`, as commands call them: their types, and the checks of what they are given. The journal of an entity stores
// the result (`entities/entity-reminders.ts`).

import { invalidOption, isDate, WalrusError } from '@walrus-log/core'
import { thisClock } from '../runtime/due-alarm.js'
import { checkNames, checkShortText } from '../system/kernel/checks.js'
import type { Tells } from '../system/kernel/ref.js'
import { defineFace } from '../system/kernel/ref-methods.js'
import type { Cause, ReminderStore, ReminderTime } from './journal-store.js'

/** When a reminder is due. Give `afterMs` or `at`, `everyMs`, or `everyMs` with one of the other two for its first call. */
export interface ReminderOptions {
  /** So many milliseconds from now. */
  afterMs?: number | undefined
  /** A date, or milliseconds since 1970. If it has passed, the reminder is due at once. */
  at?: Date | number | undefined
  /** Repeats the reminder with this period, until it is cancelled. Calls that were missed during an outage become one. */
  everyMs?: number | undefined
}

/** The reminders of an entity, as its commands use them. Its functions need no `this`. */
export interface Reminders<P> {
  /**
   * Stores a message that the entity gets when it is due, even if it is passivated or its process has crashed by then:
   * `remind('expiry', { afterMs: 900_000 }).release(count)`. It replaces the reminder of that name, is stored atomically
   * with the command's events, and is dropped if the command fails. Throws `INVALID_ARGUMENT` in an actor that is no entity.
   */
  remind(name: string, options: ReminderOptions): Tells<P, void>
  /** Removes the reminder of that name, if there is one, atomically with the command's events. */
  cancelReminder(name: string): void
}

/** What the two functions need of their incarnation. */
export interface ReminderScope {
  readonly isOver: boolean
  /** Undefined for an actor that is no entity. From the first call on, each message is a cause. */
  useReminders(): ReminderStore | undefined
  causeNow(): Cause | undefined
}

/** Makes each function when it is taken, so that entities without reminders pay nothing for them. */
export class ReminderCalls implements Reminders<object> {
  readonly #scope: ReminderScope

  constructor(scope: ReminderScope) {
    this.#scope = scope
  }

  get remind(): Reminders<object>['remind'] {
    const scope = this.#scope
    scope.useReminders()
    return (name, options) => {
      storeOf(scope, 'remind', name)
      return makeMessages(scope, { name, time: timeOf(options) })
    }
  }

  get cancelReminder(): Reminders<object>['cancelReminder'] {
    const scope = this.#scope
    scope.useReminders()
    return (name) => storeOf(scope, 'cancelReminder', name).cancel(scope.causeNow(), name)
  }
}

const makeMessages = defineFace<ReminderScope, { name: string; time: ReminderTime }>(
  (scope, { name, time }, method) =>
    (...args) =>
      storeOf(scope, 'remind', name).set(scope.causeNow(), name, time, method, args),
  () => {
    throw new WalrusError('INVALID_ARGUMENT', "a reminder has no 'with'; pass its options to remind")
  },
  { keepsMethods: false },
)

function storeOf(scope: ReminderScope, what: string, name: string): ReminderStore {
  const store = scope.useReminders()
  if (store === undefined) {
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `${what} works only in entities; run this definition with walrus.entities, or use topic.schedule`,
      { field: what },
    )
  }
  if (scope.isOver)
    throw new WalrusError('ACTOR_STOPPED', `${what} was called after its entity had ended; call it in a command`)
  checkShortText(what, 'name', name)
  if (!name.isWellFormed()) throw invalidOption('name', 'a string without lone surrogates', name, what)
  return store
}

const OPTIONS = ['afterMs', 'at', 'everyMs']
/** The last date that a `Date` holds. */
const DATE_MS_MAX = 8.64e15

function timeOf(options: ReminderOptions): ReminderTime {
  checkNames('remind', options, OPTIONS)
  const { afterMs, at, everyMs } = options
  if (at === undefined ? (afterMs ?? everyMs) === undefined : afterMs !== undefined)
    throw new WalrusError(
      'INVALID_ARGUMENT',
      'a reminder needs one due time; pass either { afterMs } or { at }, or { everyMs }',
      { field: 'options' },
    )
  const nowMs = thisClock.dateMs()
  const periodMs = everyMs === undefined ? 0 : wholeMs('everyMs', everyMs, 1, DATE_MS_MAX - nowMs)
  if (at !== undefined)
    return { atMs: wholeMs('at', isDate(at) ? at.getTime() : at, 0, DATE_MS_MAX), everyMs: periodMs }
  const delayMs = afterMs === undefined ? periodMs : wholeMs('afterMs', afterMs, 0, DATE_MS_MAX - nowMs)
  return { atMs: nowMs + delayMs, everyMs: periodMs }
}

/** Rounds up, because a reminder is never early. */
function wholeMs(field: string, value: unknown, min: number, max: number): number {
  if (typeof value === 'number' && value >= min && value <= max) return Math.ceil(value)
  const wanted =
    field === 'at' ? 'a date, or milliseconds since 1970' : `a finite number of milliseconds from ${min} on`
  throw invalidOption(field, wanted, value, 'remind')
}
