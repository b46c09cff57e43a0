import { checkOptions, SCHEDULE_LISTED_MAX, type Time, WalrusError } from '@walrus-log/core'
import {
  checkCalendar,
  checkTimeOptions,
  DATE_MS_MAX,
  periodicStart,
  TIME_ZONE_DEFAULT,
} from '../../runtime/calendar.js'
import * as z from '../../runtime/schema.js'
import { isTracing } from '../../runtime/tracing/active-context.js'
import { abortSignal, type CallOptions } from '../common/call-options.js'
import { isScheduleId, noSuchPartitionError, SCHEDULE_ID_EXPECTED, type ScheduleItem } from './protocol.js'

/** Options of `topic.schedule`. Pass `at`, `afterMs`, `cron` or `everyMs`. With one of the last two, `at` or `afterMs` sets the start. */
export interface ScheduleOptions extends CallOptions {
  /**
   * When the record is due: a date, or milliseconds since 1970. A time in the past is due at once. A recurring record starts then. Default:
   * `afterMs`, `cron` or `everyMs` decides.
   */
  at?: Time | number | undefined
  /** The record is due this many milliseconds after the call. A recurring record starts then. Default: `at`, `cron` or `everyMs` decides. */
  afterMs?: number | undefined
  /** Your own id, of up to 256 characters. If the topic has a pending record with this id, that record stays. Default: a generated id. */
  id?: string | undefined
  /** Replaces the pending record with this `id` instead of keeping it. Default: false. */
  replace?: boolean | undefined
  /**
   * Repeats the record at the times of this cron expression, until it is cancelled. It has five fields, or six with seconds first. Default:
   * no repetition.
   */
  cron?: string | undefined
  /** The IANA time zone of `cron`, such as `'Europe/Berlin'`. Default: UTC. */
  timeZone?: string | undefined
  /**
   * Repeats the record with this period in milliseconds, until it is cancelled. Unless `at` or `afterMs` is given, the first occurrence is
   * one period after the call. Default: no repetition.
   */
  everyMs?: number | undefined
  /**
   * Whether the occurrences that were missed during an outage run as `'one'`, or `'each'` of them runs. A backlog of more than 100,000
   * periods or a year always runs as one. Default: `'one'`.
   */
  missed?: 'one' | 'each' | undefined
  /** Text or bytes. The key is mapped to a partition when the record is due, using the topic's partition count at that time. Default: none. */
  key?: string | Uint8Array | null | undefined
  /** Metadata as names and values, encoded with msgpack. Default: none. */
  headers?: Record<string, unknown> | null | undefined
  /** The partition to append to, regardless of the key. Default: the key chooses. */
  partition?: number | undefined
}

/** A record that is durably scheduled. */
export interface Scheduled {
  /** The id to pass to `topic.cancelScheduled`, from any process. */
  id: string
  /** When the record is due, in milliseconds since 1970. */
  dueAt: number
  /** Set while a recurring record is paused. `dueAt` is then in the far future. */
  isPaused?: true
}

/** The result of `topic.schedule`. */
export interface ScheduleResult extends Scheduled {
  /** When the record is due, in milliseconds since 1970. */
  dueAt: number
  /** `'kept'` and `'replaced'` mean that a record with this id was pending. If it was kept, `dueAt` is that record's. */
  status: 'created' | 'kept' | 'replaced'
}

/** Options of `topic.scheduled`. */
export interface ListScheduledOptions extends CallOptions {
  /** The maximum number of records to list, up to 10,000. Default: 100. */
  limit?: number | undefined
  /** Lists only the records with this key. To find them, all of the topic's pending records are read. Default: any. */
  key?: string | Uint8Array | undefined
  /** Lists and counts only the recurring records. Default: false. */
  recurring?: boolean | undefined
}

/** The pending scheduled records of a topic. */
export interface ListedSchedule<Value = unknown> {
  /** The number of pending records, regardless of `key`. */
  count: number
  /** The records in order of due time, up to 8 MiB in total. */
  records: PendingRecord<Value>[]
}

