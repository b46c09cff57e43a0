import type { Walrus } from '@walrus-log/actors'
import { expect, onTestFinished } from 'vitest'
import { type KafkaEvent, type KafkaListener, type KafkaOptions, listenKafka } from '#kafka/index.js'
import { decodeBatches } from '../support/batches.js'
import { errorName, KafkaClient } from '../support/client.js'

/** Starts a listener on a free port. Unless the test passes `onEvent`, any error event fails the test. */
export async function listening(
  walrus: Walrus,
  options: KafkaOptions = {},
  listen = listenKafka,
): Promise<KafkaListener> {
  const errors: KafkaEvent[] = []
  const onEvent = (event: KafkaEvent): void => void (event.type !== 'refused' && errors.push(event))
  const kafka = await listen(walrus, { port: 0, onEvent, ...options })
  onTestFinished(async () => {
    await kafka.close()
    expect(errors).toEqual([])
  })
  return kafka
}

/** Sends requests for one partition. Each resolves to its result or to an error name. */
export class PartitionClient {
  readonly client: KafkaClient
  readonly #topic: string
  readonly #index: number

  constructor({ port }: { port: number }, topic: string, index = 0) {
    this.client = KafkaClient.to(port)
    this.#topic = topic
    this.#index = index
    onTestFinished(() => this.client.close())
  }

  async newProducer(): Promise<{ producerId: number; producerEpoch: number }> {
    const { producerId, producerEpoch } = await this.client.send('InitProducerId', { transactionalId: null })
    return { producerId, producerEpoch }
  }

  async produce(records: Buffer): Promise<number | string> {
    const topicData = [{ name: this.#topic, partitionData: [{ index: this.#index, records }] }]
    const { responses } = await this.client.send('Produce', { acks: -1, timeoutMs: 600_000, topicData })
    const [{ errorCode, baseOffset }] = responses[0].partitionResponses
    return errorCode === 0 ? baseOffset : errorName(errorCode)
  }

  /** Resolves to offsets and values. */
  async fetch(
    fetchOffset: number,
    maxWaitMs = 0,
    partitionMaxBytes = 1024 * 1024,
  ): Promise<[number, string][] | string> {
    const topics = [{ topic: this.#topic, partitions: [{ partition: this.#index, fetchOffset, partitionMaxBytes }] }]
    const { responses } = await this.client.send('Fetch', { maxWaitMs, minBytes: 1, topics }, 12)
    const [{ errorCode, records }] = responses[0].partitions
    if (errorCode !== 0) return errorName(errorCode)
    return decodeBatches(records).map(({ offset, value }) => [offset, `${value}`])
  }

  async fetchAll(from = 0, partitionMaxBytes?: number): Promise<[number, string][]> {
    const all: [number, string][] = []
    for (;;) {
      const records = await this.fetch(all.length === 0 ? from : all.at(-1)![0] + 1, 0, partitionMaxBytes)
      if (typeof records === 'string') throw new Error(records)
      if (records.length === 0) return all
      all.push(...records)
    }
  }

  /** Pass -2 for the earliest offset, and -1 for the latest. */
  async offsetAt(timestamp: number): Promise<number | string> {
    const topics = [{ name: this.#topic, partitions: [{ partitionIndex: this.#index, timestamp }] }]
    const answer = await this.client.send('ListOffsets', { replicaId: -1, topics })
    const [{ errorCode, offset }] = answer.topics[0].partitions
    return errorCode === 0 ? offset : errorName(errorCode)
  }
}
