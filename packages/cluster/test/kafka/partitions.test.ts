import { newKafkaProducerId, producerIdOf } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { PIN_MS } from '#cluster/replication/handover.js'
import { TIMESTAMP_DEFAULT } from '../../../kafka/test/support/batches.js'
import type { KafkaClient } from '../../../kafka/test/support/client.js'
import { untilBalanced } from '../world/balance.js'
import { firstOnDisk } from '../world/tier-client.js'
import type { World, WorldNode } from '../world/world.js'
import { WorldStore } from '../world/world-store.js'
import { fetch, kafkaScene, PARTITION, produce, TOPIC } from './scene.js'

// Tests of Kafka producers and consumers while replicas, leases and nodes change.

const numbers = (count: number): number[] => Array.from({ length: count }, (_, index) => index)

function idempotent(world: World) {
  const producerId = newKafkaProducerId(Math.floor(world.clock.nowMs()), Buffer.from('random'))
  return (baseSequence: number, producerEpoch = 0) => ({ producerId, producerEpoch, baseSequence })
}

/** Sends one record every few milliseconds, without idempotence and without waiting for answers. */
async function stream(world: World, client: KafkaClient, isOver: () => boolean, stepMs = 2) {
  const answers: Promise<number | string>[] = []
  while (!isOver()) {
    answers.push(produce(client, [String(answers.length)]).catch(() => 'disconnected'))
    await world.pass(stepMs)
  }
  return world.settled('all requests are answered', Promise.all(answers))
}

function isolate(world: World, { host }: WorldNode): void {
  for (const other of world.nodes) world.net.cut.add(`${host}>${other.host}`).add(`${other.host}>${host}`)
}

test('only the leaseholder serves a partition, and other nodes redirect to it', async () => {
  const { world, done, connect, create, lease } = await kafkaScene()
  const leader = await create()
  const waiting = fetch(connect(leader), 0, 30_000)
  await world.pass(500)
  expect(await done(produce(connect(leader), ['a', 'b']))).toBe(0)
  const woken = await world.settled('the fetch is answered', waiting, 200)
  expect([woken.records.length, woken.highWatermark]).toEqual([2, 2])
  const other = connect(world.nodes.find((node) => node !== leader)!)
  expect(await done(produce(other, ['c']))).toBe('NOT_LEADER_OR_FOLLOWER')
  expect(await done(fetch(other, 0))).toMatchObject({
    error: 'NOT_LEADER_OR_FOLLOWER',
    currentLeader: { leaderId: leader.id, leaderEpoch: (await lease()).lease },
  })
})

test('a new leader checks Kafka sequences and epochs against the batches stored by the killed leader', async () => {
  const { world, done, connect, create, leader, lease, readAll } = await kafkaScene()
  const first = await create()
  const at = idempotent(world)
  const before = connect(first)
  expect(await done(produce(before, ['b'], at(1)))).toBe('UNKNOWN_PRODUCER_ID')
  expect(await done(Promise.all([produce(before, ['a'], at(0)), produce(before, ['b', 'c'], at(1))]))).toEqual([0, 1])
  const { lease: leaderEpoch } = await lease()
  first.isWanted = false
  world.kill(first, true)
  await world.pass(8000)
  const client = connect(await leader())
  expect(await done(produce(client, ['b', 'c'], at(1)))).toBe(1)
  expect(await done(produce(client, ['e'], at(4)))).toBe('OUT_OF_ORDER_SEQUENCE_NUMBER')
  expect(await done(produce(client, ['d'], at(0, 1)))).toBe(3)
  expect(await done(produce(client, ['old'], at(3)))).toBe('INVALID_PRODUCER_EPOCH')
  expect(await readAll()).toEqual(['a', 'b', 'c', 'd'])
  const topics = [{ topic: TOPIC, partitions: [{ partition: 0, leaderEpoch }] }]
  const ended = await done(client.send('OffsetForLeaderEpoch', { topics }))
  expect(ended.topics[0].partitions[0]).toMatchObject({ errorCode: 0, leaderEpoch, endOffset: 3 })
})

test.each([
  { between: [], offset: 0 },
  { between: ['x'], offset: -1 },
])(
  'the retry of a split batch is answered with offset $offset if only part of the batch survived a failover',
  async ({ between, offset }) => {
    const { world, done, connect, create, leader, readAll } = await kafkaScene()
    const first = await create()
    const at = idempotent(world)
    const records = [{ value: 'a' }, { value: 'b', timestamp: TIMESTAMP_DEFAULT + 2 ** 32 }]
    // Simulates a split batch of which only the first part reached the replicas.
    expect(await done(produce(connect(first), records.slice(0, 1), at(0)))).toBe(0)
    first.isWanted = false
    world.kill(first, true)
    await world.pass(8000)
    const client = connect(await leader())
    for (const value of between) await done(produce(client, [value]))
    expect(await done(produce(client, records, at(0)))).toBe(offset)
    expect(await readAll()).toEqual(['a', ...between, 'b'])
  },
)

