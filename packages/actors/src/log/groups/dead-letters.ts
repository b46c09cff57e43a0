import { type Codec, internStrings, systemErrorCode, WalrusError } from '@walrus-log/core'
import type { OwnProducer } from '../append/own-producer.js'
import { requireNotOwned } from '../append/owned-topics.js'
import { Producer } from '../append/producer.js'
import type { RecordOptions } from '../append/producer-options.js'
import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import { errorText, stackOf } from '../handlers/error-text.js'
import { type LogRecord, REDRIVEN_HEADER } from '../read/batch.js'
import { isControlRecord } from '../read/control-records.js'

/** The name of the header that holds a dead letter's `DeadLetter`. */
export const DEAD_LETTER_HEADER = 'walrus-dead-letter'

/** The origin and error of a dead letter. */
export interface DeadLetter {
  /** The topic of the failed record. */
  topic: string
  /** The partition of the failed record. */
  partition: number
  /** The offset of the failed record. */
  offset: number
  /** The timestamp of the failed record, in milliseconds since 1970. */
  timestamp: number
  /** The group in which the record failed. */
  group: string
  /** The number of attempts. */
  attempts: number
  /** The error of the last attempt, with its code and causes, limited to 2,000 characters. */
  error: string
  /** That error's stack, limited to 4,000 characters. Omitted if it has none. */
  stack?: string
  /** Only in the header `walrus-redriven`: set if the redrive has replaced the value. */
  isEdited?: true
}

export type FailedRecord = Pick<LogRecord<unknown>, 'key' | 'bytes' | 'headers' | 'partition' | 'offset' | 'timestamp'>

/** The maximum number of attempts to write a dead letter. Retries are needed if its topic is deleted during the write. */
const PUT_ATTEMPTS_MAX = 3

/**
 * Whether the group must skip the record, because it is a control record or was redriven for another group. A redrive header that was
 * copied into another topic is ignored.
 */
export function isForAnotherGroup(record: LogRecord<unknown>, topic: string, group: string): boolean {
  if (isControlRecord(record)) return true
  if (!record.isRedriven) return false
  const letter = record.headers?.[REDRIVEN_HEADER] as Partial<DeadLetter> | undefined
  return letter?.topic === topic && letter.group !== group
}

/** Creates a producer that takes already encoded values, because a dead letter's value may be undecodable. */
export function encodedProducer(
  client: LogClient,
  place: TopicPlace,
  partition?: number,
  producerId?: string,
  mayOverdraw = false,
): OwnProducer<Uint8Array> {
  // Entities append through this function, and skip redriven records. A journal refuses to recover from any foreign record.
  if (place.config.owner === 'journal') requireNotOwned(place.config)
  const config = { ...internStrings(place.config), codec: 'bytes' as const }
  const producer = new Producer<Uint8Array>(
    client,
    { ...place, config },
    { partition, producerId, mayOverdraw },
    (closed) => {
      client.producers.delete(closed)
    },
  )
  client.producers.add(producer)
  return producer
}

/** Resolves when the record is on disk, regardless of the topic's durability. With a scratch directory, waits for the bucket too. */
export async function appendDurably(
  client: LogClient,
  producer: OwnProducer<Uint8Array>,
  bytes: Uint8Array | null,
  options: RecordOptions,
): Promise<void> {
  const { isScratch } = client.memory
  const { durability } = await producer.append(bytes, isScratch ? options : { ...options, durability: 'disk' })
  if (isScratch && durability !== 'store') await client.storeControl.stored(true)
}

/** Writes one consumer's failed records to its dead-letter topic. If the topic is deleted, the next letter recreates it. */
export class DeadLetters {
  readonly #client: LogClient
  readonly #open: () => Promise<OwnProducer<Uint8Array>>
  /** If undefined, the next letter reopens the topic. */
  #producer: Promise<OwnProducer<Uint8Array>> | undefined
  #isClosed = false

  private constructor(client: LogClient, open: () => Promise<OwnProducer<Uint8Array>>) {
    this.#client = client
    this.#open = open
  }

  /** Creates the topic if it does not exist. Throws `TOPIC_MISMATCH` if it has a different codec. On a full disk, the first letter creates it. */
  static async open(client: LogClient, name: string, codec: Codec): Promise<DeadLetters> {
    client.requireWritable('writing dead letters')
    const letters = new DeadLetters(client, async () => {
      const place = await client.control.openTopic(name, { codec })
      requireNotOwned(place.config)
      return encodedProducer(client, place)
    })
    await letters.#opened().catch((error) => {
      if (systemErrorCode(error) !== 'DISK_FULL') throw error
    })
    return letters
  }

  #opened(): Promise<OwnProducer<Uint8Array>> {
    this.#producer ??= this.#open().catch((error) => {
      this.#producer = undefined
      throw error
    })
    return this.#producer
  }

  /** Resolves when the letter is on disk, whatever the topic's durability, because the group's cursor then moves durably past the record. */
  async put(
    record: FailedRecord,
    why: Pick<DeadLetter, 'topic' | 'group' | 'attempts'>,
    error: unknown,
  ): Promise<void> {
    const { key, bytes } = record
    const headers = letterHeaders(record, why, error)
    for (let attempt = 1; ; attempt++) {
      const producer = this.#opened()
      try {
        await appendDurably(this.#client, await producer, bytes, { key, headers })
        return
      } catch (refusal) {
        if (systemErrorCode(refusal) === 'RECORD_TOO_LARGE') throw letterTooLarge(record, why.topic, error)
        const isDeleted = systemErrorCode(refusal) === 'UNKNOWN_TOPIC'
        if (!isDeleted || this.#isClosed || attempt === PUT_ATTEMPTS_MAX) throw refusal
        if (producer === this.#producer) void this.#closeProducer()
      }
    }
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.#closeProducer()
  }

  async #closeProducer(): Promise<void> {
    const producer = this.#producer
    this.#producer = undefined
    // Any write error has already been reported to the caller of `put`.
    await producer?.then((opened) => opened.close()).catch(() => {})
  }
}

function letterTooLarge({ partition, offset }: FailedRecord, topic: string, cause: unknown): WalrusError {
  const message = `the record at offset ${offset} of partition ${partition} of ${topic} has failed, and with the header of a dead letter it would exceed the limit of a record; make the handler accept or skip it`
  return new WalrusError('RECORD_TOO_LARGE', message, { topic, partition, offset, cause })
}

/** The headers of a record's dead letter. */
export function letterHeaders(
  record: FailedRecord,
  why: Pick<DeadLetter, 'topic' | 'group' | 'attempts'>,
  error: unknown,
): Record<string, unknown> {
  const { partition, offset, timestamp } = record
  const { topic, group, attempts } = why
  const letter: DeadLetter = {
    topic,
    partition,
    offset,
    timestamp,
    group,
    attempts,
    error: errorText(error),
    ...stackOf(error),
  }
  const { [REDRIVEN_HEADER]: _earlier, ...own } = record.headers ?? {}
  return { ...own, [DEAD_LETTER_HEADER]: letter }
}
