import {
  changedTopicConfig,
  isDeepEqual,
  type Remote,
  systemErrorCode,
  type TopicConfig,
  type TopicRequest,
} from '@walrus-log/core'
import type { NodeCalls } from '../net/calls/node-calls.js'

/** Opens a topic without creating it. An older node can only find the topic: a change of its settings there might create it. */
export async function openExistingTopic(
  node: Remote<NodeCalls>,
  name: string,
  request: TopicRequest,
): Promise<TopicConfig> {
  try {
    return await node.openExistingTopic(name, request)
  } catch (error) {
    if (systemErrorCode(error) !== 'UNKNOWN_MESSAGE') throw error
    const config = (await node.topicConfigs()).find((topic) => topic.name === name)
    if (config !== undefined && isDeepEqual(changedTopicConfig(config, request), config)) return config
    // Rejects with `UNKNOWN_TOPIC` or a denial, if that is the reason.
    await node.whereIs(name)
    throw error
  }
}
