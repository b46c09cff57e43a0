import { expect, test } from 'vitest'
import { errorName, type KafkaClient } from '../../../kafka/test/support/client.js'
import { kafkaScene, produce, TOPIC } from './scene.js'

async function create(client: KafkaClient, name: string, replicationFactor: number, insync?: string): Promise<string> {
  const configs = insync === undefined ? [] : [{ name: 'min.insync.replicas', value: insync }]
  const { topics } = await client.send('CreateTopics', {
    topics: [{ name, numPartitions: 1, replicationFactor, configs }],
  })
  return errorName(topics[0].errorCode)
}

async function lookUp(client: KafkaClient, name: string, allowAutoTopicCreation = false) {
  const [topic] = (await client.send('Metadata', { topics: [{ name }], allowAutoTopicCreation })).topics
  return { ...topic, error: errorName(topic.errorCode) }
}

const resource = { resourceType: 2, resourceName: TOPIC }

test('a topic gets the requested replication factor, and min.insync.replicas cannot exceed a majority', async () => {
  const { world, connect, done } = await kafkaScene()
  const client = connect(world.nodes[0])
  for (const [factor, replicas] of [
    [-1, 3],
    [1, 1],
    [2, 2],
    [3, 3],
  ]) {
    expect(await done(create(client, `factor${factor}`, factor))).toBe('NONE')
    expect((await done(lookUp(client, `factor${factor}`))).partitions[0].replicaNodes).toHaveLength(replicas)
  }
  expect(await done(create(client, 'four', 4))).toBe('INVALID_REPLICATION_FACTOR')
  expect(await done(create(client, 'two-of-three', 3, '2'))).toBe('NONE')
  expect(await done(create(client, 'three-of-three', 3, '3'))).toBe('INVALID_CONFIG')
})

test('every node describes all partitions, and measures the replicas that it has as leader or follower', async () => {
  const { world, connect, done, leader } = await kafkaScene()
  const clients = world.nodes.map(connect)
  await done(create(clients[0], TOPIC, 2))
  await world.pass(500)
  expect(await done(produce(connect(await leader()), ['x'.repeat(5000)]))).toBe(0)
  const { partitions } = await done(lookUp(clients[0], TOPIC))
  for (const [at, client] of clients.entries()) {
    expect((await done(client.send('DescribeTopicPartitions'))).topics).toMatchObject([{ name: TOPIC, partitions }])
    const [{ topics }] = (await done(client.send('DescribeLogDirs', { topics: null }))).results
    const replica = { partitionIndex: 0, partitionSize: expect.toSatisfy((bytes) => bytes > 5000 && bytes < 6000) }
    expect(topics).toMatchObject(
      partitions[0].replicaNodes.includes(at + 1) ? [{ name: TOPIC, partitions: [replica] }] : [],
    )
  }
})

test('a lagging node reports and preserves changes made through another node', async () => {
  const { world, connect, done } = await kafkaScene()
  const [first, , lagging] = world.nodes
  const [one, other] = [connect(first), connect(lagging)]
  /** The second call reaches the lagging node before the first change has been replicated to it. */
  const inTurn = async <Result>(change: () => Promise<unknown>, next: () => Promise<Result>): Promise<Result> => {
    const way = `${first.host}>${lagging.host}`
    world.net.cut.add(way)
    await done(change())
    world.net.cut.delete(way)
    return done(next())
  }
  const set =
    (client: KafkaClient, name: string, value = '5000') =>
    () =>
      client.send('IncrementalAlterConfigs', { resources: [{ ...resource, configs: [{ name, value }] }] })
  const describe = () =>
    other.send('DescribeConfigs', {
      resources: [{ ...resource, configurationKeys: ['retention.ms', 'retention.bytes', 'segment.bytes'] }],
    })
  expect(
    (
      await inTurn(
        () => create(one, TOPIC, -1),
        () => lookUp(other, TOPIC),
      )
    ).error,
  ).toBe('NONE')
  await inTurn(set(one, 'retention.ms'), set(other, 'retention.bytes'))
  const { results } = await inTurn(set(one, 'segment.bytes'), describe)
  expect(results[0].configs.map(({ value }) => value)).toEqual(['5000', '5000', '5000'])
  // The lagging node still has the value 5000, so the second call would seem to change nothing.
  await inTurn(set(one, 'retention.ms', '6000'), set(other, 'retention.ms'))
  expect((await done(describe())).results[0].configs.map(({ value }) => value)).toEqual(['5000', '5000', '5000'])
})

test('a node without a quorum still serves metadata, but reports no change as successful', async () => {
  const { world, connect, done, create: createTopic } = await kafkaScene()
  await createTopic()
  const client = connect(world.nodes[0])
  for (const node of world.nodes.slice(1)) world.pause(node)
  await world.pass(5000)
  expect((await done(lookUp(client, TOPIC))).error).toBe('NONE')
  expect((await done(lookUp(client, 'new', true))).error).toBe('LEADER_NOT_AVAILABLE')
  expect(await done(create(client, 'new', -1))).toMatch(/^(NOT_CONTROLLER|REQUEST_TIMED_OUT)$/)
  const { responses } = await done(client.send('DeleteTopics', { topics: [{ name: TOPIC }] }))
  expect(errorName(responses[0].errorCode)).toBe('NOT_CONTROLLER')
})

test('a node that is cut off does not claim that a deleted topic exists, or that a new one is gone', async () => {
  const { world, connect, done } = await kafkaScene()
  const [first, second, stale] = world.nodes
  const [one, other] = [connect(first), connect(stale)]
  expect(await done(create(one, 'old', 3))).toBe('NONE')
  expect((await done(lookUp(other, 'old'))).error).toBe('NONE')
  const ways = [first, second].flatMap(({ host }) => [`${host}>${stale.host}`, `${stale.host}>${host}`])
  for (const way of ways) world.net.cut.add(way)
  await world.pass(5000)
  const remove = async (client: KafkaClient, topic: object): Promise<string> =>
    errorName((await client.send('DeleteTopics', { topics: [topic] })).responses[0].errorCode)
  expect(await done(remove(one, { name: 'old' }))).toBe('NONE')
  expect(await done(create(one, 'new', 1))).toBe('NONE')
  const byId = { name: null, topicId: (await done(lookUp(one, 'new'))).topicId }
  const change = async () => [await done(create(other, 'old', 1)), await done(remove(other, byId))]
  expect(await change()).toEqual(['NOT_CONTROLLER', 'NOT_CONTROLLER'])
  for (const way of ways) world.net.cut.delete(way)
  await world.pass(5000)
  expect(await change()).toEqual(['NONE', 'NONE'])
})
