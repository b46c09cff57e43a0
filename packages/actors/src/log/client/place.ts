import type { Divergence, TopicConfig } from '@walrus-log/core'
import type { PartitionFiles } from '../pool/segment-readers.js'

/** The location of an open partition: its slot in shared memory, its writer and its directory. */
export interface PartitionPlace extends PartitionFiles {
  partition: number
  slot: number
  /** The writer that opened the partition. Shared memory names the current one after a move: see `writer-word.ts`. */
  writer: number
  /** The points at which the partition may have lost records, with their Kafka leader epochs. Set only if this process writes the log. */
  divergences?: readonly Divergence[]
}

/** An open topic, as the host describes it to other threads. `added-partitions.ts` replaces both fields when the topic grows. */
export interface TopicPlace {
  config: TopicConfig
  partitions: PartitionPlace[]
}
