import path from 'node:path'
import { loadState } from '@walrus-log/core'
import { expect, test, vi } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { thisMachine } from '#cluster/machine.js'
import { programUrl } from '../../../../test/face/hosts.js'
import { EVENTUALLY } from '../../../core/test/support/waiting.js'
import { testStore } from '../../../store/test/support/s3-server.js'
import { appendNumbers, numbers, sorted } from '../support/numbers.js'
import { temporaryDirectory } from '../support/temporary.js'

test('a consumer group and a scan read records that exist only in the object store', async () => {
  const { options: store } = await testStore()
  const dataDir = temporaryDirectory()
  await using node = await Cluster.join({ dataDir, raftPort: 0, clientPort: 0, threads: 1, store, onLog() {} })
  const topic = await node.topic<number>('trips', { codec: 'json', segmentEntries: 50, localRetention: { bytes: 0 } })
  for (let from = 0; from < 500; from += 50) await appendNumbers(topic, from, from + 50)
  const firstOnDisk = (): number => loadState(thisMachine.fs, path.join(dataDir, 'node-1/trips/0')).offsetFirst
  await vi.waitFor(() => expect(firstOnDisk()).toBeGreaterThanOrEqual(350), EVENTUALLY)

  const consumed: number[] = []
  const first = topic.consumer('billing', { follow: false })
  for (const { value } of await first.read({ limit: 70, wait: true })) consumed.push(value)
  await first.commit()
  await first.close()
  await topic.consumer('billing', { follow: false }).each(({ value }) => void consumed.push(value))
  expect(consumed).toEqual(numbers(0, 500))

  const reduce = (total: number[], part: number[]): number[] => [...total, ...part]
  expect(sorted((await node.scan(topic, programUrl('values'), { reduce, threads: 1 }))!)).toEqual(numbers(0, 500))
})
