// The scheduler's requests and responses, and the interfaces that it needs from its host or node. Property names are wire format.

import { type History, type PoolGauges, SCHEDULE_ID_LENGTH_MAX, type TopicConfig, WalrusError } from '@walrus-log/core'
import { DATE_MS_MAX } from '../../runtime/calendar.js'
import type { DueClock } from '../../runtime/due-alarm.js'
import type { BufferFill } from '../buffer/protocol.js'
import type { FreeBytes } from '../common/disk-room.js'
import type { LostRange } from '../common/visit-values.js'

/** Identifies the topic that records are scheduled for, as distinct from a later topic with the same name. */
export interface ScheduleTarget {
  /** The topic's name. */
  topic: string
  /** When the topic was created. */
  createdMs: number
}

/** A scheduled record, encoded. */
export interface ScheduledRecord {
  /** Null if the record has no key. */
  key: Uint8Array | null
  /** A msgpack map, or null. */
  headers: Uint8Array | null
  /** Encoded with the topic's codec. Null for a tombstone. */
  value: Uint8Array | null
  /** If null, the partition is chosen when the record is due. */
  partition: number | null
}

/** When a recurring record repeats. Exactly one of `cron` and `everyMs` is set. */
export interface Repeat {
  /** A cron expression. */
  cron: string | null
  /** The zone of `cron`. */
  timeZone: string
  /** The period. */
  everyMs: number | null
  /** The option `at`. A replacement with a different one counts as a new schedule. */
  atMs: number | null
  /** Whether missed occurrences run as one, or each of them runs. */
  missed: 'one' | 'each'
  /** Whether each occurrence gets a `traceparent`. */
  isTraced: boolean
}

/** A record to schedule. The optional fields need the call `scheduleJobs`, which records the feature `jobs`. */
export interface ScheduleItem extends ScheduledRecord {
  /** Milliseconds since 1970. With `repeat.cron`, the earliest time for the first occurrence. */
  dueMs: number
  /** The id that the application has chosen. */
  name?: string | undefined
  /** Whether it replaces a pending record with that id. */
  replace?: boolean | undefined
  /** Set if it recurs. */
  repeat?: Repeat | undefined
}

/** The headers of an occurrence: the id of its recurring record, its nominal time, and whether `runScheduled` has added it. */
export const JOB_HEADER = 'walrus-job'
export const DUE_HEADER = 'walrus-due'
export const MANUAL_HEADER = 'walrus-manual'
/** Only on a record that stands for several missed occurrences: the nominal time of the latest. */
export const LATEST_DUE_HEADER = 'walrus-latest-due'

/** Whether an application may use this as an id. It is hashed and stored as UTF-8. */
export const isScheduleId = (id: unknown): id is string =>
  typeof id === 'string' && id.length > 0 && id.length <= SCHEDULE_ID_LENGTH_MAX && id.isWellFormed()

export const SCHEDULE_ID_EXPECTED = `a string of 1 to ${SCHEDULE_ID_LENGTH_MAX} characters`

export function noSuchPartitionError(topic: string, partitions: number): WalrusError {
  const message = `topic ${topic} has partitions 0 to ${partitions - 1}; schedule the record for one of these`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'partition' })
}

export const recordPartBytes = ({ key, headers, value }: ScheduledRecord): number =>
  (key?.length ?? 0) + (headers?.length ?? 0) + (value?.length ?? 0)

/** A client retries a request for at most this long after its first attempt. */
export const REPEAT_MS_MAX = 5 * 60_000

/** Applied atomically. A client has at most one request in flight, and a retry gets the same response. */
export interface ScheduleRequest extends ScheduleTarget {
  /** A random id. */
  client: number
  /** The client's request counter. */
  request: number
  /** The records to schedule. */
  items: ScheduleItem[]
  /** The ids of the records to cancel. */
  cancels: number[]
  /** The epoch in which each id in `cancels` was issued, or null if the id has no epoch. Other clients may omit it. */
  cancelEpochs?: (number | null)[] | undefined
  /** The ids in `cancels` as the application passed them. They take precedence, and are applied before `items`. Other clients may omit it. */
  cancelNames?: string[] | undefined
  /** The id of a record to append now. Such a request has no items, and its reply has an outcome if the record was pending. */
  run?: string | undefined
  /**
   * A recurring record to pause or resume. Such a request has no items. Its reply has one outcome, whose status is `'kept'` if there is no
   * such record.
   */
  pause?: SchedulePause | undefined
}

/** See `ScheduleRequest.pause`. */
export interface SchedulePause {
  /** The record's id, as the application has passed it. */
  id: string
  /** False resumes it. */
  isPaused: boolean
}

/** The due time of a paused record: just before the last possible date, which means that a schedule has no further occurrence. */
export const PAUSED_MS = DATE_MS_MAX - 1

/** Whether the request needs a scheduler that knows ids and recurring records. */
export const hasJobs = ({ items, run, pause }: ScheduleRequest): boolean =>
  (run ?? pause) !== undefined || items.some(({ name, repeat }) => name !== undefined || repeat !== undefined)

/** What to do after a request whose outcome is unknown. */
export const SCHEDULE_REMEDY =
  'cancel again, or schedule again with the same id; without an id, schedule again only if a second record would do no harm'

/** Used in place of an offset, for an id that names none. It matches no item. */
export const NO_ID = Number.MAX_SAFE_INTEGER

