import fs from 'node:fs'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { type KafkaOptions, listenKafka } from '#kafka/index.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { testStore } from '../../../store/test/support/s3-server.js'
import { errorName, KafkaClient, versionsOf } from '../support/client.js'
import { groupRequests, type Member } from './requests.js'

const ACTIVE = { code: 'GROUP_ACTIVE' }
const NONE = { offset: -1, metadata: '' }

async function listen(walrus: Walrus, options: KafkaOptions = {}) {
  const kafka = await listenKafka(walrus, { ...options, port: 0 })
  const client = KafkaClient.to(kafka.port)
  onTestFinished(() => kafka.close())
  return { kafka, client, group: (id = 'g', topic = 'jobs') => groupRequests(client, id, topic) }
}

/** Opens a log with a two-partition topic. Partition 0 has three records. */
async function setUp(options: KafkaOptions = {}) {
  const directory = temporaryDirectory()
  const walrus = await Walrus.open(directory)
  onTestFinished(() => walrus.close())
  const topic = await walrus.topic<string>('jobs', { codec: 'utf8', partitions: 2 })
  await topic.producer({ partition: 0 }).appendBatch(['a', 'b', 'c'])
  return { directory, walrus, topic, ...(await listen(walrus, options)) }
}

test('every OffsetFetch version returns offsets committed with every OffsetCommit version', async () => {
  const { client, group } = await setUp()
  const topics = [{ name: 'jobs', partitionIndexes: [0, 1, 7] }]
  for (const offset of versionsOf('OffsetCommit')) {
    expect(await group().commitAll([{ offset, metadata: `v${offset}` }], undefined, offset)).toEqual(['NONE'])
    const found = { partitionIndex: 0, committedOffset: offset, metadata: `v${offset}`, errorCode: 0 }
    const missing = [1, 7].map((partitionIndex) => ({
      partitionIndex,
      committedOffset: -1,
      metadata: '',
      errorCode: 0,
    }))
    for (const version of versionsOf('OffsetFetch')) {
      const fetch = async (wanted: typeof topics | null) => {
        const request = { groupId: 'g', topics: wanted }
        const response = await client.send('OffsetFetch', version < 8 ? request : { groups: [request] }, version)
        return (response.groups[0] ?? response).topics
      }
      expect(await fetch(topics)).toMatchObject([{ name: 'jobs', partitions: [found, ...missing] }])
      if (version >= 2) expect(await fetch(null)).toMatchObject([{ name: 'jobs', partitions: [found] }])
    }
  }
})

test('a request cannot inflate its response by repeating partitions or groups', async () => {
  const { client, group } = await setUp()
  expect(await group().commit({ offset: 1 })).toBe('NONE')
  const topics = [
    { name: 'jobs', partitionIndexes: [0, 0] },
    { name: 'jobs', partitionIndexes: [0, 1] },
  ]
  const { groups } = await client.send('OffsetFetch', { groups: Array(10).fill({ groupId: 'g', topics }) })
  expect(groups[0].topics.flatMap(({ partitions }) => partitions.map((each) => each.committedOffset))).toEqual([1, -1])
  expect(groups.slice(8).map(({ errorCode }) => errorName(errorCode))).toEqual(['NONE', 'INVALID_REQUEST'])
})

test('each partition in a commit is validated independently', async () => {
  const { walrus, group } = await setUp()
  await walrus.topic('cart.inbox', { codec: 'msgpack', owner: 'inbox' } as never)
  const outcomes = await group().commitAll([
    { offset: 1, partition: 2 },
    { offset: 1, partition: -1 },
    { offset: 1, topic: 'missing' },
    { offset: 1, topic: '__cursors' },
    { offset: 1, metadata: 'x'.repeat(4097) },
    { offset: 2, metadata: 'é'.repeat(4096) },
  ])
  const unknown = Array<string>(4).fill('UNKNOWN_TOPIC_OR_PARTITION')
  expect(outcomes).toEqual([...unknown, 'OFFSET_METADATA_TOO_LARGE', 'NONE'])
  expect(await group().fetch()).toEqual({ offset: 2, metadata: 'é'.repeat(4096) })
  for (const refused of [group('x'.repeat(1025)), group('__get'), group('entities', 'cart.inbox')])
    expect(await refused.commit({ offset: 0 })).toBe('INVALID_GROUP_ID')
})

