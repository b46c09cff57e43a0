import { expect, test } from 'vitest'
import { errorName, type KafkaClient } from '../../../kafka/test/support/client.js'
import { kafkaScene, TOPIC } from './scene.js'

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
