import { WalrusError } from '@walrus-log/core'
import type { Destination, DistantPartition, NamedProducer } from '../log/forward/protocol/destination.js'
import { Scheduler } from '../log/schedule/scheduler.js'
import { MemoryGroups } from './memory-groups.js'
import type { MemoryLog } from './memory-log.js'
import { fenceProducer } from './memory-partition.js'
import { MemoryQueues } from './memory-queue.js'
import { memorySchedulerPort } from './memory-schedule.js'

/** This timeout never expires, because every call is answered before the clock moves. */
const TIMEOUT_MS = 30_000

export function notInKitError(what: string): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', `the test kit does not support ${what}; test it with Walrus.open`)
}

/** Connects one simulated process to a `MemoryLog`, which stands in for a cluster. */
export function memoryDestination(log: MemoryLog): Destination {
  const groups = new MemoryGroups(log)
  const scheduler = new Scheduler(memorySchedulerPort(log, groups.buffers))
  const queues = new MemoryQueues(log)
  const openProducer = (name: string, places: readonly DistantPartition[], epoch?: number): NamedProducer =>
    fenceProducer(
      name,
      places.map((place) => log.partition(place)),
      epoch,
    )
  return {
    timeoutMs: TIMEOUT_MS,
    cluster: {
      read: async (place, offset, bytesMax) => log.partition(place).read(offset, bytesMax),
      sizeOf: async (place) => log.partition(place).size,
      backupTask: () => Promise.reject(notInKitError('backup()')),
      resumeProducer: async (name, epoch, places) => openProducer(name, places, epoch),
    },
    missing: () => [],
    topics: async () => log.configs,
    async openTopic(name, request, create) {
      await groups.transactions.drained(name)
      const { config, partitions } = log.open(name, request, create)
      return { config, ends: partitions.map(({ ends }) => ends) }
    },
    async alterTopic(name, request, createdMs) {
      const config = log.alter(name, request, createdMs)
      groups.topicAltered(config)
      return config
    },
    async deleteTopic(name) {
      log.delete(name)
      groups.topicDeleted(name)
      scheduler.dropDeleted()
    },
    async trim(place, before, isByTopicOwner) {
      const partition = log.partition(place)
      if (!isByTopicOwner) log.requireSafeTrim(place, before)
      partition.trim(before)
      return partition.ends
    },
    offsetOfTime: async (place, timestampMs) => log.partition(place).offsetOfTime(timestampMs),
    histories: async ({ partitions }) => Array.from({ length: partitions }, () => [{ id: log.epochId, offset: 0 }]),
    openProducer: async (name, places) => openProducer(name, places),
    append: async (place, { batch, isFirst }) => log.partition(place).append(batch, isFirst),
    async ends(place, beyond) {
      const partition = log.partition(place)
      if (beyond !== undefined && partition.ends.next <= beyond) await partition.changed()
      return log.partition(place).ends
    },
    attend: (member) => groups.attend(member),
    leave: async (id) => groups.leave(id),
    groups: (topic) => groups.list(topic),
    changeGroup: (change) => groups.change(change),
    askMembers: (request) => groups.ask(request),
    answerQuestion: async (answer) => groups.questions.answer(answer),
    schedule: (request) => scheduler.handle(request),
    queue: (request) => queues.handle(request),
    transact: (request) => groups.transactions.commit(request),
    checkBuffer: (topic, createdMs) => groups.buffers.check({ topic, createdMs }),
    scheduledCount: (topic, createdMs) => scheduler.count({ topic, createdMs }),
    scheduledRecords: (query) => scheduler.list(query),
    shortenCursors: async () => Number.MAX_SAFE_INTEGER,
    async close() {
      await groups.transactions.drained()
      groups.transactions.close()
      await scheduler.close()
      await queues.close()
    },
  }
}
