// Virtual time would not wait for this to load.
import '@walrus-log/actors/internal/log/buffer/watch.js'
import { newKafkaProducerId } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { ConnectedProgram } from '../programs/connected-program.js'
import { settingOf } from '../programs/programs.js'
import { fetch, kafkaScene, produce, TOPIC } from './scene.js'

test.each([false, true])(
  'a full buffer refuses a Produce until a Kafka group commits; idempotent: %s',
  async (isIdempotent) => {
    const { world, done, connect, create } = await kafkaScene(1)
    const client = connect(await create({ bufferBytes: 1 }))
    const producerId = newKafkaProducerId(Math.floor(world.clock.nowMs()), Buffer.from('random'))
    const send = (baseSequence: number) =>
      done(produce(client, [`${baseSequence}`], isIdempotent ? { producerId, producerEpoch: 0, baseSequence } : {}))
    expect(await send(0)).toBe(0)
    expect(await send(1)).toBe('NOT_ENOUGH_REPLICAS')
    if (isIdempotent) expect(await send(0)).toBe(0)
    await done(client.send('FindCoordinator', { key: 'sink', keyType: 0 }, 3))
    await world.pass(6000)
    const topics = [{ name: TOPIC, partitions: [{ partitionIndex: 0, committedOffset: 1 }] }]
    await done(client.send('OffsetCommit', { groupId: 'sink', topics }, 8))
    await world.pass(2000)
    expect(await send(1)).toBe(1)
    expect((await done(fetch(client, 1))).records).toHaveLength(1)
  },
)

test("a redriven copy after a Kafka group's cursor does not keep a buffer full", async () => {
  const { world, done, connect, create } = await kafkaScene()
  const client = connect(await create({ bufferBytes: 1, codec: 'utf8' }))
  const topic = await done(new ConnectedProgram(settingOf(world, 30_000)).open(TOPIC))
  const { nodeId } = await done(client.send('FindCoordinator', { key: 'sink', keyType: 0 }, 3))
  await world.pass(6000)
  const topics = [{ name: TOPIC, partitions: [{ partitionIndex: 0, committedOffset: 0 }] }]
  await done(connect(world.nodes[nodeId - 1]).send('OffsetCommit', { groupId: 'sink', topics }, 8))
  const headers = { 'walrus-redriven': { topic: TOPIC, group: 'billing' } }
  await done(topic.producer().appendBatch(['copy'], { headers }))
  await world.pass(3000)
  expect(await done(produce(client, ['next']))).toBeGreaterThan(0)
  await world.pass(3000)
  expect((await done(fetch(client, 0))).records).toHaveLength(1)
  expect((await done(topic.stats())).groups[0]).not.toHaveProperty('dropped')
})
