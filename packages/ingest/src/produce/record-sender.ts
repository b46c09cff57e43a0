import type { Producer, RecordOptions, Topic } from '@walrus-log/actors'
import { isWalrusError, RECORD_BYTES_MAX, WalrusError } from '@walrus-log/core'
import { chainNext, mark, type RecordChain } from '../checksum.js'
import type { Key } from '../parse/parsed-record.js'
import type { FlushReply, KnownRecords, StreamPlace } from './messages.js'

/** The sending state of one stream. */
interface Stream {
  producer: Producer
  /** `latest` is the stream that last sent to the partition. */
  partition: { number: number; latest: Stream | undefined }
  /** Checksum chains of the records that earlier runs sent, and of the records that this run sent. */
  thereChains: RecordChain[]
  ownChains: RecordChain[]
  /** For each file, the sequence ranges that are already in the log. */
  known: Map<number, number[]>
  /** The current file, and its remaining sequence ranges that are already in the log. */
  file: number
  there: number[]
  sequenceNext: number
  /** Whether later runs can resume the stream. */
  isNamed: boolean
}

/** The fields that are preserved from an exported record, other than its key and value. */
export interface PreservedFields {
  timestamp: number
  headers: Record<string, unknown> | undefined
  isTombstone: boolean
}

/** The outcome of `trySend`. `there` means that the record was already in the log, and `stopped` that it will not be sent. */
export type SendOutcome = 'sent' | 'there' | 'full' | 'stopped'

/**
 * Sends records to this thread's streams, and keeps a checksum chain for each.
 *
 * A partition stores its records in sending order. Earlier versions used several streams per partition. When such a run is resumed, one
 * stream's records are acknowledged before the next stream sends.
 */
export class RecordSender {
  readonly #streams = new Map<number, Stream>()
  /** Reused for all records, since the producer reads it synchronously. */
  readonly #options: RecordOptions = {}
  #full: Producer | undefined
  /** The stream that is waiting for another stream's records in the same partition to be acknowledged. */
  #waiting: Stream | undefined
  /** A producer whose records the log refused, and the error (if any) from the producer's next send. */
  #refused: { producer: Producer; error?: unknown } | undefined
  #firstSentMs: number | undefined
  readonly #interruption = new AbortController()
  /** `ready` has given up. No further record is sent, because it would take the place of the one that was left out. */
  #isStopped = false

