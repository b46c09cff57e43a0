import type { Producer, RecordOptions, Topic } from '@walrus-log/actors'
import { isWalrusError, RECORD_BYTES_MAX, WalrusError } from '@walrus-log/core'
import { type Chain, chainNext } from '../checksum.js'
import type { Key } from '../parse/parsed-record.js'
import type { FlushReply, KnownRecords, StreamPlace } from './messages.js'

/** A stream's end in this thread. */
interface Stream {
  producer: Producer
  /** The stream that its partition has got the latest records from. */
  partition: { number: number; latest: Stream | undefined }
  /** Of what earlier runs have sent, and of what this one sends. */
  thereChains: Chain[]
  ownChains: Chain[]
  /** What is in the log already, by file. */
  known: Map<number, number[]>
  /** Whose records come now, and the sequences of those that are in the log already. */
  file: number
  there: number[]
  /** Of the next record that is sent. */
  sequenceNext: number
  /** Whether later runs can resume the stream. */
  isNamed: boolean
}

/** What an exported record keeps besides its key and value. */
export interface Kept {
  timestamp: number
  headers: Record<string, unknown> | undefined
  isTombstone: boolean
}

/** What became of a record. */
export type Sent = 'sent' | 'there' | 'full'

/**
 * Sends records into this thread's streams, and keeps a chain over what each of them has.
 *
 * A partition has its records in the order in which they are sent. Runs of earlier versions had several streams for a
 * partition; a run that resumes one of those waits for the acknowledgement of one stream before the next one sends.
 */
export class RecordSender {
  readonly #streams = new Map<number, Stream>()
  /** One object for all records: it is read at once. */
  readonly #options: RecordOptions = {}
  #full: Producer | undefined
  /** Waits until what its partition has got from another stream is there. */
  #waiting: Stream | undefined
  /** Who has been refused something, and what the next record then met, if anything. */
  #refused: { producer: Producer; error?: unknown } | undefined
  #firstSentMs: number | undefined

  /** Opens the streams; resolves when they know how far they came. */
  static async open(topic: Topic, places: readonly StreamPlace[]): Promise<RecordSender> {
    const sender = new RecordSender()
    const partitions = new Map(places.map(({ partition: number }) => [number, { number, latest: undefined }]))
    const opening = places.map(async ({ stream, partition, producerId }) => {
      const producer = topic.producer({ partition, producerId, trace: false })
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

  /** The streams' next sequences. */
  nexts(): { stream: number; next: number }[] {
    return [...this.#streams].map(([stream, { producer }]) => ({ stream, next: producer.lastSequence + 1 }))
  }

  /** The file's first records in the stream are in the log already. */
  skip({ stream, file, ranges }: KnownRecords): void {
    // Counted down while they are met; in the thread that feeds, the ranges are still those of the files.
    this.#streamOf(stream).known.set(file, [...ranges])
  }

  /**
   * `full` if there was no room: `await ready()`, and try again. Throws what makes this record impossible to take, with
   * nothing sent.
   */
  trySend(number: number, file: number, value: Uint8Array, key: Key | undefined, hash: number, kept?: Kept): Sent {
    const stream = this.#streamOf(number)
    if (stream.file !== file) {
      stream.file = file
      stream.there = stream.known.get(file) ?? []
    }
    const { there } = stream
    if (there.length > 0) {
      checkSize(value.length + (key === undefined ? 0 : Buffer.byteLength(key)))
      lengthen(stream, stream.thereChains, there[0], hash)
      if (++there[0] === there[1]) there.splice(0, 2)
      return 'there'
    }
    this.#firstSentMs ??= nowMs()
    if (!this.#send(stream, value, key, kept)) return 'full'
    lengthen(stream, stream.ownChains, stream.sequenceNext++, hash)
    return 'sent'
  }

  async ready(): Promise<void> {
    if (this.#waiting) {
      const { partition } = this.#waiting
      await partition.latest?.producer.flush()
      partition.latest = this.#waiting
      this.#waiting = undefined
      return
    }
    if (this.#refused === undefined) return this.#full!.ready()
    // Tells why.
    await this.#refused.producer.flush()
    throw this.#refused.error
  }

  /**
   * Another run counts the records that a stream has in the log, so there must be none after a gap: each one says which it
   * is, and is refused where one before it was, by a full disk for example. What comes over a pipe has no other run, and ends there too.
   */
  #send(stream: Stream, value: Uint8Array, key: Key | undefined, kept: Kept | undefined): boolean {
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
    if (stream === undefined) throw new Error(`stream ${number} is another thread's`)
    return stream
  }
}

function sendExported(producer: Producer, value: Uint8Array, { key, sequence }: RecordOptions, kept: Kept): boolean {
  const options = { key, sequence, timestamp: kept.timestamp, headers: kept.headers }
  return kept.isTombstone ? producer.send(null, options) : producer.sendEncoded(value, options)
}

/** Adds a record to the latest chain, or begins one where it does not follow that. */
function lengthen({ producer, partition }: Stream, chains: Chain[], sequence: number, hash: number): void {
  let chain = chains.at(-1)
  if (chain === undefined || chain.first + chain.records !== sequence) {
    chain = { partition: partition.number, producerId: producer.id, first: sequence, records: 0, chain: 0 }
    chains.push(chain)
  }
  chain.chain = chainNext(chain.chain, hash)
  chain.records++
}

/** As the log refuses it: a record over the limit was not stored by any run. */
function checkSize(bytes: number): void {
  if (bytes <= RECORD_BYTES_MAX) return
  throw new WalrusError('RECORD_TOO_LARGE', `a record of ${bytes} bytes is over the limit of ${RECORD_BYTES_MAX}`)
}

export function isTooLarge(error: unknown): error is Error {
  return isWalrusError(error) && error.code === 'RECORD_TOO_LARGE'
}

/** The same clock in every thread of the process. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now()
}
