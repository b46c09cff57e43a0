// A real log whose objects vanish from the bucket.

import path from 'node:path'
import { type Topic, Walrus } from '@walrus-log/actors'
import { NodeFileSystem, readStub, segmentFileName } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { memoryServer } from '../support/memory-server.js'

async function countOf(topic: Topic): Promise<number> {
  let count = 0
  for await (const batch of topic.read({ from: 'start' })) count += [...batch].length
  return count
}

test('a lost object is uploaded again if its segment is local; otherwise stored() fails until the segment is trimmed', async () => {
  const { store, objects } = await memoryServer()
  const root = temporaryDirectory()
  const open = () => Walrus.open(root, { store, onEvent() {} })
  let walrus = await open()
  onTestFinished(() => walrus.close().catch(() => {}))
  const settings = { segmentEntries: 2, durability: 'store' } as const
  let topic = await walrus.topic('orders', settings)
  const producer = topic.producer()
  // Segments larger than 1 MiB are settled immediately.
  for (let count = 0; count < 7; count++) await producer.append(new Uint8Array(600_000))
  const keyOf = (base: number) => [...objects.keys()].find((key) => key.includes(segmentFileName(base)))
  await expect.poll(() => keyOf(0) && keyOf(2)).toBeDefined()
  await walrus.stored()
  objects.delete(keyOf(0)!)

  topic = await walrus.topic('orders', { ...settings, localRetention: { bytes: 0 } })
  const stubOf = (base: number) =>
    readStub(new NodeFileSystem(), path.join(root, 'default/orders/0', segmentFileName(base)))
  await expect.poll(() => stubOf(0) && stubOf(2)).toBeDefined()
  expect(await countOf(topic)).toBe(7)

  // Reopen to clear the cold read cache.
  await walrus.close()
  walrus = await open()
  objects.delete(keyOf(0)!)
  await expect(countOf(await walrus.topic('orders'))).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
  const lost = { code: 'SEGMENT_CORRUPT', message: expect.stringContaining('orders/0 before offset 2') }
  await expect(walrus.stored()).rejects.toMatchObject(lost)
  await expect(walrus.close()).rejects.toMatchObject(lost)

  walrus = await open()
  await expect(walrus.stored()).rejects.toMatchObject(lost)
  topic = await walrus.topic('orders')
  await topic.trim({ before: 2 })
  await walrus.stored()
  expect(await topic.producer().append(new Uint8Array(1))).toMatchObject({ durability: 'store' })
  expect(await countOf(topic)).toBe(6)
})