test("an out-of-range committed offset is returned unchanged, and a native consumer clamps it to the partition's range", async () => {
  const { topic, group } = await setUp()
  for (const offset of [-2, 1000]) {
    await group(`g${offset}`).commit({ offset })
    expect(await group(`g${offset}`).fetch()).toEqual({ offset, metadata: '' })
  }
  expect((await topic.stats()).groups.map(({ lag }) => lag)).toEqual([3, 0])
  await using first = topic.consumer('g-2', { from: 'end' })
  expect(await first.read()).toHaveLength(3)
  await using last = topic.consumer('g1000')
  expect(await last.read()).toEqual([])
  await topic.producer({ partition: 0 }).append('d')
  expect((await last.read()).map(({ value }) => value)).toEqual(['d'])
})

test('a group cannot have native and Kafka members at the same time', async () => {
  const { topic, kafka, group } = await setUp()
  const consumer = topic.consumer('g', { checkpoint: 'manual' })
  await consumer.read(1)
  await consumer.commit()
  expect(await group().join()).toBe('INCONSISTENT_GROUP_PROTOCOL')
  expect(await group().commit({ offset: 3 })).toBe('UNKNOWN_MEMBER_ID')
  expect(await group().deleteOffset()).toBe('GROUP_SUBSCRIBED_TO_TOPIC')
  await consumer.close()

  const member = (await group().join()) as Member
  expect(await group().fetch()).toEqual({ offset: 1, metadata: '' })
  expect(await group().commit({ offset: 2 }, member)).toBe('NONE')
  expect(await group().deleteOffset()).toBe('GROUP_SUBSCRIBED_TO_TOPIC')
  expect(await topic.describeGroup('g')).toMatchObject({ members: [{ id: 1, partitions: [0] }], lag: 1 })
  await expect(topic.consumer('g').read()).rejects.toMatchObject(ACTIVE)
  await expect(topic.resetGroup('g', { to: 'end' })).rejects.toMatchObject(ACTIVE)
  await expect(topic.deleteGroup('g')).rejects.toMatchObject(ACTIVE)

  await kafka.close()
  expect((await topic.consumer('g').read()).map(({ value }) => value)).toEqual(['c'])
})

test("a member that joined before a restart cannot overwrite a native consumer's later commit", async () => {
  const { walrus, topic, kafka, group } = await setUp()
  const member = (await group().join()) as Member
  await kafka.close()
  const consumer = topic.consumer('g')
  await consumer.read()
  await consumer.commit()
  await consumer.close()
  const again = (await listen(walrus)).group()
  expect(await again.commit({ offset: 1 }, member)).not.toBe('NONE')
  expect(await again.fetch()).toMatchObject({ offset: 3 })
})

test('an offset is removed by OffsetDelete, or when its topic is deleted', async () => {
  const { walrus, topic, group } = await setUp()
  expect(await group().deleteOffset()).toBe('GROUP_ID_NOT_FOUND')
  await group().commitAll([{ offset: 2 }, { offset: 0, partition: 1 }])
  expect([await group().deleteOffset(), await group().fetch()]).toEqual(['NONE', NONE])
  expect(await topic.describeGroup('g')).toMatchObject({ lag: 3 })
  await group().commit({ offset: 2 })
  await walrus.deleteTopic('jobs')
  await walrus.topic('jobs')
  expect(await group().fetch()).toEqual(NONE)
})

