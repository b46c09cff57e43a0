import type { Divergence, TopicConfig } from '@walrus-log/core'

/** Where an open partition lies: its slot in shared memory, its writer, its files. */
export interface PartitionPlace {
  partition: number
  slot: number
  writer: number
  directory: string
  /** Readers are shown gaps in place of damage: the log was opened with `recovery: 'skip'`. */
  skip: boolean
  /** Of a log that this process writes: the epochs that may follow a loss, with Kafka's leader epochs. */
  divergences?: readonly Divergence[]
}

/** An open topic, as the host tells it to any thread. `added-partitions.ts` replaces both fields when the topic grows. */
export interface TopicPlace {
  config: TopicConfig
  partitions: PartitionPlace[]
}
