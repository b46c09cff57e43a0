// Produce. `acks` never weakens a topic's durability: 1 and -1 both wait for it, and 0 merely omits the response.

import { isGroupId, systemErrorCode, TRANSACTION_BYTES_MAX } from '@walrus-log/core'
import type { Backend, BackendPartition, BackendTopic, KafkaProducer } from '../backend.js'
import { BUFFER_FULL } from '../backend.js'
import type { GroupStore, ProduceRefusal } from '../group-store.js'
import {
  type Context,
  ErrorCode,
  type ErrorName,
  type Handler,
  type Item,
  NO_ANSWER,
  type Request,
  type Response,
} from '../wire/index.js'
import type { DecompressionCounter } from './decompress.js'
import { type BatchRules, FAULTS_MAX, fromKafka, type TranscodedBatch } from './from-kafka.js'
import { findTopic, Redirects } from './lookup.js'
import { AppendQueue } from './pacing.js'
import { codeOf, PartitionRefusal } from './refusal.js'
import { noteVisibleEnd } from './visible-end.js'

type SentPartition = Item<Item<Request<'Produce'>['topicData']>['partitionData']>
type PartitionResponse = Item<Item<Response<'Produce'>['responses']>['partitionResponses']>

/** Kafka's default for `max.message.bytes`. */
const BATCH_BYTES_DEFAULT = 1_048_588
/** Limit on the decompressed bytes of one request, so that it cannot delay other producers for long. */
export const REQUEST_DECOMPRESSED_BYTES_MAX = 256 * 1024 * 1024
const ZSTD_VERSION_MIN = 7
const ABORTABLE_VERSION_MIN = 11
/** From this version on, a batch begins its transaction, without AddPartitionsToTxn (KIP-890). */
const BEGIN_VERSION_MIN = 12

const STAGE_REFUSALS: Record<ProduceRefusal, [ErrorName, string]> = {
  unknown: ['INVALID_PRODUCER_ID_MAPPING', 'the transactional id is unknown or has expired; start a new producer'],
  fenced: ['INVALID_PRODUCER_EPOCH', 'the transaction was aborted, or a newer producer has this transactional id'],
  state: ['INVALID_TXN_STATE', 'the partition was not added to an open transaction'],
  sequence: ['OUT_OF_ORDER_SEQUENCE_NUMBER', "the batch does not follow the producer's last one"],
  // MESSAGE_TOO_LARGE would make clients split the batch and try again.
  size: ['RECORD_LIST_TOO_LARGE', 'the transaction is too large; abort it, and commit more often'],
  deleted: ['UNKNOWN_TOPIC_OR_PARTITION', 'there is no such topic'],
  owned: ['INVALID_TOPIC_EXCEPTION', 'the topic belongs to a journal or to entities; use another topic'],
}

type Stager = Pick<GroupStore, 'stage'>

export function produceHandler(backend: Backend, store: Stager): Handler<'Produce'> {
  const queue = new AppendQueue(backend.clock)
  const unknown = new UnknownProducers()
  return (request, context) => new Produce(backend, store, queue, unknown, request, context).answer()
}

class Produce {
  readonly #backend: Backend
  readonly #stager: Stager
  readonly #queue: AppendQueue
  readonly #unknown: UnknownProducers
  readonly #request: Request<'Produce'>
  readonly #context: Context
  readonly #redirects: Redirects
  readonly #tally: DecompressionCounter = { bytes: 0 }
  #faultsLeft = FAULTS_MAX

  constructor(
    backend: Backend,
    store: Stager,
    queue: AppendQueue,
    unknown: UnknownProducers,
    request: Request<'Produce'>,
    context: Context,
  ) {
    this.#backend = backend
    this.#stager = store
    this.#queue = queue
    this.#unknown = unknown
    this.#request = request
    this.#context = context
    this.#redirects = new Redirects(backend)
  }

