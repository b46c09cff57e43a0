// The API uses `replicas` and `leader`, while files and messages keep the keys `copies` and `holder`. These functions translate.

import { WalrusError } from '../../errors.js'
import type { TopicConfig } from './topic-store.js'

/** Renames the option `replicas` to `copies`. Throws `INVALID_ARGUMENT` if both are given and differ. */
export function replicasAsCopies<Options extends { replicas?: number; copies?: number }>({
  replicas,
  ...others
}: Options): Omit<Options, 'replicas'> {
  if (replicas === undefined) return others
  const { copies = replicas } = others
  if (copies === replicas) return { ...others, copies }
  const message = `replicas is ${replicas}, but its deprecated alias copies is ${copies}; remove copies, which a spread config also has`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'replicas' })
}

const withReplicas = new WeakMap<TopicConfig, TopicConfig>()

/** Adds `replicas` as a non-enumerable property, so that an application can still spread a config into options and override `copies`. */
export function configWithReplicas(config: TopicConfig): TopicConfig {
  if (config.copies === undefined) return config
  if (!withReplicas.has(config))
    withReplicas.set(
      config,
      Object.defineProperty({ ...config }, 'replicas', { value: config.copies, enumerable: false }),
    )
  return withReplicas.get(config)!
}

interface Placement {
  holder: number
  copies: readonly number[]
}

export function placementWithReplicas<Given extends Placement>(placement: Given) {
  return { ...placement, leader: placement.holder, replicas: placement.copies }
}

/** Translates a topic in a cluster's status. */
export function statusWithReplicas<Partition extends Placement>(topic: {
  name: string
  copiesWanted: number
  partitions: Partition[]
}) {
  return { ...topic, replicasWanted: topic.copiesWanted, partitions: topic.partitions.map(placementWithReplicas) }
}
