// Native consumers and entities read what KafkaJS writes, and vice versa.

import { defineJournaledActor, type SubscribedRecord } from '@walrus-log/actors'
import kafkajs, { type KafkaMessage } from 'kafkajs'
import { expect, onTestFinished, test } from 'vitest'
import { openLog } from '../../../actors/test/log/fixture.js'
import { listening } from './fixture.js'

const TIME_MS = 1_700_000_000_000

async function serve() {
  const walrus = await openLog(undefined, { durability: 'disk' })
  const { address } = await listening(walrus)
  const kafka = new kafkajs.Kafka({ brokers: [address], logLevel: kafkajs.logLevel.NOTHING })
  const connected = async <Client extends { connect(): Promise<void>; disconnect(): Promise<void> }>(
    client: Client,
  ) => {
    await client.connect()
    onTestFinished(() => client.disconnect())
    return client
  }
  /** Consumes and commits the group's next `count` messages. */
  const consume = async (topic: string, groupId: string, count: number): Promise<KafkaMessage[]> => {
    const consumer = await connected(kafka.consumer({ groupId, maxWaitTimeInMs: 50 }))
    const messages: KafkaMessage[] = []
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void messages.push(message) })
    await expect.poll(() => messages.length).toBe(count)
    await consumer.disconnect()
    return messages
  }
  return { walrus, consume, producer: await connected(kafka.producer({ idempotent: true })) }
}

test("native clients and KafkaJS read each other's records, and share a group's offsets", async () => {
  const { walrus, producer, consume } = await serve()
  const topic = await walrus.topic('trips', { codec: 'json' })
  const headers = { source: 'kafka', raw: Buffer.of(0xff) }
  await producer.send({
    topic: 'trips',
    messages: [{ key: 'ann', value: '{"km":5}', headers, timestamp: `${TIME_MS}` }],
  })
  const native = topic.consumer('billing', { from: 'start' })
  for await (const record of native) {
    expect(record).toMatchObject({ offset: 0, value: { km: 5 }, timestamp: TIME_MS })
    expect(Buffer.from(record.key!).toString()).toBe('ann')
    expect([record.headers!['source'], [...(record.headers!['raw'] as Uint8Array)]]).toEqual(['kafka', [0xff]])
    await native.commit()
    break
  }
  await native.close()

  await topic
    .producer()
    .append({ km: 7 }, { key: 'bob', headers: { source: 'native', tries: 2 }, timestamp: TIME_MS + 1 })
  expect(await consume('trips', 'billing', 1)).toMatchObject([
    {
      offset: '1',
      key: Buffer.from('bob'),
      value: Buffer.from('{"km":7}'),
      timestamp: `${TIME_MS + 1}`,
      headers: { source: Buffer.from('native'), tries: Buffer.from('2') },
    },
  ])
  expect((await topic.stats()).groups).toMatchObject([{ group: 'billing', lag: 0 }])
})

test("entities handle what KafkaJS writes, and KafkaJS reads the entities' events", async () => {
  const { walrus, producer, consume } = await serve()
  const topic = await walrus.topic('trips', { codec: 'json' })
  const seen: unknown[] = []
  type Driver = { onRecords(records: SubscribedRecord<{ km: number }>[]): void; total(): number }
  const definition = defineJournaledActor<Driver, number, number>({
    initial: 0,
    apply: (sum, km) => sum + km,
    commands: (_context, journal) => ({
      onRecords([{ value, headers, timestamp }]) {
        seen.push([headers?.['city'], timestamp])
        return journal.persist(value.km, () => {})
      },
      total: () => journal.state(),
    }),
  })
  const drivers = await walrus.entities(definition, { topic: 'drivers', partitions: 1 })
  await walrus.subscribe(topic, drivers, { group: 'drivers', from: 'start' })
  const trip = (key: string, km: number) => ({
    key,
    value: `{"km":${km}}`,
    headers: { city: 'Oslo' },
    timestamp: `${TIME_MS}`,
  })
  await producer.send({ topic: 'trips', messages: [trip('ann', 5), trip('bob', 1), trip('ann', 2)] })
  await expect.poll(() => Promise.all(['ann', 'bob'].map((key) => drivers.get(key).ask.total()))).toEqual([7, 1])
  expect(seen).toEqual(Array(3).fill(['Oslo', TIME_MS]))

  // In msgpack, a small number is encoded as a single byte with the same value.
  const events = (await consume('drivers', 'audit', 3)).map(({ key, value }) => `${key} ${[...value!]}`)
  expect(events.sort()).toEqual(['ann 2', 'ann 5', 'bob 1'])
})
