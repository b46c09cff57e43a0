import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { clusterAt } from '#cluster/net/calls/ask-cluster.js'
import { ClusterNode } from '#cluster/node/cluster-node.js'
import type { NodeEvent } from '#cluster/node/options.js'
import { startWalrus } from '../../../command/test/support/walrus-command.js'
import { storedValues } from '../../../core/test/support/stored-values.js'
import { temporaryDirectory } from '../support/temporary.js'
import { until } from './node-processes.js'

const HOST = '127.0.0.1'
const PARTITIONS = [0, 1, 2]

test('nodes with one, two and three threads keep every record while replicas move under load', async () => {
  const dataDir = temporaryDirectory()
  const nodes: ClusterNode[] = []
  const events: NodeEvent[] = []
  onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.close()))))
  for (const threads of [1, 2, 3]) {
    const ports = { raftHost: HOST, raftPort: 0, clientHost: HOST, clientPort: 0 }
    const join = nodes.slice(0, 1).map(({ addresses }) => addresses.raft)
    const leases = { leaseEntriesMax: 1_000_000, leaseCheckMs: 1000 }
    const onEvent = (event: NodeEvent): void => void events.push(event)
    nodes.push(
      await ClusterNode.join({ nodeId: threads, dataDir, threads, join, peers: [], ...ports, ...leases, onEvent }),
    )
  }
  const { client } = nodes[0].addresses
  const address = `${HOST}:${client.port}`
  const walrus = await Cluster.connect([address])
  onTestFinished(() => walrus.close())
  const topic = await walrus.topic<string>('jobs', { partitions: PARTITIONS.length, codec: 'utf8' })
  const sent: string[][] = PARTITIONS.map(() => [])
  let isOver = false
  const load = PARTITIONS.map(async (partition) => {
    const producer = topic.producer({ partition })
    while (!isOver) {
      const value = `${partition} ${sent[partition].length}`
      expect((await producer.append(value)).offset).toBe(sent[partition].push(value) - 1)
    }
  })
  const threadsOf = async (node: number) => (await clusterAt(client).status()).nodes[node - 1].threads
  for (const [node, partition, thread] of [
    [2, 0, 1],
    [3, 0, 1],
    [3, 1, 2],
    [3, 2, 1],
    [3, 0, 2],
    [3, 2, 0],
  ]) {
    const key = `jobs/${partition}`
    await until(`${key} is in thread ${thread} of node ${node}`, async () => {
      await nodes[node - 1].moveReplica(key, thread)
      return (await threadsOf(node))?.some((one) => one.thread === thread && one.partitions.includes(key))
    })
    const wanted = sent[partition].length + 20
    await until('the partition accepts records', async () => sent[partition].length >= wanted)
  }
  isOver = true
  await Promise.all(load)
  expect(await threadsOf(1)).toMatchObject([{ thread: 0 }])
  const { stdout } = await startWalrus(['cluster', 'status', '--cluster', address]).ended
  expect(stdout).toMatch(/node │ thread │ +load │ partitions/)
  expect(stdout).toMatch(/^│ +3 │ +2 │ +\d+ % │ \w/m)
  const folders = [1, 2, 3].map((node) => path.join(dataDir, `node-${node}`))
  for (const folder of folders)
    await until('the replicas have caught up', async () => storedValues(folder, 'jobs').length === sent.flat().length)
  await walrus.close()
  for (const node of nodes) await node.close()
  for (const folder of folders) expect(storedValues(folder, 'jobs')).toEqual(sent.flat())
  expect(events.filter(({ type }) => type === 'thread-failed' || type === 'copy-failed')).toEqual([])
})
