import { shown, WalrusError } from '@walrus-log/core'
import type { OwnProducer } from '../../append/own-producer.js'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import { type LogRecord, REDRIVEN_HEADER } from '../../read/batch.js'
import { appendDurably, DEAD_LETTER_HEADER, type DeadLetter, encodedProducer } from '../dead-letters.js'

/** Appends the dead letters of one topic to the partitions that they came from. */
export class Origins {
  readonly #client: LogClient
  readonly #letters: TopicPlace
  readonly #topics = new Map<string, TopicPlace>()
  readonly #producers = new Map<string, OwnProducer<Uint8Array>>()

  constructor(client: LogClient, letters: TopicPlace) {
    this.#client = client
    this.#letters = letters
  }

  /** Resolves when all records are durable. Validates all of them before sending any. */
  async putBack(records: readonly LogRecord<unknown>[]): Promise<void> {
    const appends: (() => Promise<unknown>)[] = []
    const byGroup = new Map<string, DeadLetter>()
    for (const record of records) {
      const { [DEAD_LETTER_HEADER]: header, ...own } = record.headers!
      const letter = header as DeadLetter
      const producer = await this.#producerFor(letter)
      byGroup.set(`${letter.topic}/${letter.group}`, letter)
      const headers = { ...own, [REDRIVEN_HEADER]: letter }
      appends.push(() => appendDurably(this.#client, producer, record.bytes, { key: record.key, headers }))
    }
    for (const letter of byGroup.values()) await this.#requireNativeGroup(letter)
    await Promise.all(appends.map((append) => append()))
    // Check again: a Kafka member that joined during the appends may have missed these letters when it claimed the group.
    for (const letter of byGroup.values()) await this.#requireNativeGroup(letter)
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#producers.values()].map((producer) => producer.close()))
  }

  /** Throws for a Kafka group. Kafka fetches do not name a group, so its clients would never get redriven letters and would commit past them. */
  async #requireNativeGroup({ topic, group }: DeadLetter): Promise<void> {
    const groups = await this.#client.control.groupCursors(topic, this.#topics.get(topic)!.config.createdMs)
    if (!groups.some((each) => each.group === group && each.isKafka)) return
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
    const producer = this.#producers.get(name) ?? encodedProducer(this.#client, place, fixed)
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
    if (config.cleanup === 'compact') {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `${origin}, which is compacted, so the letter would replace the newest value of its key; read ${name} with a consumer, and handle the letters there`,
      )
    }
    const place = await control.openTopic(topic, { codec })
    this.#topics.set(topic, place)
    return place
  }
}
