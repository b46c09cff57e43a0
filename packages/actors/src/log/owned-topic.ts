import { processWarning, removingSettings, type TopicOwner } from '@walrus-log/core'
import type { Topic } from './topic.js'
import type { TopicOptions } from './topic-options.js'

interface TopicOpener {
  topic<Value>(name: string, options: TopicOptions): Promise<Topic<Value>>
}

const HARMLESS = { retention: {}, cleanup: 'delete' } as const

/**
 * Opens the topic of a journal or an entity type, and records its owner. From then on the log rejects settings and trims that could destroy
 * state. If the topic already has such settings, they are removed with a warning.
 */
export async function openOwnedTopic(
  walrus: TopicOpener,
  name: string,
  owner: TopicOwner,
  options: TopicOptions,
): Promise<Topic<unknown>> {
  const topic = await walrus.topic<unknown>(name, { ...options, owner })
  const fields = removingSettings(owner, topic.config)
  if (fields.length === 0) return topic
  const safe = await walrus.topic<unknown>(name, Object.fromEntries(fields.map((field) => [field, HARMLESS[field]])))
  const settings = fields.map((field) => `${field} ${JSON.stringify(topic.config[field])}`).join(' and ')
  processWarning(
    `topic ${name} holds the state of actors, so its ${settings} was removed; records that it has already deleted can only come from a backup. To limit the topic's size, set keepEvents in the actor's definition`,
    'WALRUS_OWNED_TOPIC',
  )
  return safe
}