test('a replica created after records were moved to the object store serves those records, and knows their producers', async () => {
  const { world, done, connect, create, leader, readAll } = await kafkaScene(1, {}, (world) => new WorldStore(world))
  const first = await create({ copies: 1, segmentEntries: 8, localRetention: { bytes: 0 } })
  const at = idempotent(world)
  const before = connect(first)
  expect(await done(produce(before, ['0'], at(0)))).toBe(0)
  for (const number of numbers(40)) await done(produce(before, [String(number + 1)]))
  await world.until('the disk has only the tail', () => firstOnDisk(first) >= 16)
  await world.grow(2)
  await done(world.at(first).drain(first.id))
  await world.until('the new node leads', async () => (await leader()).id === 2)
  const client = connect(world.nodes[1])
  expect(firstOnDisk(world.nodes[1])).toBeGreaterThanOrEqual(16)
  expect(await done(Promise.all([produce(client, ['0'], at(0)), produce(client, ['41'], at(1))]))).toEqual([0, 41])
  expect(await readAll()).toEqual(numbers(42).map(String))
})

test.each(['with', 'without'])('a full lease is not rotated while Kafka clients write %s idempotence', async (kind) => {
  const { world, done, connect, create, lease } = await kafkaScene(3, { leaseEntriesMax: 5 })
  const client = connect(await create())
  const before = await lease()
  await done(produce(client, numbers(20).map(String), kind === 'with' ? idempotent(world)(0) : {}))
  await world.pass(5000)
  expect(await lease()).toMatchObject({ lease: before.lease, next: 20 })
})

test('a producer without idempotence sees no errors when the leader moves to another thread', async () => {
  const { world, connect, create, lease, readAll } = await kafkaScene(3, { threads: 2 })
  const leader = await create()
  const before = await lease()
  await world.moveAll(PARTITION, 1)
  let hasMoved: boolean | undefined
  const move = async (): Promise<void> => {
    hasMoved = (await world.moveReplica(leader, PARTITION, 0)) && (await world.moveReplica(leader, PARTITION, 1))
  }
  leader.program!.machine.after(50, () => void move())
  const answers = await stream(world, connect(leader), () => hasMoved !== undefined)
  expect([hasMoved, (await lease()).lease]).toEqual([true, before.lease + 3])
  expect(answers).toEqual(numbers(answers.length))
  expect(await readAll()).toEqual(answers.map(String))
})

test('a stopping node stores the records that it has accepted, and rejects only later ones', async () => {
  const { world, connect, create, readAll } = await kafkaScene()
  const leader = await create()
  const client = connect(leader)
  leader.program!.machine.after(50, () => void world.stop(leader))
  const answers = await stream(world, client, () => client.isClosed)
  const stored = answers.filter((answer) => typeof answer === 'number')
  expect(answers.slice(0, stored.length)).toEqual(numbers(stored.length))
  expect(answers[stored.length]).toBe('NOT_LEADER_OR_FOLLOWER')
  expect(await readAll()).toEqual(stored.map(String))
})

test.each([1, 2])(
  'balancing does not move a leader until its non-idempotent producers are idle (replicas: %i)',
  { tags: 'deep' },
  async (copies) => {
    const { world, done, connect, create, statusOf } = await kafkaScene(1)
    const first = await create({ partitions: 2, copies })
    const client = connect(first)
    for (const index of [0, 1]) expect(await done(produce(client, ['a'], {}, TOPIC, index))).toBe(0)
    const leaders = async (): Promise<number[]> => (await statusOf()).map(({ holder }) => holder).sort()
    await world.grow(2)
    await world.pass(40_000)
    const status = await done(world.at(world.serving[0]).balance(false))
    expect(status.isBalanced).toBe(false)
    expect(JSON.stringify(status)).toContain('Kafka producers without idempotence')
    expect(await leaders()).toEqual([1, 1])
    await world.until('one leader has moved', async () => String(await leaders()) === '1,2', 3 * PIN_MS)
    await untilBalanced(world)
  },
)

test("a leader's replica moves to another zone even if it has producers without idempotence", async () => {
  const { world, done, connect, create, statusOf } = await kafkaScene(2, {}, (world) => {
    world.zoneOf = (id) => (id <= 2 ? 'a' : 'b')
  })
  await create({ partitions: 2, copies: 2 })
  for (const { partition, holder } of await statusOf())
    expect(await done(produce(connect(world.nodes[holder - 1]), ['a'], {}, TOPIC, partition))).toBe(0)
  const before = await statusOf()
  await world.grow(3)
  await untilBalanced(world)
  const after = await statusOf()
  expect(after.map(({ copies }) => copies.includes(3))).toEqual([true, true])
  expect(after.some(({ copies }, index) => !copies.includes(before[index].holder))).toBe(true)
})

