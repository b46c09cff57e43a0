// The calls from the Kafka group coordinator to the owner of the cursor log. Arguments and results are plain data, because they may cross
// threads.

import type { CursorKey } from './cursor.js'

/** The maximum length of a group id, in UTF-8 bytes. The id is stored in each of the group's cursors. */
export const GROUP_ID_BYTES_MAX = 1024
/** The maximum length of a cursor's metadata. It is counted in characters, like Kafka's `offset.metadata.max.bytes`. */
export const CURSOR_METADATA_MAX = 4096
/** The maximum size of a group's record. It matches Kafka, where the record has to fit into a batch. */
export const GROUP_RECORD_BYTES_MAX = 1024 * 1024

/** The offset of a cursor that does not exist. */
export const NO_CURSOR = -1

/** A Kafka group id may contain any characters. */
export const isGroupId = (group: unknown): group is string =>
  typeof group === 'string' && Buffer.byteLength(group) <= GROUP_ID_BYTES_MAX

/** A partition of one incarnation of a topic. */
export type PartitionKey = Omit<CursorKey, 'group'>

/** A cursor as Kafka clients see it. */
export interface KafkaCursor extends PartitionKey {
  /** May be negative, or past the partition's end. -1 means that there is no cursor. */
  offset: number
  /** Empty if there is none. */
  metadata: string
}

/** The topics that one member subscribes to, and its currently assigned partitions in each. */
export type KafkaMember = readonly { topic: string; partitions: readonly number[] }[]

/**
 * Why a call was refused.
 *
 *   active     the group has members of the other kind, or is paused
 *   busy       native members are joining or leaving, or may still reconnect after a failover; retry
 *   reserved   entities or `GET` use the group
 *   invalid    the group id or the data exceeds its limit
 */
export type GroupRefusal = 'active' | 'busy' | 'reserved' | 'invalid'

/** `unchecked` means that native consumers were the topic's last readers, and the caller has not checked for redriven dead letters. */
export type CommitRefusal = GroupRefusal | 'unchecked'

export interface GroupListing {
  group: string
  /** The topics in which the group has cursors. */
  topics: string[]
  /** The group's native consumers. Each reads one topic, and `id` is its member number in that topic. */
  nativeMembers: { id: number; topic: string; partitions: number[] }[]
}

export interface KafkaGroupCalls {
  /** The ids of the groups that have a record. */
  recorded(): Promise<string[]>
  /** The group's last saved record, or null. */
  load(group: string): Promise<Uint8Array | null>
  /** Whether the group's record was saved before the log was opened (or the cluster started). If so, the log may have been rolled back. */
  isFromEarlierRun(group: string): Promise<boolean>
  /** Saves the group's record durably. Passing null deletes the record but keeps the cursors. Rejects if a size limit is exceeded. */
  save(group: string, record: Uint8Array | null): Promise<void>
  /**
   * Declares all Kafka members of the group. Their topics are closed to native consumers, resets and deletions until a later call omits
   * them; an empty list releases all topics. Call it before admitting a member, when assignments change, and after loading a group. A
   * refusal leaves the earlier claim in place. After a failover the claim expires after `sessionMs` unless it is renewed.
   */
  claim(group: string, members: readonly KafkaMember[], sessionMs: number): Promise<GroupRefusal | null>
  /** Lists the named group, or all groups if null. Groups without cursors are omitted. */
  list(group: string | null): Promise<GroupListing[]>
  /** Deletes the group's record and all of its cursors. Returns `active` if it has members of either kind. */
  remove(group: string): Promise<GroupRefusal | 'unknown' | null>
  /**
   * The Kafka groups whose record and cursors have not changed for `retentionMs`. The idle time is stored, and counts from the first call
   * that finds a group unchanged.
   */
  idle(dateMs: number, retentionMs: number): Promise<string[]>
  /** Deletes a group that `idle` returned, unless it has been used since. Keeps native consumers' cursors. Resolves to true if deleted. */
  expire(group: string): Promise<boolean>
  /**
   * Resolves once the cursors are durable, with null or a refusal for each. An offset of -1 deletes the cursor. Set `isChecked` once you
   * have claimed the topics and verified that no redriven dead letters follow the cursors that `beforeRedriven` returns.
   */
  commit(group: string, cursors: readonly KafkaCursor[], isChecked?: boolean): Promise<(CommitRefusal | null)[]>
  /** The native consumers' cursors in these topics, where the search for redriven dead letters starts. Empty if none were ever redriven. */
  beforeRedriven(group: string, topics: readonly string[]): Promise<KafkaCursor[]>
  /** The cursors in these partitions, or in all if null. Reflects every commit that was acknowledged before the call. */
  fetch(group: string, partitions: readonly PartitionKey[] | null): Promise<KafkaCursor[]>
}
