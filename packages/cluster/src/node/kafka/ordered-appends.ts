// Appends Kafka clients' batches to one partition, and retries them in order while its replica or lease moves.

import {
  BATCH_HEADER_BYTES,
  backoffMs,
  closeBatch,
  holdBytes,
  kafkaEpoch,
  kafkaSequenceAfter,
  Region,
  stampBatch,
  systemErrorCode,
  type Timer,
} from '@walrus-log/core'
import { BackendError, BUFFER_FULL, type KafkaProducer, type NewBatch } from '@walrus-log/kafka/internal/backend.js'
import type { Machine } from '../../machine.js'
import { proxyProducer } from '../../replication/producer-ids.js'
import type { BatchOutcome } from '../../replication/submission.js'

/** The timeout for an append. It is longer than a failover, and shorter than the 30 s after which clients give up on a request. */
export const APPEND_MS = 15_000
const RETRY_MS_MIN = 10
const RETRY_MS_MAX = 250
const NO_STAMP = { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 }

/** Calls `appendAll` on the partition's current leader, which may now be another node. */
export type SubmitBatches = (firsts: boolean[], batches: Uint8Array) => Promise<BatchOutcome[]>

interface Append {
  bytes: Uint8Array
  /** The start of each batch in `bytes`. */
  positions: number[]
  recordCounts: number[]
  isProxied: boolean
  untilMs: number
  release: () => void
  resolve: (offset: number) => void
  reject: (error: Error) => void
}

/**
 * A client without idempotence would reorder or duplicate its batches if it had to retry them. They are therefore appended under this
 * node's own producer, whose sequences keep them in order at any leader.
 *
 * Invariant: `#open` has the unanswered appends in call order; `#expiry` runs while there are any.
 */
export class OrderedAppends {
  readonly #machine: Machine
  readonly #submit: SubmitBatches
  readonly #producer: number
  readonly #open = new Set<Append>()
  #sequence = 0
  /** Incremented at each failure that causes all open appends to be resent. */
  #round = 0
  #failures = 0
  #retry: Timer | undefined
  #expiry: Timer | undefined

  constructor(machine: Machine, submit: SubmitBatches) {
    this.#machine = machine
    this.#submit = submit
    this.#producer = proxyProducer(machine)
  }

