import { expect, test } from 'vitest'
import { quietCluster } from './quiet-cluster.js'

test('a partition that is down to one replica adds a second one as soon as the new replica has caught up', async () => {
  const { world, ask, holderOf } = await quietCluster(3, { leaseCheckMs: 3_600_000 })
  const [first] = world.nodes
  await world.settled('it has two replicas', world.at(first).openTopic('pairs', { copies: 2, codec: 'utf8' }))
  await ask(first, 'PUT pairs one')
  const leader = await holderOf('pairs')
  const others = world.nodes.filter((node) => node !== leader)
  world.kill(leader, false)
  await ask(others[0], 'PUT pairs two')
  await world.pass(2000)
  const { copies } = await world.settled('the status', others[0].node!.parts.reads.partitionStatus('pairs', 0))
  expect(copies.toSorted()).toEqual(others.map(({ id }) => id))
})
