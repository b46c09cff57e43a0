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
  const message = `replicas is ${replicas}, but its deprecated alias copies is ${copies}; give only replicas`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'replicas' })
}

/** `replicas` is not enumerable, so that an application can still spread a config into options and override `copies`. */
export const configWithReplicas = (config: TopicConfig): TopicConfig =>
  config.copies === undefined
    ? config
    : Object.defineProperty({ ...config }, 'replicas', { value: config.copies, enumerable: false })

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
