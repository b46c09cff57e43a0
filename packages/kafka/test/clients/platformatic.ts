import {
  Admin,
  ConfigResourceTypes,
  Consumer,
  consumerOffsetsChannel,
  type GenericError,
  IncrementalAlterConfigOperationTypes,
  Producer,
  stringDeserializers,
  stringSerializers,
} from '@platformatic/kafka'
import type { AtEnd } from '../../../cluster/test/support/temporary.js'
import type { Client, ReadRecord } from './client.js'

interface Member {
  consumer: Consumer<string, string, string, string>
  records: ReadRecord[]
  error?: unknown
  /** Under KIP-848 this client keeps fetching after it is closed. It does so against Apache Kafka too. */
  hasLeft?: true
}

/** This client cannot skip tagged fields, so it reads out of bounds when a Fetch response names the new leader. */
const isLeaderChange = (error: Partial<GenericError>): boolean =>
  ['NOT_LEADER_OR_FOLLOWER', 'FENCED_LEADER_EPOCH'].some((apiId) => error.findBy?.('apiId', apiId)) ||
  Boolean(error.findBy?.('code', 'OUT_OF_BOUNDS'))

/** This client retries with cached metadata and then ends its stream, so the application must open a new stream after a leader change. */
async function consume(member: Member, topic: string): Promise<void> {
  const fail = (error: Error): void => {
    if (member.hasLeft) return
    member.consumer.clearMetadata()
    if (isLeaderChange(error)) consume(member, topic).catch(fail)
    else member.error = error
  }
  const stream = await member.consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })
  // Under KIP-848, the stream looks up offsets when it gains partitions. If that fails, it discards the error and stops fetching.
  const onLookupFailed = (message: unknown): void => {
    const { client, error } = message as { client: unknown; error: Error }
    if (client === member.consumer) stream.destroy(error)
  }
  consumerOffsetsChannel.error.subscribe(onLookupFailed)
  stream.on('close', () => consumerOffsetsChannel.error.unsubscribe(onLookupFailed))
  stream.on('error', fail)
  stream.on('data', ({ partition, offset, key, value, timestamp, headers }) => {
    if (member.hasLeft) return
    const trace = String(headers.get('trace'))
    member.records.push({ partition, offset: Number(offset), key, value, timestamp: Number(timestamp), trace })
  })
}

export function openPlatformatic(address: string, atEnd: AtEnd): Client {
  const common = { clientId: 'platformatic', bootstrapBrokers: [address] }
  const admin = new Admin(common)
  atEnd(() => admin.close())
  const members = new Map<string, Member>()
  const transactional = new Map<string, Producer<string, string, string, string>>()
  const resource = (topic: string) => ({ resourceType: ConfigResourceTypes.TOPIC, resourceName: topic })

  return {
    async createTopic({ topic, partitions, retentionMs }) {
      const configs = [{ name: 'retention.ms', value: String(retentionMs) }]
      await admin.createTopics({ topics: [topic], partitions, configs })
    },
    listTopics: () => admin.listTopics(),
    async describeTopic({ topic }) {
      const { topics } = await admin.metadata({ topics: [topic], forceUpdate: true })
      const resources = [{ ...resource(topic), configurationKeys: ['retention.ms'] }]
      const [{ configs }] = await admin.describeConfigs({ resources })
      return { partitions: topics.get(topic)!.partitionsCount, retentionMs: Number(configs[0].value) }
    },
    async alterTopic({ topic, partitions, retentionMs }) {
      await admin.createPartitions({ topics: [{ name: topic, count: partitions }] })
      const configOperation = IncrementalAlterConfigOperationTypes.SET
      const configs = [{ name: 'retention.ms', configOperation, value: String(retentionMs) }]
      await admin.incrementalAlterConfigs({ resources: [{ ...resource(topic), configs }] })
    },
    deleteTopic: ({ topic }) => admin.deleteTopics({ topics: [topic] }),
    async produce({ topic, partition, records, compression, idempotent }) {
      const producer = new Producer({ ...common, serializers: stringSerializers, compression, idempotent })
      atEnd(() => producer.close())
      const messages = records.map(({ key, value, timestamp, trace }) => ({
        topic,
        partition,
        key,
        value,
        timestamp: BigInt(timestamp),
        headers: { trace },
      }))
      const { offsets } = await producer.send({ messages })
      await producer.close()
      return Number(offsets?.[0].offset)
    },
    async offsetAt({ topic, partition, timestamp }) {
      const partitions = [{ partitionIndex: partition, timestamp: BigInt(timestamp) }]
      const [found] = await admin.listOffsets({ topics: [{ name: topic, partitions }] })
      return Number(found.partitions[0].offset)
    },
    async join({ member: name, group, topic, protocol }) {
      const options = { ...common, groupId: group, deserializers: stringDeserializers }
      const consumer = new Consumer(protocol === 'consumer' ? { ...options, groupProtocol: protocol } : options)
      const member: Member = { consumer, records: [] }
      members.set(name, member)
      atEnd(() => consumer.close(true))
      await consume(member, topic)
    },
    async progress({ member }) {
      const { consumer, records, error } = members.get(member)!
      if (error !== undefined) throw error
      return { partitions: consumer.assignments?.[0]?.partitions ?? [], records }
    },
    async leave({ member: name }) {
      const member = members.get(name)!
      await member.consumer.close(true)
      member.hasLeft = true
    },
    listGroups: async () => [...(await admin.listGroups({ types: ['classic', 'consumer'] })).keys()],
    async describeGroup({ group }) {
      const { state, members } = (await admin.describeGroups({ groups: [group] })).get(group)!
      return { state, members: members.size }
    },
    async committed({ group }) {
      const [{ topics }] = await admin.listConsumerGroupOffsets({ groups: [group] })
      const partitions = topics.flatMap((topic) => topic.partitions)
      return Object.fromEntries(partitions.map((one) => [one.partitionIndex, Number(one.committedOffset)]))
    },
    async setOffset({ group, topic, partition, offset }) {
      const topics = [{ name: topic, partitionOffsets: [{ partition, offset: BigInt(offset) }] }]
      await admin.alterConsumerGroupOffsets({ groupId: group, topics })
    },
    deleteGroup: ({ group }) => admin.deleteGroups({ groups: [group] }),
    async transact({ topic, record: { key, value, timestamp, trace }, group, offset, commits }) {
      const options = { ...common, serializers: stringSerializers, transactionalId: topic, idempotent: true }
      const producer = transactional.get(topic) ?? new Producer(options)
      transactional.set(topic, producer)
      atEnd(() => producer.close())
      const transaction = await producer.beginTransaction()
      await transaction.send({ messages: [{ topic, key, value, timestamp: BigInt(timestamp), headers: { trace } }] })
      // This client takes offsets only from a consumed message. These are the fields that it reads, for a consumer outside the group.
      const coordinatorId = (await admin.findCoordinator({ keyType: 0, keys: [group] }))[0].nodeId
      const consumer = { groupId: group, generationId: -1, memberId: '', coordinatorId }
      await transaction.addConsumer(consumer as never)
      await transaction.addOffset({ topic, partition: 0, offset: BigInt(offset - 1), metadata: { consumer } } as never)
      await (commits ? transaction.commit() : transaction.abort())
    },
  }
}
