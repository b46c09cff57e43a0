import { writeState } from '@walrus-log/core'
import { expect, test, vi } from 'vitest'
import { exitCodeOfHealth, healthOf } from '../../../command/dist/cluster/cluster-health.js'
import { quietCluster } from './quiet-cluster.js'
import { RAFT_PORT } from './sockets.js'
import { addressOf } from './world.js'

// Tests of operator actions on nodes, and of what the nodes report.

test('a node that starts without a majority lists all members, and fails the health check', async () => {
  const { world, statusAt } = await quietCluster(3)
  const [, , last] = world.nodes
  for (const node of world.nodes) world.kill(node, false)
  world.start(last)
  await world.pass(4000)
  const status = await statusAt(last)
  expect(status.nodes.map(({ state }) => state)).toEqual(['gone', 'gone', 'up'])
  expect(status.hasMajority).toBe(false)
  expect(exitCodeOfHealth(healthOf(status))).toBe(1)
})

test('the status omits the lag of a replica on a dead node, even if the topic is idle', async () => {
  const { world, statusAt, holderOf } = await quietCluster(3)
  const leader = await holderOf('trips')
  const [gone, there] = world.nodes.filter((node) => node !== leader)
  world.kill(gone, false)
  await world.pass(1000)
  const { topics } = await statusAt(leader)
  expect(topics.find(({ name }) => name === 'trips')!.partitions[0].lags).toEqual({ [there.id]: 0 })
})

test('a node whose replica was trimmed while it was stopped serves the records from the other replicas', async () => {
  const { world, ask, holderOf, requireWell } = await quietCluster(3)
  const node = world.nodes[(await holderOf('trips')).id % 3]
  await ask(node, 'PUT trips one', 'PUT trips two')
  await world.pass(500)
  await world.settled('the node has stopped', world.stop(node))
  const { disk, id } = node
  writeState(disk, `/data/node-${id}/trips/0`, { offsetFirst: 3 })
  world.start(node)
  await world.until('the node serves', () => node.node !== undefined)
  await requireWell()
  expect(await ask(node, 'FETCH trips 1 1', 'GET trips', 'GET trips')).toEqual(['OK 2 one', 'OK one', 'OK two'])
})

test('a node can restart even if its disk was briefly full each time a Raft segment was sealed', async () => {
  const { world, requireNew } = await quietCluster(1, { entriesMax: 2 })
  const [node] = world.nodes
  const { disk } = node
  const change = (): Promise<unknown> => world.settled('the metadata has changed', world.at(node).undoDrain(node.id))
  const hasFirstSegment = (): boolean => disk.exists('/data/node-1/raft/00000000000000000000.log')
  disk.trace = (call) => {
    if (/write .* of \d+\.\w+\.tmp$/.test(call)) disk.coming.set('disk full', 0)
  }
  // Keep changing the metadata until a snapshot makes the first segment unnecessary and it is deleted.
  while (hasFirstSegment()) await change()
  expect(disk.timesFull).toBeGreaterThan(0)
  disk.trace = undefined
  world.kill(node, false)
  world.start(node)
  await world.until('the node serves', () => node.node !== undefined, 5000)
  await requireNew()
})

test('a node that advertises an unreachable address does not join, and its error names the flag', async () => {
  const { world } = await quietCluster(1)
  const node = world.add(false, { flags: { raftAdvertiseHost: '0.0.0.0' }, isWanted: false })
  await world.pass(500)
  expect(node.ending).toContain('--raft-advertise-host')
})

test('a node logs an error if the host name in its join address cannot be resolved', async () => {
  const { world, lines } = await quietCluster(1)
  world.add(false, { flags: { join: [{ host: 'nowhere', port: RAFT_PORT }] } })
  await world.pass(500)
  expect(lines.join('\n')).toContain('cannot resolve host nowhere')
})

test('a dead node is detected at once, even if its name resolves to several addresses', async () => {
  const { world, statusAt } = await quietCluster(2)
  const named = world.add(false, { host: 99, flags: { raftAdvertiseHost: 'host-99' } })
  await world.pass(3000)
  const state = async (): Promise<string> => (await statusAt(world.nodes[0])).nodes[2].state
  expect(await state()).toBe('up')
  world.kill(named, false)
  await world.pass(500)
  expect(await state()).toBe('gone')
})

test('a node that was first started without --join logs one message if its join address does not answer', async () => {
  const { world, lines } = await quietCluster(1)
  const astray = world.add(true)
  await world.until('the node serves alone', () => astray.node !== undefined)
  world.kill(world.nodes[0], false)
  world.kill(astray, false)
  world.start(astray)
  await world.pass(10_000)
  expect(lines.filter((line) => line.includes('node 2: no node answers at 10.0.0.1'))).toHaveLength(1)
})

test('nodes that have all changed addresses find each other, even if their join address does not answer', async () => {
  const { world, requireNew } = await quietCluster(3)
  const [gone, ...moved] = world.nodes
  for (const node of world.nodes) world.kill(node, false)
  for (const node of moved) {
    world.move(node)
    node.flags = { join: [{ host: addressOf(gone.host), port: RAFT_PORT }] }
  }
  for (const node of moved) world.start(node)
  await world.until('they serve', () => world.serving.length === 2)
  await requireNew()
})

test("a removal asks the remaining replica for its records, because the leader's view may be stale", async () => {
  const { world, holderOf } = await quietCluster(2)
  const leader = await holderOf('trips')
  const other = world.nodes.find((node) => node !== leader)!
  const remove = () => world.settled('the removal', world.at(leader).remove(leader.id))
  const { methods } = other.node!.parts.reads
  const { copyHere } = methods
  const table = other.node!.parts.dispatcher.parts.methods
  const spy = vi.spyOn(table, 'copyHere').mockImplementation(async (key) => ({ ...(await copyHere(key))!, end: -1 }))
  await expect(remove()).rejects.toThrow('trips/0')
  spy.mockRestore()
  await remove()
})

test('a leader is not removed until the only other node, which lost its files, has replicated the topic again', async () => {
  const { world, holderOf, requireNew } = await quietCluster(2)
  const leader = await holderOf('trips')
  const other = world.nodes.find((node) => node !== leader)!
  world.kill(other, false)
  for (const name of ['trips', '.partitions']) other.disk.removeTree(`/data/node-${other.id}/${name}`)
  world.rules!.harmed.add(other.id)
  world.start(other)
  // The operator keeps retrying.
  for (let count = 0; count < 1000 && !leader.isExcluded; count++) {
    world
      .at(leader)
      .remove(leader.id)
      .catch(() => {})
    await world.pass(10)
  }
  expect(leader.isExcluded).toBe(true)
  await requireNew(other)
})
