import { expect, test } from 'vitest'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { CONNECTIONS_MAX } from '#cluster/text/listener.js'
import { addressOf, CLIENT_PORT, World } from './world.js'

// Each client needs three handshakes: one to discover the nodes, and two for the connections that it keeps.
test('as many clients as a port allows can start at once from one address without timing out', async () => {
  const world = new World(1)
  world.useSecret()
  await world.grow(1)
  const { machine } = world.program()
  const seeds = [{ host: addressOf(world.nodes[0].host), port: CLIENT_PORT }]
  const opened = Array.from({ length: CONNECTIONS_MAX / 2 }, () =>
    new ClusterDestination(machine, seeds, 30_000, undefined, undefined, world.credentials).openTopic('trips', {}),
  )
  const outcomes = await world.settled('all have opened the topic', Promise.allSettled(opened))
  expect(outcomes.filter(({ status }) => status === 'rejected').length).toBe(0)
})
