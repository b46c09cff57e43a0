import {
  CURSOR_TOPIC,
  CURSOR_TOPIC_REQUEST,
  encodeBatch,
  encodeCursor,
  PartitionLog,
  TopicStore,
} from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { adopt } from '#cluster/node/membership/adoption.js'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { groupRequests, type Member, SESSION_MS } from '../../../kafka/test/offsets/requests.js'
import { KafkaClient } from '../../../kafka/test/support/client.js'
import { ConnectedProgram } from '../programs/connected-program.js'
import { settingOf } from '../programs/programs.js'
import { addressOf, World, type WorldNode } from '../world/world.js'
import { WorldStory } from '../world/world-story.js'
import { AlternatingGroup } from './alternating-group.js'
import { KAFKA_PORT, kafkaScene } from './scene.js'

const ACTIVE = { code: 'GROUP_ACTIVE' }

test("native consumers and Kafka members resume from each other's commits under random faults", async () => {
  const { failed, counts } = await runSeeds(
    { from: 1, seeds: 4, only: 'kafka/cursors' },
    async (seed, counts, trace) => {
      const story = new WorldStory(seed, trace)
      story.world.flags.kafkaPort = KAFKA_PORT
      let load: AlternatingGroup | undefined
      await story.run((world) => {
        load = new AlternatingGroup(world)
        return load
      })
      counts.actions += story.world.events
      for (const outcome of load?.outcomes ?? []) counts.faults.set(outcome, (counts.faults.get(outcome) ?? 0) + 1)
    },
  )
  expect(failed).toEqual([])
  const both = ['kafka commit', 'native commit', 'native GROUP_ACTIVE', 'kafka INCONSISTENT_GROUP_PROTOCOL']
  if (hasEnoughSeeds(counts, 4)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(both))
})

/** Three nodes, a topic with three records, and a cursor log. */
async function scene() {
  const { world, done, connect } = await kafkaScene()
  const worker = new ConnectedProgram(settingOf(world, 30_000))
  onTestFinished(() => worker.log.kill())
  const topic = await done(worker.open('jobs'))
  await done(topic.producer().appendBatch(['a', 'b', 'c']))
  const coordinator = async (asked = world.serving[0]): Promise<WorldNode> => {
    const { coordinators } = await done(connect(asked).send('FindCoordinator', { coordinatorKeys: ['g'] }))
    return world.nodes[coordinators[0].nodeId - 1]
  }
  const at = (node: WorldNode, group = 'g') => groupRequests(connect(node), group, 'jobs')
  /** Kills the coordinator, and resolves to its successor as soon as that node responds. */
  const failover = async (): Promise<WorldNode> => {
    world.kill(await coordinator(), false)
    const answers = async (node?: WorldNode) =>
      node?.node !== undefined && typeof (await done(at(node).fetch())) !== 'string'
    await world.until('there is a new coordinator', async () => answers(await coordinator()))
    return coordinator()
  }
  const cut = (from: number, to: readonly WorldNode[], isCut = true): void => {
    for (const { host } of to)
      for (const way of [`${from}>${host}`, `${host}>${from}`]) world.net.cut[isCut ? 'add' : 'delete'](way)
  }
  const first = await coordinator()
  await world.pass(1000)
  return { world, done, connect, worker, topic, first, coordinator, at, failover, cut }
}

