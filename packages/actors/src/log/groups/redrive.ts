import { shown, WalrusError } from '@walrus-log/core'
import type { OwnProducer } from '../append/own-producer.js'
import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import type { Batch, LogRecord } from '../read/batch.js'
import type { Gap } from '../read/gap.js'
import { highWatermarks } from '../read/reader.js'
import type { Consumer } from './consumer.js'
import { appendDurably, DEAD_LETTER_HEADER, type DeadLetter, encodedProducer, REDRIVEN_HEADER } from './dead-letters.js'
import type { RedriveOptions } from './each-options.js'

/** The group whose cursors say which dead letters were put back. */
export const REDRIVE_GROUP = 'walrus-redrive'

/** Letters that share a sync and a commit; this many may be put back twice after a crash. */
const LETTERS_AT_ONCE = 100

/** The result of `topic.redrive`. */
export interface RedriveReport {
  /** Dead letters that were put back. */
  redriven: number
  /** Records skipped because they are not dead letters. */
  skipped: number
}

/** The topic of the letters. */
interface LetterTopic {
  read(): AsyncIterable<Batch<unknown> | Gap>
  consumer(group: string, options: { checkpoint: 'manual'; follow: false }): Consumer<unknown>
}

/**
 * Appends the topic's dead letters to the partitions from which they came. Letters that come meanwhile are left for
 * the next time, because a record that fails again would go round for ever.
 */
export async function redrive(
  client: LogClient,
  letters: TopicPlace,
  topic: LetterTopic,
  { limit = Number.POSITIVE_INFINITY, signal }: RedriveOptions,
): Promise<RedriveReport> {
  const groups = await client.control.groupCursors(letters.config.name, letters.config.createdMs)
  if (!groups.some(({ group }) => group === REDRIVE_GROUP)) {
    // A topic that was named by mistake gets no group, whose lag would grow for ever.
    const skipped = await countUnlessLetter(topic, signal)
    if (skipped !== undefined) return { redriven: 0, skipped }
  }
  const consumer = topic.consumer(REDRIVE_GROUP, { checkpoint: 'manual', follow: false })
  const report: RedriveReport = { redriven: 0, skipped: 0 }
  const origins = new Origins(client, letters)
  try {
    await consumer.lag()
    const ends = highWatermarks(client, letters.partitions)
    // Each read begins with the next partition. So all have had their turn after as many reads as there are partitions.
    for (let fruitless = 0; fruitless < ends.length && report.redriven < limit; ) {
      signal?.throwIfAborted()
      const records = await consumer.read({
        max: Math.min(LETTERS_AT_ONCE, limit - report.redriven),
        maxBytes: 1 << 20,
      })
      if (records.length === 0) break
      const isLate = ({ partition, offset }: LogRecord<unknown>): boolean => offset >= (ends[partition] ?? 0)
      const wanted = records.filter((record) => !isLate(record))
      await consumer.putBack(records.filter(isLate))
      const redriven = await origins.putBack(wanted)
      await consumer.commit()
      report.redriven += redriven
      report.skipped += wanted.length - redriven
      fruitless = wanted.length > 0 ? 0 : fruitless + 1
    }
    return report
  } finally {
    await origins.close()
    await consumer.close()
  }
}

/** The number of the topic's records. Undefined if one is a dead letter. */
async function countUnlessLetter(topic: LetterTopic, signal: AbortSignal | undefined): Promise<number | undefined> {
  let count = 0
  for await (const batch of topic.read()) {
    signal?.throwIfAborted()
    for (const record of batch) {
      if (isDeadLetter(record.headers?.[DEAD_LETTER_HEADER])) return undefined
      count++
    }
  }
  return count
}

/** The partitions from which the letters of one topic came. */
class Origins {
  readonly #client: LogClient
  readonly #letters: TopicPlace
  readonly #topics = new Map<string, TopicPlace>()
  readonly #producers = new Map<string, OwnProducer<Uint8Array>>()

  constructor(client: LogClient, letters: TopicPlace) {
    this.#client = client
    this.#letters = letters
  }

  /** Resolves to the number of dead letters among the records, when all are on the disk. Refuses them before any is sent. */
  async putBack(records: readonly LogRecord<unknown>[]): Promise<number> {
    const appends: (() => Promise<unknown>)[] = []
    const byGroup = new Map<string, DeadLetter>()
    for (const record of records) {
      const { [DEAD_LETTER_HEADER]: letter, ...own } = record.headers ?? {}
      if (!isDeadLetter(letter)) continue
      const producer = await this.#producerFor(letter)
      byGroup.set(`${letter.topic}/${letter.group}`, letter)
      const headers = { ...own, [REDRIVEN_HEADER]: letter }
      appends.push(() => appendDurably(this.#client, producer, record.bytes, { key: record.key, headers }))
    }
    for (const letter of byGroup.values()) await this.#requireNativeGroup(letter)
    await Promise.all(appends.map((append) => append()))
    // Kafka's members look for letters after they have claimed a group. One that has come meanwhile may have missed these.
    for (const letter of byGroup.values()) await this.#requireNativeGroup(letter)
    return appends.length
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#producers.values()].map((producer) => producer.close()))
  }

  /** Kafka's fetches name no group, so its clients are shown no redriven letter, and would commit past it. */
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
    // The topic may have been made again, with fewer partitions: then the key decides.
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
    const came = `a dead letter in ${name} came from the topic ${JSON.stringify(topic.slice(0, 200))}`
    if (config === undefined) {
      throw new WalrusError(
        'UNKNOWN_TOPIC',
        `${came}, which no longer exists; create that topic again, or trim ${name}`,
      )
    }
    if (config.cleanup === 'compact') {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `${came}, which is compacted, so the letter would replace the newest value of its key; read ${name} with a consumer, and handle the letters there`,
      )
    }
    const place = await control.openTopic(topic, { codec })
    this.#topics.set(topic, place)
    return place
  }
}

function isDeadLetter(header: unknown): header is DeadLetter {
  const { topic, partition, group } = (header ?? {}) as Partial<DeadLetter>
  return typeof topic === 'string' && typeof group === 'string' && Number.isSafeInteger(partition) && partition! >= 0
}