  async answer(): Promise<Response<'Produce'> | typeof NO_ANSWER> {
    const { topicData, acks } = this.#request
    const results = await Promise.all(
      topicData.flatMap(({ name, partitionData }) => partitionData.map((sent) => this.#store(name, sent))),
    )
    if (acks === 0) {
      // With `acks` 0, closing the connection is the only way to make the producer refresh its metadata.
      if (results.some(({ errorCode }) => errorCode !== ErrorCode.NONE)) this.#context.hangUp()
      return NO_ANSWER
    }
    let next = 0
    const responses = topicData.map(({ name, partitionData }) => ({
      name,
      partitionResponses: partitionData.map(() => results[next++]),
    }))
    return { responses, nodeEndpoints: this.#redirects.endpoints() }
  }

  async #store(name: string, { index, records }: SentPartition): Promise<PartitionResponse> {
    let logStartOffset = -1
    let producer: KafkaProducer | undefined
    try {
      this.#checkRequest()
      const topic = findTopic(this.#backend, this.#context, 'write', name)
      // Lookups resolve in order, and the queue keeps that order.
      const partition = await this.#backend.partition(name, index)
      logStartOffset = partition.offsets().first
      const baseOffset = await this.#queue.run(async () => {
        const transcoded = this.#transcode(topic, records)
        producer = transcoded.producer
        if (transcoded.isTransactional) return this.#stage(topic, index, partition, transcoded)
        return this.#append(topic, index, partition, records, transcoded)
      })
      return { index, errorCode: ErrorCode.NONE, baseOffset, logStartOffset }
    } catch (error) {
      const errorCode = codeOf(error)
      const { message, records: faults = [] } = error as PartitionRefusal
      if (
        errorCode === ErrorCode.UNKNOWN_PRODUCER_ID &&
        !(producer && this.#unknown.noteRefusal(name, index, producer))
      )
        logStartOffset = -1
      return {
        index,
        errorCode,
        baseOffset: -1,
        logStartOffset,
        errorMessage: message,
        recordErrors: faults.map(({ index, message }) => ({ batchIndex: index, batchIndexErrorMessage: message })),
        currentLeader: this.#redirects.leaderFor(errorCode, name, index),
      }
    }
  }

  #checkRequest(): void {
    const { acks, transactionalId } = this.#request
    if (acks < -1 || acks > 1) throw new PartitionRefusal('INVALID_REQUIRED_ACKS', 'acks must be 0, 1 or -1')
    // Some clients send an empty string instead of null.
    if (transactionalId && !this.#context.may('read', 'group', transactionalId))
      throw new PartitionRefusal(
        'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
        `${this.#context.principal} may not use this id`,
      )
  }

  /** Hands the batch to the coordinator. Resolves to the lowest offset that it can get when its transaction commits. */
  async #stage(
    { config: { name: topic, createdMs } }: BackendTopic,
    index: number,
    partition: BackendPartition,
    { batches, producer }: TranscodedBatch,
  ): Promise<number> {
    const { transactionalId: name } = this.#request
    const { version } = this.#context
    if (!name)
      throw new PartitionRefusal('TRANSACTIONAL_ID_AUTHORIZATION_FAILED', 'the request has no transactional id')
    if (!isGroupId(name)) throw new PartitionRefusal(...STAGE_REFUSALS.unknown)
    const bytes = batches.reduce((sum, { records }) => sum + records.length, 0)
    if (bytes > TRANSACTION_BYTES_MAX)
      throw new PartitionRefusal(
        'MESSAGE_TOO_LARGE',
        `a transactional batch may need at most ${TRANSACTION_BYTES_MAX} bytes`,
      )
    const target = { topic, createdMs, partition: index }
    const copies = batches.map((batch) => ({ ...batch, ...target, records: new Uint8Array(batch.records) }))
    const { id: producerId, epoch, sequenceFirst } = producer!
    // Read the end first. After the call, it could already include this transaction.
    const { end } = partition.offsets()
    this.#queue.hold(bytes)
    const before = await this.#stager
      .stage({ name, producerId, epoch }, sequenceFirst, copies, version >= BEGIN_VERSION_MIN)
      .catch((error) => {
        if (systemErrorCode(error) === 'TOPIC_FULL') throw new PartitionRefusal('NOT_ENOUGH_REPLICAS', BUFFER_FULL)
        // An error without a code is a bug.
        if (systemErrorCode(error) === 'UNKNOWN') throw error
        throw new PartitionRefusal(
          'REQUEST_TIMED_OUT',
          'the transaction coordinator has not confirmed the batch; retry',
        )
      })
      .finally(() => this.#queue.release(bytes))
    if (typeof before === 'number') return end + before
    const [reason, message] = STAGE_REFUSALS[before]
    throw new PartitionRefusal(
      before === 'size' && version >= ABORTABLE_VERSION_MIN ? 'TRANSACTION_ABORTABLE' : reason,
      message,
    )
  }

  async #append(
    topic: BackendTopic,
    index: number,
    partition: BackendPartition,
    sent: Uint8Array | null,
    { batches, producer }: TranscodedBatch,
  ): Promise<number> {
    const storedBytes = batches.reduce((sum, { records }) => sum + records.length, 0)
    const recordCount = batches.reduce((sum, batch) => sum + batch.recordCount, 0)
    const inflatedBytes = Math.max(storedBytes - (sent?.length ?? 0), 0)
    const appended = partition.append(batches, producer)
    this.#queue.hold(inflatedBytes)
    try {
      const baseOffset = await appended
      const end = baseOffset + recordCount
      noteVisibleEnd(topic, index, { leaderEpoch: partition.leaderEpoch, visibleEnd: end, end })
      return baseOffset
    } finally {
      this.#queue.release(inflatedBytes)
    }
  }

  #transcode({ config }: BackendTopic, sent: Uint8Array | null): TranscodedBatch {
    const before = this.#tally.bytes
    if (before >= REQUEST_DECOMPRESSED_BYTES_MAX) {
      const message = `the request has over ${REQUEST_DECOMPRESSED_BYTES_MAX} bytes after decompression; send smaller requests`
      throw new PartitionRefusal('MESSAGE_TOO_LARGE', message)
    }
    const rules: BatchRules = {
      codec: config.codec,
      requiresKeys: config.cleanup === 'compact',
      batchBytesMax: Number(config.kafka?.['max.message.bytes'] ?? BATCH_BYTES_DEFAULT),
      allowsZstd: this.#context.version >= ZSTD_VERSION_MIN,
      faultsMax: this.#faultsLeft,
    }
    try {
      return fromKafka(sent, rules, this.#backend.clock.dateMs(), this.#tally)
    } catch (error) {
      if (error instanceof PartitionRefusal) this.#faultsLeft -= error.records.length
      throw error
    } finally {
      this.#queue.worked(this.#tally.bytes - before)
    }
  }
}

/** Limit on remembered refusals. If one is forgotten, its producer just has to retry once more. */
const REFUSED_BATCHES_MAX = 16_384

/**
 * A batch gets UNKNOWN_PRODUCER_ID if it overtook its producer's first batch, or if the topic was recreated.
 * The Java producer reacts to the log start offset in the response:
 *
 *   -1         It retries. That is right for a reordered batch, but in a new topic it would fail until it timed out.
 *   an offset  It bumps its epoch and restarts at sequence 0. That is right for a new topic, but could duplicate an in-flight first batch.
 *
 * It resends a batch only once all earlier ones are settled, so the first refusal omits the offset, and later ones include it.
 */
class UnknownProducers {
  /** Oldest first. */
  readonly #refused = new Set<string>()

  /** Returns whether the batch has been refused before. */
  noteRefusal(topic: string, index: number, { id, epoch, sequenceFirst }: KafkaProducer): boolean {
    const key = `${topic}/${index}/${id}/${epoch}/${sequenceFirst}`
    if (this.#refused.has(key)) return true
    if (this.#refused.size === REFUSED_BATCHES_MAX) this.#refused.delete(this.#refused.values().next().value!)
    this.#refused.add(key)
    return false
  }
}
