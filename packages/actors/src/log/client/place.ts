import type { Divergence, TopicConfig } from '@walrus-log/core'

/** The location of an open partition: its slot in shared memory, its writer and its directory. */
export interface PartitionPlace {
  partition: number
  slot: number
  writer: number
  directory: string
  /** Readers report damage as gaps, because the log was opened with `recovery: 'skip'`. */
  skip: boolean
  /** Only if this process writes the log: the epochs that may follow a loss of records, with Kafka's leader epochs. */
  divergences?: readonly Divergence[]
}

/** An open topic, as the host describes it to other threads. `added-partitions.ts` replaces both fields when the topic grows. */
export interface TopicPlace {
  config: TopicConfig
  partitions: PartitionPlace[]
}
