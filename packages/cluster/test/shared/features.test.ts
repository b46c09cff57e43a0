// The features of one host that need more than forwarded calls: the Kafka listener, and the object store.

import { once } from 'node:events'
import net from 'node:net'
import { Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { listenKafka } from '#kafka/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { listening, PartitionClient } from '../../../kafka/test/embedded/fixture.js'
import { encodeBatch } from '../../../kafka/test/support/batches.js'
import { memoryServer } from '../../../store/test/support/memory-server.js'
import { appendNumbers, numbers, valuesOf } from '../support/numbers.js'
import { reservePort } from '../support/ports.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared, startSharer } from './sharers.js'

async function isListening(port: number): Promise<boolean> {
  const socket = net.connect(port, '127.0.0.1')
  return once(socket, 'connect')
    .then(Boolean, () => false)
    .finally(() => socket.destroy())
}

test('a Kafka listener makes its process the owner, and moves to the next process that has one', async () => {
  const [directory, port] = [temporaryDirectory(), await reservePort()]
  const topic = await (await openShared(directory)).topic('t', { codec: 'utf8' })
  await topic.append('native')
  const [first, second] = [await openShared(directory), await openShared(directory)]
  await expect(listenKafka(first, { port: 0 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'port' })
  expect(await listening(first, { port })).toMatchObject({ address: `127.0.0.1:${port}`, port })
  expect(await listening(second, { port })).toMatchObject({ port })
  expect(first.events).toEqual([{ type: 'owner-changed', pid: process.pid, isThisProcess: true }])
  const client = new PartitionClient({ port }, 't')
  const batch = encodeBatch(['kafka'], { ...(await client.newProducer()), baseSequence: 0 })
  expect(await client.produce(batch)).toBe(1)
  await first.close()
  await until(() => isListening(port))
  const next = new PartitionClient({ port }, 't')
  expect(await next.produce(batch)).toBe(1)
  await topic.append('last')
  expect((await next.fetchAll()).map(([, value]) => value)).toEqual(['native', 'kafka', 'last'])
  expect(await valuesOf(topic)).toEqual(['native', 'kafka', 'last'])
})

test('listenKafka rejects if its port is taken, and the log stays usable', async () => {
  const [directory, port] = [temporaryDirectory(), await reservePort()]
  const taken = net.createServer().listen(port, '127.0.0.1')
  onTestFinished(() => void taken.close())
  const walrus = await openShared(directory)
  await expect(listenKafka(walrus, { port })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'port' })
  expect(await (await walrus.topic('t', { codec: 'json' })).append(1)).toMatchObject({ offset: 0 })
})

test("'store' appends and commits reach the bucket through a takeover, and any process reads offloaded segments", async () => {
  const [directory, server] = [temporaryDirectory(), await memoryServer()]
  const owner = await startSharer(directory, { store: { ...server.store, everyMs: 20 } })
  await expect(openShared(directory)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'store' })
  const store = { ...server.store, credentials: async () => server.store.credentials, everyMs: 3_600_000 }
  const walrus = await openShared(directory, { store })
  // The oldest of more than four full segments is sealed at once.
  const settings = { codec: 'json', durability: 'store', segmentEntries: 5, localRetention: { bytes: 1 } } as const
  const topic = await walrus.topic<number>('t', settings)
  for (const number of numbers(0, 50)) await topic.append(number)
  await until(async () => {
    const { localBytes, storedBytes } = await topic.stats()
    return localBytes! < storedBytes
  })
  expect(await valuesOf(topic)).toEqual(numbers(0, 50))
  await kill(owner)
  expect(await topic.append(50)).toMatchObject({ offset: 50, durability: 'store' })
  await topic.consumer('g', { follow: false }).each(() => {})
  await using bucket = await Walrus.open(store.url, { store, readOnly: true })
  expect(await valuesOf(await bucket.topic('t'))).toEqual(numbers(0, 51))
  expect((await (await bucket.topic('t')).describeGroup('g')).lag).toBe(0)
  await appendNumbers(await walrus.topic('local', { codec: 'json' }), 0, 3)
  await walrus.stored()
  expect(await valuesOf(await bucket.topic('local'))).toEqual([0, 1, 2])
  expect(walrus.stats().store).toMatchObject({ lagBytes: expect.any(Number) })
})
