// Runs the services of a single-host log's queues, in the host's thread or in the queues' own. Loaded with the first request.

import { backoffMs, WalrusError } from '@walrus-log/core'
import { thisClock } from '../../../runtime/due-alarm.js'
import { emitWarning } from '../../../runtime/threads/thread-warnings.js'
import { performance, setImmediate, sleep } from '../../../runtime/timers.js'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import { loadFileSystem } from '../../common/file-system.js'
import { thisMachine } from '../../common/machine.js'
import { SharedPartition } from '../../common/shared-partition.js'
import {
  type AttendRequest,
  QUEUE_TICK_MS,
  type QueueLog,
  type QueueRequest,
  type RelayedRequest,
} from '../../queue/protocol/messages.js'
import { WorkerRelay } from '../../queue/protocol/worker-relay.js'
import { QueueServices } from '../../queue/service/queue-services.js'
import type { ScheduleTarget } from '../../schedule/protocol.js'
import { QueueFiles } from './queue-files.js'

/** How often a new service looks whether its predecessor's entry has been acknowledged. That takes about two seconds. */
const STORE_WAITS_MAX = 25

/** What the services need from the log's host, whichever thread they run in. */
export interface QueueHosting {
  readonly client: LogClient
  readonly fileSystem: string | undefined
  /** See `openTarget`. */
  open(target: ScheduleTarget): Promise<TopicPlace>
  trim(slot: number, before: number): Promise<unknown>
  onFailed(what: string, error: Error): void
  /** Given for a shared log. */
  isAlive?: ((process: number) => boolean) | undefined
  /** Whether a worker may be alive although it has not reached this thread's relay yet. */
  isExpected?: ((worker: number) => boolean) | undefined
}

/** A plain log's workers, with the functions that answer their requests. */
export type Attending = [request: AttendRequest, answer: (left: Promise<unknown>) => void]

export class HostQueues {
  readonly services: QueueServices
  readonly #host: QueueHosting
  readonly #files: QueueFiles
  /** In a shared log, each process has its own, in its forwarding thread. */
  readonly #relay: WorkerRelay | undefined
  readonly #attending = new Set<Attending>()
  #isHandedOver = false

  private constructor(host: QueueHosting, files: QueueFiles) {
    const { isAlive, isExpected } = host
    this.#host = host
    this.#files = files
    this.services = new QueueServices({
      clock: thisClock,
      nowMs: () => performance.now(),
      tickMs: QUEUE_TICK_MS,
      openLog: (target) => this.#openLog(target),
      isGone: (worker, process) => !(isAlive?.(process) ?? (this.#relay!.has(worker) || isExpected?.(worker))),
      isHere: (worker) => this.#relay?.clientOf(worker) === host.client.client,
      onFailed: host.onFailed,
      onWarning: (words) => emitWarning({ words, code: 'WALRUS_QUEUE_FULL' }),
    })
    if (isAlive === undefined) this.#relay = new WorkerRelay(host.client.memory.words, thisMachine, this.#fromRelay)
  }

  static async open(host: QueueHosting): Promise<HostQueues> {
    const { client, fileSystem } = host
    return new HostQueues(host, new QueueFiles(client, await loadFileSystem(fileSystem), fileSystem))
  }

  /** A heartbeat that failed would be repeated for ever. */
  readonly #fromRelay = (request: QueueRequest): Promise<unknown> =>
    this.#isHandedOver && request.op === 'beat' ? new Promise(() => {}) : this.services.handle(request)

  handle(request: RelayedRequest, process?: number): Promise<unknown> {
    const relay = this.#relay
    if (relay === undefined) return this.services.handle(request as QueueRequest, process)
    if (request.op === 'attend') return this.#attend(relay, request)
    if ('worker' in request || request.op === 'areNew' || request.op === 'freeAt') return relay.handle(request)
    // The service may answer without any I/O, so a caller that polls would starve the event loop.
    return new Promise((resolve) => void setImmediate(resolve)).then(() => relay.handle(request))
  }

  #attend(relay: WorkerRelay, request: AttendRequest): Promise<unknown> {
    return new Promise((resolve) => {
      const attending: Attending = [request, resolve]
      this.#attending.add(attending)
      void relay.handle(request).then(() => this.#attending.delete(attending) && resolve(null))
    })
  }

  async #openLog(target: ScheduleTarget): Promise<QueueLog> {
    const { client, trim, open } = this.#host
    const { config, partitions } = await open(target)
    const [place] = partitions
    const log = this.#files.logOf(config, place, async (before) => void (await trim(place.slot, before)))
    // An entry that has timed out while it waited for the bucket is still in the file.
    const { localOffset } = new SharedPartition(client.memory, place.slot)
    for (let waits = 0; (await log.end()) < localOffset; waits++) {
      if (waits === STORE_WAITS_MAX)
        throw new WalrusError('STORE_UNAVAILABLE', `queue ${config.name} waits for the bucket`)
      await sleep(backoffMs(waits, 1, 100))
    }
    return log
  }

  threadEnded(client: number): void {
    void this.#relay?.handle({ op: 'ended', client })
  }

  stopGranting(): void {
    this.services.stopGranting()
  }

  /** Ends the services, or idle workers would wait for ever. */
  onFenced(): void {
    void this.services.close()
  }

  /** Like `close`, but the workers keep their jobs, for a relay in another thread. The calls that reject with `CLOSED` can be repeated there. */
  async handOver(): Promise<Attending[]> {
    this.#isHandedOver = true
    await this.#closeServices()
    return [...this.#attending]
  }

  async close(): Promise<void> {
    await this.#relay?.close()
    await this.#closeServices()
  }

  async #closeServices(): Promise<void> {
    await this.services.close()
    await this.#files.close()
  }
}
