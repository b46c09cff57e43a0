import { expect, test } from 'vitest'
import { groupRequests } from '../../../kafka/test/offsets/requests.js'
import { errorName, type KafkaClient } from '../../../kafka/test/support/client.js'
import { describeTopic, kafkaScene, produce, TOPIC } from './scene.js'

const resource = { resourceType: 2, resourceName: TOPIC }
const sceneWith = (flags: object) => kafkaScene(1, {}, (world) => void Object.assign(world.flags, flags))

test('a topic that is created on first use gets its partition count from kafkaPartitions', async () => {
  const { world, connect, done } = await sceneWith({ kafkaPartitions: 4 })
  const request = { topics: [{ name: TOPIC }], allowAutoTopicCreation: true }
  expect((await done(connect(world.nodes[0]).send('Metadata', request))).topics[0].partitions).toHaveLength(4)
})

test('without kafkaAutoCreate, using a topic does not create it', async () => {
  const { world, connect, done } = await sceneWith({ kafkaAutoCreate: false })
  const request = { topics: [{ name: TOPIC }], allowAutoTopicCreation: true }
  const { topics } = await done(connect(world.nodes[0]).send('Metadata', request))
  expect(errorName(topics[0].errorCode)).toBe('UNKNOWN_TOPIC_OR_PARTITION')
})

test("a node's zone is reported as its Kafka rack", async () => {
  const { world, connect, done } = await kafkaScene(1, {}, (world) => {
    world.zoneOf = () => 'north'
  })
  const client = connect(world.nodes[0])
  expect((await done(describeTopic(client))).brokers).toMatchObject([{ rack: 'north' }])
  expect((await done(client.send('DescribeCluster', { endpointType: 1 }))).brokers).toMatchObject([{ rack: 'north' }])
})

test("a group's offsets expire after kafkaOffsetsRetentionMs, even if its coordinator restarts", async () => {
  const { world, connect, done, create } = await sceneWith({ kafkaOffsetsRetentionMs: 60_000 })
  const node = await create()
  const billing = () => groupRequests(connect(node), 'billing', TOPIC)
  await done(produce(connect(node), ['a']))
  await done(connect(node).send('FindCoordinator', { key: 'billing' }, 3))
  await world.pass(2000)
  expect(await done(billing().commit({ offset: 1 }))).toBe('NONE')
  await world.pass(40_000)
  await done(world.stop(node))
  world.start(node)
  await world.pass(12_000)
  expect(await done(billing().fetch())).toMatchObject({ offset: 1 })
  await world.pass(35_000)
  expect(await done(billing().fetch())).toMatchObject({ offset: -1 })
})

test("concurrent changes to a topic's settings through different brokers are all kept", async () => {
  const { world, connect, done, create } = await kafkaScene()
  await create()
  const changes = { 'max.message.bytes': '5000', 'segment.jitter.ms': '7', 'retention.ms': '9000000' }
  const alter = (client: KafkaClient, name: string, value: string) =>
    client.send('IncrementalAlterConfigs', { resources: [{ ...resource, configs: [{ name, value }] }] })
  const clients = world.nodes.map(connect)
  const answers = Object.entries(changes).map(([name, value], index) => alter(clients[index], name, value))
  for (const { responses } of await done(Promise.all(answers))) expect(responses[0].errorCode).toBe(0)
  const { results } = await done(clients[0].send('DescribeConfigs', { resources: [resource] }))
  expect(Object.fromEntries(results[0].configs.map(({ name, value }) => [name, value]))).toMatchObject(changes)
})
