import type { TopicStats, Walrus } from '@walrus-log/actors'
import { systemErrorCode } from '@walrus-log/core'

/** The statistics of a listed topic. Undefined if the topic cannot be opened because it was deleted or has no files. */
export async function listedTopicStats(walrus: Pick<Walrus, 'topic'>, name: string): Promise<TopicStats | undefined> {
  try {
    return await (await walrus.topic(name, { create: false })).stats()
  } catch (error) {
    if (systemErrorCode(error) === 'UNKNOWN_TOPIC') return undefined
    throw error
  }
}