/** A generated id is an offset in the schedule's log, followed by the epoch in base 36. Ids from earlier releases have only the offset. */
const GENERATED_ID = /^(0|[1-9]\d{0,14})(?:-(0|[1-9a-z][0-9a-z]{0,9}))?$/

/** The inverse of `scheduleId`. The offset is `NO_ID` if the id cannot be a generated one. */
export function parseScheduleId(id: string): [offset: number, epoch: number | null] {
  const [, offset = NO_ID, epoch] = GENERATED_ID.exec(id) ?? []
  return [Number(offset), epoch === undefined ? null : Number.parseInt(epoch, 36)]
}

/** Formats the id that users see. */
export const scheduleId = (offset: number, epoch: number | undefined): string =>
  epoch === undefined ? String(offset) : `${offset}-${epoch.toString(36)}`

/** What a call of `schedule` has done: `'kept'` and `'replaced'` mean that a record with its id was pending. */
export type ScheduleStatus = 'created' | 'kept' | 'replaced'

/** The result for the item at `index` of a request. */
export type ItemOutcome = [index: number, status: ScheduleStatus, dueMs: number]

export interface ScheduleReply {
  /** The items have consecutive ids. */
  firstId: number
  /** The epoch of the schedule's log in which the ids were issued. A truncated log reuses ids in a new epoch. */
  epoch?: number
  /** For each id in `cancels`, whether the record was cancelled before it could be appended. */
  cancelled: boolean[]
  /** An item without an outcome was created, and is due at the requested time. */
  outcomes?: ItemOutcome[] | undefined
}

/** Asks for a topic's pending records. */
export interface PendingQuery extends ScheduleTarget {
  /** The maximum number of items to return. */
  limit: number
  /** Returns only the records with this key, or all records if null. */
  key: Uint8Array | null
  /** Returns only recurring records. */
  recurring?: boolean | undefined
}

/** The response to a `PendingQuery`. */
export interface PendingReply {
  /** The number of pending records in the topic, regardless of their key. */
  count: number
  /** How many of them recur. Omitted if none do. */
  recurring?: number
  /** Ordered by due time. */
  items: (ScheduledRecord & {
    /** The id that users see. */
    id: string
    /** Milliseconds since 1970. */
    dueMs: number
    /** Set if the record recurs. */
    repeat?: Repeat
    /** The nominal time of its last occurrence, if it has had one. */
    lastMs?: number
  })[]
}

/** The interface through which the scheduler, as the only writer, uses the single partition of `SCHEDULE_TOPIC`. */
export interface ScheduleLog {
  /** The log's first and next offsets when it was opened. */
  readonly first: number
  readonly next: number
  /** The log's epochs. No new epoch starts while the log is open. */
  readonly history: History
  /** The ranges that repairs have skipped. Omitted if the log can have none. If it is set, a read below `first` may still succeed. */
  readonly gaps?: readonly LostRange[]
  /**
   * Appends the batches in order, and resolves to the offset after them once all are durable. If it rejects, any of them may be stored. It
   * must not succeed after another scheduler has opened the log.
   */
  append(batches: Uint8Array[][]): Promise<number>
  /**
   * Reads about `bytesMax` of whole batches that end after `from`; the first may begin before it. With `isScan`, the next scan read may
   * reuse the returned memory. Rejects with `lostRangeError` if `from` is in a gap.
   */
  read(from: number, bytesMax: number, isScan?: boolean): Promise<Uint8Array>
  trim(before: number): Promise<void>
  close(): Promise<void>
}

/** An idempotent producer for one partition of a target. */
export interface TargetWriter {
  /** This producer's first sequence, which follows the last sequence of the producers that it fenced. */
  readonly sequenceFirst: number
  /** Resolves when the records are synced, regardless of the topic's durability. If it rejects, a prefix of the records may be stored. */
  append(records: readonly ScheduledRecord[], sequence: number, timestampMs: number): Promise<void>
  /** The partition's offset range. It includes everything that the producer's predecessors appended. */
  ends(): Promise<{ first: number; next: number }>
  /** Reads whole batches, the first of which may begin before `from`. `next` is the offset for the next read. */
  read(from: number): Promise<{ batches: Uint8Array; next: number }>
  close(): void
}

export interface SchedulerPort {
  readonly clock: DueClock
  /** Creates the topic if necessary. */
  openLog(): Promise<ScheduleLog>
  /** The target's settings, or undefined if the topic has definitely been deleted. */
  configOf(target: ScheduleTarget): Promise<TopicConfig | undefined>
  openWriter(target: ScheduleTarget, partition: number, producerId: string): Promise<TargetWriter>
  /** See `BufferKeeper.check`. Omitted if the log cannot have buffers. */
  checkBuffer?(target: ScheduleTarget): Promise<BufferFill | null>
  /** The maximum number of open writers, if they hold resources. Idle writers are closed to stay within it. */
  readonly writersMax?: number | undefined
  readonly pools?: PoolGauges | undefined
  /** Omitted if the log is not on one disk. */
  readonly freeBytes?: FreeBytes | undefined
  /** Called if the log has pending records with ids or recurring records when it is opened. 0.5.0 did not record that feature. */
  onJobsFound?(): void
  /** Reports a failure of background work. */
  onFailed(what: string, error: Error): void
  /** Lets simulations lower the byte thresholds for checkpoints and trims; see a node's `Machine.sooner`. */
  sooner?: ((bytes: number) => number) | undefined
}
