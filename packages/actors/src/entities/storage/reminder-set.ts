// The durable reminders of one entity, and their stored form. Pure.

import { backoffMs } from '@walrus-log/core'
import type { ReminderTime } from '../../journal/journal-store.js'
import { unpack } from '../../log/values/msgpack.js'
import { encodeValue } from '../entity-type.js'

/**
 * The stored form of a reminder. `everyMs` is 0 unless it is periodic. `failures`, `retryMs` and `error` are set once its handler has
 * failed; `runReminder` also sets `retryMs`. Earlier releases ignore `flags` and `error`.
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

/** Sets a reminder, or removes it by name. Applying a command's changes twice is harmless, so each of its events carries all of them. */
export type ReminderChange = Reminder | readonly [name: string]

/** A reminder that has been set and has not completed. */
export interface PendingReminder {
  /** The name that was passed to `remind`. */
  name: string
  /** The time of its next attempt, in milliseconds since 1970. */
  at: number
  /** When it was originally due. Present only while that differs from `at`: after a failure, or after `runReminder`. */
  dueAt?: number
  /** Its period in milliseconds, if it is periodic. */
  everyMs?: number
  /** The handler that it calls. */
  method: string
  /** The handler's arguments. */
  args: unknown[]
  /** The number of consecutive failures of its handler. */
  failures?: number
  /** The last failure and its cause, limited to 500 bytes. */
  error?: string
}

/** The delay after a handler's first failure. It doubles with each further failure. */
const RETRY_MS = 1_000
const RETRY_MS_MAX = 60_000
/** The delay after a crash. It is long because each attempt may restart all entities of the thread. */
const CRASHED_RETRY_MS = 3_600_000

export const isReminder = (change: ReminderChange): change is Reminder => change.length > 1

export const dueMsOf = (reminder: Reminder): number => reminder[6] ?? reminder[1]

export const isFailing = (reminder: Reminder | undefined): boolean => reminder?.[5] != null

export const hasCrashed = (reminder: Reminder): boolean => ((reminder[7] ?? 0) & CRASHED) !== 0

export const retryPauseMs = (failures: number): number => backoffMs(failures - 1, RETRY_MS, RETRY_MS_MAX)

/** The approximate stored size of a change. The error text is excluded, so that a failure cannot make a later `remind` throw. */
export function bytesOf(change: ReminderChange | undefined): number {
  return change !== undefined && isReminder(change) ? 32 + change[0].length + change[3].length + change[4].length : 0
}

export function newReminder(
  name: string,
  { atMs, everyMs }: ReminderTime,
  method: string,
  args: Uint8Array,
  nowMs: number,
): Reminder {
  if (everyMs === 0 || atMs > nowMs + everyMs) return [name, atMs, everyMs, method, args]
  return [name, atMs, everyMs, method, args, undefined, undefined, WITHIN_PERIOD]
}

/** Removes a handled reminder or, if it is periodic, moves it to its next future time. Missed periods thus fire only once in total. */
export function afterSuccess(reminder: Reminder, nowMs: number): ReminderChange {
  const [name, atMs, everyMs, method, args] = reminder
  if (everyMs === 0) return [name]
  // The reminder ran early, so its next call is more than a period away. Omit `WITHIN_PERIOD`, so that this is not seen as clock skew.
  if (dueMsOf(reminder) < atMs && nowMs < atMs) return [name, atMs + everyMs, everyMs, method, args]
  const periods = Math.max(Math.floor((nowMs - atMs) / everyMs), 0) + 1
  return [name, atMs + periods * everyMs, everyMs, method, args, undefined, undefined, WITHIN_PERIOD]
}

export function afterFailure(reminder: Reminder, nowMs: number, isCrash = false, error?: string): Reminder {
  const [name, atMs, everyMs, method, args, before, , flags = 0] = reminder
  const failures = (before ?? 0) + 1
  const retryMs =
    Math.max(nowMs, Math.min(atMs, dueMsOf(reminder))) + (isCrash ? CRASHED_RETRY_MS : retryPauseMs(failures))
  return [name, atMs, everyMs, method, args, failures, retryMs, isCrash ? flags | CRASHED : flags & ~CRASHED, error]
}

/** Moves the next attempt to now. `atMs` is unchanged, so a periodic reminder keeps its phase. Returns undefined if it is already due. */
export function madeDue(reminder: Reminder, nowMs: number): Reminder | undefined {
  const [name, atMs, everyMs, method, args, failures, , flags = 0, error] = reminder
  return dueMsOf(reminder) <= nowMs ? undefined : [name, atMs, everyMs, method, args, failures, nowMs, flags, error]
}

export function pendingOf(reminder: Reminder): PendingReminder {
  const [name, atMs, everyMs, method, args, failures, , , error] = reminder
  const at = dueMsOf(reminder)
  return {
    name,
    at,
    ...(atMs !== at && { dueAt: atMs }),
    method,
    args: unpack(args) as unknown[],
    ...(everyMs > 0 && { everyMs }),
    ...(failures != null && { failures }),
    ...(error != null && { error }),
  }
}

/** Moves a due time or retry time earlier if it must have been set while the clock was ahead. A periodic reminder keeps its phase. */
function corrected(reminder: Reminder, nowMs: number): Reminder {
  if (reminder.length <= 5) return reminder
  const [name, atMs, everyMs, method, args, failures, retryMs, flags = 0, error] = reminder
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
  ]
}

export const packChanges = (changes: readonly ReminderChange[]): Uint8Array => encodeValue(changes)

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
    for (const change of unpackChanges(packed)) {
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
