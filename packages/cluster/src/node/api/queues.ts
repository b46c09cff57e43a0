// Answers the requests of queues, and runs the service of each queue that this node leads. See actors/log/queue/README.md.

import {
  isFeatureRequest,
  QUEUE_TICK_MS,
  type QueueRequest,
  type QueueSettings,
  type SentCounts,
} from '@walrus-log/actors/internal/log/queue/protocol/messages.js'
import type { QueueServices } from '@walrus-log/actors/internal/log/queue/service/queue-services.js'
import type { ScheduleTarget } from '@walrus-log/actors/internal/log/schedule/protocol.js'
import { randomId, systemErrorCode, unlessAborted, WalrusError } from '@walrus-log/core'
import { partitionKey } from '../../metadata/catalog.js'
import { type CallSource, QUEUE_POLL_MS, type QueueCallExtras } from '../../net/calls/node-calls.js'
import type { Caller } from '../../security/access.js'
import { hasTopicRight, requireTopicRight } from '../../security/rights.js'
import { useFeature } from '../features.js'
import { BEAT_MS } from '../options.js'
import type { Part, PartDependencies } from '../part.js'
import { topicDeletedError } from '../topics.js'
import { refusal } from './appends.js'
import { type QueueLease, type QueueLogOptions, ReplicatedQueueLog } from './queue-log.js'

export interface QueueApiOptions extends QueueLogOptions, PartDependencies<'majority'> {
  onFailed: (partition: string, message: string) => void
}

/**
 * How many checks a worker has to find the new leader. Its client drops a silent node after 4.5 s, and a node that is cut off from the others
 * drops its callers after `UNCONFIRMED_BEATS`. A lookup at another failed node can double that.
 */
const CLAIM_TICKS = 12
/** A node stops serving its queues if it cannot refresh its metadata for this long. An election of a Raft leader usually takes less. */
const UNCONFIRMED_BEATS = Math.ceil(6000 / BEAT_MS)
/**
 * How long a client that has hung up may take to call again, in steps, so that a pause of this node blames nobody. A live client redials after
 * 20 ms, and a new forwarding thread takes about 200.
 */
const RETURN_STEPS = 6
const RETURN_STEP_MS = 100
/** Errors that a failover or a deleted topic can cause. */
const EXPECTED = /^(ASK_TIMEOUT|NOT_CONNECTED|CLOSED|UNKNOWN_TOPIC)$/

type Request = QueueRequest & QueueCallExtras

interface LedQueue extends QueueLease {
  readonly target: ScheduleTarget
  readonly services: QueueServices
  readonly stop: AbortController
}

/**
 * A service starts with a queue's first request, lasts for one lease, and writes only under that lease.
 *
 * Invariant: an answer is sent only if the lease was still the newest at some time after the request arrived. Either an entry that was submitted
 * later has been committed, or a refresh of the metadata shows it. `needsNewestLease` names the exceptions.
 */
export class QueueApi implements Part {
  readonly methods = {
    queue: (request: Request, source?: CallSource, caller?: Caller) =>
      request.op === 'configure' && request.isOpening && caller !== undefined
        ? this.#configureAtOpening(request, caller)
        : this.#answer(request, source),
  }
  readonly #options: QueueApiOptions
  /** By partition. */
  readonly #queues = new Map<string, LedQueue>()
  /** The numbers by which the services know the connections that come straight from a worker's process. */
  readonly #processes = new WeakMap<CallSource, number>()
  #Services: typeof QueueServices | undefined
  /** For how many ticks the last refresh has been waiting. */
  #unconfirmedBeats = 0
  #isClosed = false

  constructor(options: QueueApiOptions) {
    this.#options = options
  }