  /** Opens the streams, and resolves once their last sequences are known. */
  static async open(topic: Topic, places: readonly StreamPlace[]): Promise<RecordSender> {
    const sender = new RecordSender()
    const partitions = new Map(places.map(({ partition: number }) => [number, { number, latest: undefined }]))
    const opening = places.map(async ({ stream, partition, producerId, durability }) => {
      // An interrupted run leaves a refused record to the next run.
      const producer = topic.producer({ partition, producerId, trace: false, onFull: 'drop' })
      if (durability !== undefined) producer.raiseDurability(durability)
      await producer.ready()
      const isNamed = producerId !== undefined
      sender.#streams.set(stream, {
        producer,
        partition: partitions.get(partition)!,
        thereChains: [],
        ownChains: [],
        known: new Map(),
        file: -1,
        there: [],
        sequenceNext: isNamed ? producer.lastSequence + 1 : 0,
        isNamed,
      })
    })
    await Promise.all(opening)
    return sender
  }

  nexts(): { stream: number; next: number }[] {
    return [...this.#streams].map(([stream, { producer }]) => ({ stream, next: producer.lastSequence + 1 }))
  }

  /** Makes the stream skip those records of a file that are already in the log. */
  skip({ stream, file, ranges }: KnownRecords): void {
    // Copy the ranges, because `trySend` consumes them and the feeding thread may share the array.
    this.#streamOf(stream).known.set(file, [...ranges])
  }

  /** Returns `full` if there is no room; the caller should `await ready()` and retry. Throws, without sending, if the record is invalid. */
  trySend(
    number: number,
    file: number,
    value: Uint8Array,
    key: Key | undefined,
    hash: number,
    kept?: PreservedFields,
  ): SendOutcome {
    if (this.#isStopped) return 'stopped'
    const stream = this.#streamOf(number)
    if (stream.file !== file) {
      stream.file = file
      stream.there = stream.known.get(file) ?? []
    }
    const { there } = stream
    if (there.length > 0) {
      checkSize(value.length + (key === undefined ? 0 : Buffer.byteLength(key)))
      extendChain(stream, stream.thereChains, there[0], hash)
      if (++there[0] === there[1]) there.splice(0, 2)
      return 'there'
    }
    this.#firstSentMs ??= nowMs()
    if (!this.#send(stream, value, key, kept)) return 'full'
    mark(extendChain(stream, stream.ownChains, stream.sequenceNext++, hash))
    return 'sent'
  }

  /** Makes `ready` give up instead of waiting for room. */
  interrupt(): void {
    this.#interruption.abort()
  }

  async ready(): Promise<void> {
    if (this.#waiting) {
      const { partition } = this.#waiting
      await partition.latest?.producer.flush()
      partition.latest = this.#waiting
      this.#waiting = undefined
      return
    }
    if (this.#refused === undefined) {
      const { signal } = this.#interruption
      return this.#full!.ready({ signal }).catch((error) => {
        if (!signal.aborted || error !== signal.reason) throw error
        this.#isStopped = true
      })
    }
    // This flush throws the error that caused the refusal.
    await this.#refused.producer.flush()
    throw this.#refused.error
  }

  /**
   * Once the log refuses a record (e.g. on a full disk), no later one may be stored, because resuming relies on each stream's record count.
   * So each record carries its sequence, and the log refuses gaps. Piped input cannot be resumed, but also stops at the first refusal.
   */
  #send(stream: Stream, value: Uint8Array, key: Key | undefined, kept: PreservedFields | undefined): boolean {
    const { producer, sequenceNext, partition, isNamed } = stream
    if (partition.latest !== stream) {
      this.#waiting = stream
      return false
    }
    this.#full = producer
    if (!isNamed) {
      if (producer.hasRefusal) {
        this.#refused = { producer }
        return false
      }
      if (kept !== undefined) return sendExported(producer, value, { key }, kept)
      return producer.sendEncoded(value, key === undefined ? undefined : { key })
    }
    this.#options.key = key
    this.#options.sequence = sequenceNext
    try {
      if (kept !== undefined) return sendExported(producer, value, this.#options, kept)
      return producer.sendEncoded(value, this.#options)
    } catch (error) {
      if (!isWalrusError(error) || error.code !== 'OUT_OF_SEQUENCE') throw error
      this.#refused = { producer, error }
      return false
    }
  }

  async flush(): Promise<FlushReply> {
    await Promise.all([...this.#streams.values()].map(({ producer }) => producer.flush()))
    const firstSentMs = this.#firstSentMs
    const time = firstSentMs === undefined ? null : { firstSentMs, acknowledgedMs: nowMs() }
    const streams = [...this.#streams.values()]
    return {
      kind: 'flushed',
      thereChains: streams.flatMap(({ thereChains }) => thereChains),
      ownChains: streams.flatMap(({ ownChains }) => ownChains),
      time,
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#streams.values()].map(({ producer }) => producer.close()))
  }

  #streamOf(number: number): Stream {
    const stream = this.#streams.get(number)
    if (stream === undefined) throw new Error(`stream ${number} belongs to another thread`)
    return stream
  }
}

function sendExported(
  producer: Producer,
  value: Uint8Array,
  { key, sequence }: RecordOptions,
  kept: PreservedFields,
): boolean {
  const options = { key, sequence, timestamp: kept.timestamp, headers: kept.headers }
  return kept.isTombstone ? producer.send(null, options) : producer.sendEncoded(value, options)
}

/** Adds a record to the latest chain, or starts a new chain if its sequence is not the next one. */
function extendChain(
  { producer, partition }: Stream,
  chains: RecordChain[],
  sequence: number,
  hash: number,
): RecordChain {
  let chain = chains.at(-1)
  if (chain === undefined || chain.first + chain.records !== sequence) {
    chain = { partition: partition.number, producerId: producer.id, first: sequence, records: 0, chain: 0 }
    chains.push(chain)
  }
  chain.chain = chainNext(chain.chain, hash)
  chain.records++
  return chain
}

/** Throws if a record exceeds the log's size limit, in which case no earlier run can have stored it. */
function checkSize(bytes: number): void {
  if (bytes <= RECORD_BYTES_MAX) return
  throw new WalrusError('RECORD_TOO_LARGE', `a record of ${bytes} bytes is over the limit of ${RECORD_BYTES_MAX}`)
}

export function isTooLarge(error: unknown): error is Error {
  return isWalrusError(error) && error.code === 'RECORD_TOO_LARGE'
}

/** The current time, from a clock that all threads of the process share. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now()
}
