// What the coordinator of Kafka's groups asks of the owner of the cursor log. Arguments and results are plain data, because they may
// cross threads.

import type { CursorKey } from './cursor.js'

/** In bytes of UTF-8. Every cursor repeats its group's id. */
export const GROUP_ID_BYTES_MAX = 1024
/** In characters, as Kafka's `offset.metadata.max.bytes` counts them. */
export const CURSOR_METADATA_MAX = 4096
/** As in Kafka, where a group's record has to fit into a batch. */
export const GROUP_RECORD_BYTES_MAX = 1024 * 1024

/** The offset of a cursor that does not exist. */
export const NO_CURSOR = -1

/** Kafka's clients may name a group with any text. */
export const isGroupId = (group: unknown): group is string =>
  typeof group === 'string' && Buffer.byteLength(group) <= GROUP_ID_BYTES_MAX

/** A partition of one incarnation of a topic. */
export type PartitionKey = Omit<CursorKey, 'group'>

/** A cursor as Kafka's clients see it. */
export interface KafkaCursor extends PartitionKey {
  /** May be negative, or beyond the partition's end. -1: there is no cursor. */
  offset: number
  /** Empty if there is none. */
  metadata: string
}

/** The topics that one member subscribes to, each with the partitions that it is assigned now. */
export type KafkaMember = readonly { topic: string; partitions: readonly number[] }[]

/**
 * Why nothing was done.
 *
 *   active     members of the other kind are in the group, or it is paused
 *   busy       not known yet: native members are joining or leaving, or may still come after a failover. Ask again
 *   reserved   entities or `GET` run on the group
 *   invalid    the group's id, or what was to be stored, is beyond its limit
 */
export type GroupRefusal = 'active' | 'busy' | 'reserved' | 'invalid'

/** `unchecked`: the commit would take a topic over from native consumers, for whom redriven dead letters may wait. */
export type CommitRefusal = GroupRefusal | 'unchecked'

export interface GroupListing {
  group: string
  /** Those in which it has cursors. */
  topics: string[]
  /** A native consumer reads one topic, and `id` is its number there. */
  nativeMembers: { id: number; topic: string; partitions: number[] }[]
}

export interface KafkaGroupCalls {
  /** The ids of the groups that have a record. */
  recorded(): Promise<string[]>
  /** What was last saved for the group; null if nothing. */
  load(group: string): Promise<Uint8Array | null>
  /** Whether the group's record is from before the log was opened, or the whole cluster started. The log may have been rolled back since. */
  isFromEarlierRun(group: string): Promise<boolean>
  /** Resolves when the record is durable. null deletes it, and leaves the cursors. Rejects beyond the limits above. */
  save(group: string, record: Uint8Array | null): Promise<void>
  /**
   * Names all of Kafka's members of the group. Their topics are closed to native consumers, resets and deletions until a later call leaves
   * them out; no members release all. Call it before a member is admitted, when assignments change, and after loading a group. A refusal
   * leaves the earlier claim in place. After a failover the claim holds for `sessionMs`, unless it is made again.
   */
  claim(group: string, members: readonly KafkaMember[], sessionMs: number): Promise<GroupRefusal | null>
  /** Every group that has a cursor, or only the named one. Groups that have only a record are not among them. */
  list(group: string | null): Promise<GroupListing[]>
  /** Deletes the group's record and all of its cursors. `active`: it has members of either kind. */
  remove(group: string): Promise<GroupRefusal | 'unknown' | null>
  /**
   * The groups of Kafka's clients whose record and cursors have not changed for that long. Their idle time begins with the first call
   * that finds them unchanged, and is stored.
   */
  idle(dateMs: number, retentionMs: number): Promise<string[]>
  /** Deletes a group that `idle` has named, unless it was used since. Native consumers' cursors stay. Resolves to whether it did. */
  expire(group: string): Promise<boolean>
  /**
   * Resolves when the cursors are durable, with null or a refusal for each. An offset of -1 deletes the cursor. `isChecked`: the caller
   * has claimed their topics, and has then found no letters after the cursors of `beforeRedriven`.
   */
  commit(group: string, cursors: readonly KafkaCursor[], isChecked?: boolean): Promise<(CommitRefusal | null)[]>
  /** The group's cursors in these topics that native consumers left, if any dead letters were ever redriven. Letters may wait after them. */
  beforeRedriven(group: string, topics: readonly string[]): Promise<KafkaCursor[]>
  /** The cursors that exist in these partitions, or in all. They include every commit that was acknowledged before the call. */
  fetch(group: string, partitions: readonly PartitionKey[] | null): Promise<KafkaCursor[]>
}
