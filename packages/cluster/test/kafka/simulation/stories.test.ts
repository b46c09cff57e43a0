// Runs the simulated Kafka clients through faults that random seeds rarely produce.

import { expect, test } from 'vitest'
import { kafkaScene } from '../scene.js'
import { Brokers, TOPIC } from './brokers.js'
import { RecordLedger } from './ledger.js'
import { KafkaProducer } from './producer.js'

test("a producer's first batch is stored once if its response is lost and the second batch overtakes it in a failover", async () => {
  const { world, done } = await kafkaScene()
  await done(world.at(world.nodes[0]).openTopic(TOPIC, { codec: 'utf8' }))
  await world.pass(500)
  const brokers = new Brokers({ world, requestMs: 30_000, count() {} })
  const producer = new KafkaProducer(brokers, new RecordLedger(), { isIdempotent: true, deliveryMs: 120_000 })
  await done(producer.open())
  const former = world.nodes[brokers.leaders[0].id - 1]
  await done(brokers.call(former.id, 'ListOffsets', { topics: [{ name: TOPIC, partitions: [{ timestamp: -1 }] }] }))
  const ways = world.nodes.flatMap(({ host }) => [`${host}>${former.host}`, `${former.host}>${host}`])
  for (const way of [...ways, `${former.host}>${brokers.program.host}`]) world.net.cut.add(way)
  producer.send(0, 1)
  await world.pass(6000)
  const { topics } = (await done(brokers.call((former.id % 3) + 1, 'Metadata', { topics: [{ name: TOPIC }] })))!
  const [{ leaderId, leaderEpoch }] = topics[0].partitions
  expect([former.id, -1]).not.toContain(leaderId)
  brokers.learnLeader(0, leaderId, leaderEpoch)
  producer.send(0, 1)
  await world.pass(200)
  // The former leader still has the first batch, and forwards it to the new leader.
  for (const way of ways) world.net.cut.delete(way)
  await world.until('both batches are acknowledged', () => producer.isDone)
  const offsets = [0, 1].map((number) => world.rules!.offsetOf(`${TOPIC}/0`, `${brokers.program.host}:${number}`))
  expect(offsets).toEqual([0, 1])
})

test('a former leader that hears no follower does not claim to have refused a batch that its successor keeps', async () => {
  const { world, done } = await kafkaScene()
  await done(world.at(world.nodes[0]).openTopic(TOPIC, { codec: 'utf8' }))
  await world.pass(500)
  const brokers = new Brokers({ world, requestMs: 30_000, count() {} })
  const ledger = new RecordLedger()
  const producer = new KafkaProducer(brokers, ledger, { isIdempotent: false, deliveryMs: 120_000 })
  await done(producer.open())
  producer.send(0, 1)
  await world.until('the first batch is acknowledged', () => producer.isDone)
  const former = world.nodes[brokers.leaders[0].id - 1]
  const ways = world.nodes.map(({ host }) => `${host}>${former.host}`)
  for (const way of ways) world.net.cut.add(way)
  producer.send(0, 1)
  await world.until('the former leader gives up', () => producer.isDone)
  for (const way of ways) world.net.cut.delete(way)
  await world.pass(5000)
  const values = [0, 1].map((number) => `${brokers.program.host}:${number}`)
  expect(values.map((value) => world.rules!.offsetOf(`${TOPIC}/0`, value))).toEqual([0, 1])
  expect(ledger.endOf(0)).toBe(1)
  ledger.requireKept(0, values)
})