test('a stale leader does not report an offset as out of range, or an in-flight write as failed', async () => {
  const { world, done, connect, create } = await kafkaScene()
  const old = await create()
  const [reader, writer] = [connect(old), connect(old)]
  await done(produce(writer, ['a']))
  expect((await done(fetch(reader, 5))).error).toBe('OFFSET_OUT_OF_RANGE')
  isolate(world, old)
  const lost = produce(writer, ['b'])
  expect((await done(fetch(reader, 5))).error).toBe('NOT_LEADER_OR_FOLLOWER')
  expect(await done(lost)).toBe('REQUEST_TIMED_OUT')
  expect(await done(produce(writer, ['c']))).toBe('NOT_LEADER_OR_FOLLOWER')
})

test('the high watermark excludes trailing producer markers, but a fetch past those markers is still valid', async () => {
  const { world, done, connect, create } = await kafkaScene()
  const leader = await create()
  await done(produce(connect(leader), ['a', 'b']))
  await done(world.at(leader).openProducer(PARTITION, producerIdOf('till'), 1))
  expect(await done(fetch(connect(leader), 3))).toMatchObject({ error: 'NONE', highWatermark: 2 })
})

test('the coordinator clamps a cursor to the end offset reported by a leader on another node', async () => {
  const { world, done, connect, create, statusOf } = await kafkaScene()
  await create({ partitions: 3 })
  await done(connect(world.nodes[0]).send('FindCoordinator', { key: 'billing' }, 3))
  await world.pass(2000)
  const { nodeId } = await done(connect(world.nodes[0]).send('FindCoordinator', { key: 'billing' }, 3))
  const { partition: index, holder } = (await statusOf()).find(({ holder }) => holder !== nodeId)!
  const [leader, coordinator] = [world.nodes[holder - 1], connect(world.nodes[nodeId - 1])]
  await done(produce(connect(leader), ['a', 'b'], {}, TOPIC, index))
  await done(world.at(leader).openProducer(`${TOPIC}/${index}`, producerIdOf('till'), 1))
  await world.pass(5000)
  const partitions = [{ partitionIndex: index, committedOffset: 3, committedMetadata: '' }]
  await done(coordinator.send('OffsetCommit', { groupId: 'billing', topics: [{ name: TOPIC, partitions }] }))
  const wanted = { groupId: 'billing', topics: [{ name: TOPIC, partitionIndexes: [index] }] }
  const { topics } = await done(coordinator.send('OffsetFetch', wanted, 7))
  expect(topics[0].partitions).toMatchObject([{ errorCode: 0, committedOffset: 2 }])
})

test('a caught-up consumer skips no records when a trim removes producer markers, even after a failover', async () => {
  const { world, done, connect, create, leader } = await kafkaScene()
  const first = await create()
  await done(produce(connect(first), ['a', 'b']))
  await done(world.at(first).openProducer(PARTITION, producerIdOf('till'), 1))
  await done(world.at(first).trimAs(PARTITION, 3, 'user'))
  expect(await done(produce(connect(first), ['c']))).toBe(3)
  first.isWanted = false
  world.kill(first, true)
  await world.pass(8000)
  const client = connect(await leader())
  expect(await done(fetch(client, 2))).toMatchObject({ error: 'NONE', records: [{ offset: 3 }] })
  expect(await done(fetch(client, 1))).toMatchObject({ error: 'OFFSET_OUT_OF_RANGE' })
})

test('a caught-up consumer skips no records on a replica created after a trim removed producer markers', async () => {
  const { world, done, connect, create, leader } = await kafkaScene(1)
  const first = await create({ copies: 1 })
  await done(produce(connect(first), ['a', 'b']))
  for (const epoch of [1, 2]) await done(world.at(first).openProducer(PARTITION, producerIdOf('till'), epoch))
  await done(world.at(first).trimAs(PARTITION, 4, 'user'))
  expect(await done(produce(connect(first), ['c'], idempotent(world)(0)))).toBe(4)
  world.add()
  await world.until('it serves', () => world.serving.length === 2)
  await done(world.at(first).drain(first.id))
  while ((await leader()) === first) await world.pass(1000)
  await world.pass(1000)
  const client = connect(await leader())
  expect(await done(fetch(client, 2))).toMatchObject({ error: 'NONE', records: [{ offset: 4 }] })
  expect(await done(fetch(client, 1))).toMatchObject({ error: 'OFFSET_OUT_OF_RANGE' })
})
