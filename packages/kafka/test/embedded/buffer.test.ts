import { expect, test } from 'vitest'
import { openInlineLog } from '../../../actors/test/log/fixture.js'
import { encodeBatch } from '../support/batches.js'
import { Transactor } from '../support/transactions.js'
import { listening, PartitionClient } from './fixture.js'

const FULL = 'NOT_ENOUGH_REPLICAS'

async function serve() {
  const walrus = await openInlineLog()
  const topic = await walrus.topic('rows', { bufferBytes: 1 })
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
