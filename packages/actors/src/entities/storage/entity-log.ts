// The interface between entities and the log: four topics per entity type, and a group that assigns the partitions. `entity-topics.ts`
// implements it for a log on one host or in a cluster. The simulation tests implement it in memory.

import { type Assignment, WalrusError } from '@walrus-log/core'
import type { RelayReply, RelayRequest } from '../../log/forward/protocol/relay.js'
import type { AcceptedDamage } from '../../log/read/accepted-damage.js'
import type { KeyVisitor } from '../../log/read/batch.js'
import type { RecordLookup } from '../../log/read/record-lookup.js'

/** The topics of one entity type. A key has the same partition number in all of them. */
export interface EntityLog {
  /** The name of the events topic. */
  readonly name: string
  /** Distinguishes this entity type from an earlier one with the same name whose topics were deleted. */
  readonly id: string
  readonly partitions: readonly EntityPartition[]
  /** Whether other processes may run the entity type too. All messages and answers then go through the relay or the log. */
  readonly spansProcesses: boolean
  /** How long the log's own calls wait for a takeover. An ask without a timeout waits at least as long. */
  readonly takeoverMs?: number
  /** Carries messages and answers in place of their topics. Only a shared log or a cluster has one. */
  readonly relay?: EntityRelay | undefined
  /** Joins the runners' group. `onChange` is called when the member's assignment may have changed. */
  join(onChange: () => void): Promise<EntityGroupMember>
  /** The members of the runners' group. */
  runners?(): Promise<Assignment[]>
}

export interface EntityRelay {
  /** Whether the relay can tell that a shard is current. With a mirror, only an append can show that no other host has taken over. */
  readonly canCheck: boolean
  /** See `RelayPort.ask`. */
  ask(partition: number, request: RelayRequest): Promise<RelayReply>
}

export interface EntityPartition {
  readonly events: LogPartition
  /** The newest state of each key, and the checkpoint. */
  readonly states: LogPartition
  /** The answers to messages that have an id or came through the inbox. */
  readonly answers: LogPartition
  /** Messages to the entities. Used only if the log is shared. */
  readonly inbox: LogPartition
}

export interface EntityGroupMember {
  /** Returns the member's assignment. Rejects if the member was evicted from the group. */
  share(): Promise<readonly RunnerPartition[]>
  release(held: RunnerPartition): Promise<void>
  /** Commits the group's cursors, from which `stats` computes the inbox lag. Reading never starts from them. */
  commit(cursors: readonly InboxCursor[]): Promise<void>
  /** Never rejects. */
  leave(): Promise<void>
}

export interface RunnerPartition {
  readonly partition: number
  readonly generation: number
  /** Whether the member has to release the partition. */
  readonly isRevoked: boolean
}

/** How far the shard of this generation has read its inbox. */
export interface InboxCursor {
  readonly partition: number
  readonly generation: number
  readonly offset: number
}

/** `to` is exclusive. */
export type LostOffsets = [from: number, to: number]

/** An `onGap` for a reader that leaves the report to the shard's opening. */
export function skipGap(): void {}

export function lostRecordsError(name: string, [from, to]: LostOffsets): WalrusError {
  return new WalrusError(
    'OFFSET_OUT_OF_RANGE',
    `${name} has lost the records from offset ${from} to ${to - 1}, which its entities need; restore it from a backup`,
    { offset: from },
  )
}

export interface LogPartition {
  /** The name to use in error messages. */
  readonly name: string
  /** The first offset, and the offset after all records that were acknowledged before the call. */
  ends(): Promise<{ first: number; next: number }>
  /** Becomes the only writer. Once this resolves, earlier writers are fenced. */
  take(): Promise<SoleWriter>
  writer(): AnonymousWriter
  /**
   * Reads to the end. If `signal` is given, follows the partition until the signal aborts. Throws if records are missing, unless `onGap` is
   * given and the operator has accepted their loss, by a repair or with `recovery: 'skip'`.
   */
  read(from: number, signal?: AbortSignal, onGap?: (gap: LostOffsets) => void): AsyncIterable<StoredBatch>
  acceptedDamage?(): Promise<AcceptedDamage>
  lookup(): RecordLookup<StoredRecord>
  trim(before: number): Promise<void>
  /** Calls `onLost` if the partition loses records before the signal aborts. */
  whenLost?(signal: AbortSignal, onLost: (error: Error) => void): void
}

/** A writer without a `producerId`, so others may write to its partition too. */
export interface AnonymousWriter {
  /** Appends after all earlier calls. Exactly one of the two callbacks is called, and never synchronously. */
  append(
    key: Uint8Array,
    headers: Record<string, unknown>,
    value: Uint8Array,
    onDurable: () => void,
    onFailed: (error: unknown) => void,
  ): void
  /** Waits for appends in flight. Never rejects. */
  close(): Promise<void>
}

/** The exclusive writer of a partition. Its records have consecutive sequences. */
export interface SoleWriter {
  readonly producerId: number
  /** The sequence number of the first record that this writer appends. */
  readonly sequenceFirst: number
  /**
   * Appends after all earlier calls. Resolves in call order, once all records are durable, to the offset after the last record, or to
   * undefined if the log no longer knows it. If it rejects, a prefix of the records may have been stored, but nothing from a later call.
   */
  append(records: readonly NewRecords[]): Promise<number | undefined>
  /** Waits for appends in flight. Never rejects. */
  close(): Promise<void>
}

/** Records with the same key and headers, which are stored atomically. */
export interface NewRecords {
  readonly key: Uint8Array | undefined
  /** Must not be modified. */
  readonly headers: Record<string, unknown> | undefined
  /** Encoded as msgpack. Null for a record without a value. */
  readonly values: readonly (Uint8Array | null)[]
}

/** Valid only until the next batch is read, unless it is a copy. */
export interface StoredBatch extends Iterable<StoredRecord> {
  readonly producerId: number
  /** A record's sequence minus its offset. */
  readonly sequenceShift: number
  copy(): StoredBatch
  /** Visits each key without copying it, and returns the last record. */
  visitKeys(visit: KeyVisitor): StoredRecord | undefined
}

export interface StoredRecord {
  readonly offset: number
  readonly timestamp: number
  readonly key: Uint8Array | null
  readonly headers: Record<string, unknown> | null
  /** The encoded headers, which a caller can copy without decoding and re-encoding them. */
  readonly packedHeaders?: Uint8Array | null
  readonly value: unknown
  readonly bytes: Uint8Array | null
}
