import { encodeBatch } from '../../../../kafka/test/support/batches.js'
import { type Brokers, type ResultName, TOPIC } from './brokers.js'
import type { RecordLedger, Sent } from './ledger.js'

const IN_FLIGHT_MAX = 5
/** A broker knows the offsets of a producer's last batches. It acknowledges the repeat of an earlier one at -1. */
const KNOWN_BATCHES = 16
const NOT_UTF8 = Buffer.from([0xff])

/** Kafka returns these errors before it writes anything. */
const CERTAIN = [
  'NOT_LEADER_OR_FOLLOWER',
  'LEADER_NOT_AVAILABLE',
  'UNKNOWN_TOPIC_OR_PARTITION',
  'NOT_ENOUGH_REPLICAS',
  'KAFKA_STORAGE_ERROR',
] as const
const UNCERTAIN = ['REQUEST_TIMED_OUT', 'NOT_ENOUGH_REPLICAS_AFTER_APPEND'] as const
const SEQUENCE_ERRORS = ['OUT_OF_ORDER_SEQUENCE_NUMBER', 'UNKNOWN_PRODUCER_ID'] as const

interface Batch {
  values: string[]
  sent: Sent[]
  /** The batch ends with a value that the topic's codec rejects. */
  isInvalid: boolean
  untilMs: number
  sequence?: number
  /** The value of `Queue.numbered` once the batch had its sequence. */
  number?: number
  isInFlight: boolean
  attempts: number
  /** An earlier attempt may have stored the batch. */
  isUncertain: boolean
}

/** The producer's state for one partition. */
class Queue {
  /** Unfinished batches, in order. Those with a sequence come first. */
  batches: Batch[] = []
  epoch = 0
  sequenceNext = 0
  /** How many batches have been given a sequence. */
  numbered = 0
  /** The sequence after the last acknowledged batch. */
  sequenceAcknowledged = 0
  /** The producer has abandoned a batch that has a sequence, and does not know whether the broker stored it. */
  isUnresolved = false
  needsEpoch = false
  /** The first sequence of an invalid batch in this epoch. No later batch of the epoch may be stored. */
  gap: { epoch: number; sequence: number } | undefined
  isBackingOff = false
  inFlight = 0
}

export interface ProducerOptions {
  /** Without idempotence the producer never retries, so each response gives the outcome of exactly one attempt. */
  isIdempotent: boolean
  deliveryMs: number
}

/** A model of the Java producer's `Sender` and `TransactionManager`. It bumps its epoch only while no batch is in flight. */
export class KafkaProducer {
  readonly brokers: Brokers
  readonly #ledger: RecordLedger
  readonly #options: ProducerOptions
  readonly #queues: Queue[] = []
  /** The number of requests in flight, by broker. */
  readonly #inFlight = new Map<number, number>()
  #id = -1
  #epoch = 0
  #count = 0

  constructor(brokers: Brokers, ledger: RecordLedger, options: ProducerOptions) {
    this.brokers = brokers
    this.#ledger = ledger
    this.#options = options
  }

  async open(): Promise<void> {
    const { brokers } = this
    await brokers.awaitTopic()
    for (let failures = 0; this.#options.isIdempotent && this.#id === -1; failures++) {
      const response = await brokers.call(brokers.any(), 'InitProducerId', { transactionTimeoutMs: 2 ** 31 - 1 })
      const result = brokers.checkResult('InitProducerId', response?.errorCode, ['COORDINATOR_LOAD_IN_PROGRESS'])
      if (result === 'NONE') this.#id = response!.producerId
      else await brokers.backOff(failures)
    }
  }

