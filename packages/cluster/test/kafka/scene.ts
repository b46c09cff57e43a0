import type { Socket } from 'node:net'
import { expect, onTestFailed } from 'vitest'
import type { TlsClientSettings } from '#cluster/tls.js'
import { type BatchOptions, decodeBatches, encodeBatch, type NewRecord } from '../../../kafka/test/support/batches.js'
import { errorName, KafkaClient } from '../../../kafka/test/support/client.js'
import type { Ways } from '../world/program.js'
import { Rules } from '../world/rules.js'
import { addressOf, World, type WorldNode } from '../world/world.js'

export const KAFKA_PORT = 9092
export const TOPIC = 'orders'
export const PARTITION = `${TOPIC}/0`

/** Simulated nodes with Kafka ports. `prepare` runs before the first one is added. */
export async function kafkaScene(size = 3, ways: Partial<Ways> = {}, prepare: (world: World) => void = () => {}) {
  const lines: string[] = []
  const world = new World(1, (line) => lines.push(line))
  Object.assign(world.ways, ways)
  onTestFailed(() => console.error(lines.slice(-30).join('\n')))
  world.rules = new Rules()
  world.flags.kafkaPort = KAFKA_PORT
  prepare(world)
  await world.grow(size)
  await world.pass(2000)
  const { machine } = world.program()
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('it is done', promise)
  const dial = (node: WorldNode): Socket => machine.net.connect({ host: addressOf(node.host), port: KAFKA_PORT })
  const connect = (node: WorldNode): KafkaClient => new KafkaClient(dial(node))
  const connectTls = (node: WorldNode, settings: TlsClientSettings): Promise<KafkaClient> =>
    done(
      new Promise((resolve, reject) =>
        machine.tls.connect(dial(node), settings, (result) =>
          result.failure === undefined ? resolve(new KafkaClient(result.socket)) : reject(new Error(result.reason)),
        ),
      ),
    )
  const create = async (request = {}): Promise<WorldNode> => {
    await done(world.at(world.serving[0]).openTopic(TOPIC, { codec: 'bytes', ...request }))
    await world.pass(500)
    return leader()
  }
  const statusOf = async () => {
    const { topics } = await done(world.at(world.serving[0]).status())
    return topics.find(({ name }) => name === TOPIC)!.partitions
  }
  const lease = async () => (await statusOf())[0]
  const leader = async (): Promise<WorldNode> => world.nodes[(await lease()).holder - 1]
  const readAll = async (): Promise<string[]> => {
    const client = connect(await leader())
    const values: string[] = []
    for (let offset = 0; ;) {
      const { error, records } = await done(fetch(client, offset))
      expect(error).toBe('NONE')
      if (records.length === 0) return values
      values.push(...records.filter((record) => record.offset >= offset).map(({ value }) => String(value)))
      offset = records.at(-1)!.offset + 1
    }
  }
  const linesWith = (text: string): string[] => lines.filter((line) => line.includes(text))
  return { world, machine, done, connect, connectTls, create, statusOf, lease, leader, readAll, linesWith }
}

/** Resolves to the offset, or the name of the error. */
export async function produce(
  client: KafkaClient,
  values: readonly (NewRecord | string)[],
  options: BatchOptions = {},
  topic = TOPIC,
  index = 0,
) {
  const topicData = [{ name: topic, partitionData: [{ index, records: encodeBatch(values, options) }] }]
  const { responses } = await client.send('Produce', { acks: -1, timeoutMs: 30_000, topicData }, 11)
  const [{ errorCode, baseOffset }] = responses[0].partitionResponses
  return errorCode === 0 ? baseOffset : errorName(errorCode)
}

/** Fetches without a leader epoch, like KafkaJS. */
export async function fetch(client: KafkaClient, fetchOffset: number, maxWaitMs = 0) {
  const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: 1_000_000 }]
  const request = { maxWaitMs, minBytes: 1, maxBytes: 1_000_000, topics: [{ topic: TOPIC, partitions }] }
  const { responses } = await client.send('Fetch', request, 12)
  const [{ errorCode, highWatermark, records, currentLeader }] = responses[0].partitions
  return { error: errorName(errorCode), highWatermark, records: decodeBatches(records), currentLeader }
}

export async function describeTopic(client: KafkaClient, name = TOPIC) {
  const { brokers, topics } = await client.send('Metadata', { topics: [{ name }], allowAutoTopicCreation: false })
  return { brokers, error: errorName(topics[0].errorCode), partition: topics[0].partitions[0] }
}
