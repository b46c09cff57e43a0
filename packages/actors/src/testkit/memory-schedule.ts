import { firstHistory, processWarning, SCHEDULE_TOPIC, SCHEDULE_TOPIC_REQUEST } from '@walrus-log/core'
import type { BufferKeeper } from '../log/buffer/keeper.js'
import type { ScheduleLog, SchedulerPort } from '../log/schedule/protocol.js'
import { thisClock } from '../runtime/due-alarm.js'
import type { MemoryLog } from './memory-log.js'
import { fenceProducer } from './memory-partition.js'

/** Lets the `Scheduler` of a host or node run on a `MemoryLog`. */
export function memorySchedulerPort(log: MemoryLog, buffers?: BufferKeeper): SchedulerPort {
  return {
    clock: thisClock,
    openLog: async () => openScheduleLog(log),
    configOf: async ({ topic, createdMs }) => log.find(topic, createdMs)?.config,
    checkBuffer: async (target) => buffers?.check(target) ?? null,
    async openWriter({ topic, createdMs }, partition, name) {
      const place = { topic, createdMs, partition }
      const { id, epoch, lastSequences } = fenceProducer(name, [log.partition(place)])
      return {
        sequenceFirst: lastSequences[0] + 1,
        async append(records, sequenceFirst) {
          log.partition(place).appendRecords(records, { producerId: id, producerEpoch: epoch, sequenceFirst })
        },
        ends: async () => log.partition(place).ends,
        async read(from) {
          const found = log.partition(place)
          return { batches: found.read(from, Number.POSITIVE_INFINITY) ?? new Uint8Array(), next: found.ends.next }
        },
        close() {},
      }
    },
    onFailed(what, error) {
      processWarning(`${what} has failed: ${error.message}`, 'WALRUS_SCHEDULE_FAILED')
    },
  }
}

function openScheduleLog(log: MemoryLog): ScheduleLog {
  const { config, partitions } = log.open(SCHEDULE_TOPIC, SCHEDULE_TOPIC_REQUEST)
  const [partition] = partitions
  return {
    history: firstHistory(config.createdMs),
    ...partition.ends,
    async append(batches) {
      for (const values of batches) partition.appendRecords(values.map((value) => ({ value })))
      return partition.ends.next
    },
    read: async (from, bytesMax) => partition.read(from, bytesMax) ?? new Uint8Array(),
    trim: async (before) => partition.trim(before),
    close: async () => {},
  }
}