test('a Kafka member keeps its group through a failover, even before it contacts the new coordinator', async () => {
  const { world, done, topic, first, at, failover } = await scene()
  const member = (await done(at(first).join())) as Member
  expect(await done(at(first).commit({ offset: 1 }, member))).toBe('NONE')
  expect(await done(topic.describeGroup('g'))).toMatchObject({ members: [{ id: 1, partitions: [0] }], lag: 2 })
  world.kill(first, false)
  await world.pass(SESSION_MS / 2)
  await expect(done(topic.consumer('g').read())).rejects.toMatchObject(ACTIVE)
  await expect(done(topic.resetGroup('g', { to: 'end' }))).rejects.toMatchObject(ACTIVE)
  await expect(done(topic.deleteGroup('g'))).rejects.toMatchObject(ACTIVE)
  world.start(first)
  await world.until('all nodes serve', () => world.serving.length === 3)
  const next = at(await failover())
  expect(await done(next.commit({ offset: 2 }, member))).toBe('NONE')
  expect(await done(next.leave(member))).toBe('NONE')
  expect((await done(topic.consumer('g').read())).map(({ value }) => value)).toEqual(['c'])
})

test('a Kafka member loses its group permanently if it does not reconnect after a failover', async () => {
  const { world, done, topic, first, coordinator, at } = await scene()
  const member = (await done(at(first).join())) as Member
  world.kill(first, false)
  await world.pass(2 * SESSION_MS)
  const consumer = topic.consumer('g')
  expect(await done(consumer.read())).toHaveLength(3)
  await done(consumer.commit())
  await done(consumer.close())
  const next = at(await coordinator())
  expect(await done(next.commit({ offset: 1 }, member))).not.toBe('NONE')
  expect(await done(next.fetch())).toMatchObject({ offset: 3 })
})

test('a new coordinator keeps Kafka clients out of a group whose native member has not reconnected yet', async () => {
  const { world, done, worker, topic, at, failover, cut } = await scene()
  await done(topic.consumer('g', { checkpoint: 'manual' }).read())
  cut(worker.program.host, world.nodes)
  const next = at(await failover())
  expect(await done(next.commit({ offset: 2 }))).toBe('COORDINATOR_LOAD_IN_PROGRESS')
  expect(await done(next.join())).toBe('COORDINATOR_LOAD_IN_PROGRESS')
  cut(worker.program.host, world.nodes, false)
  await world.pass(10_000)
  expect(await done(next.commit({ offset: 2 }))).toBe('UNKNOWN_MEMBER_ID')
  expect(await done(next.join())).toBe('INCONSISTENT_GROUP_PROTOCOL')
})

test('a coordinator that is cut off from the other nodes neither commits nor serves offsets', async () => {
  const { world, done, first, at, cut } = await scene()
  const [reader, writer] = [at(first), at(first)]
  expect(await done(writer.commit({ offset: 1 }))).toBe('NONE')
  expect(await done(reader.fetch())).toMatchObject({ offset: 1 })
  cut(
    first.host,
    world.nodes.filter((node) => node !== first),
  )
  expect(await done(Promise.all([reader.fetch(), writer.commit({ offset: 2 })]))).toEqual([
    'NOT_COORDINATOR',
    'NOT_COORDINATOR',
  ])
})

test('Kafka commits trigger compaction of the cursor log, and their metadata survives compaction and failover', async () => {
  const { world, done, topic, first, at, failover } = await scene()
  const name = 'any/"text" ✓'
  expect(await done(at(first, name).commit({ offset: 1, metadata: 'kept' }))).toBe('NONE')
  // Three of these exceed the 8 MiB at which the cursor log is compacted.
  const large = Array.from({ length: 800 }, () => ({ offset: 2, metadata: 'x'.repeat(4096) }))
  for (let round = 0; round < 4; round++) await done(at(first).commitAll(large))
  await world.pass(2000)
  expect((await done(first.node!.parts.reads.endsOf('__cursors/0'))).first).toBeGreaterThan(0)
  const next = at(await failover(), name)
  expect(await done(next.fetch())).toEqual({ offset: 1, metadata: 'kept' })
  expect(await done(topic.deleteGroup(name))).toMatchObject({ group: name, lag: 2 })
  expect(await done(next.fetch())).toEqual({ offset: -1, metadata: '' })
})

