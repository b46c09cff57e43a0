import { randomBytes } from 'node:crypto'
import { processWarning, STAGING_TOPIC, STAGING_TOPIC_REQUEST } from '@walrus-log/core'
import { thisMachine } from '../log/common/machine.js'
import { closedBatches, producerNameOf } from '../log/transaction/closed-batches.js'
import type { PartitionProducer, TransactionPort } from '../log/transaction/protocol.js'
import { thisClock } from '../runtime/due-alarm.js'
import type { MemoryLog } from './memory-log.js'
import { fenceProducer, type MemoryPartition } from './memory-partition.js'

/** Lets the `TransactionCoordinator` of a host or node run on a `MemoryLog`. */
export function memoryTransactionPort(log: MemoryLog): TransactionPort {
  return {
    clock: { ...thisClock, nowMs: thisMachine.nowMs, randomBytes },
    hasRemoteClients: false,
    async openStaging() {
      const [partition] = log.open(STAGING_TOPIC, STAGING_TOPIC_REQUEST).partitions
      return {
        ...writerOf(partition, 0),
        ...partition.ends,
        lossId: 0,
        read: async (from, bytesMax) => partition.read(from, bytesMax) ?? new Uint8Array(),
        trim: async (before) => partition.trim(before),
      }
    },
    openWriter: async (target) => writerOf(log.partition(target), target.partition),
    configOf: async ({ topic, createdMs }) => log.find(topic, createdMs)?.config,
    onFailed(what, error) {
      processWarning(`${what} has failed: ${error.message}`, 'WALRUS_TRANSACTIONS_FAILED')
    },
  }
}

function writerOf(partition: MemoryPartition, index: number): PartitionProducer {
  const { id: producerId, epoch: producerEpoch, lastSequences } = fenceProducer(producerNameOf(index), [partition])
  return {
    sequenceFirst: lastSequences[0] + 1,
    append: async (batches, sequenceFirst) =>
      batches.map((batch) => {
        const offset = partition.append(closedBatches([batch], { producerId, producerEpoch, sequenceFirst }))
        sequenceFirst += batch.recordCount
        return offset
      }),
  }
}