test('permissions are checked for the group and for each topic', async () => {
  const denied = [
    'read group readers',
    'delete group readers',
    'describe group hidden',
    'read topic secret',
    'describe topic secret',
  ]
  const { walrus, client, group } = await setUp({
    authorize: (_principal, operation, { type, name }) => !denied.includes(`${operation} ${type} ${name}`),
  })
  const secret = await walrus.topic('secret', { codec: 'json' })
  await secret.producer().append(1)
  const consumer = secret.consumer('g')
  await consumer.read()
  await consumer.close()
  expect(await group('readers').commit({ offset: 1 })).toBe('GROUP_AUTHORIZATION_FAILED')
  expect(await group('readers').deleteOffset()).toBe('GROUP_AUTHORIZATION_FAILED')
  expect(await group('readers').fetch()).toEqual(NONE)
  expect(await group('hidden').fetch()).toBe('GROUP_AUTHORIZATION_FAILED')
  expect(await group().commitAll([{ offset: 1, topic: 'secret' }, { offset: 1 }])).toEqual([
    'TOPIC_AUTHORIZATION_FAILED',
    'NONE',
  ])
  expect(await group('g', 'secret').deleteOffset()).toBe('TOPIC_AUTHORIZATION_FAILED')
  const groups = [null, [{ name: 'secret', partitionIndexes: [0] }]].map((topics) => ({ groupId: 'g', topics }))
  const [all, named] = (await client.send('OffsetFetch', { groups })).groups
  expect(all.topics.map(({ name }) => name)).toEqual(['jobs'])
  const [{ errorCode, committedOffset }] = named.topics[0].partitions
  expect([errorName(errorCode), committedOffset]).toEqual(['TOPIC_AUTHORIZATION_FAILED', -1])
})

test('cursors survive the trimming of the cursor log, and are included in backups', { tags: 'deep' }, async () => {
  const { directory, walrus, kafka, group } = await setUp()
  const name = 'any/"text" ✓'
  const member = (await group(name).join()) as Member
  await group(name).commit({ offset: -2, metadata: 'kept' }, member)
  const large = Array.from({ length: 800 }, () => ({ offset: 2, metadata: 'x'.repeat(4096) }))
  for (let round = 0; round < 3; round++) await group().commitAll(large)
  const hasFirstSegment = () =>
    fs.readdirSync(path.join(directory, 'default/__cursors/0')).some((file) => /^0+\.log$/.test(file))
  await expect.poll(hasFirstSegment).toBe(false)
  const target = path.join(temporaryDirectory(), 'backup')
  await walrus.backup(target)
  await using restored = await Walrus.open(target)
  const again = (await listen(restored)).group(name)
  expect(await again.fetch()).toEqual({ offset: -2, metadata: 'kept' })
  // A restored log may be shorter than the member expects, so the member must rejoin.
  expect(await again.commit({ offset: 1 }, member)).toBe('UNKNOWN_MEMBER_ID')
  await kafka.close()
  expect(await (await listen(walrus)).group(name).commit({ offset: 1 }, member)).toBe('NONE')
  await walrus.close()
  await using reopened = await Walrus.open(directory)
  const { client, group: reopenedGroup } = await listen(reopened)
  expect(await reopenedGroup(name).fetch()).toEqual({ offset: 1, metadata: '' })
  expect((await client.send('DescribeGroups', { groups: [name] })).groups).toMatchObject([{ groupState: 'Empty' }])
})

test("a commit on a topic with 'store' durability is in the bucket before it is acknowledged", {
  tags: 'deep',
}, async () => {
  const store = (await testStore()).options
  await using walrus = await Walrus.open(temporaryDirectory(), { store })
  await (await walrus.topic('jobs', { codec: 'utf8', durability: 'store' })).producer().appendBatch(['a', 'b'])
  expect(await (await listen(walrus)).group('a/b').commit({ offset: 1, metadata: 'note' })).toBe('NONE')
  await using reader = await Walrus.open(store.url, { store, readOnly: true })
  expect(await (await reader.topic('jobs')).groups()).toMatchObject([{ group: 'a/b', lag: 1 }])
})
