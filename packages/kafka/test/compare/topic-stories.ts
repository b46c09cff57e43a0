import { type ClientRequest, type Item, ZERO_UUID } from '#kafka/wire/index.js'
import { until } from '../../../cluster/test/nodes/node-processes.js'
import { versionsOf } from '../support/client.js'
import type { Broker } from './broker.js'

const TOPIC = 2
const UNKNOWN_ID = 'BBBBBBBBBBBBBBBBBBBBBA'
const [SET, DELETE, APPEND] = [0, 1, 2]

export const TOPIC_STORIES: Record<string, (broker: Broker) => Promise<void>> = {
  async metadata(broker) {
    const topicId = await broker.createTopic('described', 2)
    for (const version of versionsOf('Metadata'))
      await broker.ask(`v${version}`, 'Metadata', { topics: [{ name: 'described' }] }, { version })
    const ask = (label: string, request: ClientRequest<'Metadata'>) =>
      broker.ask(label, 'Metadata', { allowAutoTopicCreation: false, ...request })
    await ask('no topics', { topics: [] })
    await ask('by id', { topics: [{ topicId, name: null }] })
    await ask('unknown id', { topics: [{ topicId: UNKNOWN_ID, name: null }] })
    await ask('unknown name', { topics: [{ name: 'missing' }] })
    await ask('invalid name', { topics: [{ name: 'a b' }] })
    await ask('invalid name to create', { topics: [{ name: 'a b' }], allowAutoTopicCreation: true })
    await ask('created', { topics: [{ name: 'automatic' }], allowAutoTopicCreation: true })
    await ask('rights', { topics: [{ name: 'described' }], includeTopicAuthorizedOperations: true })
    for (const version of versionsOf('DescribeCluster'))
      await broker.ask(`v${version}`, 'DescribeCluster', {}, { version })
    await broker.ask('controllers', 'DescribeCluster', { endpointType: 2 })
    for (const version of versionsOf('DescribeAcls'))
      await broker.ask(
        `v${version}`,
        'DescribeAcls',
        { resourceTypeFilter: 1, operation: 1, permissionType: 1 },
        { version },
      )
    await broker.try('without SASL', 'SaslHandshake', { mechanism: 'PLAIN' })
  },

  async 'creating, growing and deleting topics'(broker) {
    const topicId = await broker.createTopic('existing', 2)
    type Topic = Item<ClientRequest<'CreateTopics'>['topics']>
    async function create(label: string, given: Topic[], validateOnly = false, version?: number): Promise<void> {
      const topics = given.map((topic) => ({ name: 'new', numPartitions: -1, replicationFactor: -1, ...topic }))
      const response = await broker.send('CreateTopics', { topics, validateOnly }, { version })
      // The configs are compared in the `settings` story instead.
      for (const topic of response.topics) topic.configs = null
      // Kafka makes up an id for a topic that it only validates.
      if (validateOnly) response.topics[0].topicId = ZERO_UUID
      broker.note(`${label}: CreateTopics`, response)
    }
    for (const version of versionsOf('CreateTopics'))
      await create(`v${version}`, [{ name: `new-${version}`, numPartitions: 1, replicationFactor: 1 }], false, version)
    await create('defaults', [{ name: 'new-defaults' }])
    await create('only validated', [{ numPartitions: 3 }], true)
    await create('existing', [{ name: 'existing' }])
    await create('twice', [{}, {}])
    await create('no partitions', [{ numPartitions: 0 }])
    await create('no replicas', [{ replicationFactor: 0 }])
    await create('too many replicas', [{ replicationFactor: 2 }])
    await create('unknown broker', [{ assignments: [{ partitionIndex: 0, brokerIds: [9] }] }])
    await create('unknown setting', [{ configs: [{ name: 'colour', value: 'red' }] }])
    await create('invalid setting', [{ configs: [{ name: 'retention.ms', value: 'long' }] }])
    await create('null setting', [{ configs: [{ name: 'retention.ms', value: null }] }])
    await create('append time', [{ configs: [{ name: 'message.timestamp.type', value: 'LogAppendTime' }] }], true)
    for (const name of ['', '.', 'a b', 'x'.repeat(250), '.hidden', 'EXISTING'])
      await create(`name '${name.slice(0, 9)}'`, [{ name }], true)

    const grow = (label: string, name: string, count: number, validateOnly = false, version?: number) =>
      broker.ask(label, 'CreatePartitions', { topics: [{ name, count }], timeoutMs: 30_000, validateOnly }, { version })
    await grow('same', 'existing', 2)
    await grow('fewer', 'existing', 1)
    await grow('unknown topic', 'missing', 2)
    await grow('only validated', 'existing', 9, true)
    for (const version of versionsOf('CreatePartitions'))
      await grow(`v${version}`, 'existing', 3 + version, false, version)

    for (const version of versionsOf('DeleteTopics')) {
      const topicNames = [`new-${version + 1}`, 'missing']
      const request = { topicNames, topics: topicNames.map((name) => ({ name })), timeoutMs: 30_000 }
      await broker.ask(`v${version}`, 'DeleteTopics', request, { version })
    }
    await broker.ask('unknown id', 'DeleteTopics', { topics: [{ topicId: UNKNOWN_ID }], timeoutMs: 30_000 })
    await broker.ask('name and id', 'DeleteTopics', { topics: [{ name: 'existing', topicId }], timeoutMs: 30_000 })
    await broker.ask('by id', 'DeleteTopics', { topics: [{ topicId }], timeoutMs: 30_000 })
  },

  async settings(broker) {
    await broker.createTopic('set', 1, { 'retention.ms': '1000000' })
    const resource = { resourceType: TOPIC, resourceName: 'set' }
    const configurationKeys = ['retention.ms', 'cleanup.policy', 'max.message.bytes', 'colour']
    const described = { resources: [{ ...resource, configurationKeys }] }
    async function describe(label: string, name: string, value: string): Promise<void> {
      await until(`${name} is ${value}`, async () => {
        const { results } = await broker.send('DescribeConfigs', described)
        return results[0].configs.some((config) => config.name === name && config.value === value)
      })
      await broker.ask(label, 'DescribeConfigs', described)
    }
    for (const version of versionsOf('DescribeConfigs'))
      await broker.ask(`v${version}`, 'DescribeConfigs', described, { version })
    await broker.ask('unknown topic', 'DescribeConfigs', { resources: [{ ...resource, resourceName: 'missing' }] })
    await broker.ask('invalid topic', 'DescribeConfigs', { resources: [{ ...resource, resourceName: 'a b' }] })

    const alter = (label: string, name: string, configOperation: number, value: string | null, resourceName = 'set') =>
      broker.ask(label, 'IncrementalAlterConfigs', {
        resources: [{ ...resource, resourceName, configs: [{ name, configOperation, value }] }],
      })
    await alter('unknown topic', 'retention.ms', SET, '1', 'missing')
    await alter('unknown setting', 'colour', SET, 'red')
    await alter('invalid value', 'cleanup.policy', SET, 'never')
    await alter('null', 'retention.ms', SET, null)
    await alter('append to a number', 'retention.ms', APPEND, '1')
    await alter('set', 'max.message.bytes', SET, '5000')
    await alter('append', 'cleanup.policy', APPEND, 'compact')
    await describe('appended', 'cleanup.policy', 'delete,compact')
    await alter('delete', 'cleanup.policy', DELETE, null)
    await describe('deleted', 'cleanup.policy', 'delete')
    for (const version of versionsOf('AlterConfigs')) {
      const configs = [{ name: 'retention.ms', value: `200000${version}` }]
      await broker.ask(`v${version}`, 'AlterConfigs', { resources: [{ ...resource, configs }] }, { version })
      await describe(`replaced v${version}`, 'retention.ms', `200000${version}`)
    }

    await broker.createTopic('unset')
    const { results } = await broker.send('DescribeConfigs', { resources: [{ ...resource, resourceName: 'unset' }] })
    broker.note('defaults', Object.fromEntries(results[0].configs.map(({ name, value }) => [name, value])))
  },
}
