import {
  type CursorEntry,
  consumerFencedError,
  encodeCursor,
  requireEditableIn,
  shown,
  systemErrorCode,
  WalrusError,
} from '@walrus-log/core'
import { loadLater } from '../../../runtime/load-part.js'
import type { OwnProducer } from '../../append/own-producer.js'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import { type LogRecord, REDRIVEN_HEADER } from '../../read/batch.js'
import { CopiedHeaders, encodeHeaders } from '../../values/codec.js'
import { appendDurably, DEAD_LETTER_HEADER, type DeadLetter, encodedProducer } from '../dead-letters.js'
import type { AdministeredTopic } from './administered-topic.js'
import { CompactedOrigins } from './compacted-origins.js'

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

  /** Resolves when all records are durable. Validates all of them before sending any. Waits for room in a buffer. */
  async putBack(records: readonly LogRecord<unknown>[], signal: AbortSignal | undefined): Promise<void> {
    let appends: { producer: OwnProducer<Uint8Array>; append(): Promise<unknown> }[] = []
    const byGroup = new Map<string, DeadLetter>()
    const compacted: [LogRecord<unknown>, DeadLetter][] = []
    for (const record of records) {
      const { [DEAD_LETTER_HEADER]: header, ...own } = record.headers!
      const letter = header as DeadLetter
      const producer = await this.#producerFor(letter)
      if (this.compacted.has(letter)) {
        compacted.push([record, letter])
        continue
      }
      byGroup.set(`${letter.topic}/${letter.group}`, letter)
      const headers = CopiedHeaders.of({ ...own, [REDRIVEN_HEADER]: letter })
      appends.push({
        producer,
        append: () => appendDurably(this.#client, producer, record.bytes, { key: record.key, headers }),
      })
    }
    for (const letter of byGroup.values()) await this.#requireNativeGroup(letter)
    // Failing would leave all of these letters pending, and the next redrive would repeat those that a buffer has taken.
    const isRefused = (error: unknown) => systemErrorCode(error) === 'TOPIC_FULL' || Promise.reject(error)
    while (appends.length > 0) {
      const refused = await Promise.all(appends.map(({ append }) => append().then(() => false, isRefused)))
      appends = appends.filter((_, index) => refused[index])
      await appends[0]?.producer.ready({ signal })
    }
    // A key that has been written since its letter was chosen needs no copy, because its group gets that record.
    if (compacted.length > 0) await this.compacted.catchUp(signal)
    await this.compacted.putBack(compacted, async (letter, { key, bytes, headers }) =>
      appendDurably(this.#client, await this.#producerFor(letter), bytes, { key, headers }),
    )
    // Check again: a Kafka member that joined during the appends may have missed these letters when it claimed the group.
    for (const letter of byGroup.values()) await this.#requireNativeGroup(letter)
  }

  /**
   * Appends a letter with another value, and commits the cursor that marks it as redriven, in one transaction. With two steps, a crash
   * would leave the letter pending, and the next redrive would deliver its old value beside the new one.
   */
  async putBackEdited(
    record: LogRecord<unknown>,
    value: Uint8Array | null,
    cursor: Omit<CursorEntry, 'version'>,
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
    const place = await this.#open(letter.topic)
    requireEditableIn(place.config)
    const key = record.key ?? undefined
    const fixed = letter.partition < place.partitions.length ? letter.partition : undefined
    const partition = new OutputTopic(this.#client, place).partitionOf(key, fixed)
    const headers = encodeHeaders({ ...own, [REDRIVEN_HEADER]: { ...letter, isEdited: true } })
    const records = new PendingRecords(this.#client)
    records.add(place, partition, key, headers, value)
    await this.#requireNativeGroup(letter)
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

  async #producerFor({ topic, partition }: DeadLetter): Promise<OwnProducer<Uint8Array>> {
    const place = this.#topics.get(topic) ?? (await this.#open(topic))
    // The topic may have been recreated with fewer partitions. In that case the key selects the partition.
    const fixed = partition < place.partitions.length ? partition : undefined
    const name = `${topic}/${fixed}`
    // The topic's group may be waiting for room among these letters. Their own limit bounds what is put back.
    const mayOverdraw = Boolean(this.#letters.config.bufferBytes)
    const producer = this.#producers.get(name) ?? encodedProducer(this.#client, place, fixed, undefined, mayOverdraw)
    this.#producers.set(name, producer)
    return producer
  }

  async #open(topic: string): Promise<TopicPlace> {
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
