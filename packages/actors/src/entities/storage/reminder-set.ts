// The durable reminders of one entity, and their stored form. Pure.

import { backoffMs, WalrusError } from '@walrus-log/core'
import type { CurrentReminder, ReminderCalendar, ReminderTime } from '../../journal/journal-store.js'
import { unpack } from '../../log/values/msgpack.js'
import { nextOccurrence, periodicStart, runAt } from '../../runtime/calendar.js'
import { encodeValue } from '../entity-type.js'

/**
 * The stored form of a reminder, unless it has a calendar (see `wrapped`). `everyMs` is 0 unless it has a period. `failures`, `retryMs` and
 * `error` are set once its handler has failed; `runReminder` also sets `retryMs`.
 *
 * Invariant: with a calendar, `lastMs < atMs`, and `lastMs` never decreases. So no nominal time runs twice, whatever the clock does.
 */
export type Reminder = readonly [
  name: string,
  atMs: number,
  everyMs: number,
  method: string,
  packedArgs: Uint8Array,
  failures?: number | undefined,
  retryMs?: number | undefined,
  flags?: number,
  error?: string | undefined,
  lastMs?: number | undefined,
  calendar?: ReminderCalendar | undefined,
]

/** Flag: `atMs` was at most one period away when it was computed. */
const WITHIN_PERIOD = 1
/** Flag: its handler has crashed the thread. */
const CRASHED = 2

/** If the clock goes back by less than this, reminders are only delayed. The clocks of a cluster's processes may differ by this much. */
export const SKEW_MS_MAX = 60_000

/** A reminder is overdue once its next attempt is more than this far in the past. */
export const OVERDUE_MS = 60_000

/** The method of the message that makes a reminder due. Like `DELETE_METHOD`, it is not a valid identifier. */
export const RUN_METHOD = 'walrus:run-reminder'

/** The stored method of a reminder with a calendar. No entity has it. */
const CALENDAR_METHOD = 'walrus:calendar'

/** Sets a reminder, or removes it by name. Applying a command's changes twice is harmless, so each of its events carries all of them. */
export type ReminderChange = Reminder | readonly [name: string]

/** A reminder that has been set and has not completed. */
export interface PendingReminder {
  /** The name that was passed to `remind`. */
  name: string
  /** The time of its next attempt, in milliseconds since 1970. */
  at: number
  /**
   * When it was originally due, in milliseconds since 1970. Present only while that differs from `at`: after a failure, or after
   * `runReminder`.
   */
  dueAt?: number
  /** Its period in milliseconds, if it is periodic. */
  everyMs?: number
  /** Its cron expression, if it has one. */
  cron?: string
  /** The time zone of `cron`. */
  timeZone?: string
  /** How it handles missed calls. Present exactly if it recurs. */
  missed?: 'one' | 'each'
  /** The nominal time of its last successful call, in milliseconds since 1970, if it has had one. An extra run does not change this. */
  lastAt?: number
  /** The handler that it calls. */
  method: string
  /** The handler's arguments. */
  args: unknown[]
  /** The number of consecutive failures of its handler. A reminder that has any is failing. */
  failures?: number
  /**
   * The last failure and its cause, limited to 500 bytes. It is stored in the log, even if it contains personal data. A success clears it.
   */
  error?: string
}

/** The delay after a handler's first failure. It doubles with each further failure. */
const RETRY_MS = 1_000
const RETRY_MS_MAX = 60_000
/** The delay after a crash. It is long because each attempt may restart all entities of the thread. */
const CRASHED_RETRY_MS = 3_600_000

export const isReminder = (change: ReminderChange): change is Reminder => change.length > 1

export const calendarOf = (change: ReminderChange | undefined): ReminderCalendar | undefined =>
  (change as Reminder | undefined)?.[10]

export const isRecurring = (reminder: Reminder): boolean => reminder[2] > 0 || calendarOf(reminder) !== undefined

