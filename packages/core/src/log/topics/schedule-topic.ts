import type { TopicRequest } from './topic-store.js'

/** The topic that stores the scheduled records of all others until they are due. Applications may not use it. */
export const SCHEDULE_TOPIC = '__walrus_scheduled'

/** Small segments, because it is trimmed by whole ones. */
export const SCHEDULE_TOPIC_REQUEST: TopicRequest = {
  partitions: 1,
  codec: 'bytes',
  durability: 'disk',
  segmentBytes: 8 * 1024 * 1024,
}

/** Value, key and headers of one scheduled record. A node passes it through a replica's mailbox, which has twice as much. */
export const SCHEDULED_BYTES_MAX = 8 * 1024 * 1024

/** The most items, and the most cancellations, in one request to the scheduler. */
export const SCHEDULE_ITEMS_MAX = 4096
export const SCHEDULE_CANCELS_MAX = 256

/** The most pending records in one list. */
export const SCHEDULE_LISTED_MAX = 10_000
