// Enforces `bufferBytes` at a partition leader, whatever its clients know.

import { OVERSHOOT_BYTES_MAX } from '@walrus-log/actors/internal/log/buffer/protocol.js'
import {
  batchProducerEpoch,
  batchProducerId,
  type FileSystem,
  isBatchThinned,
  isKafkaProducer,
  type KeptBytes,
  keptBytes,
  producerIdOf,
  type Region,
  STAGING_TOPIC,
  systemErrorCode,
  type TopicConfig,
} from '@walrus-log/core'
import { isProxyProducer } from './producer-ids.js'
import type { ReplicaLog } from './storage/replica-log.js'

export type BufferRefusal = (region: Region, at: number) => boolean

export class ReplicaBuffer {
  readonly #fs: FileSystem
  readonly #log: ReplicaLog
  readonly #transactions: number
  /** The last measurement. A leader only appends, so it holds until a trim or a new lease, plus what the log has counted since. */
  #measured: (KeptBytes & { first: number; lease: number; counted: number }) | undefined

  constructor(fs: FileSystem, log: ReplicaLog, partition: number) {
    this.#fs = fs
    this.#log = log
    this.#transactions = producerIdOf(`${STAGING_TOPIC}/${partition}`)
  }

  /** The size of the batches from `first` on, at the leader of that lease. */
  bytes(first: number, lease: number): number {
    const log = this.#log
    const last = this.#measured
    const counted = log.counted.bytes
    // What has followed an empty partition may be only markers, which do not count.
    if (last?.first !== first || last.lease !== lease || (last.bytes === 0 && last.counted !== counted)) {
      try {
        const near = last?.lease === lease ? last.near : undefined
        this.#measured = {
          ...keptBytes(this.#fs, log.directory, first, log.openPlace(log.next), near),
          first,
          lease,
          counted,
        }
      } catch (error) {
        // The last size stays until the next call. A lasting fault of the files fails the replica's reads.
        if (systemErrorCode(error) === 'UNKNOWN') throw error
      }
    }
    return this.#measured === undefined ? 0 : this.#measured.bytes + counted - this.#measured.counted
  }

  /** Undefined while the partition has room. */
  refusal({ bufferBytes, partitions }: TopicConfig, first: number, lease: number): BufferRefusal | undefined {
    const overshoot = this.bytes(first, lease) - bufferBytes! / partitions
    if (overshoot < 0) return undefined
    return (region, at) => {
      const [id, epoch] = [batchProducerId(region, at), batchProducerEpoch(region, at)]
      // A committed transaction must be appended, and so must the marker that opens a producer.
      if (id === this.#transactions || isBatchThinned(region, at)) return false
      // The other producers stop by themselves, and have already accepted the records that they send.
      const mayRefuse = isKafkaProducer(id, epoch) || isProxyProducer(id, epoch)
      return mayRefuse || overshoot >= OVERSHOOT_BYTES_MAX
    }
  }
}
