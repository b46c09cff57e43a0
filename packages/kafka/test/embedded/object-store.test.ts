import { expect, test } from 'vitest'
import { openLog, temporaryDirectory } from '../../../actors/test/log/fixture.js'
import { testStore } from '../../../store/test/support/s3-server.js'
import { encodeBatch } from '../support/batches.js'
import { listening, PartitionClient } from './fixture.js'

test("another host recovers Kafka clients' records and producer state from the bucket", async () => {
  const store = { ...(await testStore()).options, everyMs: 50 }
  const walrus = await openLog(temporaryDirectory(), { store, durability: 'store' })
  const first = await listening(walrus)
  const topic = await walrus.topic('trips', { segmentEntries: 10, localRetention: { bytes: 0 } })
  const trips = new PartitionClient(first, 'trips')
  const producer = await trips.newProducer()
  // Segments larger than 1 MiB are evicted from local disk immediately.
  const values = Array.from({ length: 45 }, (_, offset) => `${offset} `.padEnd(120_000, 'x'))
  const batches = values.map((value, baseSequence) =>
    encodeBatch([{ value, timestamp: 1000 * baseSequence }], { ...producer, baseSequence }),
  )
  expect(await Promise.all(batches.map((batch) => trips.produce(batch)))).toEqual([...values.keys()])
  const isMostlyCold = async (): Promise<boolean> => {
    const { localBytes, storedBytes } = await topic.stats()
    return localBytes! < storedBytes / 2
  }
  await expect.poll(isMostlyCold).toBe(true)
  await walrus.close()

  const again = new PartitionClient(await listening(await openLog(temporaryDirectory(), { store })), 'trips')
  expect((await again.fetchAll(3)).map(([offset, value]) => value === values[offset])).toEqual(Array(42).fill(true))
  expect(await again.offsetAt(4500)).toBe(5)
  expect(await again.produce(batches[44])).toBe(44)
})
