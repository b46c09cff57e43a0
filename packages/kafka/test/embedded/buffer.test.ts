import type { TopicOptions } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { openInlineLog } from '../../../actors/test/log/fixture.js'
import { encodeBatch } from '../support/batches.js'
import { Transactor } from '../support/transactions.js'
import { listening, PartitionClient } from './fixture.js'

const FULL = 'NOT_ENOUGH_REPLICAS'

async function serve(options: TopicOptions = { bufferBytes: 1 }) {
  const walrus = await openInlineLog()
  const topic = await walrus.topic('rows', options)
  const rows = new PartitionClient(await listening(walrus), 'rows')
  const commit = (committedOffset: number) =>
    rows.client.send(
      'OffsetCommit',
      {
        groupId: 'sink',
        topics: [{ name: 'rows', partitions: [{ partitionIndex: 0, committedOffset }] }],
      },
      8,
    )
  return { topic, rows, commit }
}

test('a full buffer refuses a Produce with a retriable error, until a Kafka group commits', async () => {
  const { topic, rows, commit } = await serve()
  const producer = await rows.newProducer()
  const batch = (baseSequence: number) => encodeBatch(['a'], { ...producer, baseSequence })
  expect(await rows.produce(batch(0))).toBe(0)
  await commit(0)
  expect(await rows.produce(batch(1))).toBe(FULL)
  await expect(topic.append(new Uint8Array(1))).rejects.toThrow(/slowest group is "sink"/)
  await commit(1)
  await expect.poll(() => rows.produce(batch(1))).toBe(1)
})

test("a transaction's Produce is refused too, but what was accepted is appended", async () => {
  const { topic, rows } = await serve()
  const producer = new Transactor((...args) => rows.client.send(...args), 'writer', true)
  expect(await producer.init()).toBe('NONE')
  expect(await producer.produce('rows', ['a'])).toBe(0)
  await topic.append(Buffer.from('b'))
  expect(await producer.produce('rows', ['c'])).toBe(FULL)
  expect(await producer.end(true)).toBe('NONE')
  expect(await rows.fetchAll()).toEqual([
    [0, 'b'],
    [1, 'a'],
  ])
})

const redrivenFor = (group: string) => ({ headers: { 'walrus-redriven': { topic: 'rows', group } } })

test("redriven copies after a Kafka group's cursor are freed, and the group misses nothing", async () => {
  const { topic, rows, commit } = await serve({ codec: 'utf8', bufferBytes: 8192, segmentBytes: 4096 })
  await topic.append('first')
  await commit(1)
  const producer = topic.producer()
  const count = 40
  for (let sent = 0; sent < count; sent++) {
    while (!producer.send('x'.repeat(1000), redrivenFor('billing'))) await producer.ready()
    await producer.flush()
  }
  await producer.ready()
  await producer.append('last')
  await expect.poll(() => topic.offsets()[0].first).toBe(count + 1)
  expect(await rows.fetchAll(1)).toEqual([[count + 1, 'last']])
  expect(await topic.describeGroup('sink')).toMatchObject({ lag: 1 })
  await commit(count + 2)
  expect((await topic.stats()).groups[0]).not.toHaveProperty('dropped')
})

test.for([
  ['a record that it has yet to read', {}],
  ["a copy for it, which Walrus's consumers may take over", redrivenFor('sink')],
] as const)('a Kafka group holds %s', async ([, options]) => {
  const { topic, commit } = await serve({ codec: 'utf8', bufferBytes: 1 })
  await commit(0)
  await topic.append('hidden', redrivenFor('billing'))
  await topic.append('held', options)
  await expect(topic.append('refused')).rejects.toMatchObject({ code: 'TOPIC_FULL' })
  expect(topic.offsets()).toMatchObject([{ first: 1, next: 2 }])
})
