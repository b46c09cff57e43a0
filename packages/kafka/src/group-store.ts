// The storage interface of the group coordinator and the offset handlers. Both backends implement it with core's `KafkaGroups`.

import type { KafkaGroupCalls } from '@walrus-log/core'

export type {
  GroupListing,
  GroupRefusal,
  KafkaCursor,
  KafkaMember,
  PartitionKey,
} from '@walrus-log/core'

/**
 * Access to the groups during one uninterrupted period as coordinator. Calls take effect in order. Once the term ends, every call rejects,
 * and the caller must respond with NOT_COORDINATOR. A rejected write may or may not have happened.
 */
export type GroupTerm = KafkaGroupCalls

export interface GroupStore {
  /** The id of the broker that coordinates all groups; undefined while there is none. May create the cursor log. */
  locate(): Promise<number | undefined>
  /**
   * Returns the same object throughout a term, or undefined if this listener is not the coordinator. Cheap enough to call for every
   * request. State cached during another term is stale.
   */
  term(): Promise<GroupTerm | undefined>
}
