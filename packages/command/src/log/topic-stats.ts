import type { TopicStats, Walrus } from '@walrus-log/actors'
import { systemErrorCode } from '@walrus-log/core'

/** The statistics of a listed topic. Undefined if the topic was deleted since, or if a cluster lists it only so that it can be deleted. */
export async function listedTopicStats(walrus: Pick<Walrus, 'topic'>, name: string): Promise<TopicStats | undefined> {
  try {
    return await (await walrus.topic(name, { create: false })).stats()
  } catch (error) {
    if (systemErrorCode(error) === 'UNKNOWN_TOPIC') return undefined
    throw error
  }
}
