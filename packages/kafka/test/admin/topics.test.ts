import { describe, expect, test } from 'vitest'
import { ErrorCode, ZERO_UUID } from '#kafka/wire/index.js'
import { errorName, versionsOf } from '../support/client.js'
import { type NewTopic, Rig } from './rig.js'

const rig = new Rig({
  partitions: 2,
  authorize: (_principal, operation, { name }) =>
    !name.startsWith('secret') && (!name.startsWith('shown') || operation === 'describe'),
})

const namesOfAll = async (version?: number): Promise<(string | null)[]> =>
  (await rig.client.send('Metadata', { topics: version === 0 ? [] : null }, version)).topics.map(({ name }) => name)

describe('Metadata', () => {
  test('names this broker as the leader of each partition, in every version', async () => {
    await rig.walrus.topic('native', { partitions: 3 })
    for (const version of versionsOf('Metadata')) {
      const { brokers, topics } = await rig.client.send('Metadata', { topics: [{ name: 'native' }] }, version)
      expect(brokers).toMatchObject([{ nodeId: 1, host: '127.0.0.1', port: rig.port }])
      expect(topics[0].partitions).toMatchObject(
        [0, 1, 2].map((partitionIndex) => ({ partitionIndex, errorCode: 0, leaderId: 1, isrNodes: [1] })),
      )
      expect(await namesOfAll(version)).toContain('native')
    }
    expect((await rig.client.send('Metadata', { topics: [] })).topics).toEqual([])
  })

  test('creates a topic only if the request allows it', async () => {
    expect((await rig.lookUp('on-demand')).error).toBe('UNKNOWN_TOPIC_OR_PARTITION')
    expect((await rig.lookUp('on-demand', true)).partitions).toHaveLength(2)
    expect(await rig.configOf('on-demand')).toMatchObject({ partitions: 2, codec: 'bytes' })
  })

  test('neither shows nor creates internal topics', async () => {
    await (await rig.walrus.topic('grouped')).consumer('workers').close()
    for (const name of ['__cursors', '__walrus_scheduled', '__consumer_offsets']) {
      expect((await rig.lookUp(name, true)).error).toBe('UNKNOWN_TOPIC_OR_PARTITION')
      expect((await rig.describe(name)).error).toBe('UNKNOWN_TOPIC_OR_PARTITION')
      expect(await rig.alter(name, { 'retention.ms': '1' })).toBe('UNKNOWN_TOPIC_OR_PARTITION')
      expect(await remove(name)).toBe('UNKNOWN_TOPIC_OR_PARTITION')
      expect((await rig.create(name)).error).toBe('INVALID_TOPIC_EXCEPTION')
      expect(await namesOfAll()).not.toContain(name)
    }
  })

  test('finds a topic by id, and a recreated topic gets a new id', async () => {
    const { topicId } = await rig.create('reborn')
    const byId = async () => (await rig.client.send('Metadata', { topics: [{ topicId, name: null }] })).topics[0]
    expect(await byId()).toMatchObject({ errorCode: 0, name: 'reborn', topicId })
    await remove('reborn')
    expect((await rig.create('reborn')).topicId).not.toBe(topicId)
    expect(await byId()).toMatchObject({ errorCode: ErrorCode.UNKNOWN_TOPIC_ID, name: null, topicId })
  })
})

describe('CreateTopics', () => {
  test('creates a topic and refuses to create it again, in every version', async () => {
    for (const version of versionsOf('CreateTopics')) {
      const topics = [{ name: `created-${version}`, numPartitions: 3, replicationFactor: 1 }]
      const create = async () =>
        errorName((await rig.client.send('CreateTopics', { topics }, version)).topics[0].errorCode)
      expect([await create(), await create()]).toEqual(['NONE', 'TOPIC_ALREADY_EXISTS'])
      expect((await rig.configOf(topics[0].name)).partitions).toBe(3)
    }
  })

  test('describes the topic without creating it when validateOnly is set', async () => {
    const result = await rig.create('validated', { 'retention.ms': '1000' }, {}, true)
    expect(result).toMatchObject({ error: 'NONE', topicId: ZERO_UUID, numPartitions: 2, replicationFactor: 1 })
    expect(result.configs).toContainEqual(expect.objectContaining({ name: 'retention.ms', value: '1000' }))
    expect(await namesOfAll()).not.toContain('validated')
  })

  const onBroker = (id: number, ...indexes: number[]) =>
    indexes.map((partitionIndex) => ({ partitionIndex, brokerIds: [id] }))

  test('accepts a replica assignment that names the only broker', async () => {
    expect((await rig.create('assigned', {}, { assignments: onBroker(1, 2, 0, 1) })).numPartitions).toBe(3)
  })

  test.each<[string, NewTopic]>([
    ['INVALID_PARTITIONS', { numPartitions: 0 }],
    ['INVALID_PARTITIONS', { numPartitions: 4097 }],
    ['INVALID_REPLICATION_FACTOR', { replicationFactor: 0 }],
    ['INVALID_REPLICATION_FACTOR', { replicationFactor: 3 }],
    ['INVALID_REPLICA_ASSIGNMENT', { assignments: onBroker(2, 0) }],
    ['INVALID_REPLICA_ASSIGNMENT', { assignments: onBroker(1, 0, 2) }],
    ['INVALID_REQUEST', { numPartitions: 1, assignments: onBroker(1, 0) }],
    ['INVALID_TOPIC_EXCEPTION', { name: '.hidden' }],
    ['INVALID_TOPIC_EXCEPTION', { name: 'a/b' }],
    ['INVALID_TOPIC_EXCEPTION', { name: 'LOCK' }],
    ['INVALID_TOPIC_EXCEPTION', { name: 'TAKEN' }],
  ])('returns %s for %j, with or without validateOnly', async (error, topic) => {
    await rig.walrus.topic('taken')
    for (const validateOnly of [true, false])
      expect(await rig.create('refused', {}, topic, validateOnly)).toMatchObject({
        error,
        errorMessage: expect.any(String),
      })
    expect(await namesOfAll()).not.toContain(topic.name ?? 'refused')
  })

  test('refuses duplicate names, and partitions beyond the per-request limit', async () => {
    const topics = ['twice', 'big-1', 'twice', 'big-2', 'big-3'].map((name) => ({
      name,
      numPartitions: 4000,
      replicationFactor: 1,
    }))
    const response = await rig.client.send('CreateTopics', { topics, validateOnly: true })
    const errors = response.topics.map(({ errorCode }) => errorName(errorCode))
    expect(errors).toEqual(['INVALID_REQUEST', 'NONE', 'NONE', 'POLICY_VIOLATION'])
  })
})

