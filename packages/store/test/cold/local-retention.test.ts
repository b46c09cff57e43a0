// A log that offloads its old segments to a real store.

import { readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { type Topic, Walrus, type WalrusEvent } from '@walrus-log/actors'
import { NodeFileSystem, readStub, segmentBases, segmentFileName } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { testStore } from '../support/s3-server.js'

const RECORDS = 550
const OFFSETS = Array.from({ length: RECORDS }, (_, offset) => offset)
const disk = new NodeFileSystem()

async function offsetsOf(topic: Topic): Promise<number[]> {
  const offsets: number[] = []
  for await (const batch of topic.read({ from: 'start' })) for (const { offset } of batch) offsets.push(offset)
  return offsets
}

test('old segments become stubs after compression, survive a restart and a trim, and are downloaded for compaction', async () => {
  const root = temporaryDirectory()
  const failures: WalrusEvent[] = []
  const options = {
    store: { ...(await testStore()).options, everyMs: 50 },
    onEvent: (event: WalrusEvent) => void (event.type.endsWith('failed') && failures.push(event)),
  }
  const directory = path.join(root, 'default', 'orders', '0')
  const nameOf = (base: number): string => path.join(directory, segmentFileName(base))
  const stubs = () => segmentBases(readdirSync(directory)).filter((base) => readStub(disk, nameOf(base)))
  let walrus = await Walrus.open(root, options)
  onTestFinished(() => walrus.close())
  let topic = await walrus.topic('orders', { segmentEntries: 100, compression: 'lz4', localRetention: { bytes: 0 } })
  const producer = topic.producer()
  for (const offset of OFFSETS) {
    // Segments larger than 1 MiB are settled immediately.
    const appended = producer.append(crypto.getRandomValues(new Uint8Array(12_000)), { key: `key ${offset % 10}` })
    if (offset % 10 === 9) await appended
  }
  await expect.poll(stubs).toEqual([0, 100, 200, 300])
  expect(readStub(disk, nameOf(0))!.head[4]).toBe(2)
  expect(statSync(nameOf(0)).size).toBeLessThan(1000)
  const { storedBytes, localBytes } = await topic.stats()
  expect(localBytes).toBeLessThan(storedBytes / 3)
  expect(await offsetsOf(topic)).toEqual(OFFSETS)

  await walrus.close()
  walrus = await Walrus.open(root, options)
  topic = await walrus.topic('orders')
  await topic.trim({ before: 150 })
  expect(stubs()).toEqual([100, 200, 300])
  expect(await offsetsOf(topic)).toEqual(OFFSETS.slice(150))

  topic = await walrus.topic('orders', { cleanup: 'compact' })
  await expect.poll(stubs).toEqual([])
  await expect.poll(async () => (await offsetsOf(topic))[0]).toBeGreaterThanOrEqual(390)
  expect((await offsetsOf(topic)).slice(-150)).toEqual(OFFSETS.slice(400))
  expect(failures).toEqual([])
})
