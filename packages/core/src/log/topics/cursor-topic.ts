import type { TopicRequest } from './topic-store.js'

/** The topic that stores the cursors. It is an ordinary topic, except that applications may not use it. */
export const CURSOR_TOPIC = '__cursors'

/** Segments are small, because only whole segments are trimmed. */
export const CURSOR_TOPIC_REQUEST: TopicRequest = {
  partitions: 1,
  codec: 'bytes',
  durability: 'disk',
  segmentBytes: 1024 * 1024,
}
