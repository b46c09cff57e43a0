import type { TopicRequest } from './topic-store.js'

/** The internal topic that holds the records of transactions until they are in their partitions. Applications may not use it. */
export const STAGING_TOPIC = '__walrus_staged'

/** The settings of the staging topic. Its segments are small, because trimming frees only entire segments. */
export const STAGING_TOPIC_REQUEST: TopicRequest = {
  partitions: 1,
  codec: 'bytes',
  durability: 'disk',
  segmentBytes: 8 * 1024 * 1024,
}

/** Limit on the encoded records of a native transaction, which is one request. */
export const TRANSACTION_BYTES_MAX = 8 * 1024 * 1024

/** Limit on the batches in one request to a cluster's coordinator. Each adds up to 400 bytes to the staged value, which is one batch. */
export const TRANSACTION_BATCHES_MAX = 100_000

/** A client repeats a commit for at most this long. The coordinator remembers the outcome for twice as long. */
export const TRANSACTION_REPEAT_MS_MAX = 30 * 60_000