export const dueMsOf = (reminder: Reminder): number => reminder[6] ?? reminder[1]

export const isFailing = (reminder: Reminder | undefined): boolean => reminder?.[5] != null

export const hasCrashed = (reminder: Reminder): boolean => ((reminder[7] ?? 0) & CRASHED) !== 0

export const retryPauseMs = (failures: number): number => backoffMs(failures - 1, RETRY_MS, RETRY_MS_MAX)

/** The approximate stored size of a change. The error text is excluded, so that a failure cannot make a later `remind` throw. */
export function bytesOf(change: ReminderChange | undefined): number {
  if (change === undefined || !isReminder(change)) return 0
  const calendar = calendarOf(change)
  const calendarBytes = calendar === undefined ? 0 : 128 + (calendar.cron?.length ?? 0) + calendar.timeZone.length
  return 32 + change[0].length + change[3].length + change[4].length + calendarBytes
}

export function newReminder(
  name: string,
  { atMs, everyMs, calendar }: ReminderTime,
  method: string,
  args: Uint8Array,
  nowMs: number,
): Reminder {
  if (calendar !== undefined) return onCalendar([name, atMs, everyMs, method, args], atMs, undefined, calendar)
  if (everyMs === 0 || atMs > nowMs + everyMs) return [name, atMs, everyMs, method, args]
  return [name, atMs, everyMs, method, args, undefined, undefined, WITHIN_PERIOD]
}

/** The reminder with these times, and without failures. It never has `WITHIN_PERIOD`, because a correction could repeat a nominal time. */
function onCalendar(
  reminder: Reminder,
  atMs: number,
  lastMs: number | undefined,
  calendar: ReminderCalendar,
): Reminder {
  const [name, , everyMs, method, args] = reminder
  return [name, atMs, everyMs, method, args, undefined, calendar.extraMs, 0, undefined, lastMs, calendar]
}

/** The first occurrence after `afterMs` of a reminder with a calendar. */
const nextOf = (reminder: Reminder, afterMs: number): number =>
  nextOccurrence({ ...calendarOf(reminder)!, everyMs: reminder[2] }, afterMs)

/** Set if this process cannot compute the reminder's next time. Its Node may be older than the time zone. */
export function calendarError(reminder: Reminder): Error | undefined {
  const calendar = calendarOf(reminder)
  try {
    if (calendar !== undefined) nextOf(reminder, calendar.startMs)
    return undefined
  } catch (cause) {
    const message = `this process cannot compute the times of '${calendar!.cron}' in ${calendar!.timeZone}; upgrade Node, or replace the reminder`
    return new WalrusError('INVALID_ARGUMENT', `${message} (${cause})`, { field: 'timeZone' })
  }
}

/** Whether both have a calendar, with the same times. A different `afterMs` does not count. */
function hasSameTimes(known: Reminder, given: Reminder): boolean {
  const [one, other] = [calendarOf(known), calendarOf(given)]
  if (one === undefined || other === undefined || known[2] !== given[2]) return false
  return one.cron === other.cron && one.timeZone === other.timeZone && one.atMs === other.atMs
}

/** Whether `given` recurs, and declares the same times and the same call as `known`. */
export function isSameRecurring(known: ReminderChange | undefined, given: Reminder): boolean {
  if (known === undefined || !isReminder(known) || calendarOf(known)?.missed !== calendarOf(given)?.missed) return false
  const isSame = calendarOf(given) === undefined ? given[2] > 0 && known[2] === given[2] : hasSameTimes(known, given)
  return isSame && known[3] === given[3] && Buffer.compare(known[4], given[4]) === 0
}

