import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { NodeFileSystem, segmentBases } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { memoryServer } from '../../store/test/support/memory-server.js'
import { startWalrus } from './support/walrus-command.js'

test('trim frees space in a mirrored directory during a store outage, and the bucket catches up later', async () => {
  const server = await memoryServer()
  const { store, env } = server
  const dir = temporaryDirectory()
  const first = await Walrus.open(dir, { store: { ...store, everyMs: 20 } })
  const settings = { codec: 'utf8', durability: 'store', segmentEntries: 2, localRetention: { bytes: 0 } } as const
  const trips = await first.topic('trips', settings)
  const producer = trips.producer()
  for (let count = 0; count < 9; count++) await producer.append('x'.repeat(600_000))
  await expect.poll(async () => (await trips.stats()).localBytes).toBeLessThan(2_500_000)
  await first.close()

  server.refuse = () => [400, 'ExpiredToken']
  const { code, stderr } = await startWalrus(['trim', 'trips', '--before', '8', '--dir', dir], { cwd: dir, env }).ended
  expect([code, stderr]).toEqual([0, expect.stringMatching(/only the directory was trimmed.*ExpiredToken/)])
  expect(segmentBases(new NodeFileSystem().list(path.join(dir, 'default', 'trips', '0')))).toEqual([8])

  server.refuse = () => undefined
  await (await Walrus.open(dir, { store })).close()
  const reader = await Walrus.open(store.url, { store, readOnly: true })
  expect((await reader.topic('trips')).offsets()).toMatchObject([{ first: 8, next: 9 }])
  await reader.close()
})
