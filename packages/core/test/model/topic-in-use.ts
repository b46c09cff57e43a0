import type { TopicConfig } from '#core/log/topics/topic-store.js'
import type { TopicModel } from './model.js'
import type { PartitionInUse } from './partition-in-use.js'

/** An open topic and its model. */
export interface TopicInUse {
  config: TopicConfig
  partitions: PartitionInUse[]
  model: TopicModel
  ids: Map<string, number>
  /** The producer names opened in this process. Only these may send batches. */
  opened: Set<string>
}

/** The settings with which a story creates a topic. */
export interface TopicSettings {
  name: string
  partitions: number
  isPowerSafe: boolean
  segmentEntries: number
}
