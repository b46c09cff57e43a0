import { RECORD_BYTES_MAX } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { NodeProcesses, until } from './node-processes.js'

test('the largest input is added, copied forward, and run after a failover', { tags: 'deep' }, async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(3)
  const walrus = await Cluster.connect(nodes.addresses(), { timeoutMs: 120_000 })
  onTestFinished(() => walrus.close())
  const jobs = await walrus.queue<Uint8Array, Uint8Array>('jobs', { codec: 'bytes' })
  const input = Buffer.alloc(RECORD_BYTES_MAX - 'large'.length, 'input')
  expect(await jobs.add(input, { id: 'large' })).toEqual({ id: 'large', isNew: true })
  const partition = async () => (await walrus.clusterState())!.topics.find(({ name }) => name === 'jobs')!.partitions[0]
  // Duplicates are garbage.
  for (let added = 0; added < 10; added++) await jobs.add(input.subarray(0, 10 * 1024 * 1024), { id: 'large' })
  await until('the job is copied forward', async () => (await partition()).first! > 0)
  await nodes.kill((await partition()).holder)
  jobs.work((given) => Uint8Array.of(Number(input.equals(given))))
  expect([...(await jobs.result('large'))]).toEqual([1])
  expect(input.equals((await jobs.get('large'))!.input)).toBe(true)
})
