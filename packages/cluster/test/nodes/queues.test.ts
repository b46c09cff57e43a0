import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { RECORD_BYTES_MAX, TopicStore } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { requireRestorable } from '#cluster/backup/restore-topic.js'
import { Cluster } from '#cluster/index.js'
import { thisMachine } from '#cluster/machine.js'
import { ClusterNode } from '#cluster/node/cluster-node.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import { expectJobsWhileBlocked } from '../../../actors/test/queue/blocked-opener.js'
import { temporaryDirectory } from '../support/temporary.js'
import { until } from './node-processes.js'

const HOST = '127.0.0.1'
const SETTINGS = {
  raftHost: HOST,
  raftPort: 0,
  clientHost: HOST,
  clientPort: 0,
  peers: [],
  leaseEntriesMax: 1_000_000,
  leaseCheckMs: 1000,
}

test("a single host's queue cannot be restored as a topic, but a cluster adopts it with its jobs and settings", async () => {
  const dataDir = temporaryDirectory()
  const local = await Walrus.open(dataDir)
  const before = await local.queue('jobs')
  await before.add('first', { id: 'done' })
  before.work((input) => input)
  await before.result('done')
  await before.pause()
  await before.add('second', { id: 'waiting' })
  await local.close()

  const { fs } = thisMachine
  const directory = path.join(dataDir, 'default')
  const config = new TopicStore(fs, directory).get('jobs')
  expect(() => requireRestorable(fs, directory, config, false)).toThrow(/"jobs" is a queue, .* 'walrus cluster adopt/)
  adopt(thisMachine, { dataDir, namespace: 'default', node: 1 })
  const node = await ClusterNode.join({ ...SETTINGS, nodeId: 1, dataDir, join: [] })
  onTestFinished(() => node.close())
  const walrus = await Cluster.connect([`${HOST}:${node.addresses.client.port}`])
  onTestFinished(() => walrus.close())
  const jobs = await walrus.queue('jobs')
  expect(node.parts.catalog.features).toContain('queues')
  expect(await jobs.counts()).toMatchObject({ waiting: 1, done: 1, isPaused: true })
  await jobs.resume()
  jobs.work((input) => input)
  expect([await jobs.result('done'), await jobs.result('waiting')]).toEqual(['first', 'second'])
})

test("another thread of a cluster's client adds and runs jobs while the first is blocked", {
  tags: 'deep',
}, async () => {
  // This node has a thread of its own.
  const walrus = await Cluster.join({
    nodeId: 1,
    dataDir: temporaryDirectory(),
    raftHost: HOST,
    raftPort: 0,
    clientHost: HOST,
    clientPort: 0,
  })
  onTestFinished(() => walrus.close())
  await expectJobsWhileBlocked(walrus)
})

test('the largest input is copied forward on a data thread, and runs under the next leader', {
  tags: 'deep',
}, async () => {
  const dataDir = temporaryDirectory()
  const nodes: ClusterNode[] = []
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))))
  for (const nodeId of [1, 2, 3]) {
    const join = nodes.slice(0, 1).map(({ addresses }) => addresses.raft)
    nodes.push(await ClusterNode.join({ ...SETTINGS, nodeId, dataDir, threads: 2, join }))
  }
  const walrus = await Cluster.connect([`${HOST}:${nodes[0].addresses.client.port}`], { timeoutMs: 120_000 })
  onTestFinished(() => walrus.close())
  const jobs = await walrus.queue<Uint8Array, Uint8Array>('jobs', { codec: 'bytes' })
  const partition = async () => (await walrus.clusterState())!.topics.find(({ name }) => name === 'jobs')!.partitions[0]
  const leader = async () => nodes[(await partition()).leader - 1]
  await until('the replica has moved', async () => (await leader()).moveReplica('jobs/0', 1))

  const input = Buffer.alloc(RECORD_BYTES_MAX - 'large'.length, 'input')
  expect(await jobs.add(input, { id: 'large' })).toEqual({ id: 'large', isNew: true })
  // Duplicates are garbage.
  for (let added = 0; added < 10; added++) await jobs.add(input.subarray(0, 10 * 1024 * 1024), { id: 'large' })
  await until('the job is copied forward', async () => (await jobs.topic.stats()).partitions[0].first > 0)
  await (await leader()).close()
  jobs.work((given) => Uint8Array.of(Number(input.equals(given))))
  expect([...(await jobs.result('large'))]).toEqual([1])
  expect(input.equals((await jobs.get('large'))!.input)).toBe(true)
})
