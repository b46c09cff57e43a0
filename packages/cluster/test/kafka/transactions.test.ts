import { expect, test } from 'vitest'
import { fetchOffset, type Send, Transactor } from '../../../kafka/test/support/transactions.js'
import type { WorldNode } from '../world/world.js'
import { kafkaScene, TOPIC } from './scene.js'

async function scene() {
  const scene = await kafkaScene()
  const { world, done, connect } = scene
  await scene.create({ partitions: 3 })
  const sendTo = (node: WorldNode): Send => {
    const client = connect(node)
    return (...args) => client.send(...args)
  }
  const coordinator = async (): Promise<WorldNode | undefined> => {
    const request = { keyType: 1, coordinatorKeys: ['writer'] }
    return world.nodes[(await done(sendTo(world.serving[0])('FindCoordinator', request))).coordinators[0].nodeId - 1]
  }
  return { ...scene, sendTo, coordinator }
}

test("a transaction's batches reach the coordinator in order, and it commits after a failover", async () => {
  const { world, done, leader, statusOf, readAll, sendTo, coordinator } = await scene()
  const first = (await coordinator())!
  const producer = new Transactor(sendTo(first))
  expect(await done(producer.init())).toBe('NONE')
  const leaders = (await statusOf()).map(({ holder: leader }) => world.nodes[leader - 1])
  expect(new Set(leaders).size).toBeGreaterThan(1)
  for (const [index, node] of leaders.entries()) {
    const send = sendTo(node)
    const sent = ['a', 'b', 'c'].map((value) => producer.produce(TOPIC, [value], { index, send }))
    expect(await done(Promise.all(sent))).toEqual([0, 1, 2])
  }
  expect(await done(producer.offset('g', TOPIC, 1))).toBe('NONE')
  const other = Object.assign(producer.copy(), { send: sendTo(world.nodes.find((node) => node !== first)!) })
  expect(await done(other.end(true))).toBe('NOT_COORDINATOR')

  world.kill(first, true)
  await world.pass(15_000)
  producer.send = sendTo((await coordinator())!)
  expect(await done(fetchOffset(producer.send, 'g', TOPIC))).toBe('UNSTABLE_OFFSET_COMMIT')
  expect(await done(producer.produce(TOPIC, ['d'], { send: sendTo(await leader()) }))).toBe(3)
  expect(await done(producer.end(true))).toBe('NONE')
  expect([await readAll(), await done(fetchOffset(producer.send, 'g', TOPIC))]).toEqual([['a', 'b', 'c', 'd'], 1])
})

test("a pause of the coordinator does not use up a transaction's timeout", async () => {
  const { world, done, connect, create } = await kafkaScene(1)
  const node = await create()
  const client = connect(node)
  await done(client.send('FindCoordinator', { keyType: 1, coordinatorKeys: ['writer'] }))
  const producer = new Transactor((...args) => client.send(...args))
  expect(await done(producer.init(10_000))).toBe('NONE')
  expect(await done(producer.produce(TOPIC, ['a']))).toBe(0)
  world.pause(node)
  await world.pass(20_000)
  world.unpause(node)
  await world.pass(100)
  expect(await done(producer.end(true))).toBe('NONE')
})
