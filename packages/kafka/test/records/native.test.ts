// Kafka clients and native clients sharing one embedded log.

import { Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { listenKafka } from '#kafka/index.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { decodeBatches, encodeBatch, type NewRecord } from '../support/batches.js'
import { errorName, KafkaClient } from '../support/client.js'

const YEAR_MS = 365 * 86_400_000
const FETCH_BY_NAME = 12

async function open() {
  const walrus = await Walrus.open(temporaryDirectory())
  const client = KafkaClient.to((await listenKafka(walrus, { port: 0 })).port)
  onTestFinished(async () => {
    client.close()
    await walrus.close()
  })
  return {
    walrus,
    client,
    async produce(name: string, records: Buffer) {
      const { responses } = await client.send('Produce', {
        acks: -1,
        topicData: [{ name, partitionData: [{ records }] }],
      })
      const [{ errorCode, baseOffset }] = responses[0].partitionResponses
      return errorCode === 0 ? baseOffset : errorName(errorCode)
    },
    async fetch(topic: string, fetchOffset = 0) {
      const topics = [{ topic, partitions: [{ fetchOffset, partitionMaxBytes: 1 << 20 }] }]
      const [fetched] = (await client.send('Fetch', { minBytes: 1 << 20, topics }, FETCH_BY_NAME)).responses[0]
        .partitions
      return { records: decodeBatches(fetched.records), end: fetched.highWatermark }
    },
  }
}

test("Kafka and native clients read each other's keys, headers, timestamps and tombstones", async () => {
  const { walrus, client, produce, fetch } = await open()
  const topic = await walrus.topic('orders', { codec: 'json' })
  await topic.producer().append({ from: 'native' }, { key: 'n', headers: { tries: 2 }, timestamp: 5 })
  const { producerId } = await client.send('InitProducerId', { transactionalId: null })
  const records: NewRecord[] = [
    { key: 'k', value: '{"from":"kafka"}', headers: [['trace', 'é']], timestamp: YEAR_MS },
    { key: 'n', value: null, timestamp: 9 * YEAR_MS },
  ]
  // The timestamps are far apart, so this becomes two native batches. The retry must be deduplicated against both.
  const batch = encodeBatch(records, { producerId, producerEpoch: 0, baseSequence: 0 })
  expect([await produce('orders', batch), await produce('orders', batch)]).toEqual([1, 1])

  const read = []
  for await (const stored of topic.read()) for (const record of stored) read.push(record.toJSON())
  expect(read).toMatchObject([
    { key: 'n', value: { from: 'native' } },
    { key: 'k', value: { from: 'kafka' }, headers: { trace: 'é' }, timestamp: YEAR_MS },
    { key: 'n', value: null, timestamp: 9 * YEAR_MS },
  ])
  const fetched = (await fetch('orders')).records
  expect(fetched.map(({ key, value, headers, timestamp }) => `${key} ${value} ${headers} ${timestamp}`)).toEqual([
    'n {"from":"native"} tries,2 5',
    `k {"from":"kafka"} trace,é ${YEAR_MS}`,
    `n null  ${9 * YEAR_MS}`,
  ])
})

test("entities handle records from Kafka clients, which can read the entities' events but not write them", async () => {
  const { walrus, produce, fetch } = await open()
  const url = new URL('./counter.actor.mjs', import.meta.url)
  const counters = await walrus.entities(url, { topic: 'counters', partitions: 1 })
  await walrus.topic('clicks', { codec: 'json' })
  await produce('clicks', encodeBatch([{ key: 'ada', value: '3' }]))
  await walrus.subscribe('clicks', counters, { group: 'counting' })
  await expect.poll(() => counters.get('ada').ask.total()).toBe(3)
  // This appends a control record.
  await counters.delete('ada')

  expect(await fetch('counters')).toMatchObject({ records: [{ offset: 0, key: Buffer.from('ada') }], end: 1 })
  expect(await produce('counters', encodeBatch([{ key: 'ada', value: '1' }]))).toBe('INVALID_TOPIC_EXCEPTION')
  expect(await produce('__cursors', encodeBatch([{ key: 'k' }]))).toBe('UNKNOWN_TOPIC_OR_PARTITION')
})

test('a lagging consumer receives every record intact across many large responses', async () => {
  const { walrus, produce, fetch } = await open()
  await walrus.topic('large')
  const values = Array.from({ length: 600 }, (_, index) => `${index} `.repeat(2000))
  for (let at = 0; at < values.length; at += 50) await produce('large', encodeBatch(values.slice(at, at + 50)))
  const read: string[] = []
  while (read.length < values.length) {
    const { records } = await fetch('large', read.length)
    expect(records[0].offset).toBe(read.length)
    read.push(...records.map(({ value }) => `${value}`))
  }
  expect(read.findIndex((value, index) => value !== values[index])).toBe(-1)
})
