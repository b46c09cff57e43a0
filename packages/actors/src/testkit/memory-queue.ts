import { processWarning } from '@walrus-log/core'
import type { QueueLog, QueueRequest } from '../log/queue/protocol/messages.js'
import { QueueServices } from '../log/queue/service/queue-services.js'
import type { ScheduleTarget } from '../log/schedule/protocol.js'
import { thisClock } from '../runtime/due-alarm.js'
import { simulation } from '../runtime/simulation.js'
import type { MemoryLog } from './memory-log.js'

/** Runs the queues' services of one simulated process on a `MemoryLog`. They make no checks, so a job that runs for a month costs no events. */
export class MemoryQueues {
  readonly #log: MemoryLog
  readonly #services = new QueueServices({
    clock: thisClock,
    tickMs: undefined,
    openLog: async (target) => this.#openLog(target),
    // There is one process, so the workers of an earlier service have died with it.
    isGone: () => true,
    onFailed: (what, error) => processWarning(`${what} has failed: ${error.message}`, 'WALRUS_QUEUE_FAILED'),
    onWarning: (message) => processWarning(message, 'WALRUS_QUEUE_FULL'),
  })
  #isKilled = false

  constructor(log: MemoryLog) {
    this.#log = log
    simulation.onKill(() => {
      this.#isKilled = true
    })
  }

  handle(request: QueueRequest): Promise<unknown> {
    return this.#services.handle(request)
  }

  #openLog({ topic, createdMs }: ScheduleTarget): QueueLog {
    const partition = () => this.#log.partition({ topic, createdMs, partition: 0 })
    const opened = partition()
    return {
      get first() {
        return opened.ends.first
      },
      end: () => partition().ends.next,
      watch: (offset, wake) => {
        let isCancelled = false
        const hasNews = opened.ends.next > offset || this.#log.find(topic, createdMs) === undefined
        void (hasNews ? Promise.resolve() : opened.changed()).then(() => isCancelled || this.#isKilled || wake())
        return () => {
          isCancelled = true
        }
      },
      read: async (offset, bytesMax, use) => use(partition().readBatches(offset, bytesMax)),
      append: async (batch) => partition().appendEntry(batch),
      trim: async (before) => partition().trim(before),
      close() {},
    }
  }

  close(): Promise<void> {
    return this.#services.close()
  }
}