  /** See `BackendPartition.append`. */
  append(batches: readonly NewBatch[], producer: KafkaProducer | undefined): Promise<number> {
    const length = batches.reduce((sum, { records }) => sum + BATCH_HEADER_BYTES + records.length, 0)
    const region = Region.allocate(length)
    const positions: number[] = []
    const [producerId, producerEpoch] = producer ? [producer.id, kafkaEpoch(producer.epoch)] : [this.#producer, 0]
    let sequenceFirst = producer?.sequenceFirst ?? this.#sequence
    let at = 0
    for (const { records, recordCount, timestampFirst, timestampMax } of batches) {
      const end = at + BATCH_HEADER_BYTES + records.length
      region.u8.set(records, at + BATCH_HEADER_BYTES)
      const times = { timestampFirst, timestampMax }
      closeBatch(region, at, end, { recordCount, attributes: 0, ...times, producerId, producerEpoch, sequenceFirst })
      stampBatch(region, at, NO_STAMP)
      positions.push(at)
      sequenceFirst = producer ? kafkaSequenceAfter(sequenceFirst, recordCount) : sequenceFirst + recordCount
      at = end
    }
    const isProxied = producer === undefined
    if (isProxied) this.#sequence = sequenceFirst
    return new Promise((resolve, reject) => {
      const bytes = region.u8
      const untilMs = this.#machine.nowMs() + APPEND_MS
      const recordCounts = batches.map(({ recordCount }) => recordCount)
      const append = { bytes, positions, recordCounts, isProxied, untilMs, release: holdBytes(bytes), resolve, reject }
      this.#open.add(append)
      this.#expiry ??= this.#machine.after(APPEND_MS, () => this.#expire())
      if (this.#retry === undefined) this.#send(append, bytes)
    })
  }

  get #oldest(): Append | undefined {
    return this.#open.values().next().value
  }

  #send(append: Append, bytes: Uint8Array): void {
    const round = this.#round
    // The oldest append may skip the sequences of appends that failed.
    const isFirst = append.isProxied && append === this.#oldest
    const firsts = append.positions.map((position) => isFirst && position === 0)
    this.#submit(firsts, bytes).then(
      (outcomes) => {
        const refusal = outcomes.find((outcome) => typeof outcome === 'string')
        if (refusal === undefined) this.#stored(append, outcomes as number[])
        else if (round !== this.#round) return
        else if (append.isProxied && !(isFirst && outcomes[0] === 'buffer-full')) this.#retryLater(append)
        else this.#fail(append, refusalOf(refusal))
      },
      (cause: Error) => {
        if (round !== this.#round) return
        const code = systemErrorCode(cause)
        if (code === 'RECORD_TOO_LARGE') this.#fail(append, new BackendError('too-large', cause.message))
        else if (code === 'UNKNOWN_TOPIC') this.#fail(append, new BackendError('unknown-topic', cause.message))
        else this.#retryLater(append)
      },
    )
  }

  #stored(append: Append, offsets: readonly number[]): void {
    this.#failures = 0
    if (this.#remove(append)) append.resolve(firstOffset(append, offsets))
  }

  #fail(append: Append, error: Error): void {
    if (this.#remove(append)) append.reject(error)
  }

  #remove(append: Append): boolean {
    if (!this.#open.delete(append)) return false
    append.release()
    return true
  }

  #retryLater(failed: Append): void {
    if (!this.#open.has(failed)) return
    this.#round++
    this.#retry = this.#machine.after(backoffMs(this.#failures++, RETRY_MS_MIN, RETRY_MS_MAX), () => {
      this.#retry = undefined
      for (const append of this.#open) this.#send(append, unstamped(append))
    })
  }

  #expire(): void {
    const nowMs = this.#machine.nowMs()
    for (const append of this.#open) {
      if (append.untilMs > nowMs) break
      this.#fail(append, unknownOutcome(`no leader has acknowledged the records within ${APPEND_MS} ms`))
    }
    const oldest = this.#oldest
    this.#expiry = oldest && this.#machine.after(Math.ceil(oldest.untilMs - nowMs), () => this.#expire())
  }

  close(): void {
    this.#retry?.cancel()
    this.#expiry?.cancel()
    for (const append of this.#open) this.#fail(append, unknownOutcome('this node is stopping'))
  }
}

/**
 * The first offset, or -1 unless all offsets are known and contiguous. A fractional offset means that the leader has the batch but has
 * forgotten its offset. If a failover kept only the first batches, other records may precede the rest.
 */
function firstOffset({ recordCounts }: Append, offsets: readonly number[]): number {
  const fits = (offset: number, index: number): boolean =>
    index === 0 ? Number.isInteger(offset) : offset === offsets[index - 1] + recordCounts[index - 1]
  return offsets.every(fits) ? offsets[0] : -1
}

/** Returns a copy of the batches without stamps. The original is left alone, because a replica may still be sending it. */
function unstamped({ bytes, positions }: Append): Uint8Array {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  for (const at of positions) stampBatch(region, at, NO_STAMP)
  return region.u8
}

const unknownOutcome = (reason: string): BackendError =>
  new BackendError('unknown-outcome', `${reason}; the records may or may not be stored`)

function refusalOf(refusal: Extract<BatchOutcome, string>): BackendError {
  if (refusal === 'fenced') return new BackendError('fenced', 'the producer has a newer epoch')
  if (refusal === 'buffer-full') return new BackendError('full', BUFFER_FULL)
  if (refusal === 'full') return new BackendError('storage', "the queue's disks are full")
  if (refusal === 'sequence')
    return new BackendError('out-of-sequence', "the batch does not follow the producer's last one")
  return new BackendError('unknown-producer', "the producer's first batch has not reached this partition")
}