/** A scheduled record that has not been appended yet, or that recurs. Then `dueAt` is its next occurrence. */
export interface PendingRecord<Value = unknown> extends Scheduled {
  /** The partition that was passed to `schedule`, or null if it is chosen when the record is due. */
  partition: number | null
  /** The key's bytes, or null if the record has no key. */
  key: Uint8Array | null
  /** The key as UTF-8 text, or null if the record has no key. Invalid bytes become U+FFFD. */
  readonly keyText: string | null
  /** The headers, or null if the record has none. */
  headers: Record<string, unknown> | null
  /** The value as it is stored. Null for a tombstone. */
  bytes: Uint8Array | null
  /** The value, decoded from `bytes` on each access. */
  readonly value: Value | null
  /** The same as `value`, under the name that a `LogRecord` has for it. */
  readonly valueOrNull: Value | null
  /** Its cron expression, if it has one. */
  cron?: string
  /** The time zone of `cron`. */
  timeZone?: string
  /** Its period in milliseconds, if it has one. */
  everyMs?: number
  /** How it handles missed occurrences. Present exactly if it recurs. */
  missed?: 'one' | 'each'
  /** The nominal time of its last occurrence, in milliseconds since 1970, if it has had one. `runScheduled` does not change this. */
  lastAt?: number
}

const listOptions = z.later(() =>
  z.optionsOf<ListScheduledOptions>()({
    signal: z.optional(abortSignal()),
    limit: z.optional(z.whole(0, SCHEDULE_LISTED_MAX)),
    recurring: z.optional(z.boolean()),
    // `encodeKey` validates the key.
    key: z.optional(z.known<string | Uint8Array>(() => true, 'a key')),
  }),
)

/** Throws `INVALID_ARGUMENT`. */
export const checkListOptions = (options: ListScheduledOptions): ListScheduledOptions =>
  checkOptions(listOptions(), options)

const isTime = (ms: unknown): boolean => typeof ms === 'number' && ms >= 0 && ms <= DATE_MS_MAX

const scheduleOptions = z.later(() =>
  z.optionsOf<ScheduleOptions>()({
    signal: z.optional(abortSignal()),
    at: z.optional(z.union([z.date(), z.known<number>(isTime, 'milliseconds since 1970')])),
    afterMs: z.optional(z.known<number>(isTime, 'a non-negative number of milliseconds')),
    id: z.optional(z.known<string>(isScheduleId, SCHEDULE_ID_EXPECTED)),
    replace: z.optional(z.boolean()),
    cron: z.optional(z.string()),
    timeZone: z.optional(z.string()),
    everyMs: z.optional(z.whole(1, DATE_MS_MAX)),
    missed: z.optional(z.enum(['one', 'each'])),
    // `encodeKey` and `encodeHeaders` validate these two.
    key: z.optional(z.known<string | Uint8Array | null>(() => true, 'a key')),
    headers: z.optional(z.known<Record<string, unknown> | null>(() => true, 'headers')),
    partition: z.optional(z.whole(0)),
  }),
)

/** Throws `INVALID_ARGUMENT`. */
export function checkScheduleOptions(
  options: ScheduleOptions | undefined,
  topic: string,
  partitions: number,
): { checked: ScheduleOptions } & Pick<ScheduleItem, 'dueMs' | 'repeat'> {
  const checked = checkOptions(scheduleOptions(), options ?? {})
  const { at, afterMs, cron, everyMs, partition = 0 } = checked
  checkTimeOptions(checked, 'a scheduled record', 'at')
  if (checked.replace && checked.id === undefined)
    throw new WalrusError('INVALID_ARGUMENT', 'replace needs the record to have an id; pass { id }', {
      field: 'replace',
    })
  if (partition >= partitions) throw noSuchPartitionError(topic, partitions)
  const nowMs = Date.now()
  const delayMs = afterMs ?? (at === undefined ? everyMs : undefined)
  const fromMs = Math.max(Math.ceil(delayMs === undefined ? Number(at ?? 0) : nowMs + delayMs), 0)
  if (cron === undefined && everyMs === undefined) return { checked, dueMs: fromMs }
  const { timeZone = TIME_ZONE_DEFAULT, missed = 'one' } = checked
  if (cron !== undefined) checkCalendar(cron, timeZone, Math.max(fromMs - 1, nowMs))
  const times = { cron: cron ?? null, timeZone, everyMs: everyMs ?? null, atMs: at === undefined ? null : fromMs }
  const dueMs = everyMs === undefined ? fromMs : periodicStart(fromMs, everyMs, nowMs)
  return { checked, dueMs, repeat: { ...times, missed, isTraced: isTracing() } }
}
