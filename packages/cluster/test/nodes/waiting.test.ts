import { expect, test } from 'vitest'
import type { ClusterHealth } from '../../../command/dist/cluster/cluster-health.js'
import { startWalrus } from '../../../command/test/support/walrus-command.js'
import { NodeProcesses, until } from './node-processes.js'

test('cluster status --wait returns once all starting nodes have caught up', async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(3)
  const at = `127.0.0.1:${nodes.places.get(1)!.clientPort}`
  expect((await startWalrus(['register', 'trips', '--cluster', at]).ended).code).toBe(0)
  await nodes.stop(1, 2, 3)
  const waiting = startWalrus(['cluster', 'status', '--json', '--wait', '120', '--cluster', at])
  for (const id of [1, 2, 3]) nodes.spawn(id)
  const { code, stdout } = await waiting.ended
  expect(code).toBe(0)
  const { nodes: seen, topics } = JSON.parse(stdout) as ClusterHealth
  expect(seen.map(({ id, state }) => `${id} ${state}`)).toEqual(['1 up', '2 up', '3 up'])
  expect(topics.flatMap(({ partitions }) => partitions.map(({ next }) => next))).toEqual([0])
  // Only one of the addresses needs to answer.
  await nodes.stop(1)
  const other = `127.0.0.1:${nodes.places.get(2)!.clientPort}`
  const status = await startWalrus(['cluster', 'status', '--json', '--cluster', `${at},${other}`]).ended
  expect((JSON.parse(status.stdout) as ClusterHealth).lacks[0]).toMatch(/^node 1 is /)
})

test('cluster wait succeeds once a node that was down has caught up', async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(3)
  const at = ['--cluster', `127.0.0.1:${nodes.places.get(1)!.clientPort}`]
  const cluster = (...words: string[]) => startWalrus(['cluster', ...words, ...at]).ended
  await startWalrus(['register', 'trips', ...at]).ended
  expect((await cluster('wait')).code).toBe(0)
  await nodes.kill(3)
  await until('node 3 is reported gone', async () => (await nodes.status(1)).nodes[2]!.state === 'gone')
  await startWalrus(['put', 'trips', 'to Rome', ...at]).ended
  const late = { code: 1, stdout: '', stderr: 'still degraded after 0.1 s: node 3 is gone\n' }
  expect(await cluster('wait', '--timeout', '0.1')).toEqual(late)
  const { code, stdout } = await cluster('status', '--json')
  expect(code).toBe(3)
  const { nodes: seen, topics } = JSON.parse(stdout) as ClusterHealth
  expect(seen.map(({ neededFor }) => neededFor.length > 0)).toEqual([true, true, false])
  expect(topics[0]!.partitions[0]!.lags[3]).toBe(1)
  const waiting = cluster('wait')
  await nodes.start(3)
  expect((await waiting).code).toBe(0)
  expect((await nodes.status(3)).topics[0]!.partitions[0]).toMatchObject({ next: 1, behind: [], lags: { 3: 0 } })
  // The record is now on the replica's disk, but readers of its files see it only after the replica's next turn.
  await until('the record is visible in the replica', async () => (await nodes.valuesAt(3, 'trips')).length > 0)
  expect(await nodes.valuesAt(3, 'trips')).toEqual(['to Rome'])
})
