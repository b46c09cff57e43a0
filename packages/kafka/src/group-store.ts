// The storage interface of the group coordinator and the offset handlers. Both backends implement it with core's `KafkaGroups`.

import type { KafkaTerm, KafkaTransactionCalls } from '@walrus-log/actors/internal/log/transaction/protocol.js'

export type {
  Added,
  KafkaOffsets,
  KafkaSender,
  ProduceRefusal,
  ProducerEpoch,
  TransactionRefusal,
} from '@walrus-log/actors/internal/log/transaction/protocol.js'
export type {
  GroupListing,
  GroupRefusal,
  KafkaCursor,
  KafkaMember,
  PartitionKey,
} from '@walrus-log/core'

/**
 * Access to the groups and transactions during one uninterrupted period as coordinator. Calls take effect in order. Once the term
 * ends, every call rejects, and the caller must respond with NOT_COORDINATOR. A rejected write may or may not have happened.
 */
export type GroupTerm = KafkaTerm

export interface GroupStore {
  /** The id of the broker that coordinates all groups; undefined while there is none. May create the cursor log. */
  locate(): Promise<number | undefined>
  /**
   * Returns the same object throughout a term, or undefined if this listener is not the coordinator. Cheap enough to call for every
   * request. State cached during another term is stale.
   */
  term(): Promise<GroupTerm | undefined>
  /** Sends a transactional batch to the coordinator, on whichever broker it runs. Batches that arrive do so in call order. */
  stage: KafkaTransactionCalls['produce']
  /** Rejects if the brokers cannot run transactions yet. */
  requireTransactions?(): Promise<void>
}