  /**
   * A client that may create a queue may also give it its first settings, although that takes a second call. The queue counts as new while it is
   * empty, so that applications can start together, or after a crash between the calls.
   */
  async #configureAtOpening(request: QueueRequest<'configure'>, caller: Caller): Promise<unknown> {
    const { topic, createdMs } = request
    if (caller.kind !== 'token' || hasTopicRight(caller.rights, 'admin', topic)) return this.#answer(request)
    const wanted = Object.entries(Object(request.settings)) as [keyof QueueSettings, unknown][]
    if (hasTopicRight(caller.rights, 'produce', topic) && wanted.every(([name]) => name !== 'isPaused')) {
      const { seen } = (await this.#answer({ op: 'counts', topic, createdMs })) as SentCounts
      if (seen === 0) return this.#answer(request)
    }
    // Another application, or an earlier copy of this request, may have stored the same.
    const stored = (await this.#answer({ op: 'settings', topic, createdMs })) as QueueSettings
    if (wanted.some(([name, value]) => stored[name] !== value))
      requireTopicRight(caller, 'admin', topic, ', which changing its settings needs')
    return null
  }

  async #answer(request: Request, source?: CallSource): Promise<unknown> {
    const { machine, catalog, topics, majority } = this.#options
    this.#Services ??= (await machine.loadQueues()).QueueServices
    // This node may not have heard of the topic yet.
    if (catalog.topics.get(request.topic)?.createdMs !== request.createdMs) await topics.refresh(majority.signal)
    const queue = this.#queueOf(request)
    const { services, signal, submitted } = queue
    const endPolls =
      request.op === 'take' || request.op === 'beat' ? () => services.endPolls(request, request.worker) : undefined
    try {
      const answered = services.handle(request, endPolls && this.#processOf(request, source))
      if (endPolls !== undefined) source?.onClosed.add(endPolls)
      const answer = await answered
      if (isFeatureRequest(request)) await useFeature(this.#options, 'revised-jobs')
      if (queue.committed <= submitted && needsNewestLease(request, answer))
        await unlessAborted(signal, topics.refresh())
      signal.throwIfAborted()
      return answer
    } catch (error) {
      throw signal.aborted ? signal.reason : error
    } finally {
      if (endPolls !== undefined) source?.onClosed.delete(endPolls)
    }
  }

  /**
   * A service remembers the number that came with each worker's last poll. When the connection with that number is hung up, and the worker does
   * not poll on another, its process has ended. Behind a proxy, or after a reset, only the worker's silence can show that.
   */
  #processOf({ port }: Request, source: CallSource | undefined): number {
    if (source === undefined || port === undefined || port !== source.port) return 0
    const known = this.#processes.get(source)
    if (known !== undefined) return known
    // It is stored with the jobs, so it must differ from those of earlier leaders.
    const process = 1 + randomId(this.#options.machine)
    this.#processes.set(source, process)
    source.onClosed.add(() => source.wasHungUp && this.#endProcess(process, RETURN_STEPS))
    return process
  }

  #endProcess(process: number, steps: number): void {
    if (steps === 0) for (const { services } of this.#queues.values()) services.endProcess(process)
    else if (!this.#isClosed) this.#options.machine.after(RETURN_STEP_MS, () => this.#endProcess(process, steps - 1))
  }

  #queueOf({ topic, createdMs }: ScheduleTarget): LedQueue {
    const { machine, catalog, onFailed } = this.#options
    const obstacle = this.#obstacleOf({ topic, createdMs })
    if (obstacle !== undefined) throw obstacle
    const partition = catalog.keyOf(topic, 0)
    const known = this.#queues.get(partition)
    if (known !== undefined) return known
    const stop = new AbortController()
    const services = new this.#Services!({
      clock: machine,
      nowMs: () => machine.nowMs(),
      openLog: () => ReplicatedQueueLog.open(this.#options, queue),
      isGone: () => false,
      tickMs: QUEUE_TICK_MS,
      claimTicks: CLAIM_TICKS,
      pollMs: QUEUE_POLL_MS,
      onFailed(what, error) {
        if (!EXPECTED.test(systemErrorCode(error))) onFailed(partition, `${what} has failed: ${error.message}`)
      },
      onWarning: (message) => onFailed(partition, message),
      sooner: machine.sooner?.bind(machine),
    })
    const { number } = catalog.chains.get(partition)!.at(-1)!
    const lease = { partition, number, signal: stop.signal, submitted: 0, committed: 0 }
    const queue: LedQueue = { ...lease, target: { topic, createdMs }, services, stop }
    this.#queues.set(partition, queue)
    return queue
  }

  /** Returns an error unless this node may serve the queue now. With `number`, it must do so under that lease. */
  #obstacleOf({ topic, createdMs }: ScheduleTarget, number?: number): Error | undefined {
    const { node, generation, catalog, majority } = this.#options
    const entry = catalog.topics.get(topic)
    if (entry?.createdMs !== createdMs) return topicDeletedError(partitionKey(topic, 0))
    if (entry.settings?.owner !== 'queue')
      return new WalrusError('TOPIC_MISMATCH', `topic ${topic} is not a queue; open it with walrus.topic`)
    if (majority.isMissing) return majority.signal.reason
    const partition = catalog.keyOf(topic, 0)
    const lease = catalog.chains.get(partition)?.at(-1)
    const isHeld =
      lease?.holder === node && lease.generation === generation && lease.number === (number ?? lease.number)
    if (isHeld && !this.#isClosed && this.#unconfirmedBeats <= UNCONFIRMED_BEATS) return undefined
    return refusal(partition, 'not-holder')
  }

  /** The callers get the obstacle, and look for the leader again. */
  #maybeStop(queue: LedQueue): void {
    const obstacle = this.#obstacleOf(queue.target, queue.number)
    if (obstacle === undefined) return
    this.#queues.delete(queue.partition)
    queue.stop.abort(obstacle)
    void queue.services.close()
  }

  #checkAll(): void {
    for (const queue of this.#queues.values()) this.#maybeStop(queue)
  }

  changed(keys: readonly string[]): void {
    if (keys.some((key) => key.startsWith('topic/'))) this.#checkAll()
  }

  dropDeleted(): void {
    this.#checkAll()
  }

  leased(partition: string): void {
    const queue = this.#queues.get(partition)
    if (queue !== undefined) this.#maybeStop(queue)
  }

  /** Workers may wait here for minutes, so the node must notice by itself that it no longer hears of new leases. */
  tick(): void {
    const { topics, majority } = this.#options
    if (this.#queues.size === 0 && this.#unconfirmedBeats === 0) return
    if (this.#unconfirmedBeats++ === 0) {
      const onRefreshed = (): void => {
        this.#unconfirmedBeats = 0
      }
      // This rejects only when the node closes.
      topics.refresh().then(onRefreshed, () => {})
    }
    if (majority.isMissing || this.#unconfirmedBeats > UNCONFIRMED_BEATS) this.#checkAll()
  }

  close(): void {
    this.#isClosed = true
    this.#checkAll()
  }
}

/**
 * A heartbeat's answer must not wait, because the service counts the time until the next one. Whether a record became a job follows from the
 * committed log alone, and the time from no log.
 */
const needsNewestLease = ({ op }: QueueRequest, answer: unknown): boolean =>
  op === 'areNew' ? (answer as unknown[]).includes(null) : op !== 'beat' && op !== 'clock'
