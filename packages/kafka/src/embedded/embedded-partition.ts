import type { RawLog, RawPartition } from '@walrus-log/actors/internal/log/raw/raw-log.js'
import {
  type Divergence,
  endOfLeaderEpoch,
  isWalrusError,
  kafkaEpoch,
  kafkaSequenceAfter,
  leaderEpochOfOffset,
  refusesAppends,
} from '@walrus-log/core'
import {
  BackendError,
  type BackendPartition,
  BUFFER_FULL,
  type KafkaProducer,
  type NewBatch,
  type PartitionOffsets,
  type StoredBatches,
} from '../backend.js'

/** An embedded partition never changes its leader. Its epoch increases only when it is opened after a possible loss of records. */
export const leaderEpochOf = (raw: RawPartition | undefined): number => raw?.place.divergences?.at(-1)?.leaderEpoch ?? 0

export type Rethrow = (error: unknown) => never

export class EmbeddedPartition implements BackendPartition {
  readonly leaderEpoch: number
  readonly divergence: Divergence | undefined
  readonly #log: RawLog
  readonly #topic: string
  readonly #raw: RawPartition
  readonly #rethrow: Rethrow
  #isReopening = false

  constructor(log: RawLog, topic: string, raw: RawPartition, rethrow: Rethrow) {
    this.#rethrow = rethrow
    this.#log = log
    this.#topic = topic
    this.#raw = raw
    this.leaderEpoch = leaderEpochOf(raw)
    this.divergence = raw.place.divergences?.at(-1)
  }

  offsets(): PartitionOffsets {
    const { first, end } = this.#raw
    return { first, end }
  }

  async confirmedOffsets(): Promise<PartitionOffsets> {
    return this.offsets()
  }

  async append(batches: readonly NewBatch[], producer?: KafkaProducer): Promise<number> {
    this.#requireUnowned()
    if (this.#raw.credit.isUsedUp) throw new BackendError('full', BUFFER_FULL)
    if (producer !== undefined) this.#requireRecovery()
    let sequenceFirst = producer?.sequenceFirst ?? 0
    const appends = batches.map((batch) => {
      const foreign = producer && { producerId: producer.id, producerEpoch: kafkaEpoch(producer.epoch), sequenceFirst }
      sequenceFirst = kafkaSequenceAfter(sequenceFirst, batch.recordCount)
      return this.#raw.append(batch, foreign)
    })
    if (appends.length === 1) return appends[0].then(knownOffset, (error) => this.#refuse(error))
    const results = await Promise.allSettled(appends)
    const refused = results.find((result) => result.status === 'rejected')
    if (refused === undefined) return firstIfConsecutive(batches, await Promise.all(appends))
    if (results.every(({ status }) => status === 'rejected')) this.#refuse(refused.reason)
    throw new BackendError('unknown-outcome', 'only a part of the batch was stored', { cause: refused.reason })
  }

  read<T>(offset: number, bytesMax: number, use: (batches: StoredBatches) => T): Promise<T> {
    return this.#raw.read(offset, bytesMax, use).catch(this.#rethrow)
  }

  watch(offset: number, wake: () => void): () => void {
    return this.#raw.watch(offset, wake)
  }

  offsetOfTime(timestampMs: number): Promise<number> {
    return this.#raw.offsetOfTime(timestampMs).catch(this.#rethrow)
  }

  async trim(before: number): Promise<number> {
    this.#requireUnowned()
    if (this.#log.topics.get(this.#topic)?.owner === 'queue')
      throw new BackendError('owned-topic', `topic ${this.#topic} is a queue, which trims itself; clear its jobs`)
    return this.#log.trim(this.#topic, this.#raw, before).catch(this.#rethrow)
  }

  epochOfBatch(_storedEpoch: number, offset: number): number {
    return leaderEpochOfOffset(this.#raw.place.divergences ?? [], offset)
  }

  endOfEpoch(leaderEpoch: number): { leaderEpoch: number; end: number } | undefined {
    if (leaderEpoch > this.leaderEpoch) return undefined
    return { leaderEpoch, end: endOfLeaderEpoch(this.#raw.place.divergences ?? [], leaderEpoch) ?? this.#raw.end }
  }

  #refuse(error: unknown): never {
    if (isWalrusError(error) && error.code === 'OUT_OF_SEQUENCE' && error.expected === 0)
      throw new BackendError('unknown-producer', error.message)
    return this.#rethrow(error)
  }

  #requireUnowned(): void {
    const owner = this.#log.topics.get(this.#topic)?.owner
    if (!refusesAppends(owner)) return
    const user = owner === 'journal' ? "an actor's journal" : 'entities'
    throw new BackendError(
      'owned-topic',
      `topic ${this.#topic} belongs to ${user}, and is read-only; use another topic`,
    )
  }

  /** Throws unless the topic recovers producer state, without which a batch retried after a crash would be stored twice. */
  #requireRecovery(): void {
    if (this.#log.topics.get(this.#topic)?.recoversProducers !== false) return
    if (!this.#isReopening) {
      this.#isReopening = true
      const done = (): void => {
        this.#isReopening = false
      }
      this.#log.reopen(this.#topic).then(done, done)
    }
    throw new BackendError('storage', `the producers of topic ${this.#topic} cannot be stored; the disk may be full`)
  }
}

/** Returns -1 if another lane's batch was stored between these batches. */
function firstIfConsecutive(batches: readonly NewBatch[], offsets: readonly number[]): number {
  const follows = (offset: number, index: number): boolean => offset === offsets[index] + batches[index].recordCount
  return offsets.slice(1).every(follows) ? knownOffset(offsets[0]) : -1
}

/** A fractional result means that the batch is stored, but its offset is no longer known. */
const knownOffset = (outcome: number): number => (Number.isInteger(outcome) ? outcome : -1)