async function grow(name: string, count: number, validateOnly = false): Promise<string> {
  const { results } = await rig.client.send('CreatePartitions', { topics: [{ name, count }], validateOnly })
  return errorName(results[0].errorCode)
}

async function remove(name: string | null, topicId = ZERO_UUID): Promise<string> {
  return errorName((await rig.client.send('DeleteTopics', { topics: [{ name, topicId }] })).responses[0].errorCode)
}

test('CreatePartitions refuses to shrink a topic or to grow a compacted one', async () => {
  await rig.create('growing')
  expect([await grow('growing', 9, true), await grow('growing', 4)]).toEqual(['NONE', 'NONE'])
  expect([await grow('growing', 4), await grow('growing', 3)]).toEqual(['INVALID_PARTITIONS', 'INVALID_PARTITIONS'])
  expect((await rig.lookUp('growing')).partitions).toHaveLength(4)
  await rig.create('compacted', { 'cleanup.policy': 'compact' })
  expect([await grow('compacted', 3, true), await grow('compacted', 3)]).toEqual([
    'POLICY_VIOLATION',
    'POLICY_VIOLATION',
  ])
  expect(await grow('missing', 3)).toBe('UNKNOWN_TOPIC_OR_PARTITION')
})

test('DeleteTopics deletes a topic by name in every version, and can also delete it by id', async () => {
  for (const version of versionsOf('DeleteTopics')) {
    await rig.create('doomed')
    const request = { topicNames: ['doomed'], topics: [{ name: 'doomed' }] }
    expect((await rig.client.send('DeleteTopics', request, version)).responses).toMatchObject([
      { name: 'doomed', errorCode: 0 },
    ])
    expect(await remove('doomed')).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  }
  const { topicId } = await rig.create('doomed')
  expect([await remove('doomed', topicId), await remove(null)]).toEqual(['INVALID_REQUEST', 'INVALID_REQUEST'])
  expect([await remove(null, topicId), await remove(null, topicId)]).toEqual(['NONE', 'UNKNOWN_TOPIC_ID'])
})

describe('authorization', () => {
  const DENIED = 'TOPIC_AUTHORIZATION_FAILED'

  test('without describe permission, an existing topic is indistinguishable from a missing one', async () => {
    await rig.walrus.topic('secret')
    for (const name of ['secret', 'secret-missing']) {
      expect(await rig.lookUp(name, true)).toMatchObject({ error: DENIED, topicId: ZERO_UUID, partitions: [] })
      expect(await rig.describe(name)).toMatchObject({ error: DENIED, configs: [] })
      expect(await namesOfAll()).not.toContain(name)
    }
  })

  test('describe permission does not allow creating, altering or deleting a topic', async () => {
    expect([(await rig.lookUp('shown', true)).error, (await rig.create('shown')).error]).toEqual([DENIED, DENIED])
    expect(await namesOfAll()).not.toContain('shown')
    await rig.walrus.topic('shown')
    const { topicId } = await rig.lookUp('shown')
    const changes = [
      rig.alter('shown', { 'retention.ms': '1' }),
      grow('shown', 2),
      remove('shown'),
      remove(null, topicId),
    ]
    expect(await Promise.all(changes)).toEqual([DENIED, DENIED, DENIED, DENIED])
    const request = { topics: [{ name: 'shown' }], includeTopicAuthorizedOperations: true }
    const [topic] = (await rig.client.send('Metadata', request)).topics
    expect(topic.topicAuthorizedOperations).toBe((1 << 8) | (1 << 10))
  })
})

test('DescribeCluster agrees with Metadata, and DescribeAcls returns SECURITY_DISABLED', async () => {
  const { clusterId, controllerId } = await rig.client.send('Metadata', { topics: [] })
  expect(await rig.client.send('DescribeCluster')).toMatchObject({
    clusterId,
    controllerId,
    brokers: [{ brokerId: 1, port: rig.port }],
  })
  expect((await rig.client.send('DescribeCluster', { endpointType: 2 })).errorCode).toBe(
    ErrorCode.MISMATCHED_ENDPOINT_TYPE,
  )
  expect((await rig.client.send('DescribeAcls')).errorCode).toBe(ErrorCode.SECURITY_DISABLED)
})
