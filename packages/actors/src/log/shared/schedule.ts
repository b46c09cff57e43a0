// The scheduler's requests and responses, and the interfaces that it needs from its host or node. Property names are wire format.

import { type History, type TopicConfig, WalrusError } from '@walrus-log/core'
import type { DueClock } from '../../runtime/due-alarm.js'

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

export function noSuchPartition(topic: string, partitions: number): WalrusError {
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
  items: (ScheduledRecord & {
    /** Milliseconds since 1970. */
    dueMs: number
  })[]
  /** The ids of the records to cancel. */
  cancels: number[]
  /** The epoch in which each id in `cancels` was issued, or null if the id has no epoch. Omitted by earlier releases. */
  cancelEpochs?: (number | null)[] | undefined
}

/** Formats the id that users see. */
export const scheduleId = (offset: number, epoch: number | undefined): string =>
  epoch === undefined ? String(offset) : `${offset}-${epoch.toString(36)}`

export interface ScheduleReply {
  /** The items have consecutive ids. */
  firstId: number
  /** The epoch of the schedule's log in which the ids were issued. A truncated log reuses ids in a new epoch. Omitted by earlier releases. */
  epoch?: number
  /** For each id in `cancels`, whether the record was cancelled before it could be appended. */
  cancelled: boolean[]
}

/** Asks for a topic's pending records. */
export interface PendingQuery extends ScheduleTarget {
  /** The maximum number of items to return. */
  limit: number
  /** Returns only the records with this key, or all records if null. */
  key: Uint8Array | null
}

/** The response to a `PendingQuery`. */
export interface PendingReply {
  /** The number of pending records in the topic, regardless of their key. */
  count: number
  /** Ordered by due time. */
  items: (ScheduledRecord & {
    /** The id that users see. */
    id: string
    /** Milliseconds since 1970. */
    dueMs: number
  })[]
}

/** The interface through which the scheduler, as the only writer, uses the single partition of `SCHEDULE_TOPIC`. */
export interface ScheduleLog {
  /** The log's first and next offsets when it was opened. */
  readonly first: number
  readonly next: number
  /** The log's epochs. No new epoch starts while the log is open. */
  readonly history: History
  /**
   * Appends the batches in order, and resolves to the offset after them once all are durable. If it rejects, any of them may be stored. It
   * must not succeed after another scheduler has opened the log.
   */
  append(batches: Uint8Array[][]): Promise<number>
  /**
   * Reads about `bytesMax` of whole batches that end after `from`; the first may begin before it. With `isScan`, the next scan read may
   * reuse the returned memory.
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
  /** The maximum number of open writers, if they hold resources. Idle writers are closed to stay within it. */
  readonly writersMax?: number | undefined
  /** Reports a failure of background work. */
  onFailed(what: string, error: Error): void
  /** Lets simulations lower the byte thresholds for checkpoints and trims; see a node's `Machine.sooner`. */
  sooner?: ((bytes: number) => number) | undefined
}
