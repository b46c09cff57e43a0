import { expect, test } from 'vitest'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { addressOf, CLIENT_PORT, World } from './world.js'

test('a topic that is deleted while its replica moves to another thread can be recreated', async () => {
  const world = new World(1)
  world.ways.threads = 2
  await world.grow(1)
  const [node] = world.nodes
  const cluster = new ClusterDestination(
    world.program().machine,
    [{ host: addressOf(node.host), port: CLIENT_PORT }],
    30_000,
  )
  const open = () => world.settled('the topic is open', cluster.openTopic('trips', {}))
  await open()
  // Start the thread first, so that the moves below begin at once.
  await world.moveAll('trips/0', 1)
  for (let deletions = 0; deletions < 12; deletions++) {
    const deleted = cluster.deleteTopic('trips')
    await world.pass(deletions)
    if (deletions > 0) void world.moveReplica(node, `trips~${deletions}/0`, 1)
    await world.settled('it is deleted', deleted)
    expect((await open()).ends).toEqual([{ first: 0, next: 0, divergences: [] }])
  }
})