  /** Without its id, an idempotent producer's batch would be stored like any other, and again by its retry. */
  get maySend(): boolean {
    return this.brokers.leaders.length > 0 && !(this.#options.isIdempotent && this.#id === -1)
  }

  get isDone(): boolean {
    return this.#queues.every(({ batches }) => batches.length === 0)
  }

  send(partition: number, records: number, isInvalid = false): void {
    if (!this.maySend) throw new Error('the producer is not open yet')
    const { program, nowMs } = this.brokers
    const values = Array.from({ length: records }, () => `${program.host}:${this.#count++}`)
    const sent = values.map((value) => this.#ledger.send(value, `${program.host}`, partition))
    const untilMs = nowMs + this.#options.deliveryMs
    this.#queues[partition] ??= new Queue()
    const batch = { values, sent, isInvalid, untilMs, isInFlight: false, attempts: 0, isUncertain: false }
    this.#queues[partition].batches.push(batch)
    this.#drain()
  }

  /** Sends requests until a limit is reached. Each request carries at most one batch per partition. */
  #drain(): void {
    for (let isMore = true; isMore;) {
      const requests = new Map<number, [partition: number, Batch][]>()
      this.#queues.forEach((queue, partition) => {
        this.#settle(queue)
        const { id } = this.brokers.leaders[partition]
        const batch = this.#nextOf(queue)
        if (batch === undefined || (this.#inFlight.get(id) ?? 0) >= IN_FLIGHT_MAX) return
        if (id === -1) this.#backOff(queue)
        else requests.set(id, [...(requests.get(id) ?? []), [partition, batch]])
      })
      for (const [leader, batches] of requests) this.brokers.start(this.#produce(leader, batches))
      isMore = requests.size > 0
    }
  }

  /** Expires batches that have waited too long, and starts a new epoch if needed. */
  #settle(queue: Queue): void {
    while (queue.batches[0]?.isInFlight === false && queue.batches[0].untilMs <= this.brokers.nowMs) {
      queue.isUnresolved ||= queue.batches[0].sequence !== undefined
      this.#abandon(queue, queue.batches[0])
    }
    if (queue.inFlight > 0) return
    const hasSequences = queue.batches[0]?.sequence !== undefined
    if (queue.isUnresolved && !hasSequences) queue.needsEpoch ||= queue.sequenceAcknowledged !== queue.sequenceNext
    if (queue.needsEpoch) {
      this.#epoch++
      this.brokers.say(`raises its epoch to ${this.#epoch}`)
      this.brokers.setting.count('(epoch raised)')
      for (const batch of queue.batches) {
        delete batch.sequence
        if (queue.isUnresolved && batch.isUncertain) for (const sent of batch.sent) sent.mayRepeat = true
      }
    } else if (hasSequences) return
    Object.assign(queue, { isUnresolved: false, needsEpoch: false })
    if (queue.epoch !== this.#epoch)
      Object.assign(queue, { epoch: this.#epoch, sequenceNext: 0, sequenceAcknowledged: 0 })
  }

  /** A batch is retried only when it is the oldest one. */
  #nextOf(queue: Queue): Batch | undefined {
    const batch = queue.batches.find(({ isInFlight }) => !isInFlight)
    if (batch === undefined || queue.isBackingOff || queue.needsEpoch) return undefined
    if (batch.sequence !== undefined) return batch === queue.batches[0] ? batch : undefined
    return queue.isUnresolved || queue.epoch !== this.#epoch ? undefined : batch
  }

  async #produce(leader: number, batches: readonly [partition: number, Batch][]): Promise<void> {
    const { brokers } = this
    const attempts = batches.map(([partition, batch]) => this.#attempt(leader, partition, batch))
    this.#inFlight.set(leader, (this.#inFlight.get(leader) ?? 0) + 1)
    const response = await brokers.call(leader, 'Produce', {
      acks: -1,
      timeoutMs: brokers.setting.requestMs,
      topicData: [{ name: TOPIC, partitionData: attempts }],
    })
    this.#inFlight.set(leader, this.#inFlight.get(leader)! - 1)
    for (const { nodeId, host } of response?.nodeEndpoints ?? []) brokers.learn(nodeId, host)
    for (const [slot, [partition, batch]] of batches.entries()) {
      const queue = this.#queues[partition]
      const answer = response?.responses[0].partitionResponses.find(({ index }) => index === partition)
      if (response !== undefined && answer === undefined) throw new Error(`no answer for partition ${partition}`)
      queue.inFlight--
      batch.isInFlight = false
      // A sequence error is legitimate only if an earlier batch is still unacknowledged.
      const result = brokers.checkResult('Produce', answer?.errorCode, [
        ...CERTAIN,
        ...UNCERTAIN,
        ...(attempts[slot].mayFollowGap ? SEQUENCE_ERRORS : []),
        ...(batch.isInvalid ? (['INVALID_RECORD'] as const) : []),
      ])
      if (answer !== undefined && answer.currentLeader.leaderId !== -1)
        brokers.learnLeader(partition, answer.currentLeader.leaderId, answer.currentLeader.leaderEpoch)
      if (result === 'NONE') this.#acknowledge(queue, batch, answer!.baseOffset)
      else this.#fail(queue, batch, result, answer?.logStartOffset ?? -1)
    }
    this.#drain()
  }

  #attempt(leader: number, index: number, batch: Batch): { index: number; records: Buffer; mayFollowGap: boolean } {
    const { brokers } = this
    const queue = this.#queues[index]
    const { values } = batch
    const records = [...values, ...(batch.isInvalid ? [{ value: NOT_UTF8 }] : [])]
    queue.inFlight++
    batch.isInFlight = true
    batch.attempts++
    if (!this.#options.isIdempotent) {
      // Order is guaranteed only within one connection.
      for (const sent of batch.sent) sent.order = `${brokers.program.host} to ${leader}, ${brokers.disconnects}`
      brokers.say(`sends ${values} for partition ${index} to ${leader}`)
      return { index, records: encodeBatch(records), mayFollowGap: false }
    }
    if (batch.sequence === undefined) {
      batch.sequence = queue.sequenceNext
      batch.number = ++queue.numbered
      queue.sequenceNext += records.length
      if (batch.isInvalid && queue.gap?.epoch !== queue.epoch)
        queue.gap = { epoch: queue.epoch, sequence: batch.sequence }
    }
    const { sequence } = batch
    brokers.say(`sends ${values} for partition ${index} to ${leader}, as ${sequence} of epoch ${queue.epoch}`)
    return {
      index,
      records: encodeBatch(records, { producerId: this.#id, producerEpoch: queue.epoch, baseSequence: sequence }),
      mayFollowGap: sequence > queue.sequenceAcknowledged,
    }
  }

  #acknowledge(queue: Queue, batch: Batch, offset: number): void {
    const { values, sequence } = batch
    this.brokers.say(`has ${values} acknowledged at ${offset}`)
    this.brokers.setting.count(batch.isUncertain ? '(batches acknowledged in a retry)' : '(batches acknowledged)')
    const mayLackOffset =
      sequence === undefined || (batch.isUncertain && queue.numbered - batch.number! >= KNOWN_BATCHES)
    if (batch.isInvalid || (offset < 0 && !mayLackOffset))
      throw new Error(`${values} ${batch.isInvalid ? 'with an invalid value ' : ''}are acknowledged at ${offset}`)
    if (queue.gap?.epoch === queue.epoch && sequence! > queue.gap.sequence)
      throw new Error(`${values} are acknowledged as sequence ${sequence}, although ${queue.gap.sequence} was refused`)
    for (const [index, sent] of batch.sent.entries())
      Object.assign(sent, { outcome: 'acknowledged', offset: offset < 0 ? undefined : offset + index })
    if (sequence !== undefined)
      queue.sequenceAcknowledged = Math.max(queue.sequenceAcknowledged, sequence + values.length)
    queue.batches = queue.batches.filter((other) => other !== batch)
  }

  #fail(queue: Queue, batch: Batch, result: ResultName, logStartOffset: number): void {
    batch.isUncertain ||= result === 'NO_ANSWER' || UNCERTAIN.some((name) => name === result)
    const isOldest = batch === queue.batches[0]
    if (!this.#options.isIdempotent) this.#abandon(queue, batch)
    else if (result === 'INVALID_RECORD' && isOldest) {
      this.#abandon(queue, batch)
      queue.needsEpoch = true
    } else if (result === 'UNKNOWN_PRODUCER_ID' && logStartOffset !== -1) queue.needsEpoch = true
    else if (result === 'OUT_OF_ORDER_SEQUENCE_NUMBER')
      queue.needsEpoch ||= queue.isUnresolved ? isOldest : batch.sequence === queue.sequenceAcknowledged
    this.#backOff(queue)
  }

  #abandon(queue: Queue, batch: Batch): void {
    if (!batch.isUncertain || batch.isInvalid) for (const sent of batch.sent) sent.outcome = 'refused'
    queue.batches = queue.batches.filter((other) => other !== batch)
  }

  #backOff(queue: Queue): void {
    if (queue.isBackingOff) return
    const { brokers } = this
    queue.isBackingOff = true
    brokers.start(brokers.refresh())
    const retry = (): void => {
      queue.isBackingOff = false
      this.#drain()
    }
    brokers.start(brokers.backOff(queue.batches[0]?.attempts || 2).then(retry))
  }
}
