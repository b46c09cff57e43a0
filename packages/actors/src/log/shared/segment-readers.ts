import path from 'node:path'
import { type FileSystem, SegmentReader, TopicStore } from '@walrus-log/core'
import { deletedTopicError } from './errors.js'

/** Where a partition's files are, and how to read them. */
export interface PartitionFiles {
  directory: string
  /** Whether readers report damage as gaps, which they do if the log was opened with `recovery: 'skip'`. */
  skip: boolean
  /**
   * The topic's creation time, if another process writes the files. That process may delete the topic, and create another of its name,
   * before this one hears of it.
   */
  createdMs?: number | undefined
}

export function segmentReaderOf(fs: FileSystem, { directory, skip, createdMs }: PartitionFiles): SegmentReader {
  if (createdMs === undefined) return new SegmentReader(fs, directory, { skip })
  const { dir, base: topic } = path.parse(path.dirname(directory))
  const topics = new TopicStore(fs, dir)
  // If the topic is still the same after a file has been opened, the file is its own.
  const onOpened = (): void => {
    if (topics.get(topic).createdMs !== createdMs) throw deletedTopicError(topic)
  }
  return new SegmentReader(fs, directory, { skip, onOpened })
}
