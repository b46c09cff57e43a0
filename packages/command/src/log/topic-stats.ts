// Reads the statistics of a listed topic, which may have been deleted since.

import type { TopicStats, Walrus } from '@walrus-log/actors'
import { systemErrorCode } from '@walrus-log/core'

/** Of a topic that was just listed. Undefined for one that a cluster lists only so that it can be deleted, or that is gone by now. */
export async function listedTopicStats(walrus: Pick<Walrus, 'topic'>, name: string): Promise<TopicStats | undefined> {
  try {
    return await (await walrus.topic(name, { create: false })).stats()
  } catch (error) {
    if (systemErrorCode(error) === 'UNKNOWN_TOPIC') return undefined
    throw error
  }
}
