import type { ClusterStatus } from '#cluster/net/calls/node-calls.js'
import { isClusterHealthy } from './checks.js'
import { Client, newLedger, Traffic } from './clients.js'
import type { Ways } from './program.js'
import { Rules } from './rules.js'
import { World, type WorldNode } from './world.js'

/** A newly formed, idle cluster with the topic `trips`, whose only entry has been consumed. */
export async function joinedCluster(count: number, ways: Partial<Ways> = {}) {
  const lines: string[] = []
  const world = new World(1, (line) => lines.push(line))
  Object.assign(world.ways, ways)
  world.rules = new Rules()
  while (world.nodes.length < count) world.add()
  await world.until('all nodes serve', () => world.serving.length === count)
  const traffic = new Traffic(world, newLedger('trips'))
  const requireNew = (node?: WorldNode): Promise<void> => world.settled('a new entry is delivered', traffic.pass(node))
  const requireWell = (): Promise<void> =>
    world.until('the cluster is healthy', () => world.settled('the status', isClusterHealthy(world)))
  const ask = (node: WorldNode, ...requests: string[]): Promise<unknown[]> => {
    const client = new Client(world, node)
    return world.settled(requests[0], Promise.all(requests.map((request) => client.ask(request))))
  }
  const statusAt = (node: WorldNode): Promise<ClusterStatus> => world.settled('the status', world.at(node).status())
  const holderOf = async (topic: string): Promise<WorldNode> => {
    const { topics } = await statusAt(world.serving[0])
    return world.nodes[topics.find(({ name }) => name === topic)!.partitions[0].holder - 1]
  }
  await requireNew()
  await requireWell()
  return { world, lines, requireNew, requireWell, ask, statusAt, holderOf }
}

/** Like `joinedCluster`, but waits until the nodes are connected to each other. Until then, they may take over each other's leases. */
export async function quietCluster(count: number, ways: Partial<Ways> = {}) {
  const cluster = await joinedCluster(count, ways)
  await cluster.world.pass(2000)
  return cluster
}
