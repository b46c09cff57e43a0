import { partitionOfKey } from '@walrus-log/actors'
import { systemErrorCode, TopicStore } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { restoreTopic } from '#cluster/backup/restore-topic.js'
import { loadTopic } from '../applications/restore.js'
import { World } from '../world/world.js'
import { ConnectedProgram } from './connected-program.js'
import { settingOf } from './programs.js'

/** A key that maps to the second of two partitions. */
const key = [...'abcdefgh'].find((text) => partitionOfKey(Buffer.from(text), 2) === 1)

/** Three nodes, and three clients that have opened a topic with one partition. */
async function scene() {
  const world = new World(1)
  while (world.nodes.length < 3) world.add()
  await world.until('all nodes serve', () => world.serving.length === 3)
  const programs = Array.from({ length: 3 }, () => new ConnectedProgram(settingOf(world, 30_000)))
  for (const { log } of programs) onTestFinished(() => log.kill())
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  const codeOf = (promise: Promise<unknown>): Promise<string> => done(promise.then(() => 'done', systemErrorCode))
  const [admin, one, other] = await done(Promise.all(programs.map((program) => program.open('jobs'))))
  const open = programs[0].open.bind(programs[0])
  return { world, open, admin, one, other, done, codeOf, node: world.at(world.nodes[0]) }
}

test('a producer that was fenced before a partition was added cannot write to the new partition', async () => {
  const { world, admin, one, other, done, codeOf } = await scene()
  const zombie = one.producer({ producerId: 'p' })
  await done(zombie.append('first'))
  await done(other.producer({ producerId: 'p' }).append('second'))
  await done(one.alter({ partitions: 2 }))
  expect(await codeOf(zombie.append('late', { key }))).toBe('PRODUCER_FENCED')
  await world.pass(1000)
  expect((await done(admin.stats())).partitions[1].next).toBe(0)
})

test('a producer fences its predecessor in all partitions, even if its client has an outdated partition count', async () => {
  const { world, one, other, done, codeOf } = await scene()
  await done(one.alter({ partitions: 2 }))
  const zombie = one.producer({ producerId: 'p' })
  await done(zombie.append('first', { key }))
  // It appends nothing, because an append would resume it in the added partition, and fence the zombie there too.
  other.producer({ producerId: 'p' })
  await world.pass(1000)
  expect(await codeOf(zombie.append('late', { key }))).toBe('PRODUCER_FENCED')
})

test('a client that only appends learns of an added partition', async () => {
  const { world, admin, one, done } = await scene()
  const producer = one.producer({ producerId: 'p' })
  await done(producer.append('first'))
  await done(admin.alter({ partitions: 2 }))
  const partitions: number[] = []
  for (let count = 0; count < 4; count++) {
    await world.pass(1000)
    partitions.push((await done(producer.append('job', { key }))).partition)
  }
  expect(partitions.at(-1)).toBe(1)
})

test('groups that started at the end of a topic read an added partition from its first record, whether they are running or stopped', async () => {
  const { admin, one, other, done } = await scene()
  const [running, stopped] = [one.consumer('running', { from: 'end' }), other.consumer('stopped', { from: 'end' })]
  await done(Promise.all([running.lag(), stopped.lag()]))
  await done(stopped.close())
  await done(admin.alter({ partitions: 2 }))
  await done(admin.producer().append('job', { key }))
  for (const consumer of [running, other.consumer('stopped', { from: 'end' })])
    expect(await done(consumer.read({ wait: true }))).toMatchObject([{ partition: 1, offset: 0 }])
})

test('a read through an old topic handle returns the records of an added partition', async () => {
  const { admin, one, done } = await scene()
  await done(admin.alter({ partitions: 2 }))
  await done(admin.producer().append('job', { key }))
  expect((await done(one.read().next())).value).toMatchObject({ partition: 1 })
})

test('a group member that does not send its number of partitions fails with TOPIC_MISMATCH once a partition is added', async () => {
  const { admin, one, node, world, done, codeOf } = await scene()
  await done(one.consumer('first').lag())
  const coordinator = world.at(world.nodes[(await done(node.whereIs('__cursors'))).holders[0] - 1])
  const { createdAt: createdMs } = admin.config
  const member = { id: 1, group: 'g', topic: 'jobs', createdMs, from: 'start' as const, ends: null, released: [] }
  await done(coordinator.attend({ ...member, shares: null }))
  await done(admin.alter({ partitions: 2 }))
  await world.pass(100)
  expect(await codeOf(coordinator.attend({ ...member, shares: [] }))).toBe('TOPIC_MISMATCH')
})

test('partitions cannot be added to the cursor topic', async () => {
  const { node, codeOf } = await scene()
  expect(await codeOf(node.alterTopic('__cursors', { partitions: 2 }, 0))).toBe('INVALID_ARGUMENT')
})

test('a node that was down gets its replica of an added partition', async () => {
  const { world, admin, done } = await scene()
  const absent = world.nodes[2]
  world.kill(absent, true)
  await done(admin.alter({ partitions: 2 }))
  await done(admin.producer().append('job', { key }))
  world.start(absent)
  await world.until('it has the replica', () => absent.disk.exists('/data/node-3/jobs/1'))
  expect(new TopicStore(absent.disk, '/data/node-3').get('jobs')).toMatchObject({ partitions: 2, initialPartitions: 1 })
})

test('a restored topic can still be opened with its original partition count', async () => {
  const { admin, done, open } = await scene()
  await done(admin.alter({ partitions: 2 }))
  await done(admin.producer().append('job', { key }))
  const source = { ...(await done(loadTopic(admin))), name: 'restored', config: { ...admin.config, name: 'restored' } }
  const cluster = { topics: async () => [], topic: open } as unknown as Parameters<typeof restoreTopic>[1]
  expect(await done(restoreTopic(source, cluster, new AbortController().signal))).toMatchObject({ restored: 1 })
  expect((await done(open('restored', { partitions: 1 }))).config.partitions).toBe(2)
})
