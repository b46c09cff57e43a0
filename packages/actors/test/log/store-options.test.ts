import fs from 'node:fs'
import path from 'node:path'
import { NodeFileSystem, TopicStore } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { Walrus } from '#actors/index.js'
import { measurementsOf } from '#actors/views/measurements.js'
import { expectRefusal, openLog, temporaryDirectory } from './fixture.js'

test('a log without a store rejects features that need a store, and stays unchanged', async () => {
  const directory = temporaryDirectory()
  await expectRefusal(Walrus.open(directory, { durability: 'store' }), 'INVALID_ARGUMENT', { field: 'durability' })
  expect(fs.readdirSync(directory)).toEqual([])
  const walrus = await openLog(directory)
  await expectRefusal(walrus.stored(), 'INVALID_ARGUMENT', { field: 'store' })
  await expectRefusal(walrus.topic('a', { durability: 'store' }), 'INVALID_ARGUMENT', { field: 'durability' })
  await expectRefusal(walrus.topic('a', { localRetention: { ms: 1 } }), 'INVALID_ARGUMENT', { field: 'localRetention' })
  expect(await walrus.topics()).toEqual([])
  const producer = (await walrus.topic('a', { codec: 'utf8', localRetention: {} })).producer()
  await expectRefusal(producer.append('x', { durability: 'store' }), 'INVALID_ARGUMENT', { field: 'durability' })
  expect(walrus.stats()).not.toHaveProperty('store')
})

test("a topic with durability 'store' has a version that older releases refuse, and needs a store until its durability is changed", async () => {
  const walrus = await openLog()
  new TopicStore(new NodeFileSystem(), walrus.directory).open('a', {}, { durability: 'store' }, 1)
  const version = (): number => JSON.parse(fs.readFileSync(path.join(walrus.directory, 'a/topic.json'), 'utf8')).version
  expect(version()).toBe(2)
  await expectRefusal(walrus.topic('a'), 'INVALID_ARGUMENT', { field: 'durability' })
  await walrus.topic('a', { durability: 'disk' })
  expect(version()).toBe(1)
})

test.each(['s3:/bucket/shop', 's3:bucket', 'S3://', 'gs://bucket/shop', 'https://127.0.0.1/bucket'])(
  'the URL %s is rejected, and no directory is created for it',
  async (url) => {
    await expectRefusal(Walrus.open(url), 'INVALID_ARGUMENT')
    expect(fs.existsSync(url.split('/')[0])).toBe(false)
  },
)

test('a log opened by URL rejects an additional store option', async () => {
  await expectRefusal(Walrus.open('s3://', { store: 's3://other' }), 'INVALID_ARGUMENT', { field: 'store' })
})

test('store lag and request metrics are exported only if there is a store', async () => {
  const snapshot = await (await openLog()).inspect()
  const ofStore = () => [...measurementsOf(snapshot)].filter(([name]) => name.startsWith('walrus_store_'))
  expect(ofStore().flatMap(([, values]) => values)).toEqual([])
  snapshot.log!.store = { lagSeconds: 2, lagBytes: 30, requests: { put: 4, get: 5, list: 1, delete: 0 } }
  expect(Object.fromEntries(ofStore())).toMatchObject({
    walrus_store_lag_seconds: [{ value: 2 }],
    walrus_store_lag_bytes: [{ value: 30 }],
    walrus_store_requests_total: expect.arrayContaining([{ value: 4, labels: { method: 'put' } }]),
  })
})
