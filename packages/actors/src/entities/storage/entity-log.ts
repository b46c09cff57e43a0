// The interface between entities and the log: four topics per entity type, and a group that assigns the partitions. `entity-topics.ts`
// implements it for a log on one host or in a cluster. The simulation tests implement it in memory.

import type { KeyVisitor } from '../../log/read/batch.js'
import type { RecordLookup } from '../../log/read/record-lookup.js'

/** The topics of one entity type. Partition N of each belongs to the keys of partition N. */
export interface EntityLog {
  /** Of the topic with the events. */
  readonly name: string
  /** Distinguishes it from an entity type of the same name whose topics were deleted. */
  readonly id: string
  readonly partitions: readonly EntityPartition[]
  /** Whether other processes may run the entity type too. All messages and answers then go through the log. */
  readonly isShared: boolean
  /** Joins the group of the runners. `onChange` is called when the member's assignment may have changed. */
  join(onChange: () => void): Promise<Member>
}

export interface EntityPartition {
  readonly events: LogPartition
  /** The newest state of each key, and the checkpoint. */
  readonly states: LogPartition
  /** Of messages that may be redelivered, and of those from the inbox. */
  readonly answers: LogPartition
  /** Messages, where the log is shared. */
  readonly inbox: LogPartition
}

export interface Member {
  /** Rejects if the group has put this member out. */
  share(): Promise<readonly Held[]>
  release(held: Held): Promise<void>
  /** Moves the group's cursors, by which `stats` tells how many messages no shard has taken. Reading never starts from them. */
  commit(cursors: readonly InboxCursor[]): Promise<void>
  /** Does not reject. */
  leave(): Promise<void>
}

export interface Held {
  readonly partition: number
  readonly generation: number
  /** It is to be released. */
  readonly isRevoked: boolean
}

/** How far the shard of that grant has read its inbox. */
export interface InboxCursor {
  readonly partition: number
  readonly generation: number
  readonly offset: number
}

export interface LogPartition {
  /** For messages of errors. */
  readonly name: string
  /** The first offset, and the one after all records that were acknowledged before the call. */
  ends(): Promise<{ first: number; next: number }>
  /** Becomes the only writer: when this resolves, nothing more is accepted from earlier writers. */
  take(): Promise<SoleWriter>
  writer(): SharedWriter
  /** To the end; with a signal it follows until that aborts. Throws where records are lost. */
  read(from: number, signal?: AbortSignal): AsyncIterable<StoredBatch>
  lookup(): RecordLookup<StoredRecord>
  trim(before: number): Promise<void>
}

/** One writer among many. */
export interface SharedWriter {
  /** Appends after all earlier calls. Exactly one of the two functions is called, and never within this call. */
  append(
    key: Uint8Array,
    headers: Record<string, unknown>,
    value: Uint8Array,
    onDurable: () => void,
    onFailed: (error: unknown) => void,
  ): void
  /** Waits for what is in flight. Does not reject. */
  close(): Promise<void>
}

/** A writer that has taken its partition. Its records have consecutive sequences. */
export interface SoleWriter {
  readonly producerId: number
  /** Of the first record that it appends. */
  readonly sequenceFirst: number
  /**
   * Appends after all earlier calls. Resolves, in the order of the calls, when all are durable: to the offset after the last record, or
   * to undefined if the log does not remember it. If it rejects, the first ones may be kept, but no later call is.
   */
  append(records: readonly NewRecords[]): Promise<number | undefined>
  /** Waits for what is in flight. Does not reject. */
  close(): Promise<void>
}

/** Records with the same key and headers, of which all are kept or none. */
export interface NewRecords {
  readonly key: Uint8Array | undefined
  /** Must not be modified. */
  readonly headers: Record<string, unknown> | undefined
  /** As msgpack. Null: a record without a value. */
  readonly values: readonly (Uint8Array | null)[]
}

/** Valid until the next one is pulled, unless it is a copy. */
export interface StoredBatch extends Iterable<StoredRecord> {
  readonly producerId: number
  /** A record's sequence minus its offset. */
  readonly sequenceShift: number
  copy(): StoredBatch
  /** Shows each key in place, and returns the last record. */
  visitKeys(visit: KeyVisitor): StoredRecord | undefined
}

export interface StoredRecord {
  readonly offset: number
  readonly timestamp: number
  readonly key: Uint8Array | null
  readonly headers: Record<string, unknown> | null
  /** Spares a caller that only copies the headers their decoding and encoding. */
  readonly packedHeaders?: Uint8Array | null
  readonly value: unknown
  readonly bytes: Uint8Array | null
}
