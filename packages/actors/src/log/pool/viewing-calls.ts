import {
  type FileSystem,
  type PartitionSize,
  partitionSize,
  type TopicConfig,
  TopicStore,
  type TopicView,
  viewTopic,
} from '@walrus-log/core'

/** The file operations with which a read-only log lists, opens and measures its topics. */
export interface ViewingCalls {
  topic(name: string): TopicConfig
  /** Omits the topics whose settings are damaged or missing. */
  topics(): TopicConfig[]
  damagedTopics(): string[]
  viewTopic(name: string, skip: boolean): TopicView
  partitionSize(directory: string, openBaseOffset: number, openBytes: number): PartitionSize
}

export function viewingCalls(fs: FileSystem, directory: string): ViewingCalls {
  const topics = new TopicStore(fs, directory)
  return {
    topic: (name) => topics.get(name),
    topics: () => topics.survey().intact,
    damagedTopics: () => topics.survey().damaged,
    viewTopic: (name, skip) => viewTopic(fs, directory, name, skip),
    partitionSize: (partition, openBaseOffset, openBytes) => partitionSize(fs, partition, openBaseOffset, openBytes),
  }
}
