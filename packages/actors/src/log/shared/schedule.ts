// What a client asks of the scheduler, and what the scheduler needs of its host or node. The names of properties are wire format.

import { type History, type TopicConfig, WalrusError } from '@walrus-log/core'
import type { DueClock } from '../../runtime/due-alarm.js'

/** The topic that records are scheduled for. A later topic of that name is not meant. */
export interface ScheduleTarget {
  /** Its name. */
  topic: string
  /** When it was created. */
  createdMs: number
}

/** A scheduled record, encoded. */
export interface ScheduledRecord {
  /** null: it has none. */
  key: Uint8Array | null
  /** A msgpack map, or null. */
  headers: Uint8Array | null
  /** In the topic's codec. null: a tombstone. */
  value: Uint8Array | null
  /** null: chosen when the record is due. */
  partition: number | null
}

export function noSuchPartition(topic: string, partitions: number): WalrusError {
  const message = `topic ${topic} has partitions 0 to ${partitions - 1}; schedule the record for one of these`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'partition' })
}

export const recordPartBytes = ({ key, headers, value }: ScheduledRecord): number =>
  (key?.length ?? 0) + (headers?.length ?? 0) + (value?.length ?? 0)

/** A client repeats a request for at most this long after it first sent it. */
export const REPEAT_MS_MAX = 5 * 60_000

/** Stored completely or not at all. A client has one request in flight, and may repeat it: the answer is the same. */
export interface ScheduleRequest extends ScheduleTarget {
  /** Random. */
  client: number
  /** Counts the client's requests. */
  request: number
  /** The records to schedule. */
  items: (ScheduledRecord & {
    /** Milliseconds since 1970. */
    dueMs: number
  })[]
  /** Ids. */
  cancels: number[]
  /** For each of `cancels`, the epoch in which it was issued; null if the id names none. Earlier releases leave this out. */
  cancelEpochs?: (number | null)[] | undefined
}

/** As users see it. */
export const scheduleId = (offset: number, epoch: number | undefined): string =>
  epoch === undefined ? String(offset) : `${offset}-${epoch.toString(36)}`

export interface ScheduleReply {
  /** The items have consecutive ids. */
  firstId: number
  /** The epoch of the schedule's log at these ids, which a shortened log reuses. Earlier releases leave this out. */
  epoch?: number
  /** For each of `cancels`: whether it prevented an append. */
  cancelled: boolean[]
}

/** Asks for a topic's pending records. */
export interface PendingQuery extends ScheduleTarget {
  /** The most items to return. */
  limit: number
  /** Only the records with this key. null: all. */
  key: Uint8Array | null
}

/** The answer to a `PendingQuery`. */
export interface PendingReply {
  /** All pending records of the topic, whatever their key. */
  count: number
  /** In the order in which they are due. */
  items: (ScheduledRecord & {
    /** As users see it. */
    id: string
    /** Milliseconds since 1970. */
    dueMs: number
  })[]
}

/** The one partition of `SCHEDULE_TOPIC`, for its only writer. */
export interface ScheduleLog {
  /** Where it began and ended when it was opened. */
  readonly first: number
  readonly next: number
  /** Its last epoch lasts as long as it is open. */
  readonly history: History
  /**
   * Appends the batches in order, and resolves to the offset after them once all are durable. If it rejects, any of them may be stored. It
   * must not succeed after another scheduler has opened the log.
   */
  append(batches: Uint8Array[][]): Promise<number>
  /**
   * Whole batches that reach beyond `from`, of about `bytesMax`. They may begin before it. With `isScan`, the next such read may reuse their
   * memory.
   */
  read(from: number, bytesMax: number, isScan?: boolean): Promise<Uint8Array>
  trim(before: number): Promise<void>
  close(): Promise<void>
}

/** An idempotent producer for one partition of a target. */
export interface TargetWriter {
  /** The sequence after the last one that the partition had when this producer fenced its predecessors. */
  readonly sequenceFirst: number
  /** Resolves when the records are synced, whatever the topic's durability. If it rejects, the first few may be stored. */
  append(records: readonly ScheduledRecord[], sequence: number, timestampMs: number): Promise<void>
  /** Where the partition begins and ends. It has all that the producer's predecessors have appended. */
  ends(): Promise<{ first: number; next: number }>
  /** Whole batches of the partition, which may begin before `from`, and the offset to go on from. */
  read(from: number): Promise<{ batches: Uint8Array; next: number }>
  close(): void
}

export interface SchedulerPort {
  readonly clock: DueClock
  /** Creates the topic if necessary. */
  openLog(): Promise<ScheduleLog>
  /** The target's settings. Undefined: it is certain to be deleted. */
  configOf(target: ScheduleTarget): Promise<TopicConfig | undefined>
  openWriter(target: ScheduleTarget, partition: number, producerId: string): Promise<TargetWriter>
  /** How many writers may be open, if they hold resources. Idle ones are then closed. */
  readonly writersMax?: number | undefined
  /** Work in the background has failed. */
  onFailed(what: string, error: Error): void
  /** See `Machine.sooner` of a node: simulations make do with less before a checkpoint or a trim. */
  sooner?: ((bytes: number) => number) | undefined
}
