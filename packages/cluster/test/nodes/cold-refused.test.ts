import path from 'node:path'
import { loadState } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { thisMachine } from '#cluster/machine.js'
import { EVENTUALLY } from '../../../core/test/support/waiting.js'
import { startFaultProxy } from '../../../store/test/support/fault-proxy.js'
import { testStore } from '../../../store/test/support/s3-server.js'
import { appendNumbers, numbers } from '../support/numbers.js'
import { temporaryDirectory } from '../support/temporary.js'

test('a consumer backs off between reads that the store refuses, and misses no record', async () => {
  const { options } = await testStore()
  const proxy = await startFaultProxy(options.endpoint)
  onTestFinished(() => proxy.close())
  const store = { ...options, endpoint: proxy.endpoint }
  const dataDir = temporaryDirectory()
  await using node = await Cluster.join({ dataDir, raftPort: 0, clientPort: 0, threads: 1, store, onLog() {} })
  const topic = await node.topic<number>('trips', { codec: 'json', segmentEntries: 50, localRetention: { bytes: 0 } })
  for (let from = 0; from < 200; from += 50) await appendNumbers(topic, from, from + 50)
  const firstOnDisk = (): number => loadState(thisMachine.fs, path.join(dataDir, 'node-1/trips/0')).offsetFirst
  await vi.waitFor(() => expect(firstOnDisk()).toBeGreaterThanOrEqual(50), EVENTUALLY)

  // The uploader may still be reading back later objects. Only the consumer reads the first one.
  const firstObject = `/topics/trips/0/${'0'.repeat(16)}.`
  const refusedMs: number[] = []
  proxy.decide = ({ method, url, headers }) => {
    if (method !== 'GET' || !url.includes(firstObject) || refusedMs.length === 6) return 'pass'
    refusedMs.push(performance.now())
    delete headers.authorization
    return 'pass'
  }
  const consumed: number[] = []
  for await (const { value } of topic.consumer('billing')) if (consumed.push(value) === 200) break
  expect(consumed).toEqual(numbers(0, 200))
  expect(refusedMs).toHaveLength(6)
  // A slow machine can only make this interval longer.
  expect(refusedMs[5] - refusedMs[0]).toBeGreaterThan(1000)
})
