import { expect, onTestFinished, test, vi } from 'vitest'
import { KafkaListener } from '#cluster/node/kafka/listener.js'
import { addressOf } from '../world/world.js'
import { describeTopic, KAFKA_PORT, kafkaScene } from './scene.js'

// Which nodes serve Kafka clients, and the broker metadata that they report.

test('every node lists all brokers at their advertised addresses, and the leaseholder as the leader', async () => {
  const { world, done, connect, create, lease } = await kafkaScene()
  const [, second, third] = world.nodes
  third.flags.kafkaAdvertise = { host: 'third.example.com', port: 19_092 }
  await done(world.stop(third))
  world.start(third)
  await world.until('it is back', () => world.serving.length === 3)
  await world.pass(2000)
  await create()
  const { holder: leader, lease: leaderEpoch, copies } = await lease()
  for (const node of world.nodes) {
    const { brokers, partition } = await done(describeTopic(connect(node)))
    expect(brokers).toMatchObject([
      { nodeId: 1 },
      { nodeId: 2, host: addressOf(second.host), port: KAFKA_PORT },
      { nodeId: 3, host: 'third.example.com', port: 19_092 },
    ])
    expect(partition).toMatchObject({ leaderId: leader, leaderEpoch, replicaNodes: copies })
  }
})

test('a partition has no Kafka leader while its leader has no Kafka port, and the problem is logged', async () => {
  const { world, done, connect, create, linesWith } = await kafkaScene(1, {}, (world) => {
    world.flags.kafkaPort = undefined
  })
  await create({ copies: 1 })
  const second = world.add(false, { flags: { kafkaPort: KAFKA_PORT } })
  await world.until('it serves', () => world.serving.length === 2)
  const { brokers, partition } = await done(describeTopic(connect(second)))
  expect([brokers.map(({ nodeId }) => nodeId), partition.leaderId]).toEqual([[2], -1])
  expect(linesWith('restart node 1 with --kafka-port')).toHaveLength(1)
})

test('a connection that arrives before its node has registered is served after the registration', async () => {
  const { world, done, connect } = await kafkaScene()
  const [, , third] = world.nodes
  await done(world.stop(third))
  const { listen } = KafkaListener.prototype
  let answer: ReturnType<typeof describeTopic> | undefined
  const spy = vi.spyOn(KafkaListener.prototype, 'listen').mockImplementation(async function (this: KafkaListener, at) {
    await listen.call(this, at)
    answer = describeTopic(connect(third))
    await new Promise<void>((resolve) => this.backend.clock.after(500, resolve))
  })
  onTestFinished(() => spy.mockRestore())
  world.start(third)
  await world.until('its port is open', () => answer !== undefined)
  expect((await done(answer!)).brokers).toContainEqual(expect.objectContaining({ nodeId: 3 }))
})
