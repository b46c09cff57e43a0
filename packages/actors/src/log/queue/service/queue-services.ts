// The entry point of a queue's service, for a host, a node and the test kit.

import { closedError } from '../../common/errors.js'
import type { ScheduleTarget } from '../../schedule/protocol.js'
import { isFeatureRequest, type QueuePort, type QueueRequest } from '../protocol/messages.js'
import { checkQueueRequest } from './queue-requests.js'
import { QueueService } from './queue-service.js'

export { checkQueueRequest }

/** Runs the services of queues. Each starts with its first request. After a failure, the next request starts another, which replays the log. */
export class QueueServices {
  readonly #port: QueuePort
  readonly #services = new Map<string, QueueService>()
  #isGranting = true
  #isClosed = false

  constructor(port: QueuePort) {
    this.#port = port
  }

  /** `process` identifies the sender's process, if the host can tell when that has died. */
  handle(request: QueueRequest, process = 0): Promise<unknown> {
    try {
      checkQueueRequest(request)
      if (this.#isClosed) throw closedError()
      if (request.op === 'clock') return Promise.resolve(this.#port.clock.dateMs())
      if (isFeatureRequest(request)) return Promise.resolve(null)
      return (this.#services.get(keyOf(request)) ?? this.#start(request)).handle(request, process)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #start({ topic, createdMs }: ScheduleTarget): QueueService {
    const target = { topic, createdMs }
    const service = new QueueService(this.#port, target)
    this.#services.set(keyOf(target), service)
    if (!this.#isGranting) service.stopGranting()
    void service.ended.then((error) => {
      this.#services.delete(keyOf(target))
      if (error !== undefined) this.#port.onFailed(`the service of queue ${topic}`, error)
    })
    return service
  }

  /** The process has died, so its workers' jobs return at once. */
  endProcess(process: number): void {
    for (const service of this.#services.values()) service.endProcess(process)
  }

  /** The worker's connection has ended, so it gets no jobs until it calls again. */
  endPolls(target: ScheduleTarget, worker: number): void {
    this.#services.get(keyOf(target))?.endPolls(worker)
  }

  /** Call when the log is about to close. Requests are still answered. */
  stopGranting(): void {
    this.#isGranting = false
    for (const service of this.#services.values()) service.stopGranting()
  }

  /** Waits for the entries in flight, and rejects all other calls with `CLOSED`. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#services.values()].map((service) => service.close()))
  }
}

const keyOf = ({ topic, createdMs }: ScheduleTarget): string => `${topic}/${createdMs}`
