import fs from 'node:fs'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { memoryServer } from '../support/memory-server.js'

test('a lost settings file does not delete its topic from the bucket, and the next open restores it', async () => {
  const [{ store }, directory] = [await memoryServer(), temporaryDirectory()]
  const walrus = await Walrus.open(directory, { store, onEvent: () => {} })
  const orders = await walrus.topic('orders', { codec: 'json' })
  await orders.append(1)
  await walrus.stored()
  fs.rmSync(path.join(directory, 'default/orders/topic.json'))
  // This makes the mirror look at the topic's settings again.
  await expect(orders.producer({ producerId: 'p' }).ready()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
  await expect(walrus.stored()).rejects.toThrow('topic.json is missing')
  await walrus.close().catch(() => {})

  await using reopened = await Walrus.open(directory, { store })
  const restored = await reopened.topic('orders', { create: false })
  expect(restored.config).toMatchObject({ codec: 'json', createdAt: orders.config.createdAt })
  expect(await restored.append(2)).toMatchObject({ offset: 1 })
})