/** The result of `given` replacing `known`. A calendar continues from the recurring reminder that it replaces, so no occurrence is lost or repeated. */
export function replaceReminder(
  known: ReminderChange | undefined,
  given: ReminderChange,
  nowMs: number,
): ReminderChange {
  if (known === undefined || !isReminder(known) || !isRecurring(known) || calendarOf(given) === undefined) return given
  const next = continuing(known, given as Reminder, nowMs)
  if (!isFailing(known) || !isSameOccurrence(known, next)) return next
  // Keep the backoff. A failure restarts the entity, so an `onStart` that changes the arguments would otherwise retry without a pause.
  const [name, atMs, everyMs, method, args, , , , , ...rest] = next
  return [name, atMs, everyMs, method, args, known[5], known[6], (known[7] ?? 0) & CRASHED, known[8], ...rest]
}

function continuing(old: Reminder, fresh: Reminder, nowMs: number): Reminder {
  const [before, calendar] = [calendarOf(old), calendarOf(fresh)!]
  const [, atMs, everyMs] = old
  // Without a calendar, the last run may be from a clock that was ahead, and release 0.4.0 does not store it.
  const lastMs = old[9] != null && old[9] < atMs ? old[9] : undefined
  if (hasSameTimes(old, fresh)) return onCalendar(fresh, atMs, lastMs, { ...before!, missed: calendar.missed })
  const doneMs = lastMs ?? (before === undefined && atMs - everyMs < nowMs ? atMs - everyMs : undefined)
  const startMs = doneMs === undefined || doneMs < fresh[1] ? fresh[1] : nextOf(fresh, Math.max(doneMs, nowMs))
  return onCalendar(fresh, atMs <= nowMs ? Math.min(atMs, startMs) : startMs, lastMs, {
    ...before,
    ...calendar,
    startMs,
  })
}

/** Whether `latest` has a calendar, and its next run is the one that `earlier` was due for. */
export function isSameOccurrence(earlier: Reminder, latest: ReminderChange | undefined): boolean {
  return calendarOf(latest) !== undefined && currentOf(latest as Reminder).dueAt === currentOf(earlier).dueAt
}

export function currentOf(reminder: Reminder): Omit<CurrentReminder, 'latestDueAt'> {
  const extraMs = calendarOf(reminder)?.extraMs
  return { name: reminder[0], dueAt: extraMs ?? reminder[1], isExtra: extraMs !== undefined }
}

/** The latest nominal time that a call at `nowMs` stands for. Throws if `calendarError` is set. */
export function latestDueOf(reminder: Reminder, nowMs: number): number {
  const [{ dueAt, isExtra }, calendar, everyMs] = [currentOf(reminder), calendarOf(reminder), reminder[2]]
  if (isExtra || !isRecurring(reminder)) return dueAt
  return calendar === undefined
    ? periodicStart(dueAt, everyMs, nowMs)
    : runAt({ ...calendar, everyMs }, dueAt, nowMs)[0]
}

/**
 * Moves a reminder with a calendar past the occurrences up to `latestMs`, which have run. It may have replaced `fired` while the handler was
 * running.
 */
export function afterOccurrence(reminder: Reminder, fired: Reminder, latestMs: number, nowMs: number): Reminder {
  const { extraMs: _extraMs, ...calendar } = calendarOf(reminder)!
  const { dueAt, isExtra } = currentOf(fired)
  const atMs = reminder[1]
  if (isExtra) return onCalendar(reminder, atMs, reminder[9] ?? undefined, calendar)
  const nextMs = atMs > dueAt ? atMs : nextOf(reminder, calendar.missed === 'each' ? latestMs : Math.max(dueAt, nowMs))
  return onCalendar(reminder, nextMs, dueAt, calendar)
}

/** For a handled reminder without a calendar. Removes it or, if it is periodic, moves it to its next future time. */
export function afterSuccess(reminder: Reminder, nowMs: number): ReminderChange {
  const [name, atMs, everyMs, method, args] = reminder
  if (everyMs === 0) return [name]
  // The reminder ran early, so its next call is more than a period away. Omit `WITHIN_PERIOD`, so that this is not seen as clock skew.
  if (dueMsOf(reminder) < atMs && nowMs < atMs)
    return [name, atMs + everyMs, everyMs, method, args, undefined, undefined, 0, undefined, atMs]
  const periods = Math.max(Math.floor((nowMs - atMs) / everyMs), 0) + 1
  return [name, atMs + periods * everyMs, everyMs, method, args, undefined, undefined, WITHIN_PERIOD, undefined, atMs]
}

