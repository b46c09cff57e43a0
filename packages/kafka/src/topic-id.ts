import { createHash } from 'node:crypto'
import type { TopicConfig } from '@walrus-log/core'

const TOPIC_ID_BYTES = 16

/** A topic's Kafka UUID. Every node derives the same value, so it is not stored. */
export function topicIdOf({ name, createdMs }: Pick<TopicConfig, 'name' | 'createdMs'>): Buffer {
  const id = createHash('sha256').update(`${createdMs} ${name}`).digest().subarray(0, TOPIC_ID_BYTES)
  // Kafka's tools take ids in base64url as arguments, where a leading dash would be read as a flag.
  id[0] &= 0x7f
  return id
}
