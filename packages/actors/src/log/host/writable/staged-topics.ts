import { type FileSystem, inOrder, type Remote, type TopicRequest } from '@walrus-log/core'
import type { OpenedFiles, OpeningCalls, TopicDefaults } from '../../common/opening-calls.js'

type StagingCalls = Remote<Pick<OpeningCalls, 'openTopicIfExists' | 'stageTopic' | 'createTopic'>>

export type OpenTopicFiles = (name: string, request: TopicRequest, defaults: TopicDefaults) => Promise<OpenedFiles>

/**
 * Returns a function like `OpeningCalls.openTopic` that stages new topics, one at a time: see `core/log/topics/topic-stage.ts`. The host
 * syncs each stage itself, because the threads that run the calls can wait for only one sync at a time.
 */
export function stagingTopics(calls: StagingCalls, fs: Required<Pick<FileSystem, 'syncTogether'>>): OpenTopicFiles {
  const oneAtATime = inOrder()
  const maybeStage = async (...topic: Parameters<OpenTopicFiles>): Promise<boolean> => {
    try {
      const unsynced = await calls.stageTopic(...topic)
      if (unsynced !== undefined) await fs.syncTogether(unsynced)
      return unsynced !== undefined
    } catch {
      // The topic is then created in place. That reports a lasting fault, needs less room, and works under Node's permission model.
      return false
    }
  }
  return async (...topic) =>
    (await calls.openTopicIfExists(...topic)) ??
    oneAtATime(async () => calls.createTopic(...topic, await maybeStage(...topic)))
}
