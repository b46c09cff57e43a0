import { defineJournaledActor } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { FAULTS_MAX } from '#kafka/records/from-kafka.js'
import { openLog, temporaryDirectory } from '../../../actors/test/log/fixture.js'
import { encodeBatch } from '../support/batches.js'
import { errorName } from '../support/client.js'
import { listening, PartitionClient } from './fixture.js'

async function serve() {
  const walrus = await openLog(temporaryDirectory())
  return { walrus, client: new PartitionClient(await listening(walrus), '').client }
}

test('the response to a rejected batch lists every invalid record, up to a per-request limit', async () => {
  const { walrus, client } = await serve()
  await walrus.topic('json', { codec: 'json', cleanup: 'compact' })
  const invalidIndexes = async (...batches: Buffer[]) => {
    const topicData = [{ name: 'json', partitionData: batches.map((records) => ({ index: 0, records })) }]
    const { responses } = await client.send('Produce', { acks: -1, topicData })
    return responses[0].partitionResponses.map(({ recordErrors }) => recordErrors.map(({ batchIndex }) => batchIndex))
  }
  const valid = { key: 'k', value: '1' }
  expect(await invalidIndexes(encodeBatch([valid, '1', valid, { key: 'k', value: '{' }, '{', valid]))).toEqual([
    [1, 3, 4],
  ])
  const many = encodeBatch(Array(FAULTS_MAX + 1).fill('1'))
  expect((await invalidIndexes(many, many)).map(({ length }) => length)).toEqual([FAULTS_MAX, 1])
})

test('DeleteTopics refuses to delete entity topics', async () => {
  const { walrus, client } = await serve()
  const counter = defineJournaledActor({ initial: 0, apply: (count: number) => count + 1, commands: () => ({}) })
  await walrus.entities(counter, { topic: 'counters', partitions: 1 })
  const listed = async () => (await client.send('Metadata', { topics: null })).topics.map(({ name }) => ({ name }))
  const topics = await listed()
  const { responses } = await client.send('DeleteTopics', { topics })
  expect(new Set(responses.map(({ errorCode }) => errorName(errorCode)))).toEqual(new Set(['POLICY_VIOLATION']))
  expect(await listed()).toEqual(topics)
})

test.each([
  { name: 'walrus.durability', value: 'store' },
  { name: 'local.retention.ms', value: '1000' },
])('CreateTopics refuses $name without an object store, with or without validateOnly', async (config) => {
  const { client } = await serve()
  const topics = [{ name: 'cold', numPartitions: 1, replicationFactor: 1, configs: [config] }]
  for (const validateOnly of [true, false]) {
    const [{ errorCode }] = (await client.send('CreateTopics', { topics, validateOnly })).topics
    expect(errorName(errorCode)).toBe('INVALID_CONFIG')
  }
})

test('Fetch rejects the second entry if a partition is listed twice', async () => {
  const { walrus, client } = await serve()
  await walrus.topic('orders')
  const topics = [{ topic: 'orders', partitions: [{ partition: 0 }, { partition: 0 }] }]
  const { responses } = await client.send('Fetch', { topics }, 12)
  expect(responses[0].partitions.map(({ errorCode }) => errorName(errorCode))).toEqual(['NONE', 'INVALID_REQUEST'])
})

test.each(['ListOffsets', 'OffsetForLeaderEpoch', 'DeleteRecords'] as const)(
  '%s rejects a partition that is listed twice',
  async (api) => {
    const { walrus, client } = await serve()
    await walrus.topic('orders')
    const topic = { name: 'orders', topic: 'orders', partitions: [{}] }
    const { topics } = await client.send(api, { topics: [topic, topic] })
    expect(topics.map(({ partitions }) => errorName(partitions[0].errorCode))).toEqual(Array(2).fill('INVALID_REQUEST'))
  },
)
