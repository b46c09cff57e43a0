// The times of recurring records and reminders: a period, or a cron expression in a time zone. Pure.
//
// croner matches local times only, as if they were UTC. This file maps them to instants, because croner's own rules for daylight saving time
// skip or repeat the times of any expression with a list or a step.

import { createRequire } from 'node:module'
import { invalidOption, shown, WalrusError } from '@walrus-log/core'
import type { Cron } from 'croner'

/** The latest time that a `Date` can represent. It also stands for "never". */
export const DATE_MS_MAX = 8.64e15
export const TIME_ZONE_DEFAULT = 'UTC'

/** The limit on the length of an expression, and of a zone's name. */
const TEXT_LENGTH_MAX = 256
/** croner stops at the year 9999. */
const MATCHED_MS_MAX = Date.UTC(9999, 0)
/** The 28 years from here have every kind of year. Searching only them spares croner 400 years for an expression that never matches. */
const LAST_CYCLE_MS = Date.UTC(9971, 0)
/** Longer than any UTC offset, and shorter than half the time between two changes of a zone's offset. */
const DAY_MS = 86_400_000
/** With `missed: 'each'`, a longer backlog runs as one. It is more likely a wrong clock, such as a boot in 1970, than an outage. */
const CATCH_UP_PERIODS_MAX = 100_000
const CATCH_UP_MS_MAX = 366 * DAY_MS
/** A parsed expression takes about 80 kB. */
const CACHED_MAX = 64
/** Temporal also accepts offsets. ICU has abbreviations such as BST, which it takes for Bangladesh. */
const NOT_IANA = /^([^a-z]|(?!CET|EET|EST|GMT|HST|MET|MST|PRC|ROC|ROK|UCT|UTC|WET)[a-z]{3}$)/i
/** Five or six fields, or a name such as `@daily`. croner would read text with a colon as a date. */
const EXPRESSION = /^[\w\s@*,/?#+-]+$/
/** A `?` outside the two day fields. croner allows it, and so would run EventBridge's daily `0 12 * * ? *` every hour. */
const MISPLACED_ANY = /\?\S*(\s+\S+|(\s+\S+){3,})\s*$/
/** Classic cron reads this field as `*`. croner takes it for a restriction, which in one day field would make the other count for nothing. */
const STEP_OF_ONE = /(?<!\S)\*\/1(?!\S)/g

/** When something recurs. It has either `cron` or `everyMs`. */
export interface Recurrence {
  readonly cron: string | null
  readonly timeZone: string
  readonly everyMs: number | null
  /** The first occurrence. */
  readonly startMs: number
}

const patterns = new Map<string, Cron>()
const periods = new Map<string, number>()

function cached<Value>(cache: Map<string, Value>, key: string, make: () => Value): Value {
  const value = cache.get(key) ?? make()
  cache.delete(key)
  cache.set(key, value)
  if (cache.size > CACHED_MAX) cache.delete(cache.keys().next().value!)
  return value
}

const croner = (): typeof import('croner') => createRequire(import.meta.url)('croner')

/** `sloppyRanges` allows `5/15`, which Quartz and BullMQ accept. */
const SYNTAX = { mode: '5-or-6-parts', sloppyRanges: true } as const

const patternOf = (cron: string): Cron =>
  cached(patterns, cron, () => new (croner().Cron)(cron.replace(STEP_OF_ONE, '*'), { utcOffset: 0, ...SYNTAX }))

/** A day divided by the expression's number of times of day. */
const periodOf = (cron: string): number =>
  cached(periods, cron, () => {
    const { second, minute, hour } = new (croner().CronPattern)(cron, undefined, SYNTAX)
    return [second, minute, hour].reduce((periodMs, field) => periodMs / field.filter(Boolean).length, DAY_MS)
  })

const zoned = (timeZone: string, instantMs: number): Temporal.ZonedDateTime =>
  new Temporal.ZonedDateTime(BigInt(instantMs) * 1_000_000n, timeZone)

/** Local time minus UTC at this instant. */
const offsetAt = (timeZone: string, instantMs: number): number =>
  timeZone === TIME_ZONE_DEFAULT ? 0 : zoned(timeZone, instantMs).offsetNanoseconds / 1e6

/** The first instant after `fromMs` with a different offset. There must be one. */
const changeAfter = (timeZone: string, fromMs: number): number =>
  zoned(timeZone, fromMs).getTimeZoneTransition('next')!.epochMilliseconds

/** The latest local time that the zone's clocks have shown by this instant. It stands still while an hour is repeated. */
function latestLocal(timeZone: string, instantMs: number): number {
  const [beforeMs, offsetMs] = [offsetAt(timeZone, instantMs - DAY_MS), offsetAt(timeZone, instantMs)]
  if (beforeMs <= offsetMs) return instantMs + offsetMs
  return Math.max(instantMs + offsetMs, changeAfter(timeZone, instantMs - DAY_MS) - 1 + beforeMs)
}

/** The first instant at which the zone's clocks show this local time or a later one. */
function firstInstant(timeZone: string, localMs: number): number {
  const [beforeMs, afterMs] = [offsetAt(timeZone, localMs - DAY_MS), offsetAt(timeZone, localMs + DAY_MS)]
  if (beforeMs === afterMs) return localMs - beforeMs
  const changeMs = changeAfter(timeZone, localMs - DAY_MS)
  return localMs - beforeMs < changeMs ? localMs - beforeMs : Math.max(localMs - afterMs, changeMs)
}

/**
 * The first time after `afterMs` that matches, or `DATE_MS_MAX` if there is none. Local times that the zone skips match once, at the change.
 * A local time that it repeats matches only the first time. Throws if `checkCalendar` would.
 */
export function nextInCalendar(cron: string, timeZone: string, afterMs: number): number {
  if (afterMs >= MATCHED_MS_MAX) return DATE_MS_MAX
  const local = patternOf(cron).nextRun(new Date(latestLocal(timeZone, Math.floor(afterMs))))
  return local === null ? DATE_MS_MAX : firstInstant(timeZone, local.getTime())
}

/** The first occurrence after `afterMs`. */
export function nextOccurrence({ cron, timeZone, everyMs, startMs }: Recurrence, afterMs: number): number {
  if (afterMs < startMs) return startMs
  if (cron !== null) return nextInCalendar(cron, timeZone, afterMs)
  return Math.min(periodicStart(startMs, everyMs!, afterMs) + everyMs!, DATE_MS_MAX)
}

/**
 * The occurrences that one run at `nowMs` stands for, if the first of them is `dueMs`. Returns the latest of them, and the occurrence after
 * that.
 */
export function runAt(
  recurrence: Recurrence & { readonly missed: 'one' | 'each' },
  dueMs: number,
  nowMs: number,
): [latestMs: number, nextMs: number] {
  let [latestMs, nextMs] = [dueMs, nextOccurrence(recurrence, dueMs)]
  if (nextMs > nowMs || (recurrence.missed === 'each' && mayCatchUp(recurrence, dueMs, nowMs)))
    return [latestMs, nextMs]
  // Search back from `nowMs`, doubling the distance, and then bisect. No occurrence is in (endMs, nowMs].
  let [endMs, spanMs] = [nowMs, nextMs - dueMs]
  while (nextMs <= nowMs && nextMs < DATE_MS_MAX) {
    const probeMs = Math.floor(Math.max(endMs - spanMs, (nextMs + endMs) / 2))
    const foundMs = nextOccurrence(recurrence, probeMs)
    if (foundMs > nowMs) [endMs, spanMs] = [probeMs, 2 * spanMs]
    latestMs = foundMs > nowMs ? nextMs : foundMs
    nextMs = nextOccurrence(recurrence, latestMs)
  }
  return [latestMs, nextMs]
}

/** A `dueMs` before the start is left over from a replaced schedule, and adds only one occurrence to the backlog. */
function mayCatchUp({ cron, everyMs, startMs }: Recurrence, dueMs: number, nowMs: number): boolean {
  const periodMs = cron === null ? everyMs! : periodOf(cron)
  return nowMs - Math.max(dueMs, startMs) <= Math.min(CATCH_UP_PERIODS_MAX * periodMs, CATCH_UP_MS_MAX)
}

/** The report for occurrences that ran as one despite `missed: 'each'`. */
export function tooFarBehind(what: string, dueMs: number, latestMs: number): WalrusError {
  const [from, to] = [dueMs, latestMs].map((ms) => new Date(ms).toISOString())
  const message = `${what} was more than ${CATCH_UP_PERIODS_MAX} periods or a year behind, so its occurrences from ${from} to ${to} ran as one; check the clock, and make up for the others if they matter`
  return new WalrusError('RESOURCE_EXHAUSTED', message)
}

/** Where a period starts that was to start at `atMs`. If that has passed, it is the latest such time, so that `at: 0` adds no backlog. */
export const periodicStart = (atMs: number, everyMs: number, nowMs: number): number =>
  atMs >= nowMs ? atMs : nowMs - ((nowMs - atMs) % everyMs)

type TimeOptions = { readonly [Name in 'at' | 'afterMs' | 'cron' | 'everyMs' | 'timeZone' | 'missed']?: unknown }

/** Throws `INVALID_ARGUMENT` unless these options of `schedule` or `remind` go together. `field` is blamed for a missing due time. */
export function checkTimeOptions(options: TimeOptions, what: string, field: string): void {
  const { at, afterMs, cron, everyMs, timeZone, missed } = options
  const recurs = cron !== undefined || everyMs !== undefined
  if (at === undefined ? afterMs === undefined && !recurs : afterMs !== undefined)
    throw conflict(field, `${what} needs one due time; pass either { at } or { afterMs }, or { cron } or { everyMs }`)
  if (cron !== undefined && everyMs !== undefined)
    throw conflict('cron', 'pass either { cron } or { everyMs }, not both')
  if (cron === undefined && timeZone !== undefined)
    throw conflict('timeZone', 'timeZone applies only to { cron }; pass both')
  if (!recurs && missed !== undefined)
    throw conflict('missed', 'missed applies only to { cron } or { everyMs }; pass one')
}

const conflict = (field: string, message: string): WalrusError =>
  new WalrusError('INVALID_ARGUMENT', message, { field })

/** Returns the first matching time after `afterMs`. Throws `INVALID_ARGUMENT` if there is none, or if the expression or zone is invalid. */
export function checkCalendar(cron: unknown, timeZone: unknown, afterMs: number, call?: string): number {
  const isText = (value: unknown): value is string => typeof value === 'string' && value.length <= TEXT_LENGTH_MAX
  if (timeZone !== TIME_ZONE_DEFAULT && typeof Temporal === 'undefined')
    throw conflict('timeZone', 'timeZone needs Temporal, which this build of Node lacks; use one from nodejs.org')
  if (!isText(timeZone) || !isZone(timeZone))
    throw invalidOption('timeZone', "an IANA time zone such as 'Europe/Berlin'", timeZone, call)
  const refuse = (problem: string): never => {
    throw invalidOption('cron', `a cron expression such as '0 2 1 * *' (${problem})`, cron, call)
  }
  const fields = 'five fields: minute, hour, day, month and weekday; or six, with seconds first'
  if (!isText(cron) || !EXPRESSION.test(cron)) return refuse(fields)
  if (MISPLACED_ANY.test(cron)) refuse('? is only for day and weekday')
  try {
    patternOf(cron)
  } catch (cause) {
    const { name, message } = cause as Error
    if (!message.startsWith('CronPattern') && name !== 'TypeError') throw cause
    refuse(message.includes(' parts') ? fields : message.replace('CronPattern: ', ''))
  }
  const canMatch = nextInCalendar(cron, TIME_ZONE_DEFAULT, LAST_CYCLE_MS) < DATE_MS_MAX
  const nextMs = canMatch ? nextInCalendar(cron, timeZone, afterMs) : DATE_MS_MAX
  if (nextMs < DATE_MS_MAX) return nextMs
  const message = `cron ${shown(cron)} never matches; check that its months have its days`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'cron' })
}

function isZone(timeZone: string): boolean {
  try {
    return !NOT_IANA.test(timeZone) && Number.isFinite(offsetAt(timeZone, 0))
  } catch {
    return false
  }
}