export function afterFailure(reminder: Reminder, nowMs: number, isCrash = false, error?: string): Reminder {
  const [name, atMs, everyMs, method, args, before, , flags = 0, , ...rest] = reminder
  const failures = (before ?? 0) + 1
  const retryMs =
    Math.max(nowMs, Math.min(atMs, dueMsOf(reminder))) + (isCrash ? CRASHED_RETRY_MS : retryPauseMs(failures))
  const flagsAfter = isCrash ? flags | CRASHED : flags & ~CRASHED
  return [name, atMs, everyMs, method, args, failures, retryMs, flagsAfter, error, ...rest]
}

/**
 * Moves the next attempt to now. `atMs` is unchanged, so a periodic reminder keeps its phase. With a calendar the attempt is an extra run,
 * unless it is a retry. Returns undefined if the reminder is already due.
 */
export function withAttemptNow(reminder: Reminder, nowMs: number): Reminder | undefined {
  const [name, atMs, everyMs, method, args, failures, , flags = 0, error, ...rest] = reminder
  if (dueMsOf(reminder) <= nowMs) return undefined
  const [lastMs, calendar] = rest
  if (calendar !== undefined && !isFailing(reminder))
    return onCalendar(reminder, atMs, lastMs, { ...calendar, extraMs: nowMs })
  return [name, atMs, everyMs, method, args, failures, nowMs, flags, error, ...rest]
}

export function pendingOf(reminder: Reminder): PendingReminder {
  const [name, atMs, everyMs, method, args, failures, , , error, lastMs, calendar] = reminder
  const at = dueMsOf(reminder)
  return {
    name,
    at,
    ...(atMs !== at && { dueAt: atMs }),
    method,
    args: unpack(args) as unknown[],
    ...(everyMs > 0 && { everyMs }),
    ...(calendar?.cron != null && { cron: calendar.cron, timeZone: calendar.timeZone }),
    ...(isRecurring(reminder) && { missed: calendar?.missed ?? 'one' }),
    ...(lastMs != null && { lastAt: lastMs }),
    ...(failures != null && { failures }),
    ...(error != null && { error }),
  }
}

/** Moves a due time or retry time earlier if it must have been set while the clock was ahead. A periodic reminder keeps its phase. */
function corrected(reminder: Reminder, nowMs: number): Reminder {
  if (reminder.length <= 5) return reminder
  const [name, atMs, everyMs, method, args, failures, retryMs, flags = 0, error, ...rest] = reminder
  const isAhead = (flags & WITHIN_PERIOD) !== 0 && atMs > nowMs + everyMs + SKEW_MS_MAX
  const rightMs = isAhead ? atMs - (Math.ceil((atMs - nowMs) / everyMs) - 1) * everyMs : atMs
  const pauseMsMax = hasCrashed(reminder) ? CRASHED_RETRY_MS : RETRY_MS_MAX
  const isRetryAhead = retryMs != null && retryMs > Math.max(nowMs, rightMs) + pauseMsMax + SKEW_MS_MAX
  if (!isAhead && !isRetryAhead) return reminder
  return [
    name,
    rightMs,
    everyMs,
    method,
    args,
    failures,
    isRetryAhead ? Math.max(nowMs, rightMs) : retryMs,
    flags,
    error,
    ...rest,
  ]
}

/**
 * Stores a reminder with a calendar as a call of a method that does not exist, with everything else in its arguments. An earlier release
 * would run any other form once and then drop the calendar. This form it keeps, as a failing reminder.
 */
