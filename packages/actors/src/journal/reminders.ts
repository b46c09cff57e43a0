// The types and argument checks of `remind` and `cancelReminder`. The entity's journal stores the result (`entities/entity-reminders.ts`).

import { invalidOption, type Time, timeMsOf, WalrusError } from '@walrus-log/core'
import { checkCalendar, checkTimeOptions, DATE_MS_MAX, periodicStart, TIME_ZONE_DEFAULT } from '../runtime/calendar.js'
import { thisClock } from '../runtime/due-alarm.js'
import { checkNames, checkShortText } from '../system/kernel/checks.js'
import type { Tells } from '../system/kernel/ref.js'
import { defineMethodProxy } from '../system/kernel/ref-methods.js'
import type { CurrentReminder, EventCause, ReminderStore, ReminderTime } from './journal-store.js'

/** When a reminder is due. Pass `at`, `afterMs`, `cron` or `everyMs`. With one of the last two, `at` or `afterMs` sets the start. */
export interface ReminderOptions {
  /** The delay from now, in milliseconds. Default: none. */
  afterMs?: number | undefined
  /** A date, or milliseconds since 1970. If it has passed, the reminder is due at once. Default: none. */
  at?: Time | number | undefined
  /**
   * Repeats the reminder with this period, in milliseconds and at least 1, until it is cancelled. Without `at` or `afterMs`, the first call
   * is one period from now. Default: none.
   */
  everyMs?: number | undefined
  /**
   * Repeats the reminder at the times of this cron expression, until it is cancelled. It has five fields, or six with seconds first.
   * Default: none.
   */
  cron?: string | undefined
  /** The IANA time zone of `cron`, such as `'Europe/Berlin'`. Default: UTC. */
  timeZone?: string | undefined
  /** Whether the calls that were missed during an outage run as `'one'`, or `'each'` of them runs. Default: `'one'`. */
  missed?: 'one' | 'each' | undefined
}

/** The reminder API that an entity's commands use. Its functions can be called without `this`. */
export interface Reminders<P> {
  /**
   * Stores a message that the entity receives when it is due, even if the entity is passivated or its process has crashed by then:
   * `remind('expiry', { afterMs: 900_000 }).release(count)`. It replaces any reminder with the same name, is stored atomically with the
   * command's events, and is dropped if the command fails. The name has 1 to 200 characters. Throws `INVALID_ARGUMENT` for an invalid name
   * or time, and in an actor that is not an entity.
   */
  remind(name: string, options: ReminderOptions): Tells<P, void>
  /** Removes the reminder of that name, if there is one, atomically with the command's events. */
  cancelReminder(name: string): void
  /** The reminder that called the running handler, with its nominal time. Undefined if the handler was called in any other way. */
  currentReminder(): CurrentReminder | undefined
}

/** The incarnation, as seen by `remind` and `cancelReminder`. */
export interface ReminderScope {
  readonly isOver: boolean
  /** Returns undefined if the actor is not an entity. After the first call, every message has a `EventCause`. */
  useReminders(): ReminderStore | undefined
  causeNow(): EventCause | undefined
}

/** Creates each function on access, so that entities without reminders pay nothing for them. */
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

  get currentReminder(): Reminders<object>['currentReminder'] {
    const scope = this.#scope
    return () => scope.useReminders()?.current(scope.causeNow())
  }
}

const makeMessages = defineMethodProxy<ReminderScope, { name: string; time: ReminderTime }>(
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

const OPTIONS = ['afterMs', 'at', 'everyMs', 'cron', 'timeZone', 'missed']

function timeOf(options: ReminderOptions): ReminderTime {
  checkNames('remind', options, OPTIONS)
  const { afterMs, at, everyMs, cron, timeZone = TIME_ZONE_DEFAULT, missed = 'one' } = options
  checkTimeOptions(options, 'a reminder', 'options')
  if (missed !== 'one' && missed !== 'each') throw invalidOption('missed', "'one' or 'each'", missed, 'remind')
  const nowMs = thisClock.dateMs()
  const periodMs = everyMs === undefined ? 0 : wholeMs('everyMs', everyMs, 1, DATE_MS_MAX - nowMs)
  const atMs = at === undefined ? null : wholeMs('at', timeMsOf(at) ?? (at as number), 0, DATE_MS_MAX)
  const fromMs =
    atMs ?? nowMs + (afterMs === undefined ? periodMs : wholeMs('afterMs', afterMs, 0, DATE_MS_MAX - nowMs))
  if (cron === undefined && missed === 'one') return { atMs: fromMs, everyMs: periodMs }
  const startMs =
    cron === undefined
      ? periodicStart(fromMs, periodMs, nowMs)
      : checkCalendar(cron, timeZone, Math.max(fromMs - 1, nowMs), 'remind')
  return { atMs: startMs, everyMs: periodMs, calendar: { cron: cron ?? null, timeZone, missed, atMs, startMs } }
}

/** Rounds up, because a reminder must never fire early. */
function wholeMs(field: string, value: unknown, min: number, max: number): number {
  if (typeof value === 'number' && value >= min && value <= max) return Math.ceil(value)
  const wanted =
    field === 'at' ? 'a date, or milliseconds since 1970' : `a finite number of milliseconds, at least ${min}`
  throw invalidOption(field, wanted, value, 'remind')
}