test('node metrics include the lag of Kafka groups', async () => {
  const { world, done, first, at } = await scene()
  await done(at(first).commit({ offset: 1 }))
  await done(at(first, 'ahead').commit({ offset: 1000 }))
  // Advance simulated time separately, because `measure` also waits for the real file system.
  const [metrics] = await Promise.all([first.node!.measure(), world.pass(100)])
  expect(metrics.find(({ name }) => name === 'walrus_group_lag_records')?.values).toEqual([
    { labels: { topic: 'jobs', group: 'ahead' }, value: 0 },
    { labels: { topic: 'jobs', group: 'g' }, value: 2 },
  ])
})

test('a native cursor past the last record is clamped to the end offset that Kafka clients see, whichever node is the leader', async () => {
  const { world, done, worker, first, connect } = await scene()
  const leaders = new Set<number>()
  for (const name of ['one', 'two', 'three']) {
    const topic = await done(worker.open(name))
    await done(topic.producer().appendBatch(['a', 'b']))
    // Opening a named producer writes a marker, which occupies an offset.
    await done(worker.destination.openProducer('p', [{ topic: name, createdMs: topic.config.createdAt, partition: 0 }]))
    const group = groupRequests(connect(first), 'g', name)
    await done(group.commit({ offset: 0 }))
    await world.pass(5000)
    expect(await done(topic.resetGroup('g', { to: 'end' }))).toMatchObject({ partitions: [{ to: 3 }] })
    expect(await done(group.fetch())).toEqual({ offset: 2, metadata: '' })
    leaders.add((await done(first.node!.parts.reads.partitionStatus(name, 0))).holder)
  }
  expect(leaders.size).toBeGreaterThan(1)
})

test('a cluster that adopts a log keeps the cursors of its Kafka clients', async () => {
  const world = new World(1)
  world.flags.kafkaPort = KAFKA_PORT
  const { disk: fs, host } = world.add()
  const store = new TopicStore(fs, '/data/default')
  const cursor = { group: 'a/b', topic: 'jobs', createdMs: 0, partition: 0, generation: 1, offset: 1, metadata: 'kept' }
  const topics = [
    ['jobs', {}, Buffer.from('a')],
    [CURSOR_TOPIC, CURSOR_TOPIC_REQUEST, encodeCursor(cursor)],
  ] as const
  for (const [name, request, value] of topics) {
    store.open(name, request, { durability: 'disk' }, 0)
    const { segmentBytes, segmentEntries } = store.get(name)
    const place = { fs, directory: store.partitionDirectory(name, 0), partition: 0 }
    const log = PartitionLog.open({ ...place, segmentBytes, segmentEntries, recovery: 'strict', now: () => 0 })
    log.appendBatch(
      encodeBatch([{ value }], { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 0 }).region,
      0,
    )
    log.sync()
    log.close()
  }
  adopt({ fs, lock: () => ({ release() {} }), dateMs: () => 0 }, { dataDir: '/data', namespace: 'default', node: 1 })
  await world.until('the node serves', () => world.serving.length === 1)
  await world.pass(1000)
  const client = new KafkaClient(world.program().machine.net.connect({ host: addressOf(host), port: KAFKA_PORT }))
  const fetched = await world.settled('it is fetched', groupRequests(client, 'a/b', 'jobs').fetch())
  expect(fetched).toEqual({ offset: 1, metadata: 'kept' })
})

test('a Kafka member loses its group if it leaves while the coordinator has no quorum', async () => {
  const { world, done, topic, first, at } = await scene()
  const client = at(first)
  const member = (await done(client.join())) as Member
  const others = world.nodes.filter((node) => node !== first)
  for (const node of others) world.kill(node, false)
  await world.pass(8000)
  expect(await done(client.leave(member))).toBe('NOT_COORDINATOR')
  for (const node of others) world.start(node)
  await world.pass(2 * SESSION_MS)
  expect(await done(topic.consumer('g').read())).toHaveLength(3)
})