function wrapped(change: ReminderChange): ReminderChange {
  if (calendarOf(change) === undefined) return change
  const [name, atMs, everyMs, method, args, failures, retryMs, flags = 0, error, ...rest] = change as Reminder
  return [name, atMs, everyMs, CALENDAR_METHOD, encodeValue([method, args, ...rest]), failures, retryMs, flags, error]
}

function unwrapped(change: ReminderChange): ReminderChange {
  if (!isReminder(change) || change[3] !== CALENDAR_METHOD) return change
  const [name, atMs, everyMs, , packed, failures, retryMs, flags = 0, error] = change
  const [method, args, lastMs, calendar] = unpack(packed) as [string, Uint8Array, number | undefined, ReminderCalendar]
  return [name, atMs, everyMs, method, args, failures, retryMs, flags, error, lastMs, calendar]
}

export const packChanges = (changes: readonly ReminderChange[]): Uint8Array => encodeValue(changes.map(wrapped))

const unpackChanges = (packed: Uint8Array): ReminderChange[] => unpack(packed) as ReminderChange[]

/**
 * The earliest due time among the reminders that these changes set, even if a later change removes it; infinity if they set none. A failing
 * reminder counts as due immediately, so that its key is loaded and counted when the partition is opened.
 */
export function earliestOf(packed: Uint8Array): number {
  let earliestMs = Number.POSITIVE_INFINITY
  for (const change of unpackChanges(packed))
    if (isReminder(change)) earliestMs = Math.min(earliestMs, isFailing(change) ? 0 : dueMsOf(change))
  return earliestMs
}

/** Invariants: `#byName` is in the order of setting; `bytes` sums `bytesOf` over it; `failing` counts its failing reminders. */
export class ReminderSet {
  bytes = 0
  failing = 0
  readonly #byName = new Map<string, Reminder>()

  /** Restores the set from a state's `reminders` header. */
  static restore(packed: Uint8Array | undefined): ReminderSet {
    const set = new ReminderSet()
    set.apply(packed)
    return set
  }

  get size(): number {
    return this.#byName.size
  }

  /** Returns the same object for as long as the reminder is unchanged. */
  get(name: string): Reminder | undefined {
    return this.#byName.get(name)
  }

  values(): Iterable<Reminder> {
    return this.#byName.values()
  }

  /** Applies an event's `reminders` header. */
  apply(packed: Uint8Array | undefined): void {
    if (packed === undefined) return
    for (const change of unpackChanges(packed).map(unwrapped)) {
      const before = this.#byName.get(change[0])
      this.bytes += bytesOf(change) - bytesOf(before)
      this.failing += Number(isReminder(change) && isFailing(change)) - Number(isFailing(before))
      this.#byName.delete(change[0])
      if (isReminder(change)) this.#byName.set(change[0], change)
    }
  }

  /** The earliest reminder that is not busy. */
  next(busy?: { has(name: string): boolean }): { reminder: Reminder; dueMs: number } | undefined {
    let first: Reminder | undefined
    for (const reminder of this.#byName.values())
      if ((first === undefined || dueMsOf(reminder) < dueMsOf(first)) && !busy?.has(reminder[0])) first = reminder
    return first && { reminder: first, dueMs: dueMsOf(first) }
  }

  /** Corrects times that were computed while the clock was ahead, except for busy reminders. Returns whether anything changed. */
  correct(nowMs: number, busy?: { has(name: string): boolean }): boolean {
    let isChanged = false
    for (const reminder of this.#byName.values()) {
      const right = corrected(reminder, nowMs)
      if (right === reminder || busy?.has(reminder[0])) continue
      this.#byName.set(reminder[0], right)
      isChanged = true
    }
    return isChanged
  }

  pack(): Uint8Array {
    return packChanges([...this.#byName.values()])
  }

  /** Sorted by due time. */
  list(): PendingReminder[] {
    return [...this.#byName.values()].map(pendingOf).sort((one, other) => one.at - other.at)
  }
}
