import { inOrder, type Remote, type TopicRequest } from '@walrus-log/core'
import type { OpenedFiles, OpeningCalls, TopicDefaults } from '../../common/opening-calls.js'

type StagingCalls = Remote<Pick<OpeningCalls, 'openTopicIfExists' | 'createTopic'>>

export type OpenTopicFiles = (name: string, request: TopicRequest, defaults: TopicDefaults) => Promise<OpenedFiles>

/** Returns a function like `OpeningCalls.openTopic` that stages new topics, one at a time: see `core/log/topics/topic-stage.ts`. */
export function stagingTopics(calls: StagingCalls): OpenTopicFiles {
  const oneAtATime = inOrder()
  return async (...topic) => (await calls.openTopicIfExists(...topic)) ?? oneAtATime(() => calls.createTopic(...topic))
}
