import { backoffMs, epochAt, type PoolGauge, WalrusError } from '@walrus-log/core'
import { closedError, deletedTopicError } from '../common/errors.js'
import { RETRY_MS_MIN, ScheduleDelivery } from './delivery.js'
import { listPending } from './pending-records.js'
import type {
  PendingQuery,
  PendingReply,
  ScheduleReply,
  ScheduleRequest,
  SchedulerPort,
  ScheduleTarget,
} from './protocol.js'
import { recordPartBytes, SCHEDULE_REMEDY } from './protocol.js'
import { checkRequest, RequestPlan } from './request-plan.js'
import { clientKeyOf, keyOf, RECEIPTS_MAX, type ScheduleState } from './schedule-state.js'
import { ScheduleStore } from './schedule-store.js'
import { WriterPool } from './writer-pool.js'

/** The longest delay between attempts to open the store. Opening reads a checkpoint, so it is retried less often than a step. */
const REOPEN_MS_MAX = 5000
const CLIENTS_REMEDY = 'keep a connection or thread for many calls'

/**
 * Stores scheduled records, and appends them when they are due. Each log has one scheduler, in the host's thread or on the node that leads
 * `SCHEDULE_TOPIC`. All I/O and time go through its port.
 *
 * Invariant: `#deliveries` use `#writers` and the store that `#store` resolves to, and are stopped when that store fails.
 */
export class Scheduler {
  readonly #port: SchedulerPort
  readonly #deliveries = new Map<string, ScheduleDelivery>()
  /** The request that each client has in progress. A retry waits for the original request. */
  readonly #running = new Map<string, Promise<unknown>>()
  #store: Promise<ScheduleStore> | undefined
  #writers: WriterPool
  /** Set while the store is open. */
  #clients: PoolGauge | undefined
  /** Resolves when the most recently failed store has closed. */
  #released: Promise<void> = Promise.resolve()
  #reopening: { cancel(): void } | undefined
  #failures = 0
  #isDelivering = true
  #isClosed = false

  /** Starts reading the log at once, and keeps retrying until the scheduler is closed. */
  constructor(port: SchedulerPort) {
    this.#port = port
    this.#writers = new WriterPool(port)
    this.#start()
  }

