import {
  backoffMs,
  type CursorEntry,
  consumerFencedError,
  encodeCursor,
  requireEditableIn,
  shown,
  systemErrorCode,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import { loadLater } from '../../../runtime/load-part.js'
import { sleep } from '../../../runtime/timers.js'
import { refusalOf } from '../../append/buffer-refusal.js'
import type { OwnProducer } from '../../append/own-producer.js'
import { requireNotOwned } from '../../append/owned-topics.js'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import { type LogRecord, REDRIVEN_HEADER } from '../../read/batch.js'
import { CopiedHeaders, encodeHeaders } from '../../values/codec.js'
import { appendDurably, DEAD_LETTER_HEADER, type DeadLetter, encodedProducer } from '../dead-letters.js'
import type { AdministeredTopic } from './administered-topic.js'
import { CompactedOrigins, nameOf } from './compacted-origins.js'
import type { RedriveOptions } from './letter-options.js'

/** How often a full buffer is checked. */
const PAUSE_MS_MIN = 2
const PAUSE_MS_MAX = 100

const causeOf = (record: LogRecord<unknown>): DeadLetter => record.headers![DEAD_LETTER_HEADER] as DeadLetter

/** Appends the dead letters of one topic to the partitions that they came from. */
export class Origins {
  readonly compacted: CompactedOrigins
  readonly #client: LogClient
  readonly #letters: TopicPlace
  readonly #topics = new Map<string, TopicPlace>()
  readonly #producers = new Map<string, OwnProducer<Uint8Array>>()

  constructor(letters: AdministeredTopic) {
    this.#client = letters.client
    this.#letters = letters.place
    this.compacted = new CompactedOrigins(letters)
  }

  /** Rejects if one of the letters cannot be put back. */
  async check(records: readonly LogRecord<unknown>[]): Promise<void> {
    const byGroup = new Map<string, DeadLetter>()
    for (const letter of records.map(causeOf)) {
      const { config } = await this.#placeOf(letter.topic)
      if (config.owner === 'journal') requireNotOwned(config)
      if (!this.compacted.has(letter)) byGroup.set(`${letter.topic}/${letter.group}`, letter)
    }
    for (const letter of byGroup.values()) await this.#requireNativeGroup(letter)
  }

  /** Resolves when the records are durable, except those that a full buffer has refused. Returns these. Checks all before it sends any. */
  async putBack(records: readonly LogRecord<unknown>[]): Promise<LogRecord<unknown>[]> {
    await this.check(records)
    const { compacted = [], plain = [] } = Object.groupBy(records, (record) =>
      this.compacted.has(causeOf(record)) ? 'compacted' : 'plain',
    )
    const isRefused = (error: unknown) => systemErrorCode(error) === 'TOPIC_FULL' || Promise.reject(error)
    const append = (record: LogRecord<unknown>): Promise<boolean> => {
      const { [DEAD_LETTER_HEADER]: letter, ...own } = record.headers!
      const options = { key: record.key, headers: CopiedHeaders.of({ ...own, [REDRIVEN_HEADER]: letter }) }
      const producer = this.#producerFor(letter as DeadLetter)
      return appendDurably(this.#client, producer, record.bytes, options).then(() => false, isRefused)
    }
    const refused = await Promise.all(plain.map(append))
    // A key that has been written since its letter was chosen needs no copy, because its group gets that record.
    if (compacted.length > 0) await this.compacted.catchUp(undefined)
    await this.compacted.putBack(
      compacted.map((record) => [record, causeOf(record)]),
      (letter, { key, bytes, headers }) =>
        appendDurably(this.#client, this.#producerFor(letter), bytes, { key, headers }),
    )
    // Check again: a Kafka member that joined during the appends may have missed these letters when it claimed the group.
    await this.check(plain)
    return plain.filter((_, index) => refused[index])
  }

  /** Resolves once the partition of one of these letters has room. Rejects with `TOPIC_FULL` after `waitMs`. */
  async untilRoom(
    records: readonly LogRecord<unknown>[],
    { waitMs = Number.POSITIVE_INFINITY, signal }: RedriveOptions,
  ): Promise<void> {
    const byPartition = new Map(records.map(causeOf).map((letter) => [nameOf(letter), letter]))
    for (let [checks, waitedMs] = [0, 0]; ; checks++) {
      let refusal: Error | undefined
      for (const letter of byPartition.values()) {
        refusal = await this.#refusalOf(letter)
        if (refusal === undefined) return
      }
      if (waitedMs >= waitMs) throw refusal
      const pauseMs = backoffMs(checks, PAUSE_MS_MIN, PAUSE_MS_MAX)
      waitedMs += pauseMs
      await unlessAborted(signal, sleep(pauseMs))
    }
  }

  /** Rejects if a buffer stays too full for one of these letters. */
  async requireRoom(records: readonly LogRecord<unknown>[], options: RedriveOptions): Promise<void> {
    if (options.waitMs === undefined || this.#mayOverdraw) return
    const byPartition = Map.groupBy(records, (record) => nameOf(causeOf(record)))
    for (const [record] of byPartition.values()) await this.untilRoom([record], options)
  }

  #refusalOf({ topic, partition }: DeadLetter): Promise<Error | undefined> {
    const place = this.#topics.get(topic)!
    // The topic may have been recreated with fewer partitions.
    return refusalOf(
      this.#client,
      place,
      partition < place.partitions.length ? [partition] : [...place.partitions.keys()],
    )
  }

  /**
   * Appends a letter with another value, and commits the cursor that marks it as redriven, in one transaction. With two steps, a crash
   * would leave the letter pending, and the next redrive would deliver its old value beside the new one. Without a cursor, it only checks.
   */
  async putBackEdited(
    record: LogRecord<unknown>,
    value: Uint8Array | null,
    { waitMs, signal }: RedriveOptions,
    cursor?: Omit<CursorEntry, 'version'>,
  ): Promise<void> {
    const { OutputTopic, PendingRecords } = await loadLater(() => import('../../transaction/pending-records.js'))
    const { rethrowCommitError, releaseSender, acquireSender } = await loadLater(
      () => import('../../transaction/transaction-client.js'),
    )
    const { [DEAD_LETTER_HEADER]: header, ...own } = record.headers!
    const letter = header as DeadLetter
    if (value === null && record.key === null)
      throw new WalrusError('INVALID_ARGUMENT', 'a letter without a key needs a value; discard it instead', {
        field: 'value',
      })
    const place = await this.#placeOf(letter.topic)
    requireEditableIn(place.config)
    const key = record.key ?? undefined
    const fixed = letter.partition < place.partitions.length ? letter.partition : undefined
    const partition = new OutputTopic(this.#client, place).partitionOf(key, fixed)
    const headers = encodeHeaders({ ...own, [REDRIVEN_HEADER]: { ...letter, isEdited: true } })
    const records = new PendingRecords(this.#client)
    records.add(place, partition, key, headers, value)
    await this.#requireNativeGroup(letter)
    // A transaction never exceeds a buffer's limit, and waits only briefly.
    if (cursor === undefined || waitMs !== undefined) await this.untilRoom([record], { waitMs: waitMs ?? 0, signal })
    if (cursor === undefined) return
    const { group, topic, createdMs } = cursor
    const dateMs = Date.now()
    const sender = acquireSender(this.#client)
    const lost = await this.#client.writableControl
      .transact({
        ...{ name: sender.name, number: sender.number++, dateMs, batches: records.batches(dateMs) },
        ...{ source: { group, topic, createdMs }, cursors: [encodeCursor(cursor)], awaitsRecords: true },
      })
      .catch(rethrowCommitError)
    releaseSender(this.#client, sender)
    if (lost.length > 0) throw consumerFencedError(group)
    if (!(await this.#isKafkaGroup(letter).catch(rethrowCommitError))) return
    const message = `the edited letter is appended and no longer pending, but Kafka's clients have taken over group ${shown(letter.group)} meanwhile, and cannot receive it; append it to ${letter.topic} as a new record`
    throw new WalrusError('UNKNOWN_OUTCOME', message)
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#producers.values()].map((producer) => producer.close()))
  }

  async #isKafkaGroup({ topic, group }: DeadLetter): Promise<boolean> {
    const groups = await this.#client.control.groupCursors(topic, this.#topics.get(topic)!.config.createdMs)
    return groups.some((each) => each.group === group && each.isKafka)
  }

  /** Throws for a Kafka group. Kafka fetches do not name a group, so its clients would never get redriven letters and would commit past them. */
  async #requireNativeGroup(letter: DeadLetter): Promise<void> {
    if (!(await this.#isKafkaGroup(letter))) return
    const { topic, group } = letter
    const { name } = this.#letters.config
    throw new WalrusError(
      'GROUP_ACTIVE',
      `a dead letter in ${name} is for group ${shown(group)} of topic ${topic}, which Kafka's clients read, and they cannot receive redriven letters; have them read ${name}, or replace them with a Walrus consumer and redrive again`,
    )
  }

  /** The topic's group may be waiting for room among these letters. Their own limit bounds what is put back. */
  get #mayOverdraw(): boolean {
    return Boolean(this.#letters.config.bufferBytes)
  }

  #producerFor({ topic, partition }: DeadLetter): OwnProducer<Uint8Array> {
    const place = this.#topics.get(topic)!
    // The topic may have been recreated with fewer partitions. In that case the key selects the partition.
    const fixed = partition < place.partitions.length ? partition : undefined
    const name = `${topic}/${fixed}`
    const producer =
      this.#producers.get(name) ?? encodedProducer(this.#client, place, fixed, undefined, this.#mayOverdraw)
    this.#producers.set(name, producer)
    return producer
  }

  async #placeOf(topic: string): Promise<TopicPlace> {
    if (this.#topics.has(topic)) return this.#topics.get(topic)!
    const { control } = this.#client
    const { name, codec } = this.#letters.config
    const config = (await control.topics(topic)).find((each) => each.name === topic)
    const origin = `a dead letter in ${name} came from the topic ${JSON.stringify(topic.slice(0, 200))}`
    if (config === undefined) {
      throw new WalrusError(
        'UNKNOWN_TOPIC',
        `${origin}, which no longer exists; create that topic again, or discard its letters`,
      )
    }
    if (config.cleanup === 'compact' && config.owner != null) {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `${origin}, which only its owner may write; read ${name} with a consumer, and handle the letters there`,
      )
    }
    const place = await control.openTopic(topic, { codec })
    this.#topics.set(topic, place)
    return place
  }
}
