// The API uses `replicas` and `createdAt`, while files and messages keep the keys `copies` and `createdMs`. These functions translate.

import type { TopicConfig, TopicInfo } from './topic-store.js'

/** Renames the option `replicas` to `copies`. */
export function replicasAsCopies<Options extends { replicas?: number | undefined }>({
  replicas,
  ...others
}: Options): Omit<Options, 'replicas'> & Pick<TopicConfig, 'copies'> {
  return replicas === undefined ? others : { ...others, copies: replicas }
}

const infos = new WeakMap<TopicConfig, TopicInfo>()

export function topicInfoOf(config: TopicConfig): TopicInfo {
  return infos.getOrInsertComputed(config, renamed)
}

/** The inverse of `topicInfoOf`. */
export function storedConfigOf({ createdAt, ...settings }: TopicInfo): TopicConfig {
  return { ...replicasAsCopies(settings), createdMs: createdAt }
}

function renamed({ copies, createdMs, defaultDurability: _, ...settings }: TopicConfig): TopicInfo {
  return { ...settings, ...(copies !== undefined && { replicas: copies }), createdAt: createdMs }
}
