import { checkOptions, SCHEDULE_LISTED_MAX, WalrusError } from '@walrus-log/core'
import * as z from '../../runtime/schema.js'
import { abortSignal, type CallOptions } from '../shared/options.js'
import { noSuchPartition } from '../shared/schedule.js'

/** Options of `topic.schedule`. Exactly one of `at` and `afterMs` is required. */
export interface ScheduleOptions extends CallOptions {
  /** When the record is due: a date, or milliseconds since 1970. A time in the past is due at once. */
  at?: Date | number | undefined
  /** The record is due this many milliseconds after the call. */
  afterMs?: number | undefined
  /** Text or bytes. The key is mapped to a partition when the record is due, using the topic's partition count at that time. */
  key?: string | Uint8Array | null | undefined
  /** Metadata as names and values, encoded with msgpack. */
  headers?: Record<string, unknown> | null | undefined
  /** The partition to append to, regardless of the key. */
  partition?: number | undefined
}

/** A record that is durably scheduled. */
export interface Scheduled {
  /** The id to pass to `topic.unschedule`, from any process. */
  id: string
  /** When the record is due, in milliseconds since 1970. */
  dueMs: number
}

/** Options of `topic.scheduled`. */
export interface ListScheduledOptions extends CallOptions {
  /** The maximum number of records to list, up to 10,000. Default: 100. */
  limit?: number | undefined
  /** Lists only the records with this key. To find them, all of the topic's pending records are read. */
  key?: string | Uint8Array | undefined
}

/** The pending scheduled records of a topic. */
export interface ListedSchedule<Value = unknown> {
  /** The number of pending records, regardless of `key`. */
  count: number
  /** The records in order of due time, up to 8 MiB in total. */
  records: PendingRecord<Value>[]
}

/** A scheduled record that has not been appended yet. */
export interface PendingRecord<Value = unknown> extends Scheduled {
  /** The partition that was passed to `schedule`, or null if it is chosen when the record is due. */
  partition: number | null
  /** The key's bytes, or null if the record has no key. */
  key: Uint8Array | null
  /** The headers, or null if the record has none. */
  headers: Record<string, unknown> | null
  /** The value as it is stored. Null for a tombstone. */
  bytes: Uint8Array | null
  /** The value, decoded from `bytes` on each access. */
  readonly value: Value | null
}

const listOptions = z.later(() =>
  z.optionsOf<ListScheduledOptions>()({
    signal: z.optional(abortSignal()),
    limit: z.optional(z.whole(0, SCHEDULE_LISTED_MAX)),
    // `encodeKey` validates the key.
    key: z.optional(z.known<string | Uint8Array>(() => true, 'a key')),
  }),
)

/** Throws `INVALID_ARGUMENT`. */
export const checkListOptions = (options: ListScheduledOptions): ListScheduledOptions =>
  checkOptions(listOptions(), options)

/** The latest time that a `Date` can represent. */
const DATE_MS_MAX = 8.64e15

const isTime = (ms: unknown): boolean => typeof ms === 'number' && ms >= 0 && ms <= DATE_MS_MAX

const scheduleOptions = z.later(() =>
  z.optionsOf<ScheduleOptions>()({
    signal: z.optional(abortSignal()),
    at: z.optional(z.union([z.date(), z.known<number>(isTime, 'milliseconds since 1970')])),
    afterMs: z.optional(z.known<number>(isTime, 'a non-negative number of milliseconds')),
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
): ScheduleOptions & { dueMs: number } {
  const checked = checkOptions(scheduleOptions(), options ?? {})
  const { at, afterMs, partition = 0 } = checked
  if ((at === undefined) === (afterMs === undefined)) {
    const message = 'a scheduled record needs one due time; pass either { at } or { afterMs }'
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'at' })
  }
  if (partition >= partitions) throw noSuchPartition(topic, partitions)
  return { ...checked, dueMs: Math.max(Math.ceil(afterMs === undefined ? Number(at) : Date.now() + afterMs), 0) }
}