  /** Resolves when the request is durable. Throws `UNKNOWN_TOPIC`, `INVALID_ARGUMENT`, `MAILBOX_FULL`, or any error of the port. */
  handle(request: ScheduleRequest): Promise<ScheduleReply> {
    const client = clientKeyOf(request, request.client)
    const reply = (this.#running.get(client) ?? Promise.resolve()).then(() => this.#handle(client, request))
    const forget = (): void => void (this.#running.get(client) === ended && this.#running.delete(client))
    const ended = reply.then(forget, forget)
    this.#running.set(client, ended)
    return reply
  }

  async #handle(key: string, given: ScheduleRequest): Promise<ScheduleReply> {
    const { topic, createdMs, client, request } = given
    const target = { topic, createdMs }
    const config = await this.#port.configOf(target)
    if (config === undefined) throw deletedTopicError(topic)
    checkRequest(config, given, this.#port.clock.dateMs())
    const opening = this.#open()
    const store = await opening
    const isNew = request > (store.state.receipts.get(key)?.request ?? -1)
    if (isNew && given.items.length > 0)
      await store.requireRoom(given.items.reduce((bytes, item) => bytes + recordPartBytes(item), 0))
    if (this.#store !== opening) throw new WalrusError('ASK_TIMEOUT', 'the scheduler is restarting; retry')
    if (isNew) {
      const dateMs = this.#port.clock.dateMs()
      if (!store.state.hasRoomFor(key, dateMs))
        throw new WalrusError(
          'MAILBOX_FULL',
          `too many clients have scheduled records in the last ten minutes; retry later, and ${CLIENTS_REMEDY}`,
        )
      const delivery = this.#deliveryOf(store, target)
      const plan = new RequestPlan(store, given, this.#port.clock)
      const write = async (): Promise<void> => {
        const [effects, items] = await plan.make()
        await store.write({ type: 'request', target, client, request, dateMs, ...effects }, items)
      }
      await (plan.namesRecords ? delivery.exclusively(() => plan.namedIds(), write) : write())
      this.#failures = 0
      this.#clients?.check()
      delivery.wake()
    }
    const receipt = store.state.receipts.get(key)
    if (receipt?.request !== request)
      throw new WalrusError('UNKNOWN_OUTCOME', 'the client has made a later request; wait for the answer to that')
    const { firstId, cancelled, hasOutcomes } = receipt
    const outcomes = store.state.outcomes.get(key)
    if (hasOutcomes && outcomes === undefined)
      throw new WalrusError(
        'UNKNOWN_OUTCOME',
        `the request has taken effect, but its result is no longer known; ${SCHEDULE_REMEDY}`,
      )
    return { firstId, epoch: epochAt(store.history, firstId).id, cancelled, ...(outcomes && { outcomes }) }
  }

  /** Returns the number of pending records for the topic. */
  async count(target: ScheduleTarget): Promise<number> {
    return (await this.#open()).state.targets.get(keyOf(target))?.due.size ?? 0
  }

  /** Corrupt records are counted, but not listed. */
  async list(query: PendingQuery): Promise<PendingReply> {
    const store = await this.#open()
    return listPending(store, store.history, query, true)
  }

  /** Drops the items of topics that have been deleted. */
  dropDeleted(): void {
    for (const delivery of this.#deliveries.values()) delivery.check()
  }

  #start(): void {
    this.#open().catch(() => {})
  }

  #open(): Promise<ScheduleStore> {
    if (this.#isClosed) return Promise.reject(closedError())
    if (this.#store !== undefined) return this.#store
    this.#reopening?.cancel()
    const opening = this.#released.then(() => ScheduleStore.open(this.#port, (error) => this.#failed(error)))
    this.#store = opening
    opening.then(
      (store) => {
        if (this.#isClosed) return
        this.#watchClients(store.state)
        const { targets, progress } = store.state
        for (const { target } of new Map<string, { target: ScheduleTarget }>([...progress, ...targets]).values())
          this.#deliveryOf(store, target).check()
        if ([...targets.values()].some(({ names, recurring }) => names.sizeMax + recurring.size > 0))
          this.#port.onJobsFound?.()
        store.maintain()
      },
      (error) => this.#failed(error),
    )
    return opening
  }

  #watchClients(state: ScheduleState): void {
    this.#clients = this.#port.pools?.add({
      name: 'schedule_clients',
      what: 'entries for clients that have scheduled records recently',
      max: RECEIPTS_MAX,
      used: () => state.receiptCount,
      users: () => Array.from(state.receiptsByTopic, ([topic, count]) => [`topic '${topic}'`, count]),
      remedy: CLIENTS_REMEDY,
    })
  }

  #deliveryOf(store: ScheduleStore, target: ScheduleTarget): ScheduleDelivery {
    const key = keyOf(target)
    const known = this.#deliveries.get(key)
    if (known !== undefined) return known
    const delivery = new ScheduleDelivery(this.#port, store, this.#writers, target, () => {
      delivery.stop()
      if (this.#deliveries.get(key) === delivery) this.#deliveries.delete(key)
    })
    this.#deliveries.set(key, delivery)
    if (!this.#isDelivering) delivery.stop()
    return delivery
  }

  #failed(error: Error): void {
    if (this.#isClosed) return
    this.#release()
    this.#port.onFailed('storing the scheduled records', error)
    const delayMs = backoffMs(this.#failures++, RETRY_MS_MIN, REOPEN_MS_MAX)
    this.#reopening = this.#port.clock.after(delayMs, () => this.#start())
  }

  #release(): void {
    for (const delivery of this.#deliveries.values()) delivery.stop()
    this.#deliveries.clear()
    this.#clients?.remove()
    this.#writers.close()
    this.#writers = new WriterPool(this.#port)
    if (this.#store !== undefined) this.#released = this.#store.then((store) => store.close()).catch(() => {})
    this.#store = undefined
  }

  /** Called when the log is about to close. Requests are still answered. */
  stopDelivering(): void {
    this.#isDelivering = false
    for (const delivery of this.#deliveries.values()) delivery.stop()
    this.#writers.close()
  }

  close(): Promise<void> {
    this.#isClosed = true
    this.#reopening?.cancel()
    this.#release()
    return this.#released
  }
}
